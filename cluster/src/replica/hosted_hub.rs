//! A node's local state for one hub.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use dashmap::DashMap;
use parking_lot::{Mutex, RwLock};
use roost_model::{HubId, NodeId, PartitionId};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::disk::HubSpace;
use crate::net::service::Service;
use crate::replica::partition::PartitionHandle;
use crate::replica::replay_progress::ReplayProgress;

/// The open replicas of a hub, and the receiver of its messages.
pub(crate) struct HostedHub {
    pub(crate) id: HubId,
    /// The node to ask next for a partition that has no replica here.
    pub(crate) leader_hints: DashMap<PartitionId, NodeId>,
    /// Counts the replicas that were opened or closed.
    pub(crate) changes: watch::Sender<u64>,
    pub(crate) space: watch::Sender<HubSpace>,
    pub(crate) replay: Mutex<ReplayProgress>,
    /// Whether this node has learnt since its start that its site's role is current.
    pub(crate) is_role_confirmed: AtomicBool,
    pub(crate) deleted: CancellationToken,
    replicas: RwLock<BTreeMap<PartitionId, PartitionHandle>>,
    service: RwLock<Option<Arc<dyn Service>>>,
}

// === impl HostedHub ===

impl HostedHub {
    pub(crate) fn new(id: HubId) -> Arc<HostedHub> {
        Arc::new(HostedHub {
            id,
            leader_hints: DashMap::new(),
            changes: watch::Sender::new(0),
            space: watch::Sender::default(),
            replay: Mutex::default(),
            is_role_confirmed: AtomicBool::new(false),
            deleted: CancellationToken::new(),
            replicas: RwLock::default(),
            service: RwLock::default(),
        })
    }

    pub(crate) fn replica(&self, partition: PartitionId) -> Option<PartitionHandle> {
        self.replicas.read().get(&partition).cloned()
    }

    pub(crate) fn replicas(&self) -> Vec<PartitionHandle> {
        self.replicas.read().values().cloned().collect()
    }

    pub(crate) fn insert_replica(&self, replica: PartitionHandle) {
        self.replicas.write().insert(replica.id(), replica);
        self.changes.send_modify(|count| *count += 1);
    }

    pub(crate) fn remove_replica(&self, partition: PartitionId) {
        self.replicas.write().remove(&partition);
        self.changes.send_modify(|count| *count += 1);
    }

    pub(crate) fn leader_hint(&self, partition: PartitionId) -> Option<NodeId> {
        self.leader_hints.get(&partition).map(|leader| *leader)
    }

    pub(crate) fn service(&self) -> Option<Arc<dyn Service>> {
        self.service.read().clone()
    }

    pub(crate) fn set_service(&self, service: Arc<dyn Service>) {
        let mut slot = self.service.write();
        if slot.is_some() {
            tracing::error!("a hub's service was set twice; the second one is ignored");
        } else if !self.deleted.is_cancelled() {
            *slot = Some(service);
        }
    }

    /// Cancels the hub's tasks and drops its service, which breaks a reference cycle.
    pub(crate) fn mark_deleted(&self) {
        self.deleted.cancel();
        self.service.write().take();
    }
}

impl fmt::Debug for HostedHub {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HostedHub")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}
