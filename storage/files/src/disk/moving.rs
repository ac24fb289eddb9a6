//! Moves uploads from one store's folder to another's.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::{Disk, folders};
use crate::block::UploadKey;

impl Disk {
    /// Durably adds an upload's blocks and manifests to `target`. They replace those of the same names.
    pub(crate) fn move_upload(&self, key: UploadKey, target: &Disk) -> io::Result<()> {
        let source_folder = self.upload_folder(key);
        let target_folder = target.upload_folder(key);
        folders::create(&target_folder)?;
        for name in folders::names(&source_folder)? {
            let (from, to) = (source_folder.join(&name), target_folder.join(&name));
            match fs::rename(&from, &to) {
                // A hub's folder may be a mount point, or have a project quota.
                Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                    target.copy_in(&from, &to)?;
                }
                renamed => renamed?,
            }
        }
        target.sync_folders(key)
    }

    fn copy_in(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (temporary, mut file) = self.create_temporary()?;
        io::copy(&mut File::open(from)?, &mut file)?;
        self.sync_file(&file)?;
        fs::rename(temporary.path(), to)
    }
}
