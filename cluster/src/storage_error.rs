//! Why a data directory cannot be used.

use std::io;
use std::path::PathBuf;

use roost_model::{NodeId, codec};

/// Why the data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// A file system error.
    #[error("cannot use the data directory {dir}: {error}")]
    Io { dir: PathBuf, error: io::Error },
    /// A database did not open.
    #[error(transparent)]
    Engine(#[from] roost_engine::EngineError),
    /// The directory belongs to another node.
    #[error(
        "the data directory {dir} belongs to node {found}, not to node {me}: correct node_id or storage.dir, or \
         empty the folder if node {found} is permanently lost"
    )]
    OtherNode {
        dir: PathBuf,
        found: NodeId,
        me: NodeId,
    },
    /// The data was written at a level that this release does not support.
    #[error(
        "the data directory {0} was written by a newer release, and its cluster has finished the upgrade: start the \
         newer release"
    )]
    NewerRelease(PathBuf),
    /// A majority has committed other entries than this node has applied.
    #[error(
        "the data of node {node} has diverged from the cluster's: {finding}. Another machine was probably rolled back, \
         and this folder may hold acknowledged writes that the others have lost. Keep the folder, and replace the node: \
         `roost cluster remove --id {node}`, then join with a new id and an empty folder. \
         docs/operations/troubleshooting.md explains how to read those writes"
    )]
    Diverged { node: NodeId, finding: String },
    /// The node's row is not readable.
    #[error("the data directory is damaged: {0}")]
    Damaged(#[from] codec::CodecError),
}
