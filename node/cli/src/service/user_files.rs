//! The user's own files: the stored sign-in and the contexts.

use std::env;
use std::fs::File;
use std::path::{Path, PathBuf};

use roost::files::{self, FileError};
use rustix::fs::{FlockOperation, flock};

use super::ServiceError;

/// Returns the path of the file `name`.
///
/// # Errors
/// Neither `XDG_CONFIG_HOME` nor `HOME` is set to an absolute path.
pub(super) fn path(name: &str) -> Result<PathBuf, ServiceError> {
    let folder = |variable: &str| {
        let path = env::var_os(variable).map(PathBuf::from);
        path.filter(|path| path.is_absolute())
    };
    let config = folder("XDG_CONFIG_HOME").or_else(|| Some(folder("HOME")?.join(".config")));
    Ok(config.ok_or(ServiceError::NoHome)?.join("roost").join(name))
}

/// Creates the folder of `path`, and locks it until the result is dropped.
pub(super) async fn lock(path: &Path) -> Result<File, FileError> {
    let folder = path.parent().unwrap_or(path).to_owned();
    files::create_folder(&folder)?;
    let locked = tokio::task::spawn_blocking(move || -> std::io::Result<File> {
        let file = File::open(folder)?;
        flock(&file, FlockOperation::LockExclusive)?;
        Ok(file)
    });
    let locked = locked.await.unwrap_or_else(|error| Err(error.into()));
    locked.map_err(|error| FileError::new("lock", path, error))
}
