//! A large file that gets its final name only once it is complete and synced.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;

use rustix::fs::{Advice, fadvise};

use super::{Access, beside, create, rename_durably};

/// A file is synced after this many bytes: gigabytes at once would hold up the fsyncs of a node on the same disk.
const SYNC_STEP: usize = 8 << 20;
/// Between syncs, asynchronous writeback is started after this many bytes.
const WRITEBACK_STEP: usize = 256 << 10;

/// `TARGET.part`, readable by its owner only. Dropping it removes the file, which may hold keys.
#[derive(Debug)]
pub struct PartFile {
    part: PathBuf,
    target: PathBuf,
}

/// A writer whose bytes are on disk once it is flushed.
#[derive(Debug)]
pub struct SyncedWriter {
    file: File,
    unsynced: usize,
}

// === impl PartFile ===

impl PartFile {
    pub fn of(target: PathBuf) -> Self {
        let part = beside(&target, ".part");
        Self { part, target }
    }

    /// Creates the partial file, replacing one from an earlier attempt.
    pub fn create(&self) -> io::Result<SyncedWriter> {
        let file = create(&self.part, Access::Owner)?;
        Ok(SyncedWriter { file, unsynced: 0 })
    }

    /// Replaces the target. The writer must have been flushed.
    pub fn commit(self) -> io::Result<()> {
        rename_durably(&self.part, &self.target)
    }
}

impl Drop for PartFile {
    fn drop(&mut self) {
        // The file does not exist before `create` or after `commit`.
        let _ = fs::remove_file(&self.part);
    }
}

// === impl SyncedWriter ===

impl Write for SyncedWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= SYNC_STEP {
            self.flush()?;
        }
        let written = self.file.write(bytes)?;
        if self.unsynced % WRITEBACK_STEP + written >= WRITEBACK_STEP {
            // Makes Linux start writing the dirty pages and evict the clean ones, which leaves the page cache to the
            // node. This is only a hint: the next sync reports errors.
            let _ = fadvise(&self.file, 0, None, Advice::DontNeed);
        }
        self.unsynced += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.unsynced = 0;
        self.file.sync_data()
    }
}
