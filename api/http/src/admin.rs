//! The interface through which admin routes reach the node.

mod status;

use std::collections::BTreeSet;
use std::sync::Arc;

use actix_web::web::Bytes;
use futures::future::BoxFuture;
use roost_cluster::{BackupPart, Hub};
use roost_model::{HubName, NodeId, PartitionId};
use serde_json::Value;
use tokio::sync::mpsc;

pub use roost_admin::RestoredHub;
pub use status::status_document;
pub(crate) use status::{healing_document, move_phase};

/// The node's side of the admin routes: status, membership, upgrade and backup.
///
/// This crate passes the documents on as they are. Each method names the type of `roost_admin` that describes its
/// document.
pub trait Admin: Send + Sync {
    /// The same administration with `status`, `compare` and `backup` about another hub than the first.
    fn for_hub(&self, _hub: Hub) -> Option<Arc<dyn Admin>> {
        None
    }

    /// The cluster as this node sees it: a [`roost_admin::ClusterStatus`].
    fn status(&self) -> BoxFuture<'_, Result<Value, AdminError>>;

    /// Checksums of all replicas of a partition, as of the same entry of its log. Each replica reads all its
    /// rows for it, which takes a while. The document is a [`roost_admin::ReplicaChecksums`].
    fn compare(&self, partition: PartitionId) -> BoxFuture<'_, Result<Value, AdminError>>;

    /// Takes a node into the cluster that answers at the address; ready when the roster with it is durable on a
    /// majority. The document is that of [`Admin::status`].
    fn join(&self, id: NodeId, address: String) -> BoxFuture<'_, Result<Value, AdminError>>;

    /// Takes a node out of the cluster; ready when the roster without it is durable on a majority.
    fn remove(&self, id: NodeId) -> BoxFuture<'_, Result<(), AdminError>>;

    /// Finishes an upgrade once every node runs the new release; none can go back to the one before then. The
    /// document is a [`roost_admin::ClusterLevel`].
    fn upgrade(&self) -> BoxFuture<'_, Result<Value, AdminError>> {
        Box::pin(async { Err(AdminError::Conflict("this node has no upgrades".to_owned())) })
    }

    /// The pieces of a part of a backup. The last one is empty, unless the reading breaks off.
    fn backup(
        &self,
        _part: BackupPart,
    ) -> BoxFuture<'_, Result<mpsc::Receiver<Bytes>, AdminError>> {
        Box::pin(async { Err(AdminError::Conflict("this node has no backups".to_owned())) })
    }

    /// Restores a hub into the running cluster from the bytes of a backup that is not encrypted.
    fn restore(
        &self,
        _backup: mpsc::Receiver<Bytes>,
        _options: RestoreOptions,
    ) -> BoxFuture<'_, Result<RestoredHub, AdminError>> {
        Box::pin(async { Err(AdminError::Conflict("this node has no backups".to_owned())) })
    }
}

/// How a restored hub is to differ from its backup.
#[derive(Debug, Clone, Default)]
pub struct RestoreOptions {
    /// Another name. The hub then has no aliases.
    pub name: Option<HubName>,
    /// The nodes on which it is to live; any if there are none.
    pub nodes: BTreeSet<NodeId>,
    /// Whether it lives on the nodes that the backup names.
    pub homes: bool,
    /// Whether it gets the floating IPs that the backup names.
    pub addresses: bool,
    /// Whether all its endpoints are paused.
    pub pause_routes: bool,
}

/// Why a change of the cluster was not made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    /// The request makes no sense (400).
    #[error("{0}")]
    Invalid(String),
    /// There is no such node (404).
    #[error("{0}")]
    UnknownNode(String),
    /// The cluster's present state forbids it, for instance another change is under way (409).
    #[error("{0}")]
    Conflict(String),
    /// No majority answers at the moment; worth another try (503).
    #[error("{0}")]
    Unavailable(String),
}
