//! Maps the failures of operations on files to both protocols: IoT Hub's paths, and Blob storage.

use std::io;

use roost_actors::client::HubError;
use roost_files::{ListError, ReadError, WriteError};
use roost_model::ErrorCode;
use roost_model::file::{FileRefusal, InvalidFileName};
use roost_service::FileError;

use super::{ApiError, BlobCode, Code};

/// An error with a code for each protocol. Converting it to [`ApiError`] selects the IoT Hub code.
#[derive(Debug)]
pub(crate) struct FileFailure {
    error: Box<ApiError>,
    blob_code: Option<BlobCode>,
}

impl FileFailure {
    /// Creates an error that uses the given Blob code in both protocols.
    pub(crate) fn new(code: BlobCode, text: impl Into<String>) -> FileFailure {
        FileFailure::with_codes(code, code, text.into())
    }

    pub(crate) fn for_blob_client(self) -> ApiError {
        self.error.for_blob_client(self.blob_code)
    }

    fn with_codes(code: impl Into<Code>, blob_code: BlobCode, text: impl ToString) -> FileFailure {
        FileFailure {
            error: Box::new(ApiError::new(code, text.to_string())),
            blob_code: Some(blob_code),
        }
    }

    /// Reports a retryable failure. The cause names nodes and disks, so it is only logged.
    fn unavailable(text: &str, cause: impl std::fmt::Display) -> FileFailure {
        ApiError::new(ErrorCode::ServiceUnavailable, text)
            .because(cause)
            .into()
    }
}

impl From<FileFailure> for ApiError {
    fn from(failure: FileFailure) -> ApiError {
        *failure.error
    }
}

impl From<FileError> for ApiError {
    fn from(error: FileError) -> ApiError {
        FileFailure::from(error).into()
    }
}

impl From<ApiError> for FileFailure {
    fn from(error: ApiError) -> FileFailure {
        FileFailure {
            error: Box::new(error),
            blob_code: None,
        }
    }
}

impl From<HubError> for FileFailure {
    fn from(error: HubError) -> FileFailure {
        ApiError::from(error).into()
    }
}

impl From<InvalidFileName> for FileFailure {
    fn from(error: InvalidFileName) -> FileFailure {
        FileFailure::with_codes(
            ErrorCode::ArgumentInvalid,
            BlobCode::InvalidResourceName,
            error,
        )
    }
}

impl From<FileRefusal> for FileFailure {
    fn from(refusal: FileRefusal) -> FileFailure {
        let blob_code = match refusal {
            FileRefusal::NotFound => BlobCode::BlobNotFound,
            FileRefusal::AlreadyExists | FileRefusal::OfBackEnd => BlobCode::BlobAlreadyExists,
            FileRefusal::ConditionNotMet => BlobCode::ConditionNotMet,
            FileRefusal::HeadersTooLarge => BlobCode::MetadataTooLarge,
            // Blob storage has no code for being full. Clients retry a 5xx for a minute, but report a 413 immediately.
            FileRefusal::TooLarge(_) | FileRefusal::QuotaExceeded(_) | FileRefusal::NoSpace => {
                BlobCode::RequestBodyTooLarge
            }
            _ => BlobCode::AuthorizationFailure,
        };
        FileFailure::with_codes(
            refusal.code().map_or(Code::NOT_FOUND, Code::from),
            blob_code,
            refusal,
        )
    }
}

impl From<WriteError> for FileFailure {
    fn from(error: WriteError) -> FileFailure {
        let (code, blob_code) = match &error {
            WriteError::TooLarge { .. } => {
                (ErrorCode::MessageTooLarge, BlobCode::RequestBodyTooLarge)
            }
            WriteError::TooManyBlocks => {
                (ErrorCode::MessageTooLarge, BlobCode::BlockCountExceedsLimit)
            }
            WriteError::Md5Mismatch { .. } => (ErrorCode::ArgumentInvalid, BlobCode::Md5Mismatch),
            WriteError::Body(cause) if cause.kind() == io::ErrorKind::TimedOut => {
                (ErrorCode::RequestTimedOut, BlobCode::OperationTimedOut)
            }
            WriteError::Body(_) => (ErrorCode::ArgumentInvalid, BlobCode::InvalidInput),
            WriteError::Busy => (ErrorCode::ServiceUnavailable, BlobCode::ServerBusy),
            WriteError::DiskFull { .. } => {
                let mut failure = FileFailure::from(FileRefusal::NoSpace);
                *failure.error = failure.error.because(error);
                return failure;
            }
            WriteError::NoMajority(_) => {
                return FileFailure::unavailable(
                    "cannot store the bytes on a quorum of the nodes: try again",
                    error,
                );
            }
        };
        FileFailure::with_codes(code, blob_code, error)
    }
}

impl From<FileError> for FileFailure {
    fn from(error: FileError) -> FileFailure {
        match error {
            FileError::Name(error) => error.into(),
            FileError::Refused(refusal) => refusal.into(),
            FileError::Write(error) | FileError::List(ListError::Write(error)) => error.into(),
            FileError::List(ListError::UnknownBlock(_)) => {
                FileFailure::new(BlobCode::InvalidBlockList, error.to_string())
            }
            FileError::List(ListError::TooLong(_)) => {
                FileFailure::new(BlobCode::BlockListTooLong, error.to_string())
            }
            FileError::Read(ReadError::InvalidRange { .. }) => {
                FileFailure::new(BlobCode::InvalidRange, error.to_string())
            }
            FileError::Read(error) => {
                FileFailure::unavailable("no reachable node has the file's bytes: try again", error)
            }
            // The object store belongs to the hub's owner, who needs the details of its failure.
            FileError::Hub(error) if error.code() == ErrorCode::GenericBadGateway => {
                ApiError::new(error.code(), error.to_string()).into()
            }
            FileError::Hub(error) => error.into(),
        }
    }
}
