//! The files that remember damage across a restart.

use std::fs;
use std::path::Path;

/// An empty file with this suffix after a damaged file's name has that file checked again after a restart.
pub(super) const MARKER_SUFFIX: &str = ".damaged";

/// The place of a damaged value. Errors and markers end with it, as `N.blob@KEY` with the key in hexadecimal.
pub(super) struct DamagedBlob {
    pub(super) name: String,
    pub(super) key: Vec<u8>,
}

impl DamagedBlob {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let name = text.rsplit('/').next()?;
        let (_, digits) = name.split_once(".blob@")?;
        Some(Self {
            name: name.to_owned(),
            key: hex::decode(digits).ok()?,
        })
    }
}

/// Logs new damage, and has it checked again after a restart.
pub(super) fn mark_damaged(path: &Path, error: &str) {
    tracing::error!(error, "a file of events is damaged");
    let marker = format!("{}{MARKER_SUFFIX}", path.display());
    if let Err(error) = fs::File::create(&marker) {
        tracing::warn!(%error, "cannot create {marker}");
    }
}
