//! The per-hub API for the layer above: local partitions, and messages to the same hub on other nodes.
//!
//! Messages of the first hub are sent as they are. Those of other hubs are wrapped in an envelope,
//! `[hub u16][kind u8][message]`, so the layer above needs no hub id in its messages and cannot confuse hubs.

pub(crate) mod handoff;
mod leaders;
pub(crate) mod reading;
mod site;

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use futures::future::BoxFuture;
use roost_model::{HubId, HubName, NodeId, PartitionId};
use tokio::sync::watch;

use crate::disk::HubSpace;
use crate::ids::FIRST_HUB;
use crate::net::message_kinds;
use crate::net::refusal::{MALFORMED, NOT_READY, refused};
use crate::net::rpc::{CallError, Lane, Refused, Stream};
use crate::net::service::Service;
use crate::replica::hosted_hub::HostedHub;
use crate::replica::partition::PartitionHandle;
use crate::shared::{Cluster, Shared};

/// A node's handle to one hub. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Hub {
    cluster: Cluster,
    pub(crate) local: Arc<HostedHub>,
}

// === impl Cluster ===

impl Cluster {
    /// Returns the hub with this id, unless it was deleted or this node has not applied its creation yet.
    pub fn hub(&self, id: HubId) -> Option<Hub> {
        Some(Hub {
            local: self.shared.hosted_hub(id)?,
            cluster: self.clone(),
        })
    }

    /// Returns the cluster's initial hub, even before the cluster is formed.
    pub fn first_hub(&self) -> Hub {
        Hub {
            local: self.shared.first_hub.clone(),
            cluster: self.clone(),
        }
    }

    /// Returns all hubs, oldest first; none before the cluster is formed.
    pub fn hubs(&self) -> Vec<Hub> {
        let meta = self.shared.meta_state();
        meta.hubs.keys().filter_map(|id| self.hub(*id)).collect()
    }

    /// Returns the hub that a message is for, with the kind and the bytes inside its envelope.
    pub(crate) fn open_envelope(
        &self,
        kind: u8,
        mut message: Bytes,
    ) -> Result<(Hub, u8, Bytes), Refused> {
        if kind != message_kinds::HUB_ENVELOPE {
            return Ok((self.first_hub(), kind, message));
        }
        let malformed = |error| refused(MALFORMED, error);
        let id = HubId(message.try_get_u16_le().map_err(malformed)?);
        let kind = message.try_get_u8().map_err(malformed)?;
        let hub = self
            .hub(id)
            .ok_or_else(|| refused(NOT_READY, "unknown hub"))?;
        Ok((hub, kind, message))
    }
}

// === impl Hub ===

impl Hub {
    /// Returns whether the hub's nodes have enough disk space.
    pub fn space(&self) -> HubSpace {
        *self.local.space.borrow()
    }

    /// Waits until the hub has disk space for events.
    pub async fn wait_for_space(&self) {
        let mut space = self.local.space.subscribe();
        // The sender is part of `self`, so this cannot fail.
        let _ = space.wait_for(|space| !space.refuses_events).await;
    }

    /// Returns the hub's id, which the cluster never reuses.
    pub fn id(&self) -> HubId {
        self.local.id
    }

    /// Returns the hub's cluster.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the hub's name, or `None` before the cluster is formed and after the hub's deletion.
    pub fn name(&self) -> Option<HubName> {
        self.shared().meta_state().hub_name(self.id()).cloned()
    }

    /// Returns the `hub` label for metrics and logs, which is empty if the hub has no name.
    pub fn label(&self) -> String {
        self.shared().meta_state().hub_label(self.id())
    }

    /// The replica of a partition, if this node hosts one.
    pub fn partition(&self, partition: PartitionId) -> Option<PartitionHandle> {
        self.local.replica(partition)
    }

    /// All replicas that this node hosts.
    pub fn partitions(&self) -> Vec<PartitionHandle> {
        self.local.replicas()
    }

    /// Returns a watch that changes whenever a replica is opened or closed.
    pub fn hosting(&self) -> watch::Receiver<u64> {
        self.local.changes.subscribe()
    }

    /// Registers the handler of this hub's calls and streams. Call it once.
    pub fn serve(&self, service: Arc<dyn Service>) {
        self.local.set_service(service);
    }

    /// Calls this hub's [`Service`] on another node.
    ///
    /// # Errors
    /// [`CallError`]; a call to this node itself is [`CallError::Unreachable`].
    pub async fn call(
        &self,
        to: NodeId,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, CallError> {
        let (kind, payload) = self.envelope(message_kinds::SERVICE_CALL, payload);
        self.shared()
            .network
            .call(to, kind, payload, deadline)
            .await
    }

    /// Opens a stream to this hub's [`Service`] on another node.
    ///
    /// # Errors
    /// [`CallError`] when the peer cannot be reached.
    pub async fn open(&self, to: NodeId, header: Bytes) -> Result<Stream, CallError> {
        self.open_on(to, Lane::Control, header).await
    }

    /// Like [`Hub::open`], on the given lane (one of the connections between two nodes). Large transfers must avoid
    /// Raft's lane.
    ///
    /// # Errors
    /// [`CallError`] when the peer cannot be reached.
    pub async fn open_on(
        &self,
        to: NodeId,
        lane: Lane,
        header: Bytes,
    ) -> Result<Stream, CallError> {
        let (kind, header) = self.envelope(message_kinds::SERVICE_STREAM, header);
        self.shared().network.open(to, lane, kind, header).await
    }

    /// Like [`Hub::open`], on a connection that carries device streams only.
    ///
    /// # Errors
    /// [`CallError`] when the peer cannot be reached.
    pub async fn open_tunnel(&self, to: NodeId, header: Bytes) -> Result<Stream, CallError> {
        let (kind, header) = self.envelope(message_kinds::SERVICE_STREAM, header);
        self.shared()
            .network
            .open(to, Lane::Tunnel, kind, header)
            .await
    }

    /// Whether the hub was deleted.
    pub fn is_deleted(&self) -> bool {
        self.shared().meta_state().is_deleted(self.id())
    }

    /// Waits until the hub is deleted.
    pub async fn deleted(&self) {
        self.local.deleted.cancelled().await;
    }

    /// Runs a task until it ends or the hub is deleted.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // Boxed, so that tokio's task code is compiled once for all callers.
        let task: BoxFuture<'static, ()> = Box::pin(task);
        tokio::spawn(
            self.local
                .deleted
                .child_token()
                .run_until_cancelled_owned(task),
        );
    }

    /// Wraps a message in this hub's envelope, if it needs one. Returns the kind and bytes to send.
    pub(crate) fn envelope(&self, kind: u8, message: Bytes) -> (u8, Bytes) {
        if self.id() == FIRST_HUB {
            return (kind, message);
        }
        let parts = [&self.id().0.to_le_bytes()[..], &[kind], &message];
        (message_kinds::HUB_ENVELOPE, parts.concat().into())
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        self.cluster.shared()
    }
}
