//! Removes what a failed first start has written, so that the next start finds no half-made cluster.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use roost::output::note;

use super::{DevError, settings};

/// The state of a folder before `roost dev` writes to it.
#[derive(Debug)]
pub(super) struct Rollback {
    directory: PathBuf,
    /// The folder's entries; `None` if it holds a cluster, of which nothing is removed.
    entries: Option<BTreeSet<PathBuf>>,
    /// The folder and those of its parents that do not exist, innermost first.
    missing: Vec<PathBuf>,
}

impl Rollback {
    /// # Errors
    /// The folder cannot be listed.
    pub(super) fn record(directory: &Path) -> Result<Self, DevError> {
        let entries = list(directory).map_err(|source| DevError::Folder {
            path: directory.to_owned(),
            source,
        })?;
        let missing = directory.ancestors().take_while(|folder| !folder.exists());
        Ok(Self {
            directory: directory.to_owned(),
            entries: (!settings::exist_in(directory)).then_some(entries),
            missing: missing.map(Path::to_owned).collect(),
        })
    }

    /// Removes everything added since [`Rollback::record`]. All nodes must be stopped.
    pub(super) fn undo(&self) {
        if let Err(error) = self.remove_additions() {
            note!("cannot clean up {}: {error}\n", self.directory.display());
        }
    }

    fn remove_additions(&self) -> io::Result<()> {
        let Some(before) = &self.entries else {
            return Ok(());
        };
        for path in list(&self.directory)?.difference(before) {
            match path.symlink_metadata()?.is_dir() {
                true => fs::remove_dir_all(path)?,
                false => fs::remove_file(path)?,
            }
        }
        let mut created = self.missing.iter().filter(|folder| folder.exists());
        created.try_for_each(fs::remove_dir)
    }
}

fn list(directory: &Path) -> io::Result<BTreeSet<PathBuf>> {
    match fs::read_dir(directory) {
        Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        Err(error) => Err(error),
    }
}
