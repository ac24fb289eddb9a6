//! The key range of a read, which locates the damaged blob that the read has failed on.
//!
//! RocksDB names that blob only with the patches of `scripts/correct-rocksdb.py`, which `cargo install` does not apply.

use std::fmt::Write as _;

use rocksdb::{DBRawIteratorWithThreadMode, Direction, ReadOptions};

use super::families::{Database, Family};
use super::marker::DamagedBlob;
use crate::error::EngineError;

/// No key of a table with large values is longer.
const MAX_KEY_BYTES: usize = 64;

/// The rows of a column family from `from` (inclusive) to `to` (exclusive).
#[derive(Clone)]
pub(super) struct KeyRange<'a> {
    pub(super) db: &'a Database,
    pub(super) family: Family<'a>,
    pub(super) from: Vec<u8>,
    pub(super) to: Vec<u8>,
    /// Whether it includes the rows under range deletions.
    pub(super) has_deleted_rows: bool,
}

impl<'a> KeyRange<'a> {
    pub(super) fn new(db: &'a Database, family: Family<'a>, from: &[u8], to: &[u8]) -> Self {
        Self {
            db,
            family,
            from: from.to_vec(),
            to: to.to_vec(),
            has_deleted_rows: false,
        }
    }

    pub(super) fn of_key(db: &'a Database, family: Family<'a>, key: &[u8]) -> Self {
        Self::new(db, family, key, &successor(key))
    }

    /// The range is empty if `to` is less than `from`.
    pub(super) fn options(&self) -> ReadOptions {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(&self.from[..]);
        options.set_iterate_upper_bound(&(&self.to).max(&self.from)[..]);
        #[expect(
            deprecated,
            reason = "no other read visits the blocks under a range delete"
        )]
        options.set_ignore_range_deletions(self.has_deleted_rows);
        options
    }

    /// Returns an iterator at the first row in that direction, which does not fill the block cache.
    pub(super) fn rows(&self, direction: Direction) -> DBRawIteratorWithThreadMode<'a, Database> {
        let mut options = self.options();
        options.fill_cache(false);
        let mut rows = self.db.raw_iterator_cf_opt(&self.family, options);
        match direction {
            Direction::Forward => rows.seek_to_first(),
            Direction::Reverse => rows.seek_to_last(),
        }
        rows
    }

    /// Converts the error of a read, and appends the location of the damaged blob if RocksDB has omitted it.
    pub(super) fn explain(&self, error: rocksdb::Error, direction: Direction) -> EngineError {
        match self.damaged_blob(&error, direction) {
            Some(DamagedBlob { name, .. }) if !error.as_ref().ends_with(&name) => {
                EngineError::damaged(format!("{error} in {}/{name}", self.db.path().display()))
            }
            _ => error.into(),
        }
    }

    /// Returns the damaged blob that a read has failed on, if that is the cause of `error`.
    pub(super) fn damaged_blob(
        &self,
        error: &rocksdb::Error,
        direction: Direction,
    ) -> Option<DamagedBlob> {
        let named = DamagedBlob::parse(error.as_ref());
        if named.is_some() || !is_damaged_blob(error) {
            return named;
        }
        let key = self.damaged_key(direction).unwrap_or_default();
        let mut name = "unknown.blob@".to_owned();
        for byte in &key {
            let _ = write!(name, "{byte:02X}");
        }
        Some(DamagedBlob { name, key })
    }

    /// Returns the first key in that direction that cannot be read.
    pub(super) fn damaged_key(&self, direction: Direction) -> Option<Vec<u8>> {
        let (mut rest, mut rows) = (self.clone(), self.rows(direction));
        while let Some(key) = rows.key() {
            match direction {
                Direction::Forward => {
                    rest.from = successor(key);
                    rows.next();
                }
                Direction::Reverse => {
                    rest.to = key.to_vec();
                    rows.prev();
                }
            }
        }
        rows.status().err()?;
        let fails = |part: &Self| part.rows(direction).status().is_err();
        // An iterator does not tell the key that it has failed on, but it fails only if its bounds include that key.
        let key = greatest_key(|key| {
            let mut part = rest.clone();
            match direction {
                Direction::Forward => part.to = part.to.min(key.to_vec()),
                Direction::Reverse => part.from = part.from.max(key.to_vec()),
            }
            fails(&part) == matches!(direction, Direction::Reverse)
        });
        // An intermittent error misleads the search.
        (rest.from, rest.to) = (key.clone(), successor(&key));
        fails(&rest).then_some(key)
    }
}

/// Returns the smallest key that is greater than `key`.
pub(super) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Returns a key that is greater than all keys of large values that begin with `prefix`.
pub(super) fn end_of(prefix: &[u8]) -> Vec<u8> {
    [prefix, &[u8::MAX; MAX_KEY_BYTES]].concat()
}

/// Recognizes the errors of RocksDB's `blob_file_reader.cc` and `blob_log_format.cc`.
fn is_damaged_blob(error: &rocksdb::Error) -> bool {
    let text = error.as_ref();
    let is_of_blob =
        text.to_lowercase().contains("blob") || text.contains("Column family ID mismatch");
    text.contains(".blob: Input/output error")
        || error.kind() == rocksdb::ErrorKind::Corruption && is_of_blob && !text.contains(".sst")
}

/// Returns the greatest key that `accepts`, which must also accept all smaller ones.
fn greatest_key(accepts: impl Fn(&[u8]) -> bool) -> Vec<u8> {
    let mut key = Vec::new();
    while key.len() < MAX_KEY_BYTES && accepts(&successor(&key)) {
        let last = key.len();
        key.push(0);
        for bit in (0..8).rev() {
            key[last] |= 1 << bit;
            key[last] ^= u8::from(!accepts(&key)) << bit;
        }
    }
    key
}
