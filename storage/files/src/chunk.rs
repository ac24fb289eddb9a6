//! Chunks: the checksummed pieces of a block. They have the same encoding on the wire and on disk.

use std::ops::Range;

use bytes::{BufMut, Bytes, BytesMut};

use crate::block::{BlockId, BlockRef, finish_digest, new_hasher};

/// Data bytes per chunk, except in a block's last chunk. Part of the stored format.
pub(crate) const CHUNK_BYTES: usize = 128 * 1024;
/// The CRC-32C that follows a chunk's data.
pub(crate) const CHECKSUM_BYTES: usize = 4;
/// The version and kind bytes of a chunk message.
pub(crate) const CHUNK_PREFIX: [u8; 2] = [1, 0];

/// `[prefix][data][checksum]`. The checksum is seeded with the chunk's index, so that a misplaced chunk fails it.
#[derive(Debug, Clone)]
pub(crate) struct Chunk(Bytes);

/// Cuts a block into chunks, and computes its digest.
pub(crate) struct Chunker {
    buffer: BytesMut,
    chunks: u64,
    size: u64,
    hasher: ring::digest::Context,
}

/// Returns how many chunks a block of `size` bytes has.
pub(crate) fn chunk_count(size: u64) -> u64 {
    size.div_ceil(CHUNK_BYTES as u64)
}

/// Returns the byte range of chunk `index` in a block of `size` bytes.
pub(crate) fn chunk_span(size: u64, index: u64) -> Range<u64> {
    let start = index.saturating_mul(CHUNK_BYTES as u64).min(size);
    start..start.saturating_add(CHUNK_BYTES as u64).min(size)
}

fn checksum(index: u64, data: &[u8]) -> [u8; CHECKSUM_BYTES] {
    crc32c::crc32c_append(index as u32, data).to_le_bytes()
}

// === impl Chunk ===

impl Chunk {
    /// Wraps a message if it has a valid prefix and length. The checksum is not checked.
    pub(crate) fn from_message(message: Bytes) -> Option<Chunk> {
        let data = message
            .len()
            .checked_sub(CHUNK_PREFIX.len() + CHECKSUM_BYTES)?;
        (message.starts_with(&CHUNK_PREFIX) && (1..=CHUNK_BYTES).contains(&data))
            .then_some(Chunk(message))
    }

    pub(crate) fn into_message(self) -> Bytes {
        self.0
    }

    /// Returns the data and the checksum, as a block's file holds them.
    pub(crate) fn stored(&self) -> &[u8] {
        &self.0[CHUNK_PREFIX.len()..]
    }

    pub(crate) fn data(&self) -> Bytes {
        self.0
            .slice(CHUNK_PREFIX.len()..self.0.len() - CHECKSUM_BYTES)
    }

    /// Returns whether this is an undamaged chunk `index` of a block of `size` bytes.
    pub(crate) fn is_intact(&self, size: u64, index: u64) -> bool {
        let data = self.data();
        let span = chunk_span(size, index);
        data.len() as u64 == span.end - span.start && self.0.ends_with(&checksum(index, &data))
    }
}

// === impl Chunker ===

impl Chunker {
    pub(crate) fn new() -> Chunker {
        Chunker {
            buffer: BytesMut::new(),
            chunks: 0,
            size: 0,
            hasher: new_hasher(),
        }
    }

    /// Returns the number of bytes consumed so far.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// Takes bytes from the front of `input` until it is empty or a chunk is full.
    pub(crate) fn push(&mut self, input: &mut &[u8]) -> Option<Chunk> {
        if input.is_empty() {
            return None;
        }
        let filled = self.size as usize % CHUNK_BYTES;
        let (taken, rest) = input.split_at(input.len().min(CHUNK_BYTES - filled));
        if filled == 0 {
            // Most files are small, so the first chunk is not preallocated at full size.
            let expected = if self.chunks == 0 {
                taken.len()
            } else {
                CHUNK_BYTES
            };
            self.buffer = BytesMut::with_capacity(CHUNK_PREFIX.len() + expected + CHECKSUM_BYTES);
            self.buffer.put_slice(&CHUNK_PREFIX);
        }
        self.buffer.put_slice(taken);
        self.size += taken.len() as u64;
        *input = rest;
        (filled + taken.len() == CHUNK_BYTES).then(|| self.finish_chunk())
    }

    /// Returns the final partial chunk, if any, and the block's reference.
    pub(crate) fn finish(mut self, id: BlockId) -> (Option<Chunk>, BlockRef) {
        let last = (!self.buffer.is_empty()).then(|| self.finish_chunk());
        let digest = finish_digest(self.hasher);
        let size = self.size;
        (last, BlockRef { id, digest, size })
    }

    fn finish_chunk(&mut self) -> Chunk {
        let mut message = std::mem::take(&mut self.buffer);
        let data = &message[CHUNK_PREFIX.len()..];
        self.hasher.update(data);
        let checksum = checksum(self.chunks, data);
        message.put_slice(&checksum);
        self.chunks += 1;
        Chunk(message.freeze())
    }
}
