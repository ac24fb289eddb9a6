//! Erases the replicas of a hub whose data is being replaced by a new copy of its primary.
//!
//! Each node keeps its votes and the ends of its logs, as it does for a replica that has moved away. The copy starts in
//! a higher term than all of them, so every node votes for it and no message of the old groups counts.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use futures::future::join_all;
use openraft::storage::RaftLogStorage as _;
use roost_engine::GroupId;
use roost_model::{HubId, NodeId, PartitionId};
use roost_partition::{HeldEvents, Partition, PartitionError, PartitionSettings, check_events};

use super::{log_of, stop_replicas};
use crate::blocking;
use crate::control::hub_admin::HubAdminError;
use crate::ids::{partition_group, partition_of_group};
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::refusal::{STOPPED, refused};
use crate::net::rpc::Refused;
use crate::replica::raft::log_store::LogStore;
use crate::replica::raft::types::Vote;
use crate::replica::storage::Storage;
use crate::shared::Shared;

/// Asks a node to erase its replicas of a hub durably. The response is the highest term of the node's votes for them.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct EraseReplicas {
    pub(crate) hub: HubId,
    /// The id under which the new copy is staged.
    pub(crate) staged: HubId,
    /// The revision of the meta state in which the replacement began.
    pub(crate) revision: u64,
}

impl PeerCall for EraseReplicas {
    const KIND: u8 = message_kinds::ERASE_REPLICAS;
    /// Erasing grows with the data. The call fails as soon as the node stops or its link breaks.
    const TIMEOUT: Duration = Duration::MAX;
    type Response = u64;
}

/// Like [`EraseReplicas`], but keeps the events of some partitions as staged events.
#[derive(Debug, Encode, Decode)]
struct EraseExceptEvents {
    erase: EraseReplicas,
    /// Whether to keep the events, for each partition of the new copy.
    keeps: Vec<bool>,
}

impl PeerCall for EraseExceptEvents {
    const KIND: u8 = message_kinds::ERASE_EXCEPT_EVENTS;
    const TIMEOUT: Duration = EraseReplicas::TIMEOUT;
    type Response = Erased;
}

/// What is left of a hub's replicas, at one node or at all.
#[derive(Debug, Default, Encode, Decode)]
pub(crate) struct Erased {
    /// The highest term of their groups.
    pub(crate) term: u64,
    /// The kept events of each partition, at the node where they end first.
    pub(crate) held: BTreeMap<PartitionId, HeldEvents>,
}

impl EraseReplicas {
    /// Erases the replicas at all nodes. The events of the partitions in `placement` stay at their nodes and at this one.
    pub(crate) async fn at_all_nodes(
        self,
        shared: &Shared,
        placement: &[Vec<NodeId>],
    ) -> Result<Erased, HubAdminError> {
        // This node goes first: afterwards, its meta state lists every node that may have had a replica.
        let mut all = self.at_node(shared, shared.me, placement).await?;
        let mut others = Vec::from_iter(shared.meta_state().nodes.keys().copied());
        others.retain(|node| *node != shared.me);
        let calls = Vec::from_iter(
            others
                .into_iter()
                .map(|node| self.at_node(shared, node, placement)),
        );
        for erased in join_all(calls).await {
            let erased = erased?;
            all.term = all.term.max(erased.term);
            let end = |held: &HeldEvents| held.range().map(|range| range.end);
            for (id, held) in erased.held {
                if end(&held) < all.held.get(&id).and_then(end) {
                    all.held.insert(id, held);
                }
            }
        }
        Ok(all)
    }

    async fn at_node(
        self,
        shared: &Shared,
        node: NodeId,
        placement: &[Vec<NodeId>],
    ) -> Result<Erased, HubAdminError> {
        let keeps = Vec::from_iter(
            placement
                .iter()
                .map(|nodes| node == shared.me || nodes.contains(&node)),
        );
        let erased = if node == shared.me {
            let erased = self.erase(shared, keeps).await;
            erased.map_err(|error| error.to_string())
        } else if keeps.contains(&true) {
            let call = EraseExceptEvents { erase: self, keeps };
            let erased = peer_call::call_peer(&shared.network, node, &call).await;
            erased.map_err(|error| error.to_string())
        } else {
            let erased = peer_call::call_peer(&shared.network, node, &self).await;
            let erased = erased.map(|term| Erased {
                term,
                ..Erased::default()
            });
            erased.map_err(|error| error.to_string())
        };
        erased.map_err(|error| {
            HubAdminError::Impossible(format!(
                "node {node} has not erased the hub's old data: {error}"
            ))
        })
    }

    async fn erase(self, shared: &Shared, keeps: Vec<bool>) -> io::Result<Erased> {
        let has_begun = shared.await_meta(|meta| meta.revision >= self.revision);
        if !has_begun.await {
            return Err(io::Error::other("its meta state lags"));
        }
        // This may read all events, so it must not hold the lock.
        let state = shared.storage.state.clone();
        let count = keeps.len() as u16;
        let damaged = blocking::run(move || {
            state.clear_block_cache();
            let checked = (0..count).map(PartitionId).filter_map(|id| {
                let group = partition_group(self.hub, id);
                Some((group, check_events(&state, group, id).err()?))
            });
            BTreeMap::from_iter(checked)
        });
        let damaged = damaged.await?;
        let _hosting = shared.hosting.write().await;
        let is_current = shared.meta_state().is_replacing(self.hub, self.staged);
        let Some(hosted) = shared.hosted_hub(self.hub).filter(|_| is_current) else {
            return Err(io::Error::other("the replacement was abandoned"));
        };
        stop_replicas(shared, &hosted).await;
        let storage = shared.storage.clone();
        let old_count = shared
            .meta_state()
            .hubs
            .get(&self.hub)
            .map_or(0, |own| own.placement.len());
        let destroyed = blocking::run(move || {
            // Erase the state before the logs, because its flush also makes the hub's role in the meta state durable.
            let held = destroy_rows(&storage, self.hub, old_count, &keeps, &damaged)
                .map_err(io::Error::other)?;
            destroy_logs(&storage, self.hub).map(|groups| (held, groups))
        });
        let (held, groups) = destroyed.await??;
        let mut highest = 0;
        for group in groups {
            // Leave the old leader's term, so that the empty replica takes neither it nor itself for the leader.
            let mut log = log_of(shared, group)?;
            let term = log.vote()?.map_or(0, |vote| vote.leader_id.term) + 1;
            log.save_vote(&Vote::new(term, shared.me.get())).await?;
            highest = highest.max(term);
        }
        let hub = shared.meta_state().hub_label(self.hub);
        tracing::info!(
            hub,
            keeps_events = !held.is_empty(),
            "the hub's data is erased to make room for a new copy"
        );
        Ok(Erased {
            term: highest,
            held,
        })
    }
}

/// Handles [`message_kinds::ERASE_REPLICAS`].
pub(crate) async fn handle_request(
    shared: &Shared,
    request: EraseReplicas,
) -> Result<u64, Refused> {
    let erased = request
        .erase(shared, Vec::new())
        .await
        .map(|erased| erased.term);
    erased.map_err(|error| refused(STOPPED, error))
}

/// Handles [`message_kinds::ERASE_EXCEPT_EVENTS`].
pub(crate) async fn handle_except_events(
    shared: &Shared,
    payload: Bytes,
) -> Result<Bytes, Refused> {
    peer_call::serve(payload, |call: EraseExceptEvents| async move {
        let erased = call.erase.erase(shared, call.keeps).await;
        erased.map_err(|error| refused(STOPPED, error))
    })
    .await
}

/// Removes the rows of a hub's `old_count` closed replicas, and describes the events that are kept. Blocks.
fn destroy_rows(
    storage: &Storage,
    hub: HubId,
    old_count: usize,
    keeps: &[bool],
    damaged: &BTreeMap<GroupId, PartitionError>,
) -> Result<BTreeMap<PartitionId, HeldEvents>, PartitionError> {
    let state = &storage.state;
    let mut held = BTreeMap::new();
    if keeps.is_empty() {
        return roost_partition::destroy_hub(state, hub).map(|()| held);
    }
    for index in 0..old_count.max(keeps.len()) {
        let id = PartitionId(index as u16);
        let group = partition_group(hub, id);
        if keeps.get(index) != Some(&true) {
            Partition::destroy(state, group)?;
            continue;
        }
        let kept = damaged
            .get(&group)
            .map_or(Ok(()), |error| Err(error.clone()))
            .and_then(|()| Partition::destroy_except_events(state, group, id))
            .and_then(|()| Partition::open(state.clone(), group, id, PartitionSettings::default()))
            .and_then(|partition| partition.reader().held_events());
        if let Err(error) = &kept {
            tracing::warn!(group = group.0, %error, "a replica's events cannot be reused");
            Partition::destroy(state, group)?;
        }
        held.insert(id, kept.unwrap_or_default());
    }
    Ok(held)
}

/// Removes the logs of a hub's closed replicas, and returns the groups that had a log or a vote. Blocks.
fn destroy_logs(storage: &Storage, hub: HubId) -> io::Result<Vec<GroupId>> {
    let mut groups = storage.log.groups();
    groups.retain(|group| partition_of_group(*group).is_some_and(|(owner, _)| owner == hub));
    for group in &groups {
        let log = storage.log.group(*group).map_err(io::Error::other)?;
        LogStore::new(log).destroy(&storage.log)?;
    }
    Ok(groups)
}
