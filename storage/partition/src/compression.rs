//! Compresses the chunks of snapshots and backups for transfer.

use std::io;

use bytes::Bytes;
use zstd::bulk::Compressor;
use zstd::zstd_safe::{CParameter, get_frame_content_size};

/// zstd's fastest regular level.
const LEVEL: i32 = 1;
const MAX_BYTES: u64 = 64 << 20;

/// Returns `bytes` as one zstd frame with a checksum.
///
/// # Errors
/// Fails if zstd cannot allocate memory.
pub fn compress(bytes: &[u8]) -> io::Result<Bytes> {
    let mut compressor = Compressor::new(LEVEL)?;
    compressor.set_parameter(CParameter::ChecksumFlag(true))?;
    Ok(compressor.compress(bytes)?.into())
}

/// Reverses [`compress`].
///
/// # Errors
/// Fails if the frame is damaged, or holds more than 64 MiB.
pub fn decompress(frame: &[u8]) -> io::Result<Bytes> {
    Ok(zstd::bulk::decompress(frame, content_size(frame)?)?.into())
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
