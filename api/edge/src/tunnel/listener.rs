//! The Unix socket on which a protocol accepts tunnelled connections.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

/// Why the tunnel socket cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum TunnelError {
    /// The socket cannot be created.
    #[error(
        "can't listen on the tunnel socket {}: {source}; its directory must exist and be writable for \
         this user", path.display()
    )]
    Bind { path: PathBuf, source: io::Error },
    /// Another process listens there.
    #[error("the tunnel socket {} is in use by another running node; choose another path", .0.display())]
    InUse(PathBuf),
}

/// Binds the socket, replacing a stale socket file. Only this user may connect, because the client supplies the peer
/// address that is logged.
///
/// # Errors
/// [`TunnelError`] naming the path.
pub fn bind(path: &Path) -> Result<UnixListener, TunnelError> {
    let bind_error = |source| TunnelError::Bind {
        path: path.to_owned(),
        source,
    };
    if UnixStream::connect(path).is_ok() {
        return Err(TunnelError::InUse(path.to_owned()));
    }
    remove_socket(path).map_err(bind_error)?;
    let listener = UnixListener::bind(path).map_err(bind_error)?;
    fs::set_permissions(path, Permissions::from_mode(0o600)).map_err(bind_error)?;
    Ok(listener)
}

/// Removes a socket file. Fails if the path is any other kind of file.
fn remove_socket(path: &Path) -> io::Result<()> {
    use std::os::unix::fs::FileTypeExt;
    match fs::symlink_metadata(path) {
        Ok(found) if found.file_type().is_socket() => fs::remove_file(path),
        Ok(_) => Err(io::Error::new(
            ErrorKind::AlreadyExists,
            "the path exists and is not a socket",
        )),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stale_socket_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tunnel");
        let first = bind(&path).unwrap();
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert!(matches!(bind(&path), Err(TunnelError::InUse(_))));
        drop(first);
        assert!(bind(&path).is_ok());
    }

    #[test]
    fn a_regular_file_at_the_socket_path_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("precious");
        fs::write(&path, "data").unwrap();
        assert!(matches!(bind(&path), Err(TunnelError::Bind { .. })));
        assert_eq!(fs::read_to_string(&path).unwrap(), "data");
    }
}
