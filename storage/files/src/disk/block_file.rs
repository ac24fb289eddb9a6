//! A block's file: a header, then its chunks, each followed by its checksum.
//!
//! ```text
//! [version: 1][stamp: 8][size: 8][digest: 32][CRC-32C: 4]   [data: 128 KiB][CRC-32C: 4] … [data][CRC-32C: 4]
//! ```

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::folders;
use crate::block::BlockRef;
use crate::chunk::{CHECKSUM_BYTES, CHUNK_BYTES, CHUNK_PREFIX, Chunk, chunk_count, chunk_span};
use crate::error::ReplicaError;

const VERSION: u8 = 1;
const HEADER_BYTES: usize = 53;
const STAMP: Range<usize> = 1..9;

/// Consecutive chunks of a block, and the block's timestamp.
#[derive(Debug)]
pub(crate) struct Chunks {
    pub(crate) stamp: u64,
    pub(crate) chunks: Vec<Chunk>,
}

pub(super) fn header(block: &BlockRef, stamp: u64) -> Vec<u8> {
    let mut header = Vec::with_capacity(HEADER_BYTES);
    header.push(VERSION);
    header.extend(stamp.to_le_bytes());
    header.extend(block.size.to_le_bytes());
    header.extend(block.digest);
    header.extend(crc32c::crc32c(&header).to_le_bytes());
    header
}

/// Returns the length of a file with `size` bytes of data, which is also the offset of the chunk that follows them.
pub(super) fn file_length(size: u64) -> u64 {
    size.saturating_add(HEADER_BYTES as u64 + chunk_count(size) * CHECKSUM_BYTES as u64)
}

/// Returns the number of data bytes in a file of this length.
pub(super) fn data_size(file_length: u64) -> u64 {
    let stored = file_length.saturating_sub(HEADER_BYTES as u64);
    let chunks = stored.div_ceil((CHUNK_BYTES + CHECKSUM_BYTES) as u64);
    stored.saturating_sub(chunks * CHECKSUM_BYTES as u64)
}

/// Reads and checks the header, and those chunks of `indexes` that the block has.
pub(super) fn read(
    path: &Path,
    block: &BlockRef,
    indexes: Range<u64>,
) -> Result<Chunks, ReplicaError> {
    let file = folders::optional(File::open(path))?.ok_or(ReplicaError::Missing)?;
    let mut stored = [0; HEADER_BYTES];
    file.read_exact_at(&mut stored, 0).map_err(classify)?;
    let mut stamp = [0; 8];
    stamp.copy_from_slice(&stored[STAMP]);
    let stamp = u64::from_le_bytes(stamp);
    if stored[..] != header(block, stamp) || file.metadata()?.len() != file_length(block.size) {
        return Err(ReplicaError::Damaged);
    }
    let chunks = (indexes.start..indexes.end.min(chunk_count(block.size)))
        .map(|index| read_chunk(&file, block.size, index))
        .collect::<Result<_, _>>()?;
    Ok(Chunks { stamp, chunks })
}

/// Reads and checks one chunk, whatever the state of the rest of the file.
pub(super) fn salvage(path: &Path, block: &BlockRef, index: u64) -> Result<Chunks, ReplicaError> {
    let file = folders::optional(File::open(path))?.ok_or(ReplicaError::Missing)?;
    if index >= chunk_count(block.size) {
        return Err(ReplicaError::unexpected());
    }
    Ok(Chunks {
        stamp: read(path, block, 0..0).map_or(0, |header| header.stamp),
        chunks: vec![read_chunk(&file, block.size, index)?],
    })
}

fn read_chunk(file: &File, size: u64, index: u64) -> Result<Chunk, ReplicaError> {
    let span = chunk_span(size, index);
    let mut message =
        vec![0; CHUNK_PREFIX.len() + (span.end - span.start) as usize + CHECKSUM_BYTES];
    let (prefix, stored) = message.split_at_mut(CHUNK_PREFIX.len());
    prefix.copy_from_slice(&CHUNK_PREFIX);
    file.read_exact_at(stored, file_length(span.start))
        .map_err(classify)?;
    Chunk::from_message(message.into())
        .filter(|chunk| chunk.is_intact(size, index))
        .ok_or(ReplicaError::Damaged)
}

/// A short file and an unreadable sector are damage. A lack of memory or descriptors is not.
fn classify(error: io::Error) -> ReplicaError {
    let is_unreadable = rustix::io::Errno::from_io_error(&error) == Some(rustix::io::Errno::IO);
    if is_unreadable || error.kind() == io::ErrorKind::UnexpectedEof {
        return ReplicaError::Damaged;
    }
    error.into()
}
