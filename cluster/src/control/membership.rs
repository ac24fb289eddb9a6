//! Reconciles each group's membership with the placement, and transfers leadership to the preferred node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{EmptyNode, Instant as _};
use roost_model::{Incarnation, NodeId};
use tokio::time::timeout;

use crate::control::bootstrap;
use crate::disk::DiskPressure;
use crate::ids::META_GROUP;
use crate::meta::{MetaState, NodeRecord};
use crate::net::message_kinds;
use crate::replica::group::{Group, Role};
use crate::replica::raft::encoding::Malformed;
use crate::shared::Shared;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A replica may lag this many entries and still be handed leadership.
pub(crate) const MAX_TRANSFER_LAG: u64 = 64;
/// A membership change that takes longer is retried.
const MEMBERSHIP_CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a stopping node waits for others to lead.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a stopping node waits for peers to acknowledge that it is leaving.
const LEAVING_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) async fn run(shared: Arc<Shared>) {
    let mut tick = tokio::time::interval(CHECK_INTERVAL);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        let meta = shared.meta_state();
        if meta.retired.contains(&shared.me) {
            return shared.fail(removal_message(shared.me));
        }
        if let Some(reason) = stopped_replica(&shared) {
            return shared.fail(reason);
        }
        if let Some(group) = shared.meta_group().filter(|group| leads(group)) {
            let nodes: Vec<NodeId> = meta.nodes.keys().copied().collect();
            let voters = meta.meta_voters(shared.me, &group.voters());
            reconcile_members(&shared, group, &voters, &nodes).await;
        }
        let partitions = shared.partitions();
        let led = partitions
            .iter()
            .filter(|partition| leads(&partition.inner.group));
        let reconciliations = led.clone().map(async |partition| {
            let hub = partition.hub_id();
            let id = partition.id();
            let voters = meta.replicas(hub, id);
            let members = meta.members(hub, id);
            reconcile_members(&shared, &partition.inner.group, voters, &members).await;
        });
        let reconciliations: Vec<_> = reconciliations.collect();
        let led: Vec<_> = led
            .map(|partition| {
                (
                    &partition.inner.group,
                    meta.replicas(partition.hub_id(), partition.id()),
                )
            })
            .collect();
        join_all(reconciliations).await;
        let mut busy = lagging_nodes(&shared, &led);
        // One transfer at a time: writes stall during a transfer, and concurrent transfers take longer.
        for (group, replicas) in led {
            if transfer_to_preferred(&shared, group, replicas, &mut busy).await {
                break;
            }
        }
    }
}

/// Exits the node when a peer refuses it as removed. This covers a node that was down or disconnected before it
/// received the removal entry.
pub(crate) async fn watch_removal(shared: Arc<Shared>) {
    let mut expelled = shared.network.expelled();
    if expelled.wait_for(|expelled| *expelled).await.is_ok() {
        shared.fail(match shared.network.expelled_by() {
            Some(cluster) => removal_by_rescue_message(shared.me, cluster),
            None => removal_message(shared.me),
        });
    }
}

fn removal_by_rescue_message(node: NodeId, cluster: u128) -> String {
    format!(
        "node {node} was removed from the cluster by a rescue or restore, which created another cluster \
         ({cluster:032x}). This node's data folder may hold writes that the other cluster lacks: move it aside \
         instead of deleting it, then join under a new id; see \"Two clusters under one name\" in \
         docs/operations/disaster-recovery.md"
    )
}

fn removal_message(node: NodeId) -> String {
    format!("node {node} was removed from the cluster; join under a new id")
}

/// Describes a replica that has stopped after a storage failure or a panic, if any. The node must then exit, so that
/// peers stop relying on it, and restart from disk.
fn stopped_replica(shared: &Shared) -> Option<String> {
    shared.groups().iter().find_map(|group| {
        let metrics = group.raft.metrics();
        let state = metrics.borrow_watched().running_state.clone();
        let error = match state {
            Err(error) => error.to_string(),
            Ok(()) if group.has_panicked() => "it has panicked".to_owned(),
            Ok(()) => return None,
        };
        // A replica that is no longer hosted was stopped deliberately.
        let id = shared.group(group.id)?.id.0;
        Some(format!("the replica of group {id} has stopped: {error}"))
    })
}

pub(crate) fn leads(group: &Group) -> bool {
    matches!(*group.role.borrow(), Role::Leader { .. })
}

/// Reconciles the membership with a timeout, so that a group without quorum does not block the others.
async fn reconcile_members(shared: &Shared, group: &Group, voters: &[NodeId], members: &[NodeId]) {
    let reconciled = timeout(
        MEMBERSHIP_CHANGE_TIMEOUT,
        try_reconcile_members(shared, group, voters, members),
    );
    if reconciled.await.is_err() {
        tracing::warn!(group = group.id.0, "voters cannot be changed at the moment");
    }
}

/// Adds missing members as learners, promotes them, and drops unwanted ones.
async fn try_reconcile_members(
    shared: &Shared,
    group: &Group,
    voters: &[NodeId],
    members: &[NodeId],
) {
    if voters.is_empty() {
        return;
    }
    let wanted: BTreeSet<u64> = voters.iter().map(|node| node.get()).collect();
    let current: BTreeSet<u64> = group.raft.voter_ids().collect();
    let current_members: BTreeSet<u64> = current
        .iter()
        .copied()
        .chain(group.raft.learner_ids())
        .collect();
    let missing = members
        .iter()
        .filter(|node| !current_members.contains(&node.get()));
    for node in missing.filter(|node| shared.network.is_up(**node)) {
        // A restored node's peers may be forming a cluster of their own, whose log must not be overwritten.
        if group.id == META_GROUP
            && shared.is_provisional()
            && (shared.is_withheld() || !bootstrap::is_empty(shared, *node).await)
        {
            continue;
        }
        tracing::info!(group = group.id.0, %node, "adding a replica");
        if let Err(error) = group
            .raft
            .add_learner(node.get(), EmptyNode {}, false)
            .await
        {
            tracing::warn!(group = group.id.0, %node, %error, "cannot add a replica yet");
            return;
        }
    }
    let ready = wanted
        .iter()
        .all(|id| current.contains(id) || is_up_and_caught_up(shared, group, NodeId(*id)));
    let unwanted: BTreeSet<u64> = current_members
        .iter()
        .copied()
        .filter(|id| !members.iter().any(|node| node.get() == *id))
        .collect();
    if !ready || (has_exactly_voters(group, &wanted) && unwanted.is_empty()) {
        return;
    }
    tracing::info!(group = group.id.0, ?current, ?wanted, "changing the voters");
    if let Err(error) = group.raft.change_membership(wanted, true).await {
        tracing::warn!(group = group.id.0, %error, "cannot change the voters yet");
        return;
    }
    if !unwanted.is_empty() {
        let drop = openraft::ChangeMembers::RemoveNodes(unwanted);
        if let Err(error) = group.raft.change_membership(drop, false).await {
            tracing::warn!(group = group.id.0, %error, "cannot drop a replica yet");
        }
    }
}

/// Returns whether `wanted` is the only voter set. A joint configuration needs a majority of two sets, and persists if
/// its leader stopped halfway through the change.
fn has_exactly_voters(group: &Group, wanted: &BTreeSet<u64>) -> bool {
    let metrics = group.raft.server_metrics();
    let metrics = metrics.borrow_watched();
    let sets = metrics.membership_config.membership().get_joint_config();
    matches!(sets.as_slice(), [only] if only == wanted)
}

/// Returns whether `node` is reachable and caught up in a group that this node leads.
pub(crate) fn is_up_and_caught_up(shared: &Shared, group: &Group, node: NodeId) -> bool {
    node == shared.me || (shared.network.is_up(node) && caught_up(group, node.get()))
}

pub(crate) fn caught_up(group: &Group, node: u64) -> bool {
    let metrics = group.raft.metrics();
    let metrics = metrics.borrow_watched();
    let last = metrics.last_log_index.unwrap_or(0);
    let matched = metrics
        .replication
        .as_ref()
        .and_then(|targets| targets.get(&node));
    matched
        .and_then(|matched| matched.as_ref())
        .is_some_and(|id| id.index + MAX_TRANSFER_LAG >= last)
}

/// Returns the nodes that lag in any group that this node leads. They may be receiving snapshots.
fn lagging_nodes(shared: &Shared, led: &[(&Group, &[NodeId])]) -> BTreeSet<NodeId> {
    let replicas = led
        .iter()
        .flat_map(|(group, replicas)| replicas.iter().map(move |node| (*group, *node)));
    replicas
        .filter(|(group, node)| *node != shared.me && !could_lead(shared, group, *node))
        .map(|(_, node)| node)
        .collect()
}

/// Transfers leadership to the preferred node unless it is in `busy`, to which it adds nodes with slow tables. Returns
/// whether a transfer started.
async fn transfer_to_preferred(
    shared: &Shared,
    group: &Group,
    replicas: &[NodeId],
    busy: &mut BTreeSet<NodeId>,
) -> bool {
    let meta = shared.meta_state();
    let voters = group.voters();
    let preferred = "the placement prefers that node";
    // A leader that is far behind, or no longer in the placement, accepts any successor.
    let (candidates, cause) = if shared.disks.pacer.is_far_behind() {
        (replicas.len(), "the storage of this node is behind")
    } else if replicas.contains(&shared.me) {
        (1, preferred)
    } else {
        (replicas.len(), preferred)
    };
    for &node in replicas.iter().take(candidates) {
        if node != shared.me
            && voters.contains(&node)
            && !busy.contains(&node)
            && has_started(&meta, node)
        {
            if !shared.has_slow_tables(node).await {
                return transfer(shared, group, node, cause).await;
            }
            busy.insert(node);
        }
    }
    false
}

/// Returns whether `voter` can take leadership now. Requires a heartbeat acknowledged since it reconnected: a restarted
/// node accepts calls before its replicas are open, and a failed transfer blocks writes until an election.
fn could_lead(shared: &Shared, group: &Group, voter: NodeId) -> bool {
    let last_ack = group.raft.metrics().borrow_watched().heartbeat.clone();
    let last_ack = last_ack.and_then(|last_ack| last_ack.get(&voter.get()).copied().flatten());
    let ack_and_link_time = last_ack.zip(shared.network.up_since(voter));
    ack_and_link_time.is_some_and(|(last_ack, up)| last_ack.elapsed() < up.elapsed())
        && caught_up(group, voter.get())
        && !is_leaving(shared, voter)
        && !shared.is_drained(voter)
        && shared.disk_pressure(voter) < DiskPressure::Full
}

/// Returns whether the node's current incarnation has announced its shutdown.
fn is_leaving(shared: &Shared, node: NodeId) -> bool {
    let announced = shared.leaving.lock().get(&node).copied();
    announced.is_some() && announced == shared.network.links().borrow().get(&node).copied()
}

/// Records a peer's [`announce_leaving`] call.
pub(crate) fn handle_leaving(
    shared: &Shared,
    node: NodeId,
    mut incarnation: Bytes,
) -> Result<Bytes, Malformed> {
    let incarnation = Incarnation(incarnation.try_get_u64_le()?);
    shared.leaving.lock().insert(node, incarnation);
    Ok(Bytes::new())
}

/// Notifies peers that this node is stopping, so that they do not transfer leadership back to it.
async fn announce_leaving(shared: &Shared) {
    let peers: Vec<NodeId> = shared.network.links().borrow().keys().copied().collect();
    let incarnation = shared.storage.start.incarnation.get().to_le_bytes();
    let calls = peers.into_iter().map(|peer| {
        let incarnation = Bytes::copy_from_slice(&incarnation);
        let network = &shared.network;
        network.call(peer, message_kinds::LEAVING, incarnation, LEAVING_TIMEOUT)
    });
    // A peer that misses the call may transfer a leadership back. If this node has stopped by then, an election
    // follows.
    join_all(calls).await;
}

fn has_started(meta: &MetaState, node: NodeId) -> bool {
    meta.nodes.get(&node).is_some_and(NodeRecord::has_started)
}

async fn transfer(shared: &Shared, group: &Group, to: NodeId, cause: &str) -> bool {
    let name = shared.meta_state().group_name(group.id);
    tracing::info!(%to, cause, "handing over the leadership of {name}");
    match group.hand_over(to).await {
        Ok(()) => true,
        Err(error) => {
            tracing::warn!(group = group.id.0, %to, %error, "cannot transfer leadership");
            false
        }
    }
}

/// Transfers all leaderships before shutdown. Waits until the successors lead, since they may need this node's vote.
pub(crate) async fn hand_over(shared: &Shared) {
    announce_leaving(shared).await;
    if !hand_over_leaderships(shared, "this node is stopping").await {
        tracing::warn!("stopping before every leadership was transferred");
    }
}

/// Transfers each leadership that another voter can take. Returns `false` if that takes too long.
pub(crate) async fn hand_over_leaderships(shared: &Shared, cause: &str) -> bool {
    let handed_over = timeout(HAND_OVER_TIMEOUT, hand_over_sequentially(shared, cause));
    handed_over.await.is_ok()
}

/// Transfers one group at a time, as in [`run`], so that a partition's writes wait only for its own election. A group
/// that exceeds its time slice is awaited after the others.
async fn hand_over_sequentially(shared: &Shared, cause: &str) {
    let led: Vec<Group> = shared.groups().into_iter().filter(leads).collect();
    let time_slice = HAND_OVER_TIMEOUT / (led.len() as u32 + 1);
    let mut pending = Vec::new();
    for group in led {
        let successor = group
            .voters()
            .into_iter()
            .find(|node| *node != shared.me && could_lead(shared, &group, *node));
        if let Some(successor) = successor
            && transfer(shared, &group, successor, cause).await
            && timeout(time_slice, wait_for_successor(&group))
                .await
                .is_err()
        {
            pending.push(group);
        }
    }
    join_all(pending.iter().map(wait_for_successor)).await;
}

/// Waits until another replica leads.
async fn wait_for_successor(group: &Group) {
    let mut role = group.role.clone();
    let follows = |role: &Role| matches!(role, Role::Follower { leader: Some(_) });
    // The channel closes if the replica has stopped.
    let _ = role.wait_for(follows).await;
}
