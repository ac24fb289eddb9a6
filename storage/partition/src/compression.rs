//! Compresses the chunks of snapshots and backups for transfer.

use std::io;

use bytes::Bytes;
use zstd::zstd_safe::get_frame_content_size;

use crate::page;
use crate::zstd_contexts::{self, Checksum};

/// zstd's fastest regular level.
const LEVEL: i32 = 1;
/// At this level zstd looks for no matches, and copies its input into the frame.
pub const STORING_LEVEL: i32 = -(1 << 17);
const MAX_BYTES: u64 = 64 << 20;

/// Returns `bytes` as one zstd frame with a checksum. A page of packs is not compressed again.
///
/// # Errors
/// Fails if zstd cannot allocate memory.
pub fn compress(bytes: &[u8]) -> io::Result<Bytes> {
    compress_at(level_for(bytes), bytes)
}

pub(crate) fn level_for(bytes: &[u8]) -> i32 {
    if page::packed_len(bytes) > bytes.len() / 2 {
        STORING_LEVEL
    } else {
        LEVEL
    }
}

pub(crate) fn compress_at(level: i32, bytes: &[u8]) -> io::Result<Bytes> {
    Ok(zstd_contexts::compress(bytes, level, Checksum::With)?.into())
}

/// Reverses [`compress`].
///
/// # Errors
/// Fails if the frame is damaged, or holds more than 64 MiB.
pub fn decompress(frame: &[u8]) -> io::Result<Bytes> {
    Ok(zstd_contexts::decompress(frame, content_size(frame)?)?.into())
}

/// Returns the uncompressed size that a frame's header states.
pub(crate) fn content_size(frame: &[u8]) -> io::Result<usize> {
    match get_frame_content_size(frame) {
        Ok(Some(size @ ..=MAX_BYTES)) => Ok(size as usize),
        _ => Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "a compressed chunk is damaged or too large",
        )),
    }
}
