//! Files that devices upload, or that back ends store for them.
//!
//! An [`Upload`] is the permission to write the file with a given name. Its bytes go to the nodes' disks, outside the
//! log; a commit then makes a [`FileContent`] the [`StoredFile`] of that name. When the device reports success, the
//! back end gets a [`FileNotification`].
//!
//! Source: IoT Hub developer guide, "Upload files with IoT Hub".

mod id;
mod name;
mod notification;
mod overhead;
mod piece;
mod refusal;
mod staged;
mod stored;
mod upload;

pub use id::{FileContent, InvalidUploadId, UploadId, UploadToken};
pub use name::{FileName, InvalidFileName};
pub use notification::FileNotification;
pub use overhead::FileOverhead;
pub use piece::FilePiece;
pub use refusal::FileRefusal;
pub use staged::{BlockRecord, StagedUploads};
pub use stored::{FileCondition, FileHeaders, FileTotals, ObjectRef, StoredFile};
pub use upload::{Upload, Uploader};

/// The Blob container of all files of a hub, and the first segment of their URLs' paths.
pub const CONTAINER: &str = "files";
