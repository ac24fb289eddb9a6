//! A consistent snapshot of all tables.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use rocksdb::{Direction, SnapshotWithThreadMode};
use self_cell::self_cell;

use super::cursor::Cursor;
use super::families::{Database, Families};
use super::range::KeyRange;
use crate::error::EngineError;
use crate::failure::Failure;
use crate::table::TableId;

type Snapshot<'a> = SnapshotWithThreadMode<'a, Database>;

self_cell!(
    struct OwnedSnapshot {
        owner: Arc<Families>,
        #[not_covariant]
        dependent: Snapshot,
    }
);

/// A consistent read-only view. Holding it keeps old rows on disk, and the store open.
pub struct View {
    snapshot: OwnedSnapshot,
    failure: Arc<Failure>,
    _open: ViewGuard,
}

/// Counts open views. Dropping whole files ignores snapshots, so it must not run while a view is open.
#[derive(Debug, Default)]
pub(super) struct Views {
    open: Mutex<usize>,
}

struct ViewGuard(Arc<Views>);

impl std::fmt::Debug for View {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("View").finish_non_exhaustive()
    }
}

// === impl Views ===

impl Views {
    /// Runs `action` if no view is open; none opens until it has run. Returns whether it ran.
    pub(super) fn run_if_none_open(
        &self,
        action: impl FnOnce() -> Result<(), EngineError>,
    ) -> Result<bool, EngineError> {
        let open = self.open.lock();
        if *open == 0 {
            action().map(|()| true)
        } else {
            Ok(false)
        }
    }
}

impl Drop for ViewGuard {
    fn drop(&mut self) {
        *self.0.open.lock() -= 1;
    }
}

// === impl View ===

impl View {
    pub(super) fn open(families: Arc<Families>, views: Arc<Views>, failure: Arc<Failure>) -> View {
        *views.open.lock() += 1;
        View {
            _open: ViewGuard(views),
            snapshot: OwnedSnapshot::new(families, |families| families.db().snapshot()),
            failure,
        }
    }

    /// Reads one row.
    ///
    /// # Errors
    /// [`EngineError`] when the disk cannot be read.
    pub fn get(&self, table: TableId, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.snapshot.with_dependent(|families, snapshot| {
            let family = families.for_key(table, key)?;
            let row = snapshot.get_cf(&family, key).map_err(|error| {
                let range = KeyRange::of_key(families.db(), family, key);
                self.failure
                    .on_read(range.explain(error, Direction::Forward))
            })?;
            Ok(row.map(Bytes::from))
        })
    }

    /// Passes the rows from `from` (inclusive) to `to` (exclusive), ascending, to `visit` until it breaks. Does not
    /// fill the block cache, since full scans are rarely repeated.
    ///
    /// # Errors
    /// [`EngineError`] when the disk cannot be read, or the error from `visit`.
    pub fn scan<E: From<EngineError>>(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, E>,
    ) -> Result<(), E> {
        self.snapshot.with_dependent(|families, snapshot| {
            let range = KeyRange::new(families.db(), families.for_key(table, from)?, from, to);
            let mut options = range.options();
            options.fill_cache(false);
            let mut cursor = Cursor::over(snapshot, range, options, &self.failure);
            while let Some((key, value)) = cursor.row() {
                if visit(key, value)?.is_break() {
                    return Ok(());
                }
                cursor.advance();
            }
            Ok(cursor.check()?)
        })
    }

    /// Like [`View::scan`], in descending order.
    ///
    /// # Errors
    /// Same as [`View::scan`].
    pub fn scan_reverse<E: From<EngineError>>(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, E>,
    ) -> Result<(), E> {
        if from >= to {
            return Ok(());
        }
        self.snapshot.with_dependent(|families, snapshot| {
            let range = KeyRange::new(families.db(), families.for_key(table, from)?, from, to);
            let mut options = range.options();
            options.fill_cache(false);
            let mut rows = snapshot.raw_iterator_cf_opt(&range.family, options);
            rows.seek_to_last();
            while let Some((key, value)) = rows.item() {
                if visit(key, value)?.is_break() {
                    return Ok(());
                }
                rows.prev();
            }
            rows.status().map_err(|error| {
                E::from(
                    self.failure
                        .on_read(range.explain(error, Direction::Reverse)),
                )
            })
        })
    }

    /// Hands a cursor over each range (table, `from` inclusive, `to` exclusive) to `walk`, in the
    /// order of the ranges.
    ///
    /// # Errors
    /// [`EngineError`] for an unknown table, or the error from `walk`.
    pub fn walk<T, E: From<EngineError>>(
        &self,
        ranges: &[(TableId, &[u8], &[u8])],
        walk: impl FnOnce(Vec<Cursor<'_>>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.snapshot.with_dependent(|families, snapshot| {
            let cursors = ranges.iter().map(|(table, from, to)| {
                let range = KeyRange::new(families.db(), families.for_key(*table, from)?, from, to);
                let options = range.options();
                Ok(Cursor::over(snapshot, range, options, &self.failure))
            });
            walk(cursors.collect::<Result<_, EngineError>>()?)
        })
    }
}
