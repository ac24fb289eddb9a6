//! Creates a new cluster offline, from the surviving data of an old one.
//!
//! ```text
//!  a backup ───────────────► Restore ─┐
//!                                     ├─► ClusterBuilder: one node that holds everything and is the only voter
//!  folders of survivors ───► Rescue ──┘
//! ```
//!
//! Other nodes start with empty folders and are sent snapshots, as any new node is. The cluster has a new identity, so
//! no node of the old one links with it. Each hub gets a new id too, and lists its former one as an ancestor.
//!
//! A single hub is restored ([`HubRestore`]) or rescued ([`HubRescue`]) in the same way while its cluster runs.

mod founding;
pub(crate) mod hub_rescue;
mod hub_restore;
mod rescue;
mod restore;
mod row_writer;
mod survivor;

use std::io;
use std::path::PathBuf;

use roost_engine::EngineError;
use roost_model::{NodeId, PartitionId};
use roost_partition::PartitionError;

use crate::control::hub_admin::HubAdminError;
use crate::meta::MetaRejection;
use crate::storage_error::StorageError;

pub use hub_rescue::{HubRescue, RescuedPartition};
pub(crate) use hub_restore::receive_events;
pub use hub_restore::{HubRestore, ReplacedHub};
pub use rescue::Rescue;
pub use restore::Restore;
pub use survivor::{Completeness, StoredReplica};

/// Why a recovery failed. Existing data is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// A restore would replace a node's data.
    #[error(
        "{0} holds the data of a node; a restore needs an empty folder: move the data away, or change storage.dir"
    )]
    NotEmpty(PathBuf),
    /// There is nothing to rescue.
    #[error(
        "{0} holds no data of a cluster: is it the node's storage.dir, and is its disk mounted?"
    )]
    NoData(PathBuf),
    /// Folders of two clusters were given.
    #[error("{0} holds data of another cluster")]
    OtherCluster(PathBuf),
    /// The databases that an earlier rescue put aside are still there.
    #[error("{0} is left from an earlier rescue: delete it, or move it away")]
    EarlierRescue(PathBuf),
    /// The hubs of several backups do not fit one cluster.
    #[error(transparent)]
    Rejected(#[from] MetaRejection),
    /// The backup's counters do not match its rows.
    #[error("partition {0} of the backup is inconsistent: {1}")]
    Inconsistent(PartitionId, String),
    /// The restore would leave the running node too little disk space.
    #[error("node {0} has too little free disk space for the hub; 256 MiB must remain free")]
    NoRoom(NodeId),
    /// The running cluster rejected the change or did not respond.
    #[error(transparent)]
    Cluster(#[from] HubAdminError),
    /// A folder cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A database failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// A partition cannot be read or written.
    #[error(transparent)]
    Partition(#[from] PartitionError),
    /// A log or the meta state cannot be read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
}
