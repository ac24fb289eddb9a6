//! Detects a write-ahead log (WAL) file that another program has removed, renamed or emptied.
//!
//! RocksDB names these files `*.log`, so clean-up jobs find them, and it opens without the newest one. Before a write to
//! a new WAL file is acknowledged, that file's number is therefore synced to a *marker file*. A normal stop flushes the
//! WAL and removes the marker.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use crate::records::{self, starts_with_record};

/// The prefix of the number in the marker file.
const MARKER_VERSION: &str = "1 ";

/// The WAL files that a running log has written to.
pub(super) struct WalWatch {
    pub(super) marker: PathBuf,
    /// Oldest first.
    files: Vec<WalFile>,
    /// The last of `files`. Keeping the others open would keep their disk space.
    newest: Option<File>,
    /// Whether a write went to a file that was gone before it could be opened here.
    has_unknown_file: bool,
}

struct WalFile {
    number: u64,
    path: PathBuf,
    inode: u64,
    /// The length after the last write.
    length: u64,
}

/// Returns the WAL file whose writes the closed log in `folder` has lost, going by the marker file.
///
/// # Errors
/// Fails if the marker or the folder exists and cannot be read.
pub fn find_lost_wal(folder: &Path, marker: &Path) -> io::Result<Option<PathBuf>> {
    let text = match fs::read(marker) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        bytes => String::from_utf8_lossy(&bytes?).into_owned(),
    };
    // A crash during the marker's creation leaves it without a number.
    let number = text.strip_prefix(MARKER_VERSION);
    let Some(number) = number.and_then(|number| number.trim().parse::<u64>().ok()) else {
        return Ok(None);
    };
    let path = folder.join(format!("{number:06}.log"));
    let is_intact = match File::open(&path) {
        // RocksDB removes a flushed file. Its manifest tells whether one that has a successor is still needed.
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let newest = records::numbered_files(folder, "log")?.pop();
            newest.is_some_and(|(newest, _)| newest > number)
        }
        file => starts_with_record(&file?),
    };
    Ok((!is_intact).then_some(path))
}

impl WalWatch {
    pub(super) fn new(marker: PathBuf) -> Self {
        Self {
            marker,
            files: Vec::new(),
            newest: None,
            has_unknown_file: false,
        }
    }

    /// Finds the file that received a write, and updates the marker if it is a new one.
    pub(super) fn note_write(&mut self, folder: &Path) -> io::Result<()> {
        if let Some((last, file)) = self.files.last_mut().zip(self.newest.as_ref()) {
            let length = file.metadata()?.len();
            if length > last.length {
                last.length = length;
                return Ok(());
            }
        }
        let known = self.files.last().map(|last| last.number);
        // A concurrent flush may have started yet another file, which is still empty.
        let mut has_new_file = false;
        for (number, path) in records::numbered_files(folder, "log")? {
            if Some(number) > known
                && let Ok(file) = File::open(&path)
            {
                has_new_file = true;
                let metadata = file.metadata()?;
                let (inode, length) = (metadata.ino(), metadata.len());
                if length > 0 {
                    self.write_marker(number)?;
                    self.files.push(WalFile {
                        number,
                        path,
                        inode,
                        length,
                    });
                    self.newest = Some(file);
                }
            }
        }
        if !has_new_file && !std::mem::replace(&mut self.has_unknown_file, true) {
            self.write_marker(known.unwrap_or(0) + 1)?;
        }
        Ok(())
    }

    /// Overwrites the marker in place, which is atomic and needs no free space.
    fn write_marker(&self, number: u64) -> io::Result<()> {
        let mut options = File::options();
        let file = options
            .write(true)
            .create(true)
            .truncate(false)
            .open(&self.marker)?;
        let is_new = file.metadata()?.len() == 0;
        file.write_all_at(format!("{MARKER_VERSION}{number:020}\n").as_bytes(), 0)?;
        file.sync_data()?;
        match self.marker.parent() {
            Some(folder) if is_new => File::open(folder)?.sync_all(),
            _ => Ok(()),
        }
    }

    /// Returns a file in `folder` that RocksDB needs, and that has lost its name or its content. `oldest_needed` returns
    /// the number below which RocksDB removes the files itself.
    pub(super) fn find_damaged(
        &mut self,
        folder: &Path,
        oldest_needed: impl FnOnce() -> u64,
    ) -> Option<PathBuf> {
        let damaged = self.files.iter().rfind(|file| !file.is_intact());
        // Read afterwards, because RocksDB raises the number before it removes a file.
        let oldest_needed = oldest_needed();
        let damaged = damaged.filter(|file| file.number >= oldest_needed);
        let path = damaged.map(|file| file.path.clone());
        self.files.retain(|file| file.number >= oldest_needed);
        self.newest.take_if(|_| self.files.is_empty());
        let unknown = std::mem::take(&mut self.has_unknown_file)
            || records::numbered_files(folder, "log").is_ok_and(|files| files.is_empty());
        path.or(unknown.then(|| folder.join("*.log")))
    }
}

impl WalFile {
    fn is_intact(&self) -> bool {
        let is_same = |found: fs::Metadata| found.ino() == self.inode && found.len() >= self.length;
        match File::open(&self.path) {
            Ok(file) => file.metadata().is_ok_and(is_same) && starts_with_record(&file),
            Err(error) => error.kind() != ErrorKind::NotFound,
        }
    }
}
