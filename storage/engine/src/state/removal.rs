//! Removes a damaged file of a table with large values that cannot be [replaced](super::repair) in service: one of
//! level 0, one that a compaction has failed on, or one that keeps the database from opening.
//!
//! 1. The file gets the second name `N.sst.remove`, and the store goes out of service.
//! 2. The next open links all files into the folder `previous`, and removes the marked ones from the manifest.
//! 3. [`StateStore::recover_removed_rows`] copies the rows that `previous` can still read, records the missing ones in
//!    the default column family, and deletes that folder.
//!
//! Each step is repeated after a crash. The second name keeps the damaged file for as long as rows of it are missing.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use rocksdb::{IteratorMode, WriteBatch, WriteOptions};

use super::{DamagedFile, StateStore};
use crate::error::EngineError;
use crate::records;
use crate::table::TableId;

const MARKER: &str = "remove";
const PREVIOUS: &str = "previous";
/// A database exists while it has this file.
const CURRENT: &str = "CURRENT";
/// A range of missing rows is stored under its first key, as this version, the table, the file's name, `/` and the last key.
const VERSION: u8 = 1;

/// Returns the damaged files that the next open of a closed or failed database will remove.
pub fn files_to_remove(database: &Path) -> BTreeSet<PathBuf> {
    marked_files(database)
        .filter(|file| file.exists())
        .collect()
}

fn marked_files(database: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(database).into_iter().flatten().flatten();
    let markers = entries.map(|entry| entry.path());
    markers
        .filter(|path| path.extension() == Some(MARKER.as_ref()))
        .map(|marker| marker.with_extension(""))
}

pub(super) fn remove_marked_files(
    database: &Path,
    inspect: impl Fn() -> Result<StateStore, EngineError>,
) -> Result<(), EngineError> {
    let marked = BTreeSet::from_iter(marked_files(database));
    if marked.is_empty() {
        return Ok(());
    }
    let store = inspect()?;
    for file in store.db().live_files()? {
        if let Some(found) = DamagedFile::of_any_level(&store.inner.families, &file)
            && marked.contains(&found.path)
        {
            keep_previous(database)?;
            records::manifest::remove_file(database, &file)?;
            tracing::warn!(path = %found.path.display(), "removed a damaged file of events; keeping those that can be read");
        }
    }
    Ok(())
}

/// Makes a copy of the closed database from hard links, unless there is one.
fn keep_previous(database: &Path) -> Result<(), EngineError> {
    let copy = database.join(PREVIOUS);
    if copy.join(CURRENT).try_exists()? {
        return Ok(());
    }
    if copy.try_exists()? {
        fs::remove_dir_all(&copy)?;
    }
    fs::create_dir(&copy)?;
    let in_copy = |file: &Path| copy.join(file.file_name().unwrap_or_default());
    for extension in ["sst", "blob"] {
        for (_, file) in records::numbered_files(database, extension)? {
            fs::hard_link(&file, in_copy(&file))?;
        }
    }
    if let Some(manifest) = records::current_manifest(database)? {
        fs::copy(&manifest, in_copy(&manifest))?;
        File::open(in_copy(&manifest))?.sync_all()?;
    }
    File::open(&copy)?.sync_all()?;
    fs::hard_link(database.join(CURRENT), copy.join(CURRENT))?;
    File::open(&copy)?.sync_all()?;
    Ok(File::open(database)?.sync_all()?)
}

impl StateStore {
    /// Marks the file that an error names, and returns whether it was not marked before. A file that is missing or cut
    /// short is left to the operator, who may be able to put it back.
    pub(super) fn mark_for_removal(&self, message: &str) -> bool {
        let mark = || {
            let mut files = self.db().live_files().ok()?.into_iter();
            let file = files.find(|file| message.contains(&file.name))?;
            let path = DamagedFile::of_any_level(&self.inner.families, &file)?.path;
            (path.metadata().ok()?.len() == file.size as u64).then_some(())?;
            fs::hard_link(&path, path.with_added_extension(MARKER)).ok()
        };
        mark().is_some()
    }

    /// Finds the rows that are missing since files were removed, and adds them to [`StateStore::damaged_files`].
    ///
    /// `recover` gets each range of keys in which rows may be missing, and returns the ranges of one prefix each in which
    /// they are. Right after a removal, it also gets a read-only store that still has the file, to copy rows from.
    ///
    /// # Errors
    /// A database or file error, or that of `recover`.
    pub fn recover_removed_rows<E: From<EngineError>>(
        &self,
        mut recover: impl FnMut(&DamagedFile, Option<&Self>) -> Result<Vec<RangeInclusive<Vec<u8>>>, E>,
    ) -> Result<(), E> {
        let previous = self.open_previous()?;
        let mut missing = BTreeMap::new();
        let suspects = self.suspect_ranges(previous.as_ref())?;
        for suspect in &suspects {
            for keys in recover(suspect, previous.as_ref())? {
                let (first_key, last_key) = keys.into_inner();
                let range = DamagedFile {
                    first_key,
                    last_key,
                    ..suspect.clone()
                };
                missing.insert(range.first_key.clone(), range);
            }
        }
        drop(previous);
        Ok(self.record_missing(&suspects, Vec::from_iter(missing.into_values()))?)
    }

    /// Stops reporting the ranges of missing rows whose last key `is_deleted`. The next open updates the stored ranges.
    pub fn forget_missing_rows(&self, table: TableId, is_deleted: impl Fn(&[u8]) -> bool) {
        self.inner
            .damaged_files
            .lock()
            .retain(|file| !(file.is_removed && file.table == table && is_deleted(&file.last_key)));
    }

    fn open_previous(&self) -> Result<Option<Self>, EngineError> {
        let path = self.db().path().join(PREVIOUS);
        if !path.join(CURRENT).try_exists()? {
            return Ok(None);
        }
        let tables = self.inner.families.specs();
        let previous = Self::open_files(&path, tables, self.inner.options.clone(), None)?;
        previous.inner.failure.tolerate(|_| Some(()));
        Ok(Some(previous))
    }

    /// Returns the ranges that were missing at the last open, and those of the files that this one has removed.
    fn suspect_ranges(&self, previous: Option<&Self>) -> Result<Vec<DamagedFile>, EngineError> {
        let folder = self.db().path();
        let mut suspects = Vec::new();
        for row in self.db().iterator(IteratorMode::Start) {
            let (key, value) = row?;
            let malformed = || EngineError::damaged("the list of missing rows is malformed");
            let [VERSION, table, rest @ ..] = &value[..] else {
                return Err(malformed());
            };
            let end = rest.iter().position(|byte| *byte == b'/');
            let (name, last_key) = rest.split_at(end.ok_or_else(malformed)?);
            suspects.push(DamagedFile {
                path: folder.join(&*String::from_utf8_lossy(name)),
                first_key: key.into(),
                last_key: last_key[1..].to_vec(),
                is_removed: true,
                table: TableId((*table).into()),
            });
        }
        if let Some(previous) = previous {
            let marked = BTreeSet::from_iter(marked_files(folder));
            let files = previous.db().live_files()?.into_iter();
            let files = files.filter_map(|it| DamagedFile::of_any_level(&self.inner.families, &it));
            for file in files.filter(|file| marked.contains(&file.path)) {
                suspects.push(DamagedFile {
                    is_removed: true,
                    ..file
                });
            }
        }
        Ok(suspects)
    }

    fn record_missing(
        &self,
        suspects: &[DamagedFile],
        missing: Vec<DamagedFile>,
    ) -> Result<(), EngineError> {
        let folder = self.db().path();
        if !suspects.is_empty() {
            self.flush()?;
            let mut rows = WriteBatch::default();
            for suspect in suspects {
                rows.delete(&suspect.first_key);
            }
            for range in &missing {
                let name = range.path.file_name().unwrap_or_default();
                let head = [VERSION, range.table.0 as u8];
                let value = [&head, name.as_encoded_bytes(), b"/", &range.last_key];
                rows.put(&range.first_key, value.concat());
            }
            let mut options = WriteOptions::default();
            options.disable_wal(true);
            self.db().write_opt(rows, &options)?;
            self.db().flush()?;
        }
        let previous = folder.join(PREVIOUS);
        if previous.try_exists()? {
            // A partly deleted copy must not be opened.
            let _ = fs::remove_file(previous.join(CURRENT));
            File::open(&previous)?.sync_all()?;
            fs::remove_dir_all(previous)?;
        }
        // A file that is still there has been marked since this open.
        for file in marked_files(folder).filter(|file| !file.exists()) {
            if missing.iter().all(|range| range.path != file) {
                fs::remove_file(file.with_added_extension(MARKER))?;
            }
        }
        self.inner.damaged_files.lock().extend(missing);
        Ok(())
    }
}
