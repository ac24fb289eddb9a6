//! Keeps events from filling the disks: measures this node's, tells its peers, and derives each hub's [`HubSpace`].
//!
//! Nothing is replicated, and nothing is sent while there is enough space.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::NodeId;
use tokio::time::{Instant, sleep};

use crate::blocking;
use crate::control::membership::hand_over_leaderships;
use crate::disk::{DiskPressure, DiskSpace, FreeSpace, HubSpace};
use crate::ids::partition_group;
use crate::metrics;
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::rpc::Refused;
use crate::replica::storage::{LOG, STATE, Storage, ballast};
use crate::shared::Shared;
use crate::spawn::spawn_boxed;

/// The disk is measured again before writes at this rate, in bytes per second, could reach the reserve.
const MAX_WRITE_RATE: f64 = 2e9;
const MIN_INTERVAL: Duration = Duration::from_millis(50);
const MAX_INTERVAL: Duration = Duration::from_secs(1);

/// Tells a peer how full the caller's disk is.
#[derive(Debug, Encode, Decode)]
pub(crate) struct DiskNotice(DiskPressure);

impl PeerCall for DiskNotice {
    const KIND: u8 = message_kinds::DISK_NOTICE;
    const TIMEOUT: Duration = MAX_INTERVAL;
    type Response = ();
}

/// Measures the disk for as long as the node runs. `reserve` is the setting `node.disk_reserve_bytes`.
pub(crate) async fn run(shared: Arc<Shared>, reserve: Option<u64>) {
    let mut published_at = Instant::now();
    let mut links = shared.network.links();
    loop {
        let before = shared.disks.own().pressure;
        let storage = shared.storage.clone();
        // The disk probe reports a folder that cannot be read.
        if let Ok(Ok(space)) = blocking::run(move || measure(&storage, reserve, before)).await {
            *shared.disks.own.write() = space;
            metrics::disks::space(space);
        }
        let space = shared.disks.own();
        let has_new_links = links.borrow_and_update().has_changed();
        if space.pressure != before || has_new_links || published_at.elapsed() >= MAX_INTERVAL {
            published_at = Instant::now();
            update_hubs(&shared);
            if space.pressure.max(before) > DiskPressure::Sufficient {
                notify_peers(&shared, space.pressure);
            }
        }
        if space.pressure == DiskPressure::Full && before != DiskPressure::Full {
            tracing::warn!(
                free = space.free,
                "the disk is full: leaving events and leaderships to nodes that have space"
            );
        }
        let time_left = Duration::from_secs_f64(space.headroom() as f64 / MAX_WRITE_RATE);
        sleep(time_left.clamp(MIN_INTERVAL, MAX_INTERVAL)).await;
    }
}

/// Transfers this node's leaderships while a quorum can do without its full disk.
pub(crate) async fn give_up_leaderships(shared: Arc<Shared>) {
    loop {
        sleep(MAX_INTERVAL).await;
        if !shared.disks.paused.read().is_empty() {
            hand_over_leaderships(&shared, "the disk of this node is full").await;
        }
    }
}

/// Measures the fuller of the databases' disks, and allocates or releases the ballast. Blocks.
fn measure(
    storage: &Storage,
    reserve: Option<u64>,
    previous: DiskPressure,
) -> io::Result<DiskSpace> {
    let log_folder = storage.folder(LOG);
    let (log, state) = (
        FreeSpace::of(&log_folder)?,
        FreeSpace::of(&storage.folder(STATE))?,
    );
    let disk = if log.free < state.free { log } else { state };
    let reserve = reserve.unwrap_or_else(|| {
        let unflushed = storage.state.memtable_bytes() + storage.log.memtable_bytes();
        let flushed = storage.state.file_bytes() + storage.log.file_bytes().unwrap_or(0);
        disk.default_reserve(flushed + unflushed as u64)
    });
    // The memtables hold applied entries whose flush must not fail, so their space is already taken.
    let free = disk
        .free
        .saturating_sub(storage.state.memtable_bytes() as u64);
    let space = DiskSpace::new(free, reserve, previous);
    match space.pressure {
        // The ballast is the last resort, so a flush or compaction that merely dips into the reserve does not get it.
        DiskPressure::Full if free < reserve / 4 => ballast::release(&log_folder),
        DiskPressure::Sufficient => ballast::allocate(&log_folder, log, reserve.saturating_mul(2)),
        DiskPressure::Low | DiskPressure::Short | DiskPressure::Full => {}
    }
    Ok(space)
}

/// Sends a notice without waiting. A peer that misses it gets the next one, or lets the last one expire.
fn notify_peers(shared: &Shared, pressure: DiskPressure) {
    for peer in Vec::from_iter(shared.network.links().borrow().keys().copied()) {
        let network = shared.network.clone();
        spawn_boxed(async move {
            let _ = peer_call::call_peer(&network, peer, &DiskNotice(pressure)).await;
        });
    }
}

pub(crate) async fn handle_notice(
    shared: &Shared,
    from: NodeId,
    DiskNotice(pressure): DiskNotice,
) -> Result<(), Refused> {
    let has_changed = shared.disks.pressure_of_peer(from) != pressure;
    shared
        .disks
        .peers
        .lock()
        .insert(from, (pressure, Instant::now()));
    if has_changed {
        update_hubs(shared);
    }
    Ok(())
}

/// Gives each hub the state of its fullest partition, and chooses the replicas to pause.
fn update_hubs(shared: &Shared) {
    let meta = shared.meta_state();
    let is_full = |node| shared.disk_pressure(node) == DiskPressure::Full;
    let mut hubs = BTreeMap::new();
    let mut paused = BTreeSet::new();
    shared.disks.expire_notices(|node| shared.reaches(node));
    let last_known = |node: &NodeId| shared.disks.last_pressure(shared.me, *node);
    for (hub, partition, replicas) in meta.placements() {
        let reachable = replicas.iter().filter(|node| shared.reaches(**node));
        let pressures = Vec::from_iter(reachable.map(|node| shared.disk_pressure(*node)));
        let has_full_replica = pressures.contains(&DiskPressure::Full);
        let pressure = quorum_pressure(pressures, replicas.len());
        let id = partition_group(hub, partition);
        if is_full(shared.me) && pressure < DiskPressure::Full {
            paused.insert(id);
        }
        // A leader stores every entry, whether or not the quorum needs it.
        let has_full_leader = has_full_replica
            && shared
                .group(id)
                .and_then(|group| group.known_leader())
                .is_some_and(is_full);
        let space: &mut HubSpace = hubs.entry(hub).or_default();
        // Absent replicas count here, or one full disk and one restart would delete events at all nodes.
        let all = replicas.iter().map(last_known).collect();
        space.is_low |= quorum_pressure(all, replicas.len()) >= DiskPressure::Low;
        space.refuses_events |= pressure >= DiskPressure::Short || has_full_leader;
    }
    *shared.disks.paused.write() = paused;
    for (id, space) in hubs {
        let Some(hosted) = shared.hosted_hub(id) else {
            continue;
        };
        let hub = meta.hub_label(id);
        metrics::disks::refusing_events(&hub, space.refuses_events);
        match (hosted.space.borrow().refuses_events, space.refuses_events) {
            (false, true) => {
                tracing::warn!(hub, "refusing new events: too few nodes have disk space")
            }
            (true, false) => tracing::info!(hub, "accepting events again"),
            _ => {}
        }
        hosted
            .space
            .send_if_modified(|old| std::mem::replace(old, space) != space);
    }
}

/// Returns why some partition's quorum would have less disk space without the running node `node`.
pub(crate) fn why_node_is_needed(shared: &Shared, node: NodeId) -> Option<String> {
    let meta = shared.meta_state();
    meta.placements().find_map(|(hub, _, replicas)| {
        let pressure = |nodes: &[NodeId]| {
            let pressures = nodes.iter().map(|node| shared.disk_pressure(*node));
            quorum_pressure(pressures.collect(), replicas.len())
        };
        let mut up = Vec::from_iter(replicas.iter().copied().filter(|id| shared.reaches(*id)));
        let before = pressure(&up);
        up.retain(|id| *id != node);
        let after = Some(pressure(&up)).filter(|after| *after > before)?;
        let fullest = up.iter().find(|id| shared.disk_pressure(**id) == after)?;
        let when = if after == DiskPressure::Low { "soon " } else { "" };
        Some(format!(
            "without node {node}, {} would {when}refuse new events, because the disk of node {fullest} is nearly full",
            meta.hub_label(hub)
        ))
    })
}

/// Returns the highest pressure within the emptiest majority of a partition's `replicas`, or within all reachable ones
/// if they are fewer.
fn quorum_pressure(mut reachable: Vec<DiskPressure>, replicas: usize) -> DiskPressure {
    reachable.sort_unstable();
    reachable.truncate(replicas / 2 + 1);
    reachable.pop().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::DiskPressure::{Full, Low, Short, Sufficient};
    use super::*;

    #[test]
    fn a_full_disk_counts_only_if_the_quorum_needs_it() {
        assert_eq!(quorum_pressure(vec![Full, Sufficient, Low], 3), Low);
        assert_eq!(quorum_pressure(vec![Full, Sufficient, Short], 3), Short);
        assert_eq!(quorum_pressure(vec![Full, Sufficient], 3), Full);
        assert_eq!(quorum_pressure(vec![Sufficient], 3), Sufficient);
        assert_eq!(quorum_pressure(vec![Short], 1), Short);
    }
}
