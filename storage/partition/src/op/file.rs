//! File upload operations. The log holds names and digests; the content is stored on a majority of replicas before a
//! commit is proposed.
//!
//! ```text
//!  start ─► commit, any number of times ─► finish ─► copied to the object store ─► notification ─► lock ─► settle
//!    └──────────────── expire ───────────────┘                  (if there is one)
//! ```

mod commit;
mod copied;
mod delete;
mod expire;
mod finish;
mod notification;
mod resume;
mod start;

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::credential::DeviceCredential;
use roost_model::file::{
    BlockRecord, FileNotification, FileRefusal, StoredFile, Upload, UploadId, Uploader,
};
use roost_model::{Identity, LockToken, Status};

pub use commit::CommitFile;
pub use copied::MarkFileCopied;
pub use delete::DeleteFile;
pub use expire::ExpireUploads;
pub use finish::FinishUpload;
pub use notification::{LockFileNotification, SettleFileNotification};
pub use start::StartUpload;

use crate::context::{Context, Stop};
use crate::error::PartitionError;

/// A change to files. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum FileOperation {
    Start(StartUpload),
    Commit(CommitFile),
    Finish(FinishUpload),
    Expire(ExpireUploads),
    Delete(DeleteFile),
    MarkCopied(MarkFileCopied),
    LockNotification(LockFileNotification),
    SettleNotification(SettleFileNotification),
    /// Like `Finish`, but also ends an upload that is reported as successful and has written nothing. That succeeds if
    /// the name has a file, and otherwise fails with [`FileRefusal::NothingWritten`].
    Report(FinishUpload),
    /// Records a block and offers it to the device's other uploads of the same name, until the next commit of that name
    /// or until `retention` after the upload's expiry.
    Stage {
        upload: UploadId,
        block: BlockRecord,
        size: u64,
        retention: Duration,
    },
    /// Keeps an upload open for `ttl` from now, so that a request in progress can finish. The staged blocks of its file
    /// name are kept for `retention` longer. The upload's URL still expires at its original time. The outcome is
    /// [`FileOutcome::Started`].
    Extend {
        upload: UploadId,
        ttl: Duration,
        retention: Duration,
    },
    /// Adds a block that was stored but not staged to its upload's overhead.
    Charge {
        upload: UploadId,
        size: u64,
    },
    /// Frees about this many bytes of the staged blocks of ended uploads.
    EvictStaged {
        bytes: u64,
    },
    /// Records the credential with which a device started an upload. The leader revalidates it at each use.
    Bind {
        upload: UploadId,
        credential: Box<DeviceCredential>,
    },
}

/// The result of a [`FileOperation`]. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum FileOutcome {
    Done,
    Started(Box<Upload>),
    Committed(Box<StoredFile>),
    Locked(LockToken, Box<FileNotification>),
    Refused(FileRefusal),
}

/// The hub's settings for notifications, at the time of the proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct NotificationLimits {
    pub ttl: Duration,
    pub max_deliveries: u8,
    /// The maximum number of queued notifications per partition. At the limit, the oldest is evicted.
    pub max_waiting: u64,
}

/// Why a file operation did not complete. A refused operation has written nothing.
enum FileOpError {
    Refused(FileRefusal),
    Failed(PartitionError),
}

impl FileOperation {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<FileOutcome, Stop> {
        let outcome = match self {
            Self::Start(op) => op.apply(context),
            Self::Commit(op) => op.apply(context),
            Self::Finish(op) => op.apply(context),
            Self::Expire(op) => op.apply(context),
            Self::Delete(op) => op.apply(context),
            Self::MarkCopied(op) => op.apply(context),
            Self::LockNotification(op) => op.apply(context),
            Self::SettleNotification(op) => op.apply(context),
            Self::Report(op) => op.apply_report(context),
            Self::Bind { upload, credential } => start::bind(context, upload, &credential),
            Self::Stage {
                upload,
                block,
                size,
                retention,
            } => resume::stage(context, upload, block, size, retention),
            Self::Charge { upload, size } => resume::charge(context, upload, size),
            Self::EvictStaged { bytes } => resume::evict(context, bytes),
            Self::Extend {
                upload,
                ttl,
                retention,
            } => resume::extend(context, upload, ttl, retention),
        };
        match outcome {
            Ok(outcome) => Ok(outcome),
            Err(FileOpError::Refused(refusal)) => Ok(FileOutcome::Refused(refusal)),
            Err(FileOpError::Failed(error)) => Err(Stop::Failed(error)),
        }
    }

    /// Returns whether applying it twice gives the same rows and outcome as applying it once.
    pub fn is_idempotent(&self) -> bool {
        matches!(
            self,
            Self::Start(_)
                | Self::Commit(_)
                | Self::Finish(_)
                | Self::Report(_)
                | Self::Stage { .. }
        )
    }

    pub(crate) fn size_hint(&self) -> usize {
        match self {
            Self::Start(op) => op.name.as_str().len(),
            Self::Commit(op) => op.headers.size(),
            Self::Expire(op) => op.uploads.len() * 16,
            Self::Delete(op) => op.name.as_str().len(),
            Self::MarkCopied(op) => op.name.as_str().len() * 5,
            _ => 0,
        }
    }
}

/// Refuses the upload of a device that has been deleted or disabled since its start.
fn check_uploader(context: &Context<'_>, uploader: &Uploader) -> Result<(), FileOpError> {
    let record = context.identity(&Identity::device(uploader.device.clone()))?;
    match record.filter(|record| record.generation == uploader.generation) {
        None => Err(FileRefusal::DeviceNotFound.into()),
        Some(record) if record.status == Status::Disabled => {
            Err(FileRefusal::DeviceDisabled.into())
        }
        Some(_) => Ok(()),
    }
}

impl From<FileRefusal> for FileOpError {
    fn from(refusal: FileRefusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<PartitionError> for FileOpError {
    fn from(error: PartitionError) -> Self {
        Self::Failed(error)
    }
}
