//! Recovery of RocksDB's record files: a torn last write is cut off, later corruption is an error.
//!
//! The write-ahead log and the manifest, which names a database's files, are sequences of records. Each write is synced
//! before the next one begins and before it is acknowledged. So a power cut can lose only the last write, but any part
//! of it: a file may have its new length before it has the data, and reads as zeros where that is missing.
//!
//! ```text
//!  record ┃ record ┃ a record that goes over several pages
//!  ███████┃████████┃██████·······················█████████       █ on the disk   · zeros
//!                  ↑ cut off here
//! ```
//!
//! RocksDB tolerates a file that ends early. But it treats a hole as corruption and refuses to open, or as the end of
//! the file if a record would start in it. So the file is truncated before RocksDB reads it.
//!
//! A record corrupted after its sync differs from a torn one in that it has no zeroed sector, a single flipped bit
//! explains it, or a later write follows. RocksDB misses some of these (`log_reader.cc` of 11.8): it treats a length
//! past the end of the file as a torn write, and loops forever on a record type that only recycled files have.

mod contents;
mod end;
mod fragment;
pub(crate) mod manifest;

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, fcntl_lock};

use crate::error::EngineError;
use contents::Contents;
use end::End;

/// The remains of a file's last write after a power cut.
struct TornWrite {
    file: PathBuf,
    /// Offset of the torn write.
    start: u64,
    length: u64,
}

/// Truncates torn writes before a database is opened. Does nothing if it does not exist yet.
///
/// # Errors
/// [`EngineError::Corruption`] when a record was changed after it was synced; any other when a file cannot be read or
/// cut, or the database is open in another process.
pub(crate) fn recover(database: &Path) -> Result<(), EngineError> {
    if find_torn_writes(database)?.is_empty() {
        return Ok(());
    }
    // Another process that has the database open may still be writing these records.
    let _lock = lock(database)?;
    for write in find_torn_writes(database)? {
        write.truncate()?;
    }
    Ok(File::open(database)?.sync_all()?)
}

/// Deletes the first damaged record of the write-ahead log and all later ones. Returns whether there was one.
pub(crate) fn truncate_at_damage(database: &Path) -> io::Result<bool> {
    let mut logs = numbered_files(database, "log")?.into_iter();
    while let Some((_, log)) = logs.next() {
        if let Some(length) = end::length_before_break(&log)? {
            File::options().write(true).open(log)?.set_len(length)?;
            logs.try_for_each(|(_, later)| fs::remove_file(later))?;
            return Ok(true);
        }
    }
    Ok(false)
}

/// Finds torn writes: at most one in the write-ahead log and one in the manifest.
fn find_torn_writes(database: &Path) -> Result<Vec<TornWrite>, EngineError> {
    let Some(manifest) = current_manifest(database)? else {
        // RocksDB would create a new database, and delete the files of this one.
        if numbered_files(database, "sst")?.is_empty()
            && numbered_files(database, "log")?.is_empty()
        {
            return Ok(Vec::new());
        }
        let current = database.join("CURRENT");
        return Err(EngineError::damaged(format!(
            "{} is missing",
            current.display()
        )));
    };
    let mut torn = Vec::new();
    torn.extend(find_torn_write(manifest, Contents::Edits)?);
    let mut logs = numbered_files(database, "log")?;
    let newest = logs.pop();
    for (_, log) in logs {
        // Older files were fully synced, so only check them for corruption. RocksDB decides whether an early end
        // matters.
        find_torn_write(log, Contents::Changes)?;
    }
    if let Some((_, newest)) = newest {
        torn.extend(find_torn_write(newest, Contents::Changes)?);
    }
    Ok(torn)
}

/// The manifest that the file `CURRENT` names; `None` for a database that does not exist yet.
pub(crate) fn current_manifest(database: &Path) -> Result<Option<PathBuf>, EngineError> {
    let current = database.join("CURRENT");
    let content = match fs::read(&current) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        content => content.map_err(|error| {
            EngineError::Io(format!("cannot read {}: {error}", current.display()).into())
        })?,
    };
    let content = String::from_utf8_lossy(&content);
    let current = current.display();
    let name = content.trim_end();
    let number = name.strip_prefix("MANIFEST-");
    if number.is_none_or(|number| number.parse::<u64>().is_err()) {
        return Err(EngineError::damaged(format!(
            "{current} does not hold the name of a manifest, the list of the database's files"
        )));
    }
    let manifest = database.join(name);
    if !manifest.try_exists()? {
        return Err(EngineError::damaged(format!(
            "{current} names {name} as the list of the database's files, and that file is missing"
        )));
    }
    if !starts_with_record(&File::open(&manifest)?) {
        return Err(EngineError::damaged(format!(
            "{} is empty or damaged",
            manifest.display()
        )));
    }
    Ok(Some(manifest))
}

/// Returns `false` for a file that was emptied. A later write at the old offset leaves zeros at its start.
pub(crate) fn starts_with_record(file: &File) -> bool {
    let mut header = [0; 7];
    file.read_exact_at(&mut header, 0).is_ok() && header != [0; 7]
}

/// Returns the files such as `000012.log` with their numbers, oldest first. A missing folder has none.
pub(crate) fn numbered_files(database: &Path, extension: &str) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut files = Vec::new();
    if !database.try_exists()? {
        return Ok(files);
    }
    for file in fs::read_dir(database)? {
        let path = file?.path();
        let number = path
            .file_stem()
            .and_then(|stem| stem.to_str()?.parse::<u64>().ok());
        if let Some(number) = number
            && path.extension().is_some_and(|found| found == extension)
        {
            files.push((number, path));
        }
    }
    files.sort_unstable();
    Ok(files)
}

fn find_torn_write(file: PathBuf, contents: Contents) -> Result<Option<TornWrite>, EngineError> {
    match End::find(&file, contents)? {
        End::Complete => Ok(None),
        End::Torn { valid_len, length } => Ok(Some(TornWrite {
            file,
            start: valid_len,
            length,
        })),
        End::Damaged => Err(EngineError::damaged(format!(
            "a record of {} is damaged",
            file.display()
        ))),
    }
}

/// Locks a database as RocksDB does, until the file is dropped.
fn lock(database: &Path) -> Result<File, EngineError> {
    let file = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(database.join("LOCK"))?;
    fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|error| {
        let database = database.display();
        EngineError::Io(
            format!("{database} cannot be locked; another process may have it open: {error}")
                .into(),
        )
    })?;
    Ok(file)
}

// === impl TornWrite ===

impl TornWrite {
    fn truncate(&self) -> io::Result<()> {
        let file = File::options().write(true).open(&self.file)?;
        file.set_len(self.start)?;
        file.sync_all()?;
        tracing::warn!(
            file = %self.file.display(),
            bytes = self.length - self.start,
            "truncated a torn write, as left by a crash or a power cut"
        );
        Ok(())
    }
}
