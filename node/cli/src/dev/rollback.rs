//! Cleans up after a failed first start, so that no partly created cluster remains.

use std::fs;
use std::path::{Path, PathBuf};

use roost::output::note;

use super::settings;

/// The state of a folder before `roost dev` writes to it.
#[derive(Debug)]
pub(crate) struct Rollback {
    directory: PathBuf,
    /// Whether the folder already held a cluster, in which case nothing is removed.
    had_cluster: bool,
    /// The folder and those of its parents that do not exist, innermost first.
    missing: Vec<PathBuf>,
}

impl Rollback {
    pub(super) fn record(directory: &Path) -> Self {
        let missing = directory.ancestors().take_while(|folder| !folder.exists());
        Self {
            directory: directory.to_owned(),
            had_cluster: settings::exist_in(directory),
            missing: missing.map(Path::to_owned).collect(),
        }
    }

    /// Removes the cluster created since [`Rollback::record`]. All nodes must be stopped.
    pub(crate) fn undo(&self) {
        if !self.had_cluster
            && settings::exist_in(&self.directory)
            && let Err(error) = settings::wipe(&self.directory)
        {
            note!("cannot clean up: {error}\n");
        }
        for folder in &self.missing {
            // Fails for a folder that someone else has written to, which must stay.
            let _ = fs::remove_dir(folder);
        }
    }
}
