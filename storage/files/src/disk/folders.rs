//! File system calls for which a missing file or folder is not an error.

use std::fs::{self, DirBuilder, File, Metadata};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Turns `NotFound` into `None`.
pub(crate) fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// Creates a folder and its parents, with owner-only permissions.
pub(crate) fn create(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

pub(crate) fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

pub(super) fn remove(folder: &Path) -> io::Result<()> {
    optional(fs::remove_dir_all(folder)).map(drop)
}

pub(super) fn length(file: &Path) -> io::Result<Option<u64>> {
    Ok(optional(fs::metadata(file))?.map(|metadata| metadata.len()))
}

/// Returns the names in a folder, sorted.
pub(super) fn names(folder: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in optional(fs::read_dir(folder))?.into_iter().flatten() {
        names.extend(entry?.file_name().into_string());
    }
    names.sort_unstable();
    Ok(names)
}

/// Returns the names in a folder, sorted, each with its metadata.
pub(super) fn entries(folder: &Path) -> io::Result<Vec<(String, Metadata)>> {
    let mut entries = Vec::new();
    for name in names(folder)? {
        let metadata = optional(fs::metadata(folder.join(&name)))?;
        entries.extend(metadata.map(|metadata| (name, metadata)));
    }
    Ok(entries)
}

/// Returns the total size of all files below a folder.
pub(super) fn total_length(folder: &Path) -> io::Result<u64> {
    let mut total = 0;
    for (name, metadata) in entries(folder)? {
        total += if metadata.is_dir() {
            total_length(&folder.join(name))?
        } else {
            metadata.len()
        };
    }
    Ok(total)
}

/// Removes a folder, unless it has content.
pub(crate) fn remove_if_empty(folder: &Path) -> io::Result<()> {
    match fs::remove_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => optional(removed).map(drop),
    }
}
