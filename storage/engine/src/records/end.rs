//! Finds the end of the last complete record in a file.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use super::contents::Contents;
use super::fragment::{self, BLOCK, Fragment, HEADER};

/// The smallest unit that a disk writes atomically. The file system writes pages of eight of them.
const SECTOR: usize = 512;

/// How a file of records ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    /// The last record is complete.
    Complete,
    /// The last write is torn. The complete records take the first `valid_len` of `length` bytes.
    Torn { valid_len: u64, length: u64 },
    /// A record was changed after it was synced.
    Damaged,
}

/// Scans a record file block by block.
struct Reader {
    file: File,
    contents: Contents,
    block: Vec<u8>,
    /// File offset of the current block.
    block_offset: u64,
    /// End offset of the last complete record.
    valid_len: u64,
    /// The last record whose first fragment was readable.
    last: Option<RecordStart>,
    /// The first record found after the torn one.
    first_after_tear: Option<RecordStart>,
}

/// A record's offset and its [`Contents::number`].
#[derive(Clone, Copy)]
struct RecordStart {
    at: u64,
    number: u64,
}

// === impl End ===

impl End {
    /// Reads a file to its end.
    pub(super) fn find(path: &Path, contents: Contents) -> io::Result<End> {
        let mut reader = Reader::open(path, contents)?;
        match reader.find_break()? {
            Some(broken) => reader.classify_break(broken),
            None => Ok(reader.end()),
        }
    }
}

/// Returns the length of the complete records before the first broken fragment of a write-ahead log, if it has one.
pub(super) fn length_before_break(path: &Path) -> io::Result<Option<u64>> {
    let mut reader = Reader::open(path, Contents::Changes)?;
    Ok(reader.find_break()?.map(|_| reader.valid_len))
}

// === impl Reader ===

impl Reader {
    fn open(path: &Path, contents: Contents) -> io::Result<Self> {
        Ok(Self {
            file: File::open(path)?,
            contents,
            block: Vec::with_capacity(BLOCK),
            block_offset: 0,
            valid_len: 0,
            last: None,
            first_after_tear: None,
        })
    }

    /// Reads up to the first broken fragment, and returns its offset in the current block.
    fn find_break(&mut self) -> io::Result<Option<usize>> {
        while self.next_block()? {
            if let Some(broken) = self.scan_block() {
                return Ok(Some(broken));
            }
        }
        Ok(None)
    }

    fn next_block(&mut self) -> io::Result<bool> {
        self.block_offset += self.block.len() as u64;
        self.block.clear();
        let mut block = (&mut self.file).take(BLOCK as u64);
        Ok(block.read_to_end(&mut self.block)? > 0)
    }

    /// Scans the current block and returns the offset of its first damaged fragment, if any.
    fn scan_block(&mut self) -> Option<usize> {
        let mut at = 0;
        while self.block.len() - at >= HEADER {
            let Some(fragment) = Fragment::read(&self.block[at..]) else {
                return Some(at);
            };
            if let Some(record) = fragment.record() {
                self.last = self.record_start(at, record).or(self.last);
            }
            at += fragment.len();
            if fragment.is_end() {
                self.valid_len = self.block_offset + at as u64;
            }
        }
        None
    }

    /// Decides by the first broken fragment whether a write was torn or corrupted later.
    fn classify_break(mut self, broken: usize) -> io::Result<End> {
        let rest = &self.block[broken..];
        let ends_early = self.block.len() < BLOCK && fragment::is_longer_than(rest);
        let is_torn = ends_early || has_hole(self.block_offset + broken as u64, rest);
        if !is_torn || fragment::has_flipped_bit(rest) {
            return Ok(End::Damaged);
        }
        let mut from = broken + 1;
        while !self.has_later_write(from) {
            if !self.next_block()? {
                return Ok(self.end());
            }
            from = 0;
        }
        Ok(End::Damaged)
    }

    /// Returns whether the block has a record of a later write, which proves that the broken one had been synced.
    fn has_later_write(&mut self, mut from: usize) -> bool {
        while from < self.block.len() {
            // Search byte by byte, since the torn record's length may be lost.
            let Some(fragment) = Fragment::read(&self.block[from..]) else {
                from += 1;
                continue;
            };
            let length = fragment.len();
            if let Some(record) = fragment.record()
                && self.is_later(self.record_start(from, record))
            {
                return true;
            }
            from += length;
        }
        false
    }

    fn is_later(&mut self, record: Option<RecordStart>) -> bool {
        match (self.contents, record) {
            (Contents::Changes, Some(record)) => self.last.is_none_or(|last| {
                // A device's payload may imitate a record, but the device cannot predict RocksDB's sequence number.
                let max_number = last.number.saturating_add(record.at - last.at);
                last.number < record.number && record.number <= max_number
            }),
            (Contents::Changes, None) => false,
            (Contents::Edits, Some(record)) => {
                self.first_after_tear.get_or_insert(record).number != record.number
            }
            (Contents::Edits, None) => true,
        }
    }

    fn record_start(&self, at: usize, record: &[u8]) -> Option<RecordStart> {
        let number = self.contents.number(record)?;
        let at = self.block_offset + at as u64;
        Some(RecordStart { at, number })
    }

    fn end(&self) -> End {
        let valid_len = self.valid_len;
        let length = self.block_offset;
        if valid_len == length {
            End::Complete
        } else if self.contents == Contents::Edits && self.last.is_none() {
            // A manifest is synced with its first edits before the database uses it.
            End::Damaged
        } else {
            End::Torn { valid_len, length }
        }
    }
}

/// Returns whether `bytes`, which start at file offset `offset`, are all zero within some sector.
fn has_hole(offset: u64, bytes: &[u8]) -> bool {
    let in_first = SECTOR - (offset % SECTOR as u64) as usize;
    let (first, others) = bytes.split_at(in_first.min(bytes.len()));
    std::iter::once(first)
        .chain(others.chunks(SECTOR))
        .any(|part| part.iter().all(|byte| *byte == 0))
}
