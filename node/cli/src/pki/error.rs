//! The errors of creating and reading certificates.

use std::path::PathBuf;

use roost::files::FileError;

/// Why certificates could not be created or read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PkiError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("cannot make the certificate: {0}")]
    Generation(#[from] rcgen::Error),
    #[error("cannot generate an RSA key: {0}")]
    Rsa(String),
    #[error("cannot use the key {}: {reason}", path.display())]
    Key { path: PathBuf, reason: String },
    #[error("cannot use the certificate {}: {reason}", path.display())]
    Certificate { path: PathBuf, reason: String },
    #[error("`{0}` is not allowed in a certificate")]
    Name(String),
    #[error("{} exists already; a new CA would make every certificate and device of the old one useless", .0.display())]
    Exists(PathBuf),
    #[error("there is no certificate authority in {}; `roost pki init --pki {}` makes one", .0.display(), .0.display())]
    Missing(PathBuf),
}
