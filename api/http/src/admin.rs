//! The interface through which admin routes reach the node.

mod status;

use std::collections::BTreeSet;
use std::sync::Arc;

use actix_web::web::Bytes;
use futures::future::BoxFuture;
use roost_admin::standby::{CopyStep, StandbyCopy};
use roost_admin::{ClientPorts, ClusterLevel, Verification};
use roost_cluster::{BackupPart, Hub};
use roost_model::{HubName, NodeId, PartitionId};
use tokio::sync::mpsc;

pub use roost_admin::RestoredHub;
pub use status::ClusterReport;

/// The node's side of the admin routes: status, membership, upgrade and backup.
pub trait Admin: Send + Sync {
    /// Returns an `Admin` whose `status`, `compare` and `backup` apply to the given hub instead of the first.
    fn for_hub(&self, hub: Hub) -> Arc<dyn Admin>;

    /// Returns the ports on which this node serves devices.
    fn client_ports(&self) -> ClientPorts;

    /// Returns the certificates of the cluster's CAs, in DER.
    fn cluster_cas(&self) -> &[Vec<u8>];

    /// Returns this node's view of the cluster.
    fn status(&self) -> BoxFuture<'_, Result<ClusterReport, AdminError>>;

    /// Computes the checksums of all replicas of a partition at the same log entry. This is slow, because each replica
    /// reads all its rows.
    fn compare(&self, partition: PartitionId) -> BoxFuture<'_, Result<Verification, AdminError>>;

    /// Adds the node at `address` to the cluster. Completes when the new membership is durable on a majority, and
    /// returns the new status.
    fn join(&self, id: NodeId, address: String)
    -> BoxFuture<'_, Result<ClusterReport, AdminError>>;

    /// Removes a node from the cluster. Completes when the new membership is durable on a majority.
    fn remove(&self, id: NodeId) -> BoxFuture<'_, Result<(), AdminError>>;

    /// Finishes an upgrade once every node runs the new release; after that, no node can roll back.
    fn upgrade(&self) -> BoxFuture<'_, Result<ClusterLevel, AdminError>>;

    /// Streams one part of a backup in chunks. A final empty chunk marks the part as complete.
    fn backup(&self, part: BackupPart) -> BoxFuture<'_, Result<mpsc::Receiver<Bytes>, AdminError>>;

    /// Restores a hub into the running cluster from the bytes of a backup that is not encrypted.
    fn restore(
        &self,
        backup: mpsc::Receiver<Bytes>,
        options: RestoreOptions,
    ) -> BoxFuture<'_, Result<RestoredHub, AdminError>>;

    /// Creates a standby from a [`roost_admin::standby::PrimarySite`] in one line of JSON, followed by an exact base of
    /// that primary. The body of a dry run is the hub's record alone.
    fn create_standby(
        &self,
        body: mpsc::Receiver<Bytes>,
        options: StandbyOptions,
    ) -> BoxFuture<'_, Result<StandbyCopy, AdminError>>;
}

/// Options for creating a standby.
#[derive(Debug, Clone)]
pub struct StandbyOptions {
    /// The name that the hub must have.
    pub name: HubName,
    /// Whether the standby may replace a hub of that name.
    pub discard: bool,
    /// Whether that hub may be one that has devices and is no copy of the primary.
    pub discard_unrelated: bool,
    /// Whether to check only.
    pub is_dry_run: bool,
    /// `None` if the body holds the whole copy.
    pub step: Option<CopyStep>,
    /// The number of partitions whose events are interleaved.
    pub parallel: usize,
}

/// Options for restoring a hub from a backup.
#[derive(Debug, Clone, Default)]
pub struct RestoreOptions {
    /// A new name for the hub, which then has no aliases.
    pub name: Option<HubName>,
    /// The nodes that may host the hub. If the set is empty, any node may.
    pub nodes: BTreeSet<NodeId>,
    /// Whether to place the hub on the nodes recorded in the backup.
    pub homes: bool,
    /// Whether the hub gets the floating IPs recorded in the backup.
    pub addresses: bool,
    /// Whether to pause all routing endpoints of the restored hub.
    pub pause_routes: bool,
}

/// Why a change of the cluster was not made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    /// The request is invalid (400).
    #[error("{0}")]
    Invalid(String),
    /// There is no such node (404).
    #[error("{0}")]
    UnknownNode(String),
    /// The cluster's current state forbids the change, for instance because another change is in progress (409).
    #[error("{0}")]
    Conflict(String),
    /// No majority is reachable; the request can be retried (503).
    #[error("{0}")]
    Unavailable(String),
}
