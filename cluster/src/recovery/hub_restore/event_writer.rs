//! Stages one partition's events on several nodes, in the closed groups of a hub that is being replaced.

use std::sync::Arc;

use bincode::{Decode, Encode};
use bytes::Bytes;
use roost_model::{HubId, NodeId, PartitionId, codec};
use roost_partition::{Import, Partition, PartitionError, SnapshotError};

use super::check_room;
use crate::blocking;
use crate::control::hub_admin::HubAdminError;
use crate::ids::partition_group;
use crate::meta::MetaRejection;
use crate::net::message_kinds;
use crate::net::rpc::{Lane, Stream};
use crate::recovery::RecoveryError;
use crate::recovery::survivor::open_partition;
use crate::shared::Shared;

const VERSION: u8 = 1;

#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(super) struct Target {
    pub(super) hub: HubId,
    /// The reservation that fences the writes.
    pub(super) staged: HubId,
    pub(super) partition: PartitionId,
}

/// Its futures must not be cancelled, because a write would then outlive the lock that fences it.
pub(super) struct EventWriter {
    shared: Arc<Shared>,
    target: Target,
    /// An import ends when its partition is dropped.
    local: Box<(Import, Partition)>,
    peers: Vec<(NodeId, Stream)>,
}

impl EventWriter {
    /// Opens the partition at this node and at `nodes`.
    pub(super) async fn open(
        shared: Arc<Shared>,
        target: Target,
        nodes: &[NodeId],
    ) -> Result<Self, RecoveryError> {
        let local = run_fenced(&shared, target, move |shared| {
            let partition = open_partition(&shared.storage.state, target.hub, target.partition)?;
            Ok(Box::new((
                partition.import(&shared.storage.staging)?,
                partition,
            )))
        })
        .await?;
        let mut peers = Vec::new();
        for &node in nodes {
            if node != shared.me {
                let header = codec::encode(VERSION, &target).into();
                let opened =
                    shared
                        .network
                        .open(node, Lane::Bulk, message_kinds::STAGE_EVENTS, header);
                peers.push((node, opened.await.map_err(|_| peer_failure(node))?));
            }
        }
        Ok(Self {
            shared,
            target,
            local,
            peers,
        })
    }

    pub(super) async fn push(mut self, chunk: Bytes) -> Result<Self, RecoveryError> {
        let (target, mut local, own) = (self.target, self.local, chunk.clone());
        self.local = run_fenced(&self.shared, target, move |shared| {
            check_room(shared, 0)?;
            let pushed = local.0.push(own);
            if matches!(pushed, Err(PartitionError::Snapshot(SnapshotError::Stale))) {
                // This node's events differ from those of the others, so every further attempt would fail too.
                Partition::destroy(
                    &shared.storage.state,
                    partition_group(target.hub, target.partition),
                )?;
            }
            pushed?;
            Ok(local)
        })
        .await?;
        for (node, stream) in &mut self.peers {
            stream
                .send(chunk.clone())
                .await
                .map_err(|_| peer_failure(*node))?;
        }
        Ok(self)
    }

    /// Makes the events durable at all nodes.
    pub(super) async fn close(self) -> Result<(), RecoveryError> {
        let (import, _partition) = *self.local;
        let import = Box::new(import);
        run_fenced(&self.shared, self.target, move |_| Ok(import.suspend()?)).await?;
        for (node, stream) in self.peers {
            let mut replies = stream.finish().await.map_err(|_| peer_failure(node))?;
            replies
                .recv()
                .await
                .ok()
                .flatten()
                .ok_or_else(|| peer_failure(node))?;
        }
        Ok(())
    }
}

/// Serves [`message_kinds::STAGE_EVENTS`]. Replies with an empty message once the events are durable.
pub(crate) async fn receive_events(
    shared: Arc<Shared>,
    header: Bytes,
    mut stream: Stream,
) -> Option<()> {
    let (_, target) = codec::decode::<Target>(VERSION, &header).ok()?;
    let stored = Box::pin(async {
        let mut writer = EventWriter::open(shared, target, &[]).await?;
        while let Ok(Some(chunk)) = stream.recv().await {
            writer = writer.push(chunk).await?;
        }
        writer.close().await
    })
    .await;
    if let Err(error) = stored {
        tracing::warn!(%error, "the events of a new standby were not stored");
        return None;
    }
    stream.send(Bytes::new()).await.ok()?;
    stream.finish().await.ok().map(drop)
}

/// Runs blocking work while no other attempt can erase the group, and no replica can open it.
async fn run_fenced<T: Send + 'static>(
    shared: &Arc<Shared>,
    target: Target,
    work: impl FnOnce(&Shared) -> Result<T, RecoveryError> + Send + 'static,
) -> Result<T, RecoveryError> {
    let _hosting = shared.hosting.read().await;
    if !shared.meta_state().is_replacing(target.hub, target.staged) {
        return Err(HubAdminError::from(MetaRejection::RestoreAbandoned).into());
    }
    let node = shared.clone();
    blocking::run_in_background(move || work(&node)).await?
}

fn peer_failure(node: NodeId) -> RecoveryError {
    HubAdminError::Impossible(format!(
        "node {node} has not stored the events: if it is up, its log has the cause"
    ))
    .into()
}
