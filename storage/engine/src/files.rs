//! Copies a database's files, and checks that none has gone missing.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use rocksdb::checkpoint::Checkpoint;
use rocksdb::{DBWithThreadMode, LiveFile, ThreadMode};

use crate::error::EngineError;
use crate::records;

/// A file that another program has removed, renamed or emptied while its database was open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MissingFile {
    /// Its content is on disk again.
    Rewritten(PathBuf),
    /// Its content is gone, so the database cannot be opened whole again. The text names the file.
    Lost(String),
}

/// Copies the database to `dir` without flushing, hard-linking immutable files.
pub(crate) fn copy(db: &DBWithThreadMode<impl ThreadMode>, dir: &Path) -> Result<(), EngineError> {
    let checkpoint = Checkpoint::new(db)?;
    Ok(checkpoint.create_checkpoint_with_log_size(dir, u64::MAX)?)
}

/// Checks the manifest and the table files, and rewrites the removed table files that are still open.
pub(crate) fn check(
    db: &DBWithThreadMode<impl ThreadMode>,
) -> Result<Option<MissingFile>, EngineError> {
    let folder = db.path();
    let lost =
        |path: PathBuf| MissingFile::Lost(format!("{} is missing or cut short", path.display()));
    // RocksDB may be replacing the manifest during the first attempt.
    match records::current_manifest(folder).or_else(|_| records::current_manifest(folder)) {
        Ok(Some(_)) => {}
        Ok(None) => return Ok(Some(lost(folder.join("CURRENT")))),
        Err(EngineError::Corruption(text)) => return Ok(Some(MissingFile::Lost(text.to_string()))),
        Err(error) => return Err(error),
    }
    let path_of = |file: &LiveFile| folder.join(file.name.trim_start_matches('/'));
    let mut suspects = db.live_files()?;
    suspects.retain(|file| match path_of(file).metadata() {
        Ok(found) => found.len() < file.size as u64,
        Err(error) => error.kind() == ErrorKind::NotFound,
    });
    let mut missing = None;
    for suspect in suspects {
        // A compaction may have replaced the file meanwhile.
        if db
            .live_files()?
            .iter()
            .any(|file| file.name == suspect.name)
        {
            let path = path_of(&suspect);
            if rewrite_removed(folder, &path).is_err() {
                return Ok(Some(lost(path)));
            }
            missing = Some(MissingFile::Rewritten(path));
        }
    }
    Ok(missing)
}

/// Copies a removed file back to its name, from a descriptor that this process still has.
fn rewrite_removed(folder: &Path, path: &Path) -> io::Result<()> {
    let name = path.file_name().ok_or(ErrorKind::NotFound)?;
    let mut target = folder.canonicalize()?.join(name).into_os_string();
    target.push(" (deleted)");
    let is_target = |link: &PathBuf| link.read_link().is_ok_and(|found| found == target);
    let mut links = fs::read_dir("/proc/self/fd")?
        .flatten()
        .map(|entry| entry.path());
    fs::copy(links.find(is_target).ok_or(ErrorKind::NotFound)?, path)?;
    File::open(path)?.sync_all()?;
    File::open(folder)?.sync_all()
}
