//! Restores the case and order of response header names for clients that depend on them.
//!
//! Header names are case-insensitive (RFC 9110, 5.1), and the framework writes them in lower case and in hash order.
//! But the C SDK matches `ETag` exactly, takes property names verbatim, and reads properties by position.
//!
//! ```text
//!  handler ─ names ─► Spelling ◄─ connection ─► Head: the next answer's first bytes, up to its empty line
//!  framework ─ bytes ─────────────────────────► the same number of bytes, however few the socket takes at once
//! ```

use std::cell::RefCell;
use std::rc::Rc;

use actix_web::HttpRequest;

/// The terminator of a response head.
const EMPTY_LINE: &[u8] = b"\r\n\r\n";

/// The header names for a connection's next response. Shared by the connection and its requests.
#[derive(Debug, Clone, Default)]
pub(crate) struct Spelling(Rc<RefCell<Vec<String>>>);

/// The head of a response on its way to the socket.
#[derive(Debug, Default)]
pub(super) struct Head {
    spelling: Spelling,
    /// The unwritten rest of a head whose names were changed.
    left: Vec<u8>,
}

// === impl Spelling ===

impl Spelling {
    /// Makes the response use this case and order for these headers. Has no effect on connections without TLS.
    pub(crate) fn ask(request: &HttpRequest, names: Vec<String>) {
        if let Some(spelling) = request.conn_data::<Spelling>() {
            spelling.0.replace(names);
        }
    }
}

// === impl Head ===

impl Head {
    pub(super) fn spelling(&self) -> Spelling {
        self.spelling.clone()
    }

    /// Returns the bytes to write: the rewritten head, which replaces a prefix of `bytes`, or else `bytes` unchanged.
    ///
    /// `bytes` must continue where the previous write ended, as `AsyncWrite` requires.
    pub(super) fn spelt<'a>(&'a mut self, bytes: &'a [u8]) -> &'a [u8] {
        if self.left.is_empty() {
            let names = self.spelling.0.take();
            if !names.is_empty() {
                self.left = respelt(bytes, &names).unwrap_or_default();
            }
        }
        if self.left.is_empty() {
            bytes
        } else {
            &self.left
        }
    }

    /// Records that `count` bytes were written.
    pub(super) fn written(&mut self, count: usize) {
        self.left.drain(..count.min(self.left.len()));
    }
}

/// Rewrites the head at the start of `bytes`, with the headers in `names` first and in that order. Returns `None` if
/// there is no complete head; the unchanged bytes work for every conforming client.
fn respelt(bytes: &[u8], names: &[String]) -> Option<Vec<u8>> {
    let end = bytes
        .windows(EMPTY_LINE.len())
        .position(|four| four == EMPTY_LINE)?;
    let given = bytes.get(..end + EMPTY_LINE.len())?;
    let mut lines = given.split_inclusive(|byte| *byte == b'\n');
    let status = lines.next().filter(|line| line.starts_with(b"HTTP/"))?;
    let mut head = status.to_vec();
    let mut others = lines.collect::<Vec<&[u8]>>();
    for name in names.iter().map(String::as_bytes) {
        let has_name = |line: &&[u8]| {
            line.get(name.len()) == Some(&b':') && line[..name.len()].eq_ignore_ascii_case(name)
        };
        // The framework keeps the order of properties that differ in letter case alone.
        if let Some(at) = others.iter().position(has_name) {
            head.extend_from_slice(name);
            head.extend_from_slice(&others.remove(at)[name.len()..]);
        }
    }
    head.extend(others.concat());
    Some(head)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ANSWER: &[u8] =
        b"HTTP/1.1 200 OK\r\niothub-app-ab: 0\r\niothub-app-a: 1\r\niothub-app-a: 2\r\ndate: x\r\n\
        contenttype: text/plain\r\netag: \"etag: x\"\r\n\r\nHTTP/1.1 200 OK\r\netag: \"y\"\r\n\r\n";
    const SPELT: &[u8] =
        b"HTTP/1.1 200 OK\r\nETag: \"etag: x\"\r\nContentType: text/plain\r\niothub-app-A: 1\r\n\
        iothub-app-ab: 0\r\niothub-app-a: 2\r\ndate: x\r\n\r\nHTTP/1.1 200 OK\r\netag: \"y\"\r\n\r\n";

    fn names() -> Vec<String> {
        [
            "ETag",
            "ContentType",
            "iothub-app-A",
            "iothub-app-ab",
            "iothub-app-a",
        ]
        .map(str::to_owned)
        .into()
    }

    /// Returns what the client receives if successive writes accept the byte counts in `takes`.
    fn written(head: &mut Head, bytes: &[u8], takes: &[usize]) -> Vec<u8> {
        let mut arrived = Vec::new();
        let mut rest = bytes;
        for take in takes.iter().cycle() {
            let spelt = head.spelt(rest);
            let count = (*take).min(spelt.len());
            arrived.extend_from_slice(&spelt[..count]);
            head.written(count);
            rest = &rest[count..];
            if rest.is_empty() {
                break;
            }
        }
        arrived
    }

    #[test]
    fn nothing_is_changed_unless_a_handler_asks_for_it_and_then_once() {
        let mut head = Head::default();
        assert_eq!(written(&mut head, ANSWER, &[usize::MAX]), ANSWER);
        head.spelling().0.replace(names());
        assert_eq!(written(&mut head, ANSWER, &[usize::MAX]), SPELT);
        assert_eq!(written(&mut head, ANSWER, &[usize::MAX]), ANSWER);
    }

    #[test]
    fn output_that_does_not_begin_with_a_head_stays_as_it_is() {
        for bytes in [
            &b"etag: 1\r\n\r\n"[..],
            b"HTTP/1.1 200 OK\r\netag: 1\r\n",
            b"",
        ] {
            assert_eq!(respelt(bytes, &names()), None);
        }
    }

    proptest! {
        #[test]
        fn it_does_not_matter_how_much_the_socket_takes(
            takes in prop::collection::vec(0usize..40, 0..9),
        ) {
            let mut head = Head::default();
            head.spelling().0.replace(names());
            let takes = [takes, vec![7]].concat();
            prop_assert_eq!(written(&mut head, ANSWER, &takes), SPELT);
        }
    }
}
