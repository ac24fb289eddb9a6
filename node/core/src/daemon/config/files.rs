//! The section `[files]`: where a node keeps the bytes of uploaded files.

use std::path::{Path, PathBuf};

use roost_actors::FileStorage;
use roost_model::ByteSize;
use serde::{Deserialize, Serialize};

/// The folder within a data folder that has the files by default.
pub const DEFAULT_FILES_FOLDER: &str = "files";

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FilesConfig {
    /// The folder for the bytes of uploaded files, which may be on a disk of its own; by default `files` in
    /// `storage.dir`. One node process at a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dir: Option<PathBuf>,
    /// The node stops storing file data while that disk has less free space than this.
    pub(crate) min_free_space: ByteSize,
}

impl Default for FilesConfig {
    fn default() -> Self {
        Self {
            dir: None,
            min_free_space: ByteSize::gibibytes(1),
        }
    }
}

impl FilesConfig {
    pub fn storage(&self, data: &Path) -> FileStorage {
        FileStorage {
            dir: self
                .dir
                .clone()
                .unwrap_or_else(|| data.join(DEFAULT_FILES_FOLDER)),
            options: roost_files::Options {
                min_free_bytes: self.min_free_space.bytes(),
                ..Default::default()
            },
        }
    }
}
