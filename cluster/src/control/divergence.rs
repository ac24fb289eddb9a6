//! Decides which replica to fence (take out of service) when logs have diverged.
//!
//! The [guard](crate::replica::raft::guard) isolates replicas with different histories. If a majority of the group
//! contradicts a replica, its node records that on disk, exits and refuses to start again. Its folder may hold the only
//! copy of acknowledged writes, so nothing in it is overwritten.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use roost_engine::GroupId;
use roost_model::NodeId;
use tokio::time::Instant;

use crate::blocking;
use crate::ids::{list_nodes, partition_of_group};
use crate::net::refusal::{NO_SUCH_GROUP, STOPPED, refused};
use crate::net::rpc::Refused;
use crate::replica::confirm::is_majority;
use crate::replica::group::Group;
use crate::replica::raft::guard::{CompareHistory, HistoryResponse};
use crate::replica::storage;
use crate::shared::Shared;
use crate::storage_error::StorageError;

/// Interval between comparisons while a contradiction is unresolved.
const RECHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between comparisons until a majority confirms a newly opened replica.
const CONFIRMATION_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// After this time, an unconfirmed replica serves reads even if its peers do not respond.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(3);

/// Compares a replica's history with all peers when it is opened, and again while one of them contradicts it.
pub(crate) fn watch(shared: &Arc<Shared>, group: &Group) {
    let watching = watch_until_fenced(shared.clone(), group.clone());
    let until_closed = group.machine_dropped.clone();
    shared.spawn(async move {
        until_closed.run_until_cancelled(watching).await;
    });
}

async fn watch_until_fenced(shared: Arc<Shared>, group: Group) {
    let mut contradictions = group.guard.contradictions();
    let mut reported = BTreeSet::new();
    let opened = Instant::now();
    loop {
        let voters = group.voter_sets().await;
        let placed = assigned_nodes(&shared, group.id);
        let mut peers =
            BTreeSet::from_iter(voters.iter().flatten().chain(&placed).copied().map(NodeId));
        peers.extend(contradictions.borrow().keys());
        peers.remove(&shared.me);
        let responses = join_all(peers.iter().map(|peer| group.guard.compare(*peer))).await;
        let mut agreeing = BTreeSet::from([shared.me.get()]);
        let mut is_too_far_behind = false;
        for (peer, response) in peers.iter().zip(responses) {
            match response {
                Ok(history) if group.guard.ends_in_purged_range_of(&history) => {
                    is_too_far_behind = true
                }
                Ok(history) if group.guard.has_purged_past(&history) => {}
                Ok(_) => drop(agreeing.insert(peer.get())),
                Err(_) => {}
            }
        }

        let conflicts = contradictions.borrow_and_update().clone();
        let conflicting = BTreeSet::from_iter(conflicts.keys().map(|node| node.get()));
        // A replica that was down for long may list only voters that have been replaced since.
        if is_majority(&voters, &conflicting) || is_majority(&[placed], &conflicting) {
            group.is_trusted.store(false, Ordering::Relaxed);
            return fence(&shared, group.id, &conflicts).await;
        }
        // A log that is too far behind to compare may have diverged, so it is not trusted until the leader has brought
        // it up to date.
        let has_timed_out = opened.elapsed() >= CONFIRMATION_TIMEOUT;
        let has_no_conflict =
            conflicts.is_empty() && (group.may_serve() || has_timed_out && !is_too_far_behind);
        let is_trusted = has_no_conflict || is_majority(&voters, &agreeing);
        group.is_trusted.store(is_trusted, Ordering::Relaxed);
        for (peer, index) in conflicts.iter().filter(|(peer, _)| reported.insert(**peer)) {
            let name = shared.meta_state().group_name(group.id);
            tracing::error!(%peer, index, "the logs of {name} at this node and at node {peer} contradict each other");
        }
        // Forget contradictions from disconnected peers. They compare again when they reconnect.
        group
            .guard
            .forget(|peer| !shared.network.is_up(peer) && is_trusted);
        if conflicts.is_empty() && is_trusted {
            let _ = contradictions.wait_for(|all| !all.is_empty()).await;
        } else if has_timed_out {
            tokio::time::sleep(RECHECK_INTERVAL).await;
        } else {
            tokio::time::sleep(CONFIRMATION_RETRY_INTERVAL).await;
        }
    }
}

/// The nodes on which the meta state places a partition; none for the meta group.
fn assigned_nodes(shared: &Shared, group: GroupId) -> BTreeSet<u64> {
    let meta = shared.meta_state();
    let replicas = partition_of_group(group).map(|(hub, id)| meta.replicas(hub, id));
    replicas
        .into_iter()
        .flatten()
        .map(|node| node.get())
        .collect()
}

async fn fence(shared: &Shared, group: GroupId, conflicts: &BTreeMap<NodeId, u64>) {
    let finding = format!(
        "its replica of {} contradicts that of {} at entry {}",
        shared.meta_state().group_name(group),
        list_nodes(conflicts.keys().copied()),
        conflicts.values().min().unwrap_or(&0),
    );
    let state = shared.storage.state.clone();
    let stored_finding = finding.clone();
    if let Ok(Err(error)) =
        blocking::run(move || storage::mark_diverged(&state, &stored_finding)).await
    {
        tracing::warn!(%error, "cannot record the divergence on disk; the next start will detect it again");
    }
    let node = shared.me;
    shared.fail(StorageError::Diverged { node, finding }.to_string());
}

pub(crate) async fn handle_request(
    shared: &Shared,
    peer: NodeId,
    request: CompareHistory,
) -> Result<HistoryResponse, Refused> {
    let guard = shared.server.guard(GroupId(request.group));
    let guard = guard.ok_or_else(|| refused(NO_SUCH_GROUP, "no replica of this group here"))?;
    guard
        .handle_request(peer, &request)
        .map_err(|error| refused(STOPPED, error))
}
