//! The errors of writing a block, storing a block list and reading a file.

use std::io;

use roost_model::NodeId;
use thiserror::Error;

use crate::block::{BlockId, MAX_LIST_BLOCKS};

/// Why bytes were not stored on a majority.
#[derive(Debug, Error)]
pub enum WriteError {
    /// The body, the list or the upload as a whole exceeds its limit.
    #[error("the upload is too large: it must not exceed {max_bytes} bytes")]
    TooLarge { max_bytes: u64 },
    /// The upload has too many blocks or lists.
    #[error("the upload has too many blocks or block lists: start a new upload")]
    TooManyBlocks,
    /// The body does not match [`Expect::md5`](crate::Expect::md5).
    #[error("the MD5 of the body differs from the one that the request states")]
    Md5Mismatch { computed: [u8; 16] },
    /// The body failed, stalled (`TimedOut`), or is not a valid export (`InvalidData`).
    #[error("cannot read the body: {0}")]
    Body(io::Error),
    /// A full disk prevents a majority.
    #[error("no quorum of the replicas has room: the disk of node {node} is nearly full")]
    DiskFull { node: NodeId },
    /// No majority is reachable. The text gives each failed replica's reason. A retry may succeed.
    #[error("no quorum of the replicas is reachable: {0}")]
    NoMajority(String),
    /// The write timed out in the queue. A retry may succeed.
    #[error("too many uploads are being written at once: try again later")]
    Busy,
}

/// Why a block list could not be stored.
#[derive(Debug, Error)]
pub enum ListError {
    /// No replica has a block with this id.
    #[error("unknown block \"{0}\": a list must name only blocks that were uploaded")]
    UnknownBlock(BlockId),
    /// The list is longer than [`MAX_LIST_BLOCKS`].
    #[error("the list has {0} blocks: it must have at most {MAX_LIST_BLOCKS}")]
    TooLong(usize),
    /// The content is too large, or cannot be stored on a majority.
    #[error(transparent)]
    Write(#[from] WriteError),
}

/// Why a file's content cannot be read or repaired.
#[derive(Debug, Error)]
pub enum ReadError {
    /// The range does not lie within the content.
    #[error("invalid range {start}..{end}: must lie within the file's {size} bytes")]
    InvalidRange { start: u64, end: u64, size: u64 },
    /// Every replica answered, and none has the bytes: they were removed or are lost.
    #[error("no replica has the file's bytes")]
    Missing,
    /// No reachable replica has the bytes. The text says why each of the other replicas could not be read. A retry may
    /// succeed.
    #[error("no reachable replica has the file's bytes: {0}")]
    Unavailable(String),
    /// This node lacks the room for a repair.
    #[error("cannot store the file: this node's disk is nearly full")]
    DiskFull,
    /// This node's disk failed.
    #[error("cannot access the file on this node's disk: {0}")]
    Disk(String),
}

impl From<ReadError> for io::Error {
    fn from(error: ReadError) -> io::Error {
        let kind = match error {
            ReadError::InvalidRange { .. } => io::ErrorKind::InvalidInput,
            ReadError::Missing => io::ErrorKind::NotFound,
            ReadError::DiskFull => io::ErrorKind::StorageFull,
            ReadError::Unavailable(_) | ReadError::Disk(_) => io::ErrorKind::Other,
        };
        io::Error::new(kind, error)
    }
}

/// The error of a request to one replica. Part of the protocol: variants are only appended.
#[derive(Debug, Clone, PartialEq, Eq, Error, bincode::Encode, bincode::Decode)]
pub(crate) enum ReplicaError {
    #[error("it does not have the bytes")]
    Missing,
    #[error("its copy was damaged")]
    Damaged,
    #[error("the upload exceeds {max_bytes} bytes")]
    TooLarge { max_bytes: u64 },
    #[error("the upload has too many blocks or lists")]
    TooManyBlocks,
    #[error("its disk is nearly full")]
    DiskFull,
    #[error("{0}")]
    Failed(String),
}

impl ReplicaError {
    pub(crate) fn failed(reason: &str) -> ReplicaError {
        ReplicaError::Failed(reason.to_owned())
    }

    pub(crate) fn timed_out() -> ReplicaError {
        ReplicaError::failed("it did not answer in time")
    }

    pub(crate) fn unexpected() -> ReplicaError {
        ReplicaError::failed("it sent an unexpected message")
    }
}

impl From<io::Error> for ReplicaError {
    fn from(error: io::Error) -> ReplicaError {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => ReplicaError::DiskFull,
            _ => ReplicaError::Failed(error.to_string()),
        }
    }
}

/// Converts an error of the local disk.
impl From<ReplicaError> for ReadError {
    fn from(error: ReplicaError) -> ReadError {
        match error {
            ReplicaError::DiskFull => ReadError::DiskFull,
            other => ReadError::Disk(other.to_string()),
        }
    }
}

impl From<ReadError> for ReplicaError {
    fn from(error: ReadError) -> ReplicaError {
        match error {
            ReadError::DiskFull => ReplicaError::DiskFull,
            other => ReplicaError::Failed(other.to_string()),
        }
    }
}

/// Formats errors as `node 2: reason; node 3: reason`.
pub(crate) fn format_errors(errors: &[(NodeId, ReplicaError)]) -> String {
    if errors.is_empty() {
        return "the partition's replicas are not known yet".to_owned();
    }
    let reasons: Vec<String> = errors
        .iter()
        .map(|(node, error)| format!("node {node}: {error}"))
        .collect();
    reasons.join("; ")
}
