//! Protects the log against programs that remove its files.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use rocksdb::WriteOptions;
use rocksdb::properties::MIN_LOG_NUMBER_TO_KEEP;

use super::wal_watch::WalWatch;
use super::{LogStore, layout};
use crate::error::EngineError;
use crate::files::{self, MissingFile};
use crate::records;

impl LogStore {
    /// Returns whether the closed log in `folder` has any write-ahead log file.
    pub fn has_wal(folder: &Path) -> bool {
        records::numbered_files(folder, "log").is_ok_and(|files| !files.is_empty())
    }

    /// Records the newest write-ahead log file in `marker` from now on, for [`find_lost_wal`](crate::find_lost_wal).
    pub fn watch_wal(&self, marker: PathBuf) {
        *self.inner.wal.lock() = Some(WalWatch::new(marker));
    }

    /// Looks for a file that was removed, renamed or emptied, and writes its content again if possible. Blocks.
    ///
    /// # Errors
    /// A database error.
    pub fn check_files(&self) -> Result<Option<MissingFile>, EngineError> {
        let db = &self.inner.db;
        let oldest_needed = || {
            let number = db.property_int_value(MIN_LOG_NUMBER_TO_KEEP);
            number.ok().flatten().unwrap_or(0)
        };
        let find = |wal: &mut WalWatch| wal.find_damaged(db.path(), oldest_needed);
        let Some(path) = self.inner.wal.lock().as_mut().and_then(find) else {
            return files::check(db);
        };
        // A flush starts a new file only if a memtable has content. No mark has this key.
        let mut synced = WriteOptions::default();
        synced.set_sync(true);
        db.delete_cf_opt(layout::family(db, layout::MARKS)?, [0], &synced)?;
        self.flush_memtables()?;
        // Forgets the flushed files.
        self.inner.wal.lock().as_mut().and_then(find);
        Ok(Some(MissingFile::Rewritten(path)))
    }

    /// Like [`LogStore::close`], but a watched log then needs no write-ahead log file for its next start.
    ///
    /// # Errors
    /// A database error. The log is closed then, as after a crash.
    pub fn flush_and_close(&self) -> Result<(), EngineError> {
        self.close();
        let Some(wal) = self.inner.wal.lock().take() else {
            return Ok(());
        };
        self.inner.failure.check()?;
        self.flush_memtables()?;
        match std::fs::remove_file(wal.marker) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }
}
