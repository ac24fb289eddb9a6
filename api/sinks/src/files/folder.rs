//! A file below the node's `routing.folder`. It is written as `name#1`, and hard-linked to its final name when it is
//! complete.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ring::digest::{Context, SHA256};
use roost_actors::sink::{Cause, Confinement, SinkError};
use roost_model::routing::FailureKind;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;

use super::content::Content;
use crate::failure::transient;

/// The file that records which hub owns a folder. The first hub has none.
const OWNER_FILE: &str = ".roost-hub";

/// A file under a temporary name, which is removed on drop.
pub(super) struct StagedFile(Arc<Staged>);

struct Staged {
    file: File,
    staged: PathBuf,
    path: PathBuf,
}

impl StagedFile {
    /// Creates the file and its parent folders. `root` is not created: a share that is not mounted must not be replaced
    /// by the local disk.
    pub(super) async fn create(
        root: PathBuf,
        hub: String,
        name: String,
        confinement: Option<Confinement>,
    ) -> Result<Self, SinkError> {
        let created = spawn_blocking(move || {
            let mut folder = root;
            push_and_create(&mut folder, &hub)?;
            if let Some(confinement) = &confinement {
                claim(&folder, confinement)?;
            }
            let (folders, name) = name.rsplit_once('/').unwrap_or(("", &name));
            for part in folders.split_terminator('/') {
                push_and_create(&mut folder, part)?;
            }
            let mut number = 0;
            loop {
                number += 1;
                let staged = folder.join(format!("{name}#{number}"));
                let path = folder.join(name);
                match File::create_new(&staged) {
                    Ok(file) => return Ok(Self(Arc::new(Staged { file, staged, path }))),
                    Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                    Err(error) => return Err(failure(&staged, &error)),
                }
            }
        });
        created.await.map_err(transient)?
    }

    pub(super) async fn write(&self, bytes: Vec<u8>) -> Result<(), SinkError> {
        self.run(move |inner| (&inner.file).write_all(&bytes)).await
    }

    /// Syncs the file and moves it to its final name. Returns `false` if that name exists.
    pub(super) async fn publish(&self) -> Result<bool, SinkError> {
        self.run(|inner| {
            inner.file.sync_all()?;
            match fs::hard_link(&inner.staged, &inner.path) {
                Ok(()) => fs::remove_file(&inner.staged)?,
                Err(_) if inner.path.try_exists()? => return Ok(false),
                // Some network shares do not support hard links.
                Err(_) => fs::rename(&inner.staged, &inner.path)?,
            }
            sync_parent(&inner.path).map(|()| true)
        })
        .await
    }

    pub(super) async fn existing_starts_with(&self, content: Content) -> Result<bool, SinkError> {
        self.run(move |inner| {
            let mut existing = File::open(&inner.path)?.take(content.bytes);
            let mut hasher = Context::new(&SHA256);
            let mut buffer = vec![0; 64 << 10];
            while let count @ 1.. = existing.read(&mut buffer)? {
                hasher.update(&buffer[..count]);
            }
            // The file's writer may have crashed before syncing the directory.
            sync_parent(&inner.path).map(|()| content.matches(hasher))
        })
        .await
    }

    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Staged) -> io::Result<T> + Send + 'static,
    ) -> Result<T, SinkError> {
        let staged = Arc::clone(&self.0);
        let result = spawn_blocking(move || work(&staged))
            .await
            .map_err(transient)?;
        result.map_err(|error| failure(&self.0.path, &error))
    }
}

impl Drop for StagedFile {
    fn drop(&mut self) {
        use std::os::unix::fs::MetadataExt as _;
        let inner = Arc::clone(&self.0);
        // After publishing, another writer may have reused the temporary name.
        let remove = move || {
            if fs::metadata(&inner.staged)?.ino() == inner.file.metadata()?.ino() {
                fs::remove_file(&inner.staged)
            } else {
                Ok(())
            }
        };
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn_blocking(remove);
        }
    }
}

/// Appends `name` to `folder`, and creates that directory durably if it is missing.
fn push_and_create(folder: &mut PathBuf, name: &str) -> Result<(), SinkError> {
    folder.push(name);
    match fs::create_dir(&folder).and_then(|()| sync_parent(folder)) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(failure(folder, &error)),
        _ => Ok(()),
    }
}

/// Marks `folder` as owned by a confined (restricted) hub, unless another hub owns it. Folders are named after hubs,
/// and owners choose their hub names, so the name alone does not prove ownership.
fn claim(folder: &Path, confinement: &Confinement) -> Result<(), SinkError> {
    let Some(identity) = confinement
        .identity
        .map(|identity| identity.as_millis().to_string())
    else {
        return Ok(());
    };
    let path = folder.join(OWNER_FILE);
    let try_claim = || -> io::Result<bool> {
        let has_content = fs::read_dir(folder)?
            .flatten()
            .any(|entry| entry.file_name() != OWNER_FILE);
        let owner = match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            owner => owner?,
        };
        if !owner.is_empty() || has_content && confinement.is_enforced {
            return Ok(owner.trim() == identity);
        }
        // Route workers of one hub may race here, but they all write the same bytes.
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)?;
        file.write_all(identity.as_bytes())?;
        file.sync_all()
            .and_then(|()| sync_parent(&path))
            .map(|()| true)
    };
    if try_claim().map_err(|error| failure(&path, &error))? {
        Ok(())
    } else {
        confinement.violate(&format!(
            "the folder of this hub's name in routing.folder belongs to another hub; \
             the operator can move it away, or hand it over by writing {identity} into its file {OWNER_FILE}"
        ))
        .map_err(|failure| SinkError::from(failure).with_cause(Cause::FolderOfAnotherHub))
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.parent().unwrap_or(path))?.sync_all()
}

fn failure(path: &Path, error: &io::Error) -> SinkError {
    let (kind, cause) = match error.kind() {
        ErrorKind::NotFound => (FailureKind::NotFound, Cause::UnusableFolder),
        ErrorKind::NotADirectory => (FailureKind::Transient, Cause::NotADirectory),
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => {
            (FailureKind::Unauthorized, Cause::ReadOnlyFolder)
        }
        _ => (FailureKind::Transient, Cause::UnusableFolder),
    };
    SinkError::new(kind, format!("cannot write {}: {error}", path.display())).with_cause(cause)
}
