//! The chunks of a snapshot stream. A row's *key suffix* is its key without the replica's prefix.
//!
//! ```text
//! chunk = u8      version, 1
//!         u8      kind: 0 rows, 1 end, 2 plan, 3 events
//!         u32 LE  number of the chunk, from 0
//!         u32 LE  length of the content
//!         …       content
//!         u64 LE  checksum of everything before it
//!
//! rows  = { u8 table, u32 LE length of the suffix, u32 LE length of the value, suffix, value } …
//! end   = u64 LE  number of rows
//!         u64 LE  checksum over the checksums of all chunks before
//! ```
//!
//! A [copy of the missing events](crate::event_copy) may come first: a plan, and pages that are laid out like rows.
//! Each chunk of such a stream is sent as the version 2, followed by the chunk in a zstd frame.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use crate::digest::Digest;
use crate::error::SnapshotError;
use crate::{compression, page};

const VERSION: u8 = 1;
const ROWS: u8 = 0;
const END: u8 = 1;
const PLAN: u8 = 2;
const EVENTS: u8 = 3;
const COMPRESSED_VERSION: u8 = 2;
const HEADER: usize = 10;
const CHECKSUM: usize = 8;
const ROW_HEADER: usize = 9;

/// The content of a chunk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Content {
    Plan(Bytes),
    Events(Bytes),
    Rows(Bytes),
    End { rows: u64, digest: u64 },
}

/// Chunk numbering and running checksum, used by both sender and receiver.
#[derive(Debug, Default)]
pub(crate) struct Sequence {
    next: u32,
    digest: Digest,
}

impl Sequence {
    /// Encodes a chunk of rows.
    pub(crate) fn rows(&mut self, content: &[u8]) -> Bytes {
        self.seal(ROWS, content)
    }

    pub(crate) fn plan(&mut self, content: &[u8]) -> Bytes {
        self.seal(PLAN, content)
    }

    pub(crate) fn events(&mut self, content: &[u8]) -> Bytes {
        self.seal(EVENTS, content)
    }

    /// Encodes the last chunk.
    pub(crate) fn end(&mut self, rows: u64) -> Bytes {
        let mut content = [0; 16];
        content[..8].copy_from_slice(&rows.to_le_bytes());
        content[8..].copy_from_slice(&self.digest.finish().to_le_bytes());
        self.seal(END, &content)
    }

    fn seal(&mut self, kind: u8, content: &[u8]) -> Bytes {
        let mut chunk = BytesMut::with_capacity(HEADER + content.len() + CHECKSUM);
        chunk.put_u8(VERSION);
        chunk.put_u8(kind);
        chunk.put_u32_le(self.next);
        // Fits in a `u32`: content exceeds `Export`'s chunk size by at most one row.
        chunk.put_u32_le(content.len() as u32);
        chunk.put_slice(content);
        let checksum = Digest::of(&chunk);
        chunk.put_u64_le(checksum);
        self.advance(checksum);
        chunk.freeze()
    }

    /// Validates and decodes the next chunk.
    pub(crate) fn open(&mut self, mut chunk: Bytes) -> Result<Content, SnapshotError> {
        let checksum_offset = chunk
            .len()
            .checked_sub(CHECKSUM)
            .ok_or(SnapshotError::Truncated)?;
        let checksum = Digest::of(&chunk[..checksum_offset]);
        let mut stored = chunk.split_off(checksum_offset);
        if chunk.len() < HEADER {
            return Err(SnapshotError::Truncated);
        }
        let version = chunk.get_u8();
        if version != VERSION {
            return Err(SnapshotError::UnknownVersion(version));
        }
        if stored.get_u64_le() != checksum {
            return Err(SnapshotError::Damaged);
        }
        let kind = chunk.get_u8();
        let number = chunk.get_u32_le();
        if number != self.next {
            return Err(SnapshotError::OutOfOrder {
                expected: self.next,
                found: number,
            });
        }
        if chunk.get_u32_le() as usize != chunk.len() {
            return Err(SnapshotError::Truncated);
        }
        let content = match kind {
            PLAN => Content::Plan(chunk),
            EVENTS => Content::Events(chunk),
            ROWS => Content::Rows(chunk),
            END if chunk.len() == 16 => {
                let rows = chunk.get_u64_le();
                let digest = chunk.get_u64_le();
                if digest != self.digest.finish() {
                    return Err(SnapshotError::Damaged);
                }
                Content::End { rows, digest }
            }
            _ => return Err(SnapshotError::Malformed),
        };
        self.advance(checksum);
        Ok(content)
    }

    fn advance(&mut self, checksum: u64) {
        self.next += 1;
        self.digest.update(&checksum.to_le_bytes());
    }
}

pub(crate) fn compress(chunk: &[u8]) -> std::io::Result<Bytes> {
    let level = compression::level_for(chunk.get(HEADER..).unwrap_or_default());
    Ok([
        &[COMPRESSED_VERSION],
        &compression::compress_at(level, chunk)?[..],
    ]
    .concat()
    .into())
}

/// Reverses [`compress`], and returns any other chunk as it is.
pub(crate) fn decompress(chunk: Bytes) -> Result<Bytes, SnapshotError> {
    match chunk.strip_prefix(&[COMPRESSED_VERSION]) {
        Some(frame) => compression::decompress(frame).map_err(|_| SnapshotError::Damaged),
        None => Ok(chunk),
    }
}

/// Returns the size of a chunk and its packs before any compression.
pub(crate) fn uncompressed_len(chunk: &[u8]) -> Result<usize, SnapshotError> {
    let with_packs =
        |chunk: &[u8]| HEADER + page::unpacked_len(chunk.get(HEADER..).unwrap_or_default());
    let Some(frame) = chunk.strip_prefix(&[COMPRESSED_VERSION]) else {
        return Ok(with_packs(chunk));
    };
    let size = match compression::content_size(frame) {
        // A chunk that has shrunk has few packs, and they are not worth decompressing it.
        Ok(size) if frame.len() < size => Ok(size),
        _ => compression::decompress(frame).map(|chunk| with_packs(&chunk)),
    };
    size.map_err(|_| SnapshotError::Damaged)
}

/// Appends a row to a chunk's content.
pub(crate) fn put_row(out: &mut BytesMut, table: usize, suffix: &[u8], value: &[u8]) {
    out.reserve(ROW_HEADER + suffix.len() + value.len());
    // The casts are safe: there are few tables, and no row approaches 4 GiB.
    out.put_u8(table as u8);
    out.put_u32_le(suffix.len() as u32);
    out.put_u32_le(value.len() as u32);
    out.put_slice(suffix);
    out.put_slice(value);
}

/// Splits the first row off `content`. Returns `None` if it is empty.
pub(crate) fn take_row(content: &mut Bytes) -> Result<Option<(u8, Bytes, Bytes)>, SnapshotError> {
    if content.is_empty() {
        return Ok(None);
    }
    if content.len() < ROW_HEADER {
        return Err(SnapshotError::Malformed);
    }
    let table = content.get_u8();
    let suffix = content.get_u32_le() as usize;
    let value = content.get_u32_le() as usize;
    if content.len() < suffix.saturating_add(value) {
        return Err(SnapshotError::Malformed);
    }
    Ok(Some((
        table,
        content.split_to(suffix),
        content.split_to(value),
    )))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn chunks_are_accepted_only_in_order() {
        let mut sender = Sequence::default();
        let chunks = [sender.rows(b"one"), sender.rows(b"two"), sender.end(2)];
        let mut receiver = Sequence::default();
        assert_eq!(
            receiver.open(chunks[0].clone()),
            Ok(Content::Rows(b"one".as_slice().into()))
        );
        let duplicate = receiver.open(chunks[0].clone());
        assert_eq!(
            duplicate,
            Err(SnapshotError::OutOfOrder {
                expected: 1,
                found: 0
            })
        );
        let skipped = receiver.open(chunks[2].clone());
        assert_eq!(
            skipped,
            Err(SnapshotError::OutOfOrder {
                expected: 1,
                found: 2
            })
        );
        assert!(receiver.open(chunks[1].clone()).is_ok());
        assert!(matches!(
            receiver.open(chunks[2].clone()),
            Ok(Content::End { rows: 2, .. })
        ));
    }

    #[test]
    fn a_chunk_of_another_stream_fails_the_final_checksum() {
        let mut ours = Sequence::default();
        let mut theirs = Sequence::default();
        ours.rows(b"ours");
        let end = ours.end(1);
        let foreign = theirs.rows(b"theirs");
        let mut receiver = Sequence::default();
        receiver.open(foreign).unwrap();
        assert_eq!(receiver.open(end), Err(SnapshotError::Damaged));
    }

    proptest! {
        #[test]
        fn rows_round_trip(
            rows in prop::collection::vec((0u8..5, any::<Vec<u8>>(), any::<Vec<u8>>()), 0..10)
        ) {
            let mut out = BytesMut::new();
            for (table, suffix, value) in &rows {
                put_row(&mut out, usize::from(*table), suffix, value);
            }
            let mut content = out.freeze();
            let mut decoded = Vec::new();
            while let Some((table, suffix, value)) = take_row(&mut content).unwrap() {
                decoded.push((table, suffix.to_vec(), value.to_vec()));
            }
            prop_assert_eq!(decoded, rows);
        }

        #[test]
        fn a_damaged_chunk_is_refused(content: Vec<u8>, at: usize, bit in 0u8..8) {
            let mut chunk = Sequence::default().rows(&content).to_vec();
            let at = at % chunk.len();
            chunk[at] ^= 1 << bit;
            prop_assert!(Sequence::default().open(chunk.into()).is_err());
        }

        #[test]
        fn a_truncated_chunk_is_refused(content: Vec<u8>, at: usize) {
            let chunk = Sequence::default().rows(&content);
            let cut = chunk.slice(..at % chunk.len());
            prop_assert!(Sequence::default().open(cut).is_err());
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let _ = Sequence::default().open(bytes.clone().into());
            let _ = take_row(&mut bytes.into());
        }
    }
}
