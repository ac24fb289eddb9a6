//! Iterates over a table without copying its rows.

use rocksdb::{DBRawIteratorWithThreadMode, Direction, ReadOptions, SnapshotWithThreadMode};

use super::families::Database;
use super::range::KeyRange;
use crate::error::EngineError;
use crate::failure::Failure;

/// A cursor over a snapshot of a key range, positioned on a row or past the last one.
pub struct Cursor<'a> {
    rows: DBRawIteratorWithThreadMode<'a, Database>,
    /// Dropped after the iterator.
    range: KeyRange<'a>,
    failure: &'a Failure,
}

impl std::fmt::Debug for Cursor<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cursor").finish_non_exhaustive()
    }
}

// === impl Cursor ===

impl<'a> Cursor<'a> {
    /// Creates a cursor on the first row of `range`, from which `options` come.
    pub(super) fn over(
        snapshot: &'a SnapshotWithThreadMode<'_, Database>,
        range: KeyRange<'a>,
        options: ReadOptions,
        failure: &'a Failure,
    ) -> Cursor<'a> {
        let mut rows = snapshot.raw_iterator_cf_opt(&range.family, options);
        rows.seek_to_first();
        Cursor {
            rows,
            range,
            failure,
        }
    }

    /// Returns the current key and value, or `None` past the last row, or after an error.
    pub fn row(&self) -> Option<(&[u8], &[u8])> {
        self.rows.item()
    }

    /// Returns the current key, or `None` past the last row, or after an error.
    pub fn key(&self) -> Option<&[u8]> {
        self.rows.key()
    }

    /// Advances to the next row. Does nothing past the end.
    pub fn advance(&mut self) {
        if self.rows.valid() {
            self.rows.next();
        }
    }

    /// Goes to the first row of the range at or after a key.
    pub fn seek(&mut self, key: &[u8]) {
        self.rows.seek(key);
    }

    /// Checks that iteration did not stop because of an error.
    ///
    /// # Errors
    /// [`EngineError`] when the disk could not be read.
    pub fn check(&self) -> Result<(), EngineError> {
        let status = self.rows.status();
        status.map_err(|error| {
            self.failure
                .on_read(self.range.explain(error, Direction::Forward))
        })
    }
}
