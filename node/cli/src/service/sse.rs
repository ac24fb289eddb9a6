//! Reads server-sent events (WHATWG HTML, "Server-sent events", parsing an event stream).

/// One event of a stream.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ServerSentEvent {
    /// The type; `message` when the stream gives none.
    pub(crate) name: String,
    pub(crate) data: String,
    /// The last id of the stream so far.
    pub(crate) id: Option<String>,
}

/// An incremental parser that works across chunk boundaries.
#[derive(Debug, Default)]
pub(crate) struct SseParser {
    /// The line that is not complete yet.
    line: Vec<u8>,
    /// The last byte was a carriage return, so a line feed that follows belongs to it.
    after_cr: bool,
    name: String,
    data: String,
    has_data: bool,
    id: Option<String>,
}

impl SseParser {
    /// Consumes bytes, and returns the events that they complete.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Vec<ServerSentEvent> {
        let mut events = Vec::new();
        for &byte in bytes {
            let completes_crlf = std::mem::take(&mut self.after_cr) && byte == b'\n';
            match byte {
                b'\n' if completes_crlf => {}
                b'\n' | b'\r' => {
                    self.after_cr = byte == b'\r';
                    let line = std::mem::take(&mut self.line);
                    events.extend(self.end_line(&line));
                }
                _ => self.line.push(byte),
            }
        }
        events
    }

    fn end_line(&mut self, line: &[u8]) -> Option<ServerSentEvent> {
        let line = String::from_utf8_lossy(line);
        if line.is_empty() {
            return self.dispatch();
        }
        let (field, value) = line.split_once(':').unwrap_or((&line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "event" => value.clone_into(&mut self.name),
            "data" => {
                if self.has_data {
                    self.data.push('\n');
                }
                self.data.push_str(value);
                self.has_data = true;
            }
            "id" => self.id = Some(value.to_owned()),
            // Comments (an empty field name) and `retry` carry nothing that is used here.
            _ => {}
        }
        None
    }

    fn dispatch(&mut self) -> Option<ServerSentEvent> {
        let name = std::mem::take(&mut self.name);
        let data = std::mem::take(&mut self.data);
        let name = if name.is_empty() {
            "message".to_owned()
        } else {
            name
        };
        let id = self.id.clone();
        std::mem::take(&mut self.has_data).then_some(ServerSentEvent { name, data, id })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STREAM: &str = ": hello\n\ndata: one\n\nid: 7\r\nevent: error\r\ndata:two\r\ndata:  three\r\n\r\nevent: empty\n\ndata\n\nretry: 10\rdata: \u{fc}\r\rdata: never ended\n";

    fn event(name: &str, data: &str, id: Option<&str>) -> ServerSentEvent {
        ServerSentEvent {
            name: name.to_owned(),
            data: data.to_owned(),
            id: id.map(str::to_owned),
        }
    }

    #[test]
    fn chunk_boundaries_do_not_affect_parsing() {
        let expected = [
            event("message", "one", None),
            event("error", "two\n three", Some("7")),
            event("message", "", Some("7")),
            event("message", "\u{fc}", Some("7")),
        ];
        for size in 1..=STREAM.len() {
            let mut parser = SseParser::default();
            let events: Vec<_> = STREAM
                .as_bytes()
                .chunks(size)
                .flat_map(|chunk| parser.push(chunk))
                .collect();
            assert_eq!(events, expected, "in pieces of {size} bytes");
        }
    }
}
