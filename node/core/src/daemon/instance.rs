//! One running node per data folder: a lock file that also records the holder's PID.
//!
//! The lock is released however its process exits, so the PID in the file is valid exactly while the file is locked.

use std::fs::{DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::Mode;

use crate::daemon::owner_socket;

const FILE: &str = "roost.pid";

/// The entries that a node creates in its data folder before it joins a cluster.
const INITIAL_FOLDERS: [&str; 3] = ["log", "state", "staging"];
const INITIAL_FILES: [&str; 4] = ["mqtt.sock", "amqp.sock", owner_socket::FILE, FILE];

/// How long a node waits for the lock: a killed predecessor may still be freeing its memory, and
/// [`running`] holds the lock for an instant.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Why the data folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum InstanceError {
    #[error("process {pid} already runs a node on {}; stop it first (kill {pid})", directory.display())]
    Running { directory: PathBuf, pid: u32 },
    #[error(
        "{} belongs to user {owner}, whose node could not read what this command writes: run it as that user, for example with `runuser -u roost --`",
        directory.display()
    )]
    OtherUser { directory: PathBuf, owner: u32 },
    #[error("cannot use the folder {}: {source}", directory.display())]
    Unusable {
        directory: PathBuf,
        source: io::Error,
    },
}

/// Held while a node uses its data folder.
#[derive(Debug)]
pub struct Instance {
    _locked: File,
    directory: PathBuf,
    /// Whether the folder had no node data when it was claimed.
    was_empty: bool,
}

impl Instance {
    /// Locks the folder for this process. Creates it if needed, with owner-only access because it will hold all keys.
    ///
    /// # Errors
    /// Another process holds it; the folder cannot be written.
    pub async fn claim(directory: &Path) -> Result<Self, InstanceError> {
        Self::claim_within(directory, LOCK_TIMEOUT).await
    }

    /// Like [`Instance::claim`], for a command that writes to the folder in place of its node.
    ///
    /// # Errors
    /// Also fails if another user owns the folder.
    pub async fn claim_for_repair(directory: &Path) -> Result<Self, InstanceError> {
        let owner = directory.metadata().ok().map(|metadata| metadata.uid());
        if let Some(owner) = owner.filter(|owner| *owner != rustix::process::geteuid().as_raw()) {
            let directory = directory.to_owned();
            return Err(InstanceError::OtherUser { directory, owner });
        }
        rustix::process::umask(Mode::RWXG | Mode::RWXO);
        Self::claim(directory).await
    }

    async fn claim_within(directory: &Path, timeout: Duration) -> Result<Self, InstanceError> {
        let unusable = |source| InstanceError::Unusable {
            directory: directory.to_owned(),
            source,
        };
        let created = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(directory);
        created.map_err(unusable)?;
        let was_empty = INITIAL_FOLDERS
            .iter()
            .all(|name| !directory.join(name).exists());
        let mut file = open(directory).map_err(unusable)?;
        let deadline = tokio::time::Instant::now() + timeout;
        loop {
            match file.try_lock() {
                Ok(()) => break,
                Err(TryLockError::Error(source)) => return Err(unusable(source)),
                Err(TryLockError::WouldBlock) if tokio::time::Instant::now() < deadline => {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                Err(TryLockError::WouldBlock) => {
                    let pid = read_pid(&mut file).unwrap_or_default();
                    return Err(InstanceError::Running {
                        directory: directory.to_owned(),
                        pid,
                    });
                }
            }
        }
        // Overwrite first: a full disk may not give back the block that a truncation frees.
        let line = format!("{}\n", std::process::id());
        file.write_all_at(line.as_bytes(), 0)
            .and_then(|()| file.set_len(line.len() as u64))
            .map_err(unusable)?;
        Ok(Self {
            _locked: file,
            directory: directory.to_owned(),
            was_empty,
        })
    }

    /// Empties the folder again if it was empty when claimed, so that it can be used with another node id. Call this
    /// only if the node has never taken part in a cluster.
    pub(crate) fn remove_created_files(&self) {
        if !self.was_empty {
            return;
        }
        let path = |name| self.directory.join(name);
        let folders = INITIAL_FOLDERS.map(|name| remove_folder(&path(name)));
        let files = INITIAL_FILES.map(|name| std::fs::remove_file(path(name)));
        let failures = folders.into_iter().chain(files).filter_map(Result::err);
        for error in failures.filter(|error| error.kind() != io::ErrorKind::NotFound) {
            let folder = self.directory.display();
            tracing::warn!(%folder, %error, "cannot delete the files created during startup");
        }
    }
}

/// Returns the process that runs a node on this data folder now, if there is one.
pub fn running(directory: &Path) -> Option<u32> {
    let mut file = File::open(directory.join(FILE)).ok()?;
    match file.try_lock_shared() {
        Err(TryLockError::WouldBlock) => read_pid(&mut file),
        Ok(()) | Err(TryLockError::Error(_)) => None,
    }
}

/// Deletes a folder, and starts again if a background thread creates a file in it meanwhile, such as the ballast.
fn remove_folder(folder: &Path) -> io::Result<()> {
    loop {
        match std::fs::remove_dir_all(folder) {
            Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => {}
            result => return result,
        }
    }
}

fn open(directory: &Path) -> io::Result<File> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(directory.join(FILE))
}

fn read_pid(file: &mut File) -> Option<u32> {
    let mut text = String::new();
    file.rewind().ok()?;
    file.read_to_string(&mut text).ok()?;
    text.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[tokio::test]
    async fn a_new_data_folder_has_owner_only_permissions() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("node-1");
        Instance::claim(&directory).await.unwrap();
        let mode = directory.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
    }

    #[tokio::test]
    async fn only_a_folder_that_was_empty_is_emptied_again() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("node-1");
        let log = directory.join("log");
        let first = Instance::claim(&directory).await.unwrap();
        std::fs::create_dir(&log).unwrap();
        first.remove_created_files();
        assert_eq!(directory.read_dir().unwrap().count(), 0);
        std::fs::create_dir(&log).unwrap();
        drop(first);
        let second = Instance::claim(&directory).await.unwrap();
        second.remove_created_files();
        assert!(log.exists(), "existing data must be kept");
    }

    #[tokio::test]
    async fn a_folder_is_locked_until_the_instance_is_dropped() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("node-1");
        assert_eq!(running(&directory), None);
        let first = Instance::claim(&directory).await.unwrap();
        assert_eq!(running(&directory), Some(std::process::id()));
        let error = Instance::claim_within(&directory, Duration::ZERO)
            .await
            .unwrap_err();
        assert!(
            error.to_string().contains(&std::process::id().to_string()),
            "{error}"
        );
        drop(first);
        assert_eq!(running(&directory), None);
        std::fs::write(directory.join(FILE), "4000000000\n").unwrap();
        let _second = Instance::claim(&directory).await.unwrap();
        assert_eq!(running(&directory), Some(std::process::id()));
    }
}
