//! Opens and closes partition replicas to match the placement in the meta state.
//!
//! Placement is only the target: a group's quorum depends on its voters, which may change much later. An unassigned
//! replica therefore stays open, across restarts too, until its group has removed it from the membership.
//!
//! No replica opens before the cluster has admitted this node's incarnation (its start count). A node on a stale copy
//! of its data would otherwise vote without entries that it had acknowledged.
//!
//! A hub whose data is being replaced has no open replica.

mod eraser;
pub(crate) mod replacement;

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use futures::future::join_all;
use openraft::RaftState;
use openraft::async_runtime::watch::WatchReceiver as _;
use roost_engine::GroupId;
use roost_model::document::SiteRole;
use roost_model::{HubId, NodeId, PartitionId, SequenceNumber};
use roost_partition::{HeldEvents, Partition, PartitionSettings};
use tokio::sync::watch;

use self::eraser::Eraser;
use crate::blocking;
use crate::control::bootstrap;
use crate::control::divergence;
use crate::control::membership::leads;
use crate::ids::{FIRST_HUB, partition_group, partition_of_group};
use crate::meta::{MetaState, PlacedHub};
use crate::net::message_kinds;
use crate::net::refusal::{NO_SUCH_GROUP, refused};
use crate::net::rpc::Refused;
use crate::replica::group::{Group, Role};
use crate::replica::health::ReplicaHealth;
use crate::replica::hosted_hub::HostedHub;
use crate::replica::partition::{PartitionHandle, PartitionReplica};
use crate::replica::proposer::Proposer;
use crate::replica::raft::encoding::Malformed;
use crate::replica::raft::log_store::LogStore;
use crate::replica::raft::machine::Machine;
use crate::replica::raft::snapshot::HeldEventsRequest;
use crate::replica::raft::types::TypeConfig;
use crate::shared::Shared;
use crate::spawn::spawn_boxed;

/// How often to check whether an unassigned replica can be removed.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const QUERY_TIMEOUT: Duration = Duration::from_millis(500);
/// Delay between the attempts of successive initial members to initialize a group.
const INITIALIZE_STAGGER: Duration = Duration::from_secs(2);
/// How long a stopped replica may continue applying entries.
const FINAL_APPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for peers to open their replicas of a new hub. An earlier election would have to time out.
const PEER_OPEN_DELAY: Duration = Duration::from_millis(200);

pub(crate) async fn run(shared: Arc<Shared>) {
    let mut meta = shared.meta_state.clone();
    let mut tick = tokio::time::interval(POLL_INTERVAL);
    let mut withheld = shared.withheld.subscribe();
    let eraser = Eraser::start(&shared);
    let mut stored = eraser::stored_hubs(&shared).await;
    loop {
        shared.update_peers();
        let hosting = shared.hosting.write().await;
        // Read under the lock: an older state would reopen the replicas that its last holder has erased.
        let state = meta.borrow_and_update().clone();
        eraser.stop_deleted_hubs(&shared, &state).await;
        let is_withheld = withheld.borrow_and_update().is_some();
        if is_withheld {
            stop_all_replicas(&shared).await;
        } else if bootstrap::announced(&shared) {
            shared
                .last_hub_at_start
                .get_or_init(|| shared.meta_state().last_hub);
            for (id, record) in &state.hubs {
                let Some(hub) = shared.hosted_hub(*id) else {
                    continue;
                };
                if state.site_role(*id) == SiteRole::Replacing {
                    stop_replicas(&shared, &hub).await;
                    continue;
                }
                match reconcile(&shared, &state, &hub, record).await {
                    Err(reason) => return shared.fail(reason),
                    Ok(Presence::Present) => drop(stored.insert(*id)),
                    Ok(Presence::Absent) => {
                        if stored.contains(id) && eraser::erase_moved_hub(&shared, *id).await {
                            stored.remove(id);
                        }
                    }
                }
            }
        }
        drop(hosting);
        tokio::select! {
            changed = meta.changed() => if changed.is_err() { return },
            _ = withheld.changed() => {}
            _ = tick.tick() => {}
        }
    }
}

/// Stops the replicas of all partitions, and keeps their data.
async fn stop_all_replicas(shared: &Shared) {
    let stops = shared.partitions().into_iter().map(async |partition| {
        if let Some(hub) = shared.hosted_hub(partition.hub_id()) {
            stop_replica(shared, &hub, &partition).await;
        }
    });
    join_all(Vec::from_iter(stops)).await;
}

/// Stops the replicas of one hub, and keeps their data.
async fn stop_replicas(shared: &Shared, hub: &HostedHub) {
    for replica in hub.replicas() {
        stop_replica(shared, hub, &replica).await;
    }
}

/// Whether this node has a replica of a hub.
enum Presence {
    Present,
    /// The node has no replica of the hub: none assigned, none open, and no log on disk.
    Absent,
}

/// Opens and closes a hub's local replicas to match the placement. An error is fatal to the node.
async fn reconcile(
    shared: &Arc<Shared>,
    meta: &MetaState,
    hub: &HostedHub,
    record: &PlacedHub,
) -> Result<Presence, String> {
    let stored = LazyLock::new(|| shared.storage.log.groups());
    let mut presence = Presence::Absent;
    for number in 0..record.placement.len() {
        let id = PartitionId(number as u16);
        let group = partition_group(hub.id, id);
        let cannot_open = |error| format!("cannot open {}: {error}", meta.group_name(group));
        let initial = record.initial.get(number).map_or(&[][..], Vec::as_slice);
        // An initial voter that was down until the placement changed has no log yet, but is still a member.
        let wanted = meta.members(hub.id, id).contains(&shared.me)
            || (initial.contains(&shared.me)
                && log_of(shared, group)
                    .and_then(|log| log.is_new())
                    .map_err(cannot_open)?);
        match hub.replica(id) {
            // A non-empty log means that the group had not yet removed this replica when the node stopped.
            None if wanted
                || (stored.contains(&group)
                    && !log_of(shared, group).map_err(cannot_open)?.is_empty()) =>
            {
                open(shared, hub, id, initial.to_vec())
                    .await
                    .map_err(cannot_open)?;
            }
            None => continue,
            Some(partition) if !wanted => close_when_released(shared, hub, partition).await,
            Some(partition) => initialize_if_stuck(shared, hub, &partition, initial)
                .await
                .map_err(cannot_open)?,
        }
        presence = Presence::Present;
    }
    Ok(presence)
}

pub(crate) fn log_of(shared: &Shared, group: GroupId) -> io::Result<LogStore> {
    let log = shared.storage.log.group(group).map_err(io::Error::other)?;
    Ok(LogStore::new(log))
}

async fn open(
    shared: &Arc<Shared>,
    hosted: &HostedHub,
    id: PartitionId,
    initial: Vec<NodeId>,
) -> io::Result<()> {
    let group_id = partition_group(hosted.id, id);
    let (publish, appended) = watch::channel(SequenceNumber(0));
    let meta = shared.meta_state.clone();
    let hub = hosted.id;
    let settings = PartitionSettings {
        hub_label: Arc::new(move || {
            let state = meta.borrow().clone();
            state.hub_label(hub)
        }),
        on_append: Arc::new(move |next| {
            publish.send_replace(next);
        }),
        newest_level: shared.config.newest_level,
        ..PartitionSettings::default()
    };
    let store = shared.storage.state.clone();
    let first_event = shared.meta_state().first_events.get(&hosted.id).copied();
    let opened = blocking::run(move || {
        if let Some(first) = first_event {
            roost_partition::begin_stream_at(&store, group_id, id, first)?;
        }
        Partition::open_damaged(store, group_id, id, settings)
    });
    let (partition, is_damaged) = opened.await?.map_err(io::Error::other)?;
    let reader = partition.reader();
    let meta = shared.meta_state();
    // Only a single node knows that all stored sessions have ended. A standby does not replay while they go on.
    if is_damaged && meta.nodes.len() > 1 {
        let previous = shared.damaged_replicas.lock().insert(group_id, reader);
        if previous.is_none() {
            let name = meta.group_name(group_id);
            tracing::warn!("the replica of {name} stays closed until its events are repaired");
        }
        return Ok(());
    }
    shared.damaged_replicas.lock().remove(&group_id);
    let machine = Machine::Partition(Box::new(partition));
    let group = shared.open_group(group_id, machine).await?;
    divergence::watch(shared, &group);
    let proposer = Proposer::start(
        (&group, reader.clone()),
        hosted.id,
        shared.clock.clone(),
        shared.meta_state.clone(),
        shared.budget.clone(),
        shared.network.lateness().clone(),
        shared.disks.pacer.clone(),
    );
    spawn_boxed(initialize(shared.me, hosted.id, group.clone(), initial));
    let replica = PartitionReplica {
        hub: hosted.id,
        id,
        group,
        reader,
        proposer,
        appended,
        was_read: false.into(),
        health: ReplicaHealth::default(),
        scrub: Default::default(),
        opened: tokio::time::Instant::now(),
    };
    hosted.insert_replica(PartitionHandle {
        inner: Arc::new(replica),
    });
    Ok(())
}

/// Starts a brand-new group: the preferred leader does it, the others only if it does not.
/// All of them would write the same first entry, so a race is harmless.
async fn initialize(me: NodeId, hub: HubId, group: Group, initial: Vec<NodeId>) {
    let rank = initial.iter().position(|node| *node == me);
    // A replica that returns to this node gets the log from its peers.
    let Some(rank) = rank.filter(|_| group.prior_log_end.is_none()) else {
        return;
    };
    if hub != FIRST_HUB {
        tokio::time::sleep(PEER_OPEN_DELAY).await;
    }
    tokio::time::sleep(INITIALIZE_STAGGER * rank as u32).await;
    if group.raft.is_initialized().await.unwrap_or(true) {
        return;
    }
    let members: BTreeSet<u64> = initial.iter().map(|node| node.get()).collect();
    if let Err(error) = group.raft.initialize(members).await {
        tracing::debug!(group = group.id.0, %error, "the group was initialized meanwhile");
    }
}

/// Unblocks an initial voter that has voted but has an empty log. It has no membership, so it never campaigns, and
/// Raft refuses to initialize it. If the node that it voted for is down, this writes the first entry directly, keeping
/// the vote.
async fn initialize_if_stuck(
    shared: &Arc<Shared>,
    hub: &HostedHub,
    partition: &PartitionHandle,
    initial: &[NodeId],
) -> io::Result<()> {
    let group = &partition.inner.group;
    if !initial.contains(&shared.me) || !group.log.is_new()? {
        return Ok(());
    }
    let ballot = group.log.vote()?.map(|vote| vote.leader_id);
    if ballot.is_none_or(|leader_id| {
        leader_id.term == 0 || shared.network.is_up(NodeId(leader_id.voted_for))
    }) {
        return Ok(());
    }
    let name = shared.meta_state().group_name(group.id);
    tracing::info!(
        "{name} has lost its first leader before its first entry; initializing its log on this node"
    );
    stop_replica(shared, hub, partition).await;
    let mut log = log_of(shared, group.id)?;
    if log.is_new()? {
        log.begin(initial.iter().map(|node| node.get()).collect())
            .await?;
    }
    open(shared, hub, partition.id(), initial.to_vec()).await
}

/// Closes a replica and deletes its data once it has left the group's membership.
async fn close_when_released(shared: &Shared, hub: &HostedHub, partition: PartitionHandle) {
    let group = &partition.inner.group;
    // Wait until leadership is transferred. Closing the leader would stall the group until an election timeout.
    if leads(group) {
        return;
    }
    if is_member(group, shared.me).await && !is_released(shared, &partition).await {
        return;
    }
    let name = shared.meta_state().group_name(group.id);
    tracing::info!("the replica of {name} has moved away; removing its data");
    stop_replica(shared, hub, &partition).await;
    let storage = shared.storage.clone();
    let id = group.id;
    let removed = blocking::run(move || {
        let log = storage.log.group(id).map_err(io::Error::other)?;
        LogStore::new(log).destroy(&storage.log)?;
        Partition::destroy(&storage.state, id).map_err(io::Error::other)
    })
    .await;
    if let Ok(Err(error)) = removed {
        tracing::warn!(%error, "the data of a replica that moved away could not be removed");
    }
}

/// Stops a replica and waits for its last write, so that its data can be removed.
pub(crate) async fn stop_replica(shared: &Shared, hub: &HostedHub, partition: &PartitionHandle) {
    let group = &partition.inner.group;
    hub.remove_replica(partition.id());
    shared.server.remove(group.id);
    shared.leader_last_seen.lock().remove(&group.id);
    group.shutdown().await;
    let dropped = tokio::time::timeout(FINAL_APPLY_TIMEOUT, group.machine_dropped.cancelled());
    if dropped.await.is_err() {
        tracing::warn!(
            group = group.id.0,
            "a stopped replica is still applying entries"
        );
    }
}

/// Returns whether `node` is in the local replica's newest membership. Queries the Raft core, because a
/// replica that was just opened has published nothing yet.
async fn is_member(group: &Group, node: NodeId) -> bool {
    let contains_node = move |state: &RaftState<TypeConfig>| {
        let newest = state.membership_state.effective();
        newest.get_node(&node.get()).is_some()
    };
    // If the replica has stopped, keep its data.
    group
        .raft
        .with_raft_state(contains_node)
        .await
        .unwrap_or(true)
}

/// Asks the remaining replicas whether this one has been removed. It often never receives that membership entry,
/// because the leader stops replicating to it at that entry.
async fn is_released(shared: &Shared, partition: &PartitionHandle) -> bool {
    let request = Bytes::copy_from_slice(&partition.inner.group.id.0.to_le_bytes());
    let meta = shared.meta_state();
    for node in meta.replicas(partition.hub_id(), partition.id()) {
        let call = shared.network.call(
            *node,
            message_kinds::RELEASED,
            request.clone(),
            QUERY_TIMEOUT,
        );
        if call.await.is_ok_and(|response| response[..] == [1]) {
            return true;
        }
    }
    false
}

pub(crate) async fn handle_held_events(
    shared: &Shared,
    HeldEventsRequest(group): HeldEventsRequest,
) -> Result<Option<HeldEvents>, Refused> {
    let replica = partition_of_group(GroupId(group))
        .and_then(|(hub, id)| shared.hosted_hub(hub)?.replica(id));
    let replica = replica.ok_or_else(|| refused(NO_SUCH_GROUP, "no replica of this group here"))?;
    let held = blocking::run(move || replica.reader().held_events()).await;
    // Events that cannot be read are sent again.
    Ok(Some(held.ok().and_then(Result::ok).unwrap_or_default()))
}

/// Handles `RELEASED`. Responds 1 if this node leads and has committed a membership without `caller`, otherwise 0.
pub(crate) fn handle_released(
    shared: &Shared,
    caller: NodeId,
    mut request: Bytes,
) -> Result<Bytes, Malformed> {
    let id = GroupId(request.try_get_u32_le()?);
    let released = shared.group(id).is_some_and(|group| {
        let leads = matches!(*group.role.borrow(), Role::Leader { .. });
        let metrics = group.raft.server_metrics();
        let committed = metrics.borrow_watched().committed_membership_config.clone();
        let has_voters = committed.voter_ids().next().is_some();
        let newest = metrics.borrow_watched().membership_config.clone();
        let lists_caller =
            [&committed, &newest].map(|membership| membership.get_node(&caller.get()).is_some());
        leads && has_voters && lists_caller == [false, false]
    });
    Ok(Bytes::from(vec![u8::from(released)]))
}
