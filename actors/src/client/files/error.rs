//! Why an operation on a file has failed.

use roost_files::{ListError, ReadError, WriteError};
use roost_model::file::{FileRefusal, InvalidFileName};

use crate::wire::error::{HubError, Refused};

/// The protocol decides how to say it: as an error of IoT Hub, or of Blob storage.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FileError {
    #[error(transparent)]
    Name(#[from] InvalidFileName),
    /// A rule or a limit of the hub forbids it.
    #[error(transparent)]
    Refused(#[from] FileRefusal),
    /// Never [`WriteError::TooLarge`], which becomes the refusal that names the setting.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// Never [`ListError::Write`].
    #[error(transparent)]
    List(ListError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Hub(#[from] HubError),
}

impl From<Refused> for FileError {
    fn from(refused: Refused) -> Self {
        Self::Hub(refused.into())
    }
}
