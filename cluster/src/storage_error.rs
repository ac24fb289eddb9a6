//! Why a data directory cannot be used.

use std::io;
use std::path::PathBuf;

use roost_model::{NodeId, codec};

/// Why the data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The file system said no.
    #[error("cannot use the data directory {dir}: {error}")]
    Io { dir: PathBuf, error: io::Error },
    /// A database did not open.
    #[error(transparent)]
    Engine(#[from] roost_engine::EngineError),
    /// The directory belongs to another node.
    #[error(
        "the data directory {dir} belongs to node {found}, not to node {me}: correct node_id or storage.dir, or \
         empty the folder if node {found} is gone for good"
    )]
    OtherNode {
        dir: PathBuf,
        found: NodeId,
        me: NodeId,
    },
    /// The cluster uses what only a newer release knows.
    #[error(
        "the data directory {0} was written by a newer release, and its cluster has finished the upgrade: start the \
         newer release"
    )]
    NewerRelease(PathBuf),
    /// The node's row is not readable.
    #[error("the data directory is damaged: {0}")]
    Damaged(#[from] codec::CodecError),
}
