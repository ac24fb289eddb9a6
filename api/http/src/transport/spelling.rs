//! Restores the case and order of response header names for clients that depend on them.
//!
//! Header names are case-insensitive (RFC 9110, 5.1), and the framework writes them in lower case and in hash order.
//! But the C SDK matches `ETag` exactly, takes property names verbatim, and reads properties by position.
//!
//! ```text
//!  handler ─ names ─► HeaderCase ◄─ connection ─► Head: the next response's first bytes, up to its empty line
//!  framework ─ bytes ─────────────────────────► the same number of bytes, however few the socket takes at once
//! ```

use std::cell::RefCell;
use std::rc::Rc;

use actix_web::HttpRequest;

/// The terminator of a response head.
const EMPTY_LINE: &[u8] = b"\r\n\r\n";

/// The header names for a connection's next response. Shared by the connection and its requests.
#[derive(Debug, Clone, Default)]
pub(crate) struct HeaderCase(Rc<RefCell<Vec<String>>>);

/// The head of a response on its way to the socket.
#[derive(Debug, Default)]
pub(super) struct Head {
    spelling: HeaderCase,
    /// The unwritten rest of a head whose names were changed.
    pending: Vec<u8>,
}

// === impl HeaderCase ===

impl HeaderCase {
    /// Makes the response use this case and order for these headers. Has no effect on connections without TLS.
    pub(crate) fn set(request: &HttpRequest, names: Vec<String>) {
        if let Some(spelling) = request.conn_data::<HeaderCase>() {
            spelling.0.replace(names);
        }
    }
}

// === impl Head ===

impl Head {
    pub(super) fn spelling(&self) -> HeaderCase {
        self.spelling.clone()
    }

    /// Returns the bytes to write: the rewritten head, which replaces a prefix of `bytes`, or else `bytes` unchanged.
    ///
    /// `bytes` must continue where the previous write ended, as `AsyncWrite` requires.
    pub(super) fn rewritten<'a>(&'a mut self, bytes: &'a [u8]) -> &'a [u8] {
        if self.pending.is_empty() {
            let names = self.spelling.0.take();
            if !names.is_empty() {
                self.pending = rewrite_head(bytes, &names).unwrap_or_default();
            }
        }
        if self.pending.is_empty() {
            bytes
        } else {
            &self.pending
        }
    }

    /// Records that `count` bytes were written.
    pub(super) fn written(&mut self, count: usize) {
        self.pending.drain(..count.min(self.pending.len()));
    }
}

/// Rewrites the head at the start of `bytes`, with the headers in `names` first and in that order. Returns `None` if
/// there is no complete head; the unchanged bytes work for every conforming client.
fn rewrite_head(bytes: &[u8], names: &[String]) -> Option<Vec<u8>> {
    let end = bytes
        .windows(EMPTY_LINE.len())
        .position(|window| window == EMPTY_LINE)?;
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

    const RESPONSE: &[u8] =
        b"HTTP/1.1 200 OK\r\niothub-app-ab: 0\r\niothub-app-a: 1\r\niothub-app-a: 2\r\ndate: x\r\n\
        contenttype: text/plain\r\netag: \"etag: x\"\r\n\r\nHTTP/1.1 200 OK\r\netag: \"y\"\r\n\r\n";
    const REWRITTEN: &[u8] =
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

    /// Returns the bytes that the client receives if successive writes accept the byte counts in `write_sizes`.
    fn written(head: &mut Head, bytes: &[u8], write_sizes: &[usize]) -> Vec<u8> {
        let mut arrived = Vec::new();
        let mut rest = bytes;
        for take in write_sizes.iter().cycle() {
            let rewritten = head.rewritten(rest);
            let count = (*take).min(rewritten.len());
            arrived.extend_from_slice(&rewritten[..count]);
            head.written(count);
            rest = &rest[count..];
            if rest.is_empty() {
                break;
            }
        }
        arrived
    }

    #[test]
    fn only_the_requested_response_is_rewritten() {
        let mut head = Head::default();
        assert_eq!(written(&mut head, RESPONSE, &[usize::MAX]), RESPONSE);
        head.spelling().0.replace(names());
        assert_eq!(written(&mut head, RESPONSE, &[usize::MAX]), REWRITTEN);
        assert_eq!(written(&mut head, RESPONSE, &[usize::MAX]), RESPONSE);
    }

    #[test]
    fn output_that_does_not_start_with_a_response_head_is_unchanged() {
        for bytes in [
            &b"etag: 1\r\n\r\n"[..],
            b"HTTP/1.1 200 OK\r\netag: 1\r\n",
            b"",
        ] {
            assert_eq!(rewrite_head(bytes, &names()), None);
        }
    }

    proptest! {
        #[test]
        fn partial_writes_produce_the_same_output(
            write_sizes in prop::collection::vec(0usize..40, 0..9),
        ) {
            let mut head = Head::default();
            head.spelling().0.replace(names());
            let write_sizes = [write_sizes, vec![7]].concat();
            prop_assert_eq!(written(&mut head, RESPONSE, &write_sizes), REWRITTEN);
        }
    }
}
