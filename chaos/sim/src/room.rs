//! The temporary folder for simulated disks. It is in memory if possible, and is removed on drop.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// A file system in memory makes simulated disks fast, and leaves nothing behind after a reboot.
const TMPFS: &str = "/dev/shm";
const NAME: &str = "roost-sim-";
const LOCK: &str = "lock";

/// A per-process temporary folder. The next process removes those left by a killed one.
#[derive(Debug)]
pub struct Room {
    path: PathBuf,
    /// Held while the folder is in use.
    _lock: File,
}

// === impl Room ===

impl Room {
    /// Makes a folder whose name ends with `purpose`.
    ///
    /// # Errors
    /// The folder cannot be created or locked.
    pub fn make(purpose: &str) -> io::Result<Room> {
        let memory = Path::new(TMPFS);
        let parent = if memory.is_dir() {
            memory.to_owned()
        } else {
            std::env::temp_dir()
        };
        remove_abandoned(&parent)?;
        let name = format!("{NAME}{}-{purpose}", std::process::id());
        // Hide the folder until it is locked, so that it is not mistaken for an abandoned one.
        let hidden = parent.join(format!(".{name}"));
        fs::create_dir_all(&hidden)?;
        let lock = File::create(hidden.join(LOCK))?;
        lock.try_lock()?;
        let path = parent.join(name);
        fs::rename(&hidden, &path)?;
        Ok(Room { path, _lock: lock })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.path) {
            tracing::warn!(%error, "cannot remove the simulation's folder");
        }
    }
}

/// Removes the simulation folders whose lock is no longer held.
fn remove_abandoned(parent: &Path) -> io::Result<()> {
    for entry in fs::read_dir(parent)? {
        let entry = entry?;
        let is_room = entry.file_name().to_string_lossy().starts_with(NAME);
        let lock = File::open(entry.path().join(LOCK));
        if is_room && lock.is_ok_and(|lock| lock.try_lock().is_ok()) {
            // Another process may be removing it, too.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_abandoned_folders_are_removed() {
        let used = Room::make("used").unwrap();
        let left = Room::make("left").unwrap();
        let path = left.path().to_owned();
        // Simulate a killed process: its lock is released, but its folder remains.
        left._lock.unlock().unwrap();
        std::mem::forget(left);
        drop(Room::make("next").unwrap());
        assert!(!path.exists());
        assert!(used.path().exists());
    }
}
