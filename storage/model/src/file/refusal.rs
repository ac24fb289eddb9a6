//! Why an operation on a file or an upload is refused.

use bincode::{Decode, Encode};
use thiserror::Error;

use crate::byte_size::ByteSize;
use crate::error_code::ErrorCode;
use crate::limits::MAX_FILE_HEADER_BYTES;

/// The reason why an operation was refused. The operation had no effect. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error, Encode, Decode)]
pub enum FileRefusal {
    #[error("the device does not exist, or was deleted and recreated")]
    DeviceNotFound,
    #[error("the device is disabled")]
    DeviceDisabled,
    #[error(
        "the device has {0} unfinished uploads, the limit files.max_uploads_per_device: report the result of one, or wait until it expires"
    )]
    TooManyUploads(u32),
    #[error("the hub has issued no upload with this id or token, or it has expired")]
    UnknownUpload,
    #[error("the upload has expired: ask the hub for a new one")]
    Expired,
    #[error("the upload is finished: ask the hub for a new one")]
    Finished,
    #[error("the upload is reported as successful, but no file was written")]
    NothingWritten,
    #[error("there is no such file")]
    NotFound,
    #[error("a file with this name already exists")]
    AlreadyExists,
    #[error("the file has changed since it was read")]
    ConditionNotMet,
    #[error("the file is larger than {}, the limit files.max_file_size", ByteSize::new(*.0))]
    TooLarge(u64),
    #[error("the hub's files would take more than {}, the limit files.max_total_size; deleted files count while a backup runs", ByteSize::new(*.0))]
    QuotaExceeded(u64),
    #[error("the file's content type and metadata must have at most {MAX_FILE_HEADER_BYTES} bytes")]
    HeadersTooLarge,
    #[error("the disks of the hub's nodes are too full to store more files")]
    NoSpace,
    #[error("the file notification's lock token is unknown or has expired")]
    LockLost,
    #[error("a back end has stored a file of this name, and no device may replace it")]
    OfBackEnd,
    #[error("the credential that started the upload was revoked: ask the hub for a new upload")]
    Revoked,
}

impl FileRefusal {
    /// Returns the IoT Hub error code, or `None` for [`FileRefusal::NotFound`], which is a plain HTTP 404.
    pub const fn code(self) -> Option<ErrorCode> {
        Some(match self {
            Self::DeviceNotFound => ErrorCode::DeviceNotFound,
            Self::DeviceDisabled => ErrorCode::DeviceDisabled,
            Self::TooManyUploads(_) => ErrorCode::DeviceMaximumActiveFileUploadLimitExceeded,
            Self::UnknownUpload | Self::Finished => ErrorCode::InvalidFileUploadCorrelationId,
            Self::Expired => ErrorCode::ExpiredFileUploadCorrelationId,
            Self::NothingWritten | Self::HeadersTooLarge => ErrorCode::ArgumentInvalid,
            Self::NotFound => return None,
            Self::AlreadyExists | Self::OfBackEnd => ErrorCode::GenericConflict,
            Self::ConditionNotMet => ErrorCode::PreconditionFailed,
            Self::TooLarge(_) => ErrorCode::MessageTooLarge,
            Self::QuotaExceeded(_) | Self::NoSpace => ErrorCode::IotHubQuotaExceeded,
            Self::Revoked => ErrorCode::IotHubUnauthorized,
            Self::LockLost => ErrorCode::DeviceMessageLockLost,
        })
    }
}
