//! Erases the replicas of a hub whose data is being replaced by a new copy of its primary.
//!
//! Each node keeps its votes and the ends of its logs, as it does for a replica that has moved away. The copy starts in
//! a higher term than all of them, so every node votes for it and no message of the old groups counts.

use std::io;
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::join_all;
use openraft::storage::RaftLogStorage as _;
use roost_engine::GroupId;
use roost_model::{HubId, Level, NodeId};

use super::{log_of, stop_replicas};
use crate::blocking;
use crate::control::hub_admin::HubAdminError;
use crate::ids::partition_of_group;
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
    const LEVEL: Level = Level::V0_5;
    const TIMEOUT: Duration = Duration::from_secs(600);
    type Response = u64;
}

impl EraseReplicas {
    /// Erases the replicas at all nodes, and returns a term that is above all terms of their groups.
    pub(crate) async fn at_all_nodes(self, shared: &Shared) -> Result<u64, HubAdminError> {
        // This node goes first: afterwards, its meta state lists every node that may have had a replica.
        let mut highest = self.at_node(shared, shared.me).await?;
        let mut others = Vec::from_iter(shared.meta_state().nodes.keys().copied());
        others.retain(|node| *node != shared.me);
        let calls = Vec::from_iter(others.into_iter().map(|node| self.at_node(shared, node)));
        for term in join_all(calls).await {
            highest = highest.max(term?);
        }
        Ok(highest + 1)
    }

    async fn at_node(self, shared: &Shared, node: NodeId) -> Result<u64, HubAdminError> {
        let erased = if node == shared.me {
            let erased = self.erase(shared).await;
            erased.map_err(|error| error.to_string())
        } else {
            let erased = peer_call::call_peer(&shared.network, node, &self).await;
            erased.map_err(|error| error.to_string())
        };
        erased.map_err(|error| {
            HubAdminError::Impossible(format!(
                "node {node} has not erased the hub's old data: {error}"
            ))
        })
    }

    async fn erase(self, shared: &Shared) -> io::Result<u64> {
        let has_begun = shared.await_meta(|meta| meta.revision >= self.revision);
        if !has_begun.await {
            return Err(io::Error::other("its meta state lags"));
        }
        let _hosting = shared.hosting.lock().await;
        let is_current = shared.meta_state().is_replacing(self.hub, self.staged);
        let Some(hosted) = shared.hosted_hub(self.hub).filter(|_| is_current) else {
            return Err(io::Error::other("the replacement was abandoned"));
        };
        stop_replicas(shared, &hosted).await;
        let storage = shared.storage.clone();
        let groups = blocking::run(move || destroy_replicas(&storage, self.hub)).await??;
        let mut highest = 0;
        for group in groups {
            // Leave the old leader's term, so that the empty replica takes neither it nor itself for the leader.
            let mut log = log_of(shared, group)?;
            let term = log.vote()?.map_or(0, |vote| vote.leader_id.term) + 1;
            log.save_vote(&Vote::new(term, shared.me.get())).await?;
            highest = highest.max(term);
        }
        let hub = shared.meta_state().hub_label(self.hub);
        tracing::info!(hub, "the hub's data is erased to make room for a new copy");
        Ok(highest)
    }
}

/// Handles [`message_kinds::ERASE_REPLICAS`].
pub(crate) async fn handle_request(
    shared: &Shared,
    request: EraseReplicas,
) -> Result<u64, Refused> {
    let erased = request.erase(shared).await;
    erased.map_err(|error| refused(STOPPED, error))
}

/// Removes the rows and logs of a hub's closed replicas, and returns the groups that had a log or a vote. Blocks.
fn destroy_replicas(storage: &Storage, hub: HubId) -> io::Result<Vec<GroupId>> {
    // Erase the state before the logs, because its flush also makes the hub's role in the meta state durable.
    roost_partition::destroy_unit(&storage.state, hub).map_err(io::Error::other)?;
    let mut groups = storage.log.groups();
    groups.retain(|group| partition_of_group(*group).is_some_and(|(owner, _)| owner == hub));
    for group in &groups {
        let log = storage.log.group(*group).map_err(io::Error::other)?;
        LogStore::new(log).destroy(&storage.log)?;
    }
    Ok(groups)
}
