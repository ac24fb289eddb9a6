//! Reads one part of a body: chunks with their lengths (32 bits, little-endian), up to an empty one.

use std::io::{self, Read};

use bytes::{Buf as _, Bytes};
use roost_cluster::rpc::MAX_PAYLOAD;

/// Reads the bytes of the chunks. Blocks.
pub(super) struct Part<R> {
    input: R,
    has_ended: bool,
    is_first: bool,
    unread: Bytes,
}

impl<R: Read> Part<R> {
    pub(super) fn new(input: R) -> Self {
        Self {
            input,
            has_ended: false,
            is_first: true,
            unread: Bytes::new(),
        }
    }

    fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        if self.has_ended {
            return Ok(None);
        }
        let chunk = read_chunk(&mut self.input, std::mem::take(&mut self.is_first))?;
        self.has_ended = chunk.is_none();
        Ok(chunk)
    }
}

/// Returns the next chunk, or `None` at the end of a part. A part has at least one.
pub(super) fn read_chunk(input: &mut impl Read, is_first: bool) -> io::Result<Option<Bytes>> {
    let truncated = |_: io::Error| io::Error::other("the body is truncated");
    let mut length = [0; 4];
    input.read_exact(&mut length).map_err(truncated)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > MAX_PAYLOAD || (length == 0 && is_first) {
        return Err(io::Error::other(format!(
            "a chunk must have 1 to {MAX_PAYLOAD} bytes, not {length}"
        )));
    }
    let mut chunk = vec![0; length];
    input.read_exact(&mut chunk).map_err(truncated)?;
    Ok((length > 0).then(|| Bytes::from(chunk)))
}

impl<R: Read> Read for Part<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() {
            self.unread = self.next_chunk()?.unwrap_or_default();
        }
        let length = buffer.len().min(self.unread.len());
        self.unread.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_ends_at_its_empty_chunk() {
        let mut body = &b"\x01\0\0\0a\x02\0\0\0bc\0\0\0\0next"[..];
        assert_eq!(io::read_to_string(Part::new(&mut body)).unwrap(), "abc");
        assert_eq!(body, b"next");
    }

    #[test]
    fn a_part_that_is_truncated_empty_or_oversized_is_refused() {
        for body in [&b"\x01\0\0\0a"[..], b"\x02\0\0\0a", &[0; 4], &[0xff; 4]] {
            assert!(io::read_to_string(Part::new(body)).is_err(), "{body:?}");
        }
    }
}
