//! Encodes and decodes AMQP frames on channel 0 (AMQP 1.0, section 2.3).

use anyhow::ensure;
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

pub(super) const AMQP: u8 = 0;
pub(super) const SASL: u8 = 1;

/// The size in bytes of both a frame header and a protocol header.
const HEADER: usize = 8;

#[derive(Debug)]
pub(super) enum Frame {
    Amqp(Bytes),
    Sasl(Bytes),
}

/// Appends a frame whose body is produced by `write`.
pub(super) fn put(output: &mut BytesMut, kind: u8, write: impl FnOnce(&mut BytesMut)) {
    let start = output.len();
    output.put_slice(&[0, 0, 0, 0, 2, kind, 0, 0]);
    write(output);
    let size = (output.len() - start) as u32;
    output[start..start + 4].copy_from_slice(&size.to_be_bytes());
}

/// Removes the next complete frame from the input. Protocol headers and heartbeats are skipped.
pub(super) fn take(input: &mut BytesMut) -> anyhow::Result<Option<Frame>> {
    while let Some(header) = input.first_chunk::<HEADER>().copied() {
        let [s0, s1, s2, s3, offset, kind, _, _] = header;
        if header.starts_with(b"AMQP") {
            input.advance(HEADER);
            continue;
        }
        let size = u32::from_be_bytes([s0, s1, s2, s3]) as usize;
        let offset = usize::from(offset) * 4;
        ensure!(
            (HEADER..=size).contains(&offset),
            "the node sent an invalid frame header"
        );
        if input.len() < size {
            break;
        }
        let body = input.split_to(size).freeze().slice(offset..);
        match kind {
            _ if body.is_empty() => {}
            SASL => return Ok(Some(Frame::Sasl(body))),
            _ => return Ok(Some(Frame::Amqp(body))),
        }
    }
    Ok(None)
}
