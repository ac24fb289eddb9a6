//! Errors of file operations.

use roost_actors::HubError;
use roost_actors::wire::error::Refused;
use roost_files::{ListError, ReadError, WriteError};
use roost_model::file::{FileRefusal, InvalidFileName};

/// A failed file operation. The protocol layer maps it to an IoT Hub or Blob storage error.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error(transparent)]
    Name(#[from] InvalidFileName),
    /// The operation violates a rule or limit of the hub.
    #[error(transparent)]
    Refused(#[from] FileRefusal),
    /// Writing the content failed. [`WriteError::TooLarge`] is reported as `Refused` instead, which names the exceeded
    /// limit.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// Committing a block list failed. This never holds [`ListError::Write`].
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
