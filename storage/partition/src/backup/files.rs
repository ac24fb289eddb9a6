//! Tracks the files whose contents a backup should hold.

use std::collections::{BTreeMap, BTreeSet};

use roost_model::file::{FileContent, FileName};

use crate::error::PartitionError;
use crate::file_rows::FileRows;
use crate::table::PARTITION;
use crate::table::file::{self, Kind};
use crate::table::rows::Rows;
use crate::transaction::Transaction;

/// The files that one partition's rows refer to, excluding files in an object store.
#[derive(Debug, Default)]
pub struct BackupFiles {
    missing: BTreeSet<FileContent>,
    missing_names: BTreeMap<FileContent, FileName>,
    received: u64,
}

impl BackupFiles {
    /// Returns the contents not yet received.
    pub fn missing(&self) -> &BTreeSet<FileContent> {
        &self.missing
    }

    /// Returns the names of the files not yet received.
    pub fn missing_names(&self) -> impl Iterator<Item = &FileName> {
        self.missing_names.values()
    }

    /// Returns the number of files whose content has been received.
    pub fn received(&self) -> u64 {
        self.received
    }

    /// Marks `content` as fully received.
    pub fn receive(&mut self, content: &FileContent) {
        self.missing_names.remove(content);
        self.received += u64::from(self.missing.remove(content));
    }

    pub(super) fn track_row(&mut self, suffix: &[u8], value: &[u8]) -> Result<(), PartitionError> {
        let local = file::file_in(suffix, value)?.filter(|file| file.object.is_none());
        if let Some(file) = local {
            self.missing.insert(file.content);
            self.missing_names.insert(file.content, file.name);
        }
        Ok(())
    }

    /// Removes the rows of the missing files, so that no file is listed that cannot be read.
    pub(super) fn drop_missing(&self, rows: &Rows) -> Result<(), PartitionError> {
        for content in &self.missing {
            let suffix = Kind::Local.suffix(content.upload.as_bytes());
            let Some(name) = rows.get(PARTITION, &suffix)? else {
                continue;
            };
            let mut tx = Transaction::new(rows);
            let mut files = FileRows::open(&mut tx)?;
            if let Some(stored) = files.file(&file::decode::<FileName>(&name)?)? {
                files.remove_file(&stored)?;
            }
            files.save();
            rows.store.write(tx.into_batch())?;
        }
        Ok(())
    }
}
