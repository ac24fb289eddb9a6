//! Finds the rows whose values are damaged in the blob files of releases up to 0.5.
//!
//! Such rows count as missing, and are [replaced](super::repair) like those of a removed file.

use rocksdb::Direction;

use super::marker::{DamagedBlob, mark_damaged};
use super::range::{KeyRange, end_of, successor};
use super::{DamagedFile, StateStore};
use crate::error::EngineError;
use crate::options::STATE_PREFIX_BYTES;
use crate::table::TableId;

impl DamagedFile {
    /// Returns whether the keys are those of consecutive rows with damaged blobs.
    pub fn is_blob(&self) -> bool {
        self.path.extension() == Some("blob".as_ref())
    }
}

impl StateStore {
    /// Writes the rows of a table that are not yet flushed into a blob file, for tests of the data of old releases.
    ///
    /// # Errors
    /// As [`StateStore::flush`].
    pub fn flush_as_blobs(&self, table: TableId) -> Result<(), EngineError> {
        let family = self.family(table, b"")?;
        let enable = |value| {
            self.db()
                .set_options_cf(&family, &[("enable_blob_files", value)])
        };
        enable("true")?;
        self.flush()?;
        Ok(enable("false")?)
    }

    /// Adds a row and its damaged neighbours to [`StateStore::damaged_files`]. Returns `false` if the row has been replaced
    /// or deleted.
    pub(super) fn note_damaged_blob(&self, blob: DamagedBlob) -> bool {
        let is_known =
            |it: &DamagedFile| it.is_removed && it.first_key <= blob.key && blob.key <= it.last_key;
        if self.inner.damaged_files.lock().iter().any(is_known) {
            return true;
        }
        let key = &blob.key;
        let prefix = &key[..key.len().min(STATE_PREFIX_BYTES)];
        let fails = |table: &TableId| {
            let family = self.family(*table, key);
            family.is_ok_and(|family| self.db().get_cf(&family, key).is_err())
        };
        let specs = self.inner.families.specs().iter().enumerate();
        let large = specs.filter(|(_, spec)| spec.large_values);
        let Some(table) = large.map(|(index, _)| TableId(index)).find(fails) else {
            return false;
        };
        // Returns the first or the last row within the bounds, if that is damaged.
        let damaged_end = |from: &[u8], to: &[u8], direction| {
            let range = KeyRange::new(self.db(), self.family(table, key).ok()?, from, to);
            let error = range.rows(direction).status().err()?;
            range
                .damaged_blob(&error, direction)
                .filter(|it| it.key.starts_with(prefix))
        };
        let mut first_key = key.clone();
        while let Some(previous) = damaged_end(prefix, &first_key, Direction::Reverse) {
            first_key = previous.key;
        }
        let mut last = DamagedBlob {
            name: blob.name.clone(),
            key: key.clone(),
        };
        while let Some(next) =
            damaged_end(&successor(&last.key), &end_of(prefix), Direction::Forward)
        {
            last = next;
        }
        // A trim deletes the last row last, so the marker names that.
        let location = self.db().path().join(&last.name);
        let damaged = DamagedFile {
            path: location.with_extension("blob"),
            first_key,
            last_key: last.key,
            is_removed: true,
            table,
        };
        if self.inner.damaged_files.lock().insert(damaged) {
            mark_damaged(&location, &format!("cannot read {}", location.display()));
        }
        true
    }
}
