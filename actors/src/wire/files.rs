//! Requests about files. Their bytes travel in streams of their own.

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::file::{FileName, FileRefusal, FileTotals, StoredFile, Upload, UploadId};
use roost_model::{PartitionId, Timestamp};
use roost_partition::FileOperation;

/// Proposes an operation.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ChangeFiles(pub FileOperation);

/// Reads an upload and the current file of the same name.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadUpload(pub UploadId);

#[derive(Debug, Clone, Encode, Decode)]
pub struct UploadView {
    pub upload: Upload,
    pub file: Option<StoredFile>,
    /// Set if the upload's token is no longer valid.
    pub refusal: Option<FileRefusal>,
}

/// Asks for the uploads whose uncommitted blocks this one may commit.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ListStagedUploads(pub UploadId);

/// Asks whether uncommitted blocks for this name have expired or were evicted since its file was committed.
#[derive(Debug, Clone, Encode, Decode)]
pub struct HasDroppedBlocks(pub FileName);

/// Asks which of these uploads have blocks that may still be committed.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct FilterOpenUploads(pub(crate) Vec<UploadId>);

#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadFile(pub FileName);

#[derive(Debug, Clone, Encode, Decode)]
pub struct ListFiles {
    pub prefix: String,
    pub after: Option<FileName>,
    pub limit: u32,
}

#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadFileUsage;

/// Like [`ReadFileUsage`], with the overhead of the partition's uploads.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadFileFootprint;

/// Asks for the names of the files that no reachable node has.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ListLostFiles;

/// Asks for the index of the last entry that the leader has applied, after it has confirmed its leadership.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadAppliedIndex;

/// A leader's report on its partition's files.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct FileUsage {
    pub totals: FileTotals,
    pub is_disk_full: bool,
    /// When copying to the object store started to fail, and why.
    pub copy_failure: Option<(Timestamp, String)>,
}

/// Asks a node whether its replica has the bytes of all files committed before this request.
#[derive(Debug, Clone, Encode, Decode)]
pub struct CheckFileReplica(pub PartitionId);

/// The files that a replica lacks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct MissingFiles {
    /// The number of missing files that a reachable node has.
    pub repairable: u64,
    /// The number of missing files that no reachable node has.
    pub unavailable: u64,
}

/// Keeps a node from freeing the bytes of any file for a while. A duration of zero ends the hold.
#[derive(Debug, Clone, Encode, Decode)]
pub struct HoldFiles {
    pub id: u64,
    pub duration: Duration,
}

impl ChangeFiles {
    pub(super) fn is_idempotent(&self) -> bool {
        self.0.is_idempotent()
    }
}
