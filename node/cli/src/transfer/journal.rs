//! The error file of an import. Each error is written once, even if the import is resumed.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use roost::files::{self, FileError, Target};
use roost::output::json;
use serde_json::{Map, Value};

/// Writes the errors of lines that the hub has confirmed as processed.
pub(super) struct Journal {
    path: PathBuf,
    /// Opened with the first error.
    out: Option<BufWriter<Box<dyn Write + Send>>>,
}

impl std::fmt::Debug for Journal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut shown = f.debug_struct("Journal");
        shown.field("path", &self.path).finish_non_exhaustive()
    }
}

impl Journal {
    /// Creates the journal for an import that starts at line `first`. If `first` is above 1, existing errors are kept.
    ///
    /// # Errors
    /// The errors of an earlier import cannot be removed.
    pub(super) fn new(path: &Path, first: u64) -> Result<Self, FileError> {
        let write_error = |error| FileError::new("write", path, error);
        if let Target::File(target) = files::target(path).map_err(write_error)?
            && first == 1
            && target.exists()
        {
            // Keep a symlink, and truncate its target instead.
            let removed = if target == path {
                fs::remove_file(path)
            } else {
                File::create(&target).map(drop)
            };
            removed.map_err(write_error)?;
        }
        Ok(Self {
            path: path.to_owned(),
            out: None,
        })
    }

    /// # Errors
    /// The file cannot be written.
    pub(super) fn write(&mut self, line: u64, error: &Map<String, Value>) -> Result<(), FileError> {
        let mut entry = Map::from_iter([("line".to_owned(), Value::from(line))]);
        entry.extend(error.clone());
        let written = self
            .out()
            .and_then(|out| writeln!(out, "{}", json(&entry)?));
        written.map_err(|error| FileError::new("write", &self.path, error))
    }

    fn out(&mut self) -> std::io::Result<&mut BufWriter<Box<dyn Write + Send>>> {
        match &mut self.out {
            Some(out) => Ok(out),
            slot => {
                let out: Box<dyn Write + Send> = match files::target(&self.path)? {
                    Target::Stream => files::open_stream(&self.path)?,
                    Target::File(target) => {
                        Box::new(File::options().create(true).append(true).open(target)?)
                    }
                };
                Ok(slot.insert(BufWriter::new(out)))
            }
        }
    }

    /// # Errors
    /// The file cannot be written.
    pub(super) fn close(mut self) -> Result<(), FileError> {
        let flushed = self.out.as_mut().map_or(Ok(()), Write::flush);
        flushed.map_err(|error| FileError::new("write", &self.path, error))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn error(code: &str) -> Map<String, Value> {
        Map::from_iter([("errorCode".to_owned(), json!(code))])
    }

    #[test]
    fn a_resumed_import_keeps_earlier_errors() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("errors");
        let import = |first: u64, code: &str| {
            let mut journal = Journal::new(&path, first).unwrap();
            journal.write(first, &error(code)).unwrap();
            journal.close().unwrap();
            fs::read_to_string(&path).unwrap()
        };
        assert_eq!(import(1, "first"), "{\"errorCode\":\"first\",\"line\":1}\n");
        assert_eq!(import(5, "later").lines().count(), 2);
        assert_eq!(import(1, "from the beginning").lines().count(), 1);
    }

    #[test]
    fn no_error_file_is_created_without_errors() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("errors");
        fs::write(&path, "of an earlier import").unwrap();
        Journal::new(&path, 1).unwrap().close().unwrap();
        assert!(!path.exists());
    }

    #[test]
    fn a_symlinked_error_file_is_truncated_in_place() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("errors");
        let target = folder.path().join("target");
        fs::write(&target, "of an earlier import").unwrap();
        std::os::unix::fs::symlink(&target, &path).unwrap();
        let mut journal = Journal::new(&path, 1).unwrap();
        journal.write(3, &error("now")).unwrap();
        journal.close().unwrap();
        assert!(fs::symlink_metadata(&path).unwrap().is_symlink());
        assert_eq!(fs::read_to_string(&target).unwrap().lines().count(), 1);
    }
}
