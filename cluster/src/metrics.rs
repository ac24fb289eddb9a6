//! The metrics of the cluster layer.

pub(crate) mod disks;

use std::collections::BTreeMap;
use std::time::Duration;

use metrics::{
    Counter, Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram,
};
use roost_model::{HubName, NodeId, PartitionId, Timestamp};

use crate::local_addresses::AddressState;
use crate::store::StoreHealth;

pub(crate) fn describe() {
    describe_counter!(
        "roost_raft_entries_proposed_total",
        Unit::Count,
        "log entries that this node proposed as a partition's leader"
    );
    describe_histogram!(
        "roost_raft_entry_bytes",
        Unit::Bytes,
        "size of the log entries that this node proposed"
    );
    describe_histogram!(
        "roost_raft_entry_proposals",
        Unit::Count,
        "proposals that one log entry carries"
    );
    describe_counter!(
        "roost_raft_busy_microseconds_total",
        Unit::Microseconds,
        "time that this node's replicas spent in each of their serial steps"
    );
    describe_counter!(
        "roost_raft_snapshots_sent_total",
        Unit::Count,
        "snapshots that this node sent and other replicas installed"
    );
    describe_counter!(
        "roost_raft_snapshots_installed_total",
        Unit::Count,
        "snapshots that replicas on this node installed"
    );
    describe_gauge!(
        "roost_rpc_certificate_not_after_seconds",
        Unit::Seconds,
        "when this node's certificate for links to other nodes expires"
    );
    disks::describe();
    describe_gauge!(
        "roost_partitions_led",
        Unit::Count,
        "partitions that this node leads with a quorum of their voters in reach"
    );
    describe_hub();
    describe_moves();
    describe_healing();
    describe_stores();
    describe_slots();
    describe_sites();
    describe_gauge!(
        "roost_clock_offset_seconds",
        Unit::Seconds,
        "by how much a node's wall clock is ahead of the cluster's time; NaN without a recent reading"
    );
    describe_gauge!(
        "roost_clock_heard",
        Unit::Count,
        "voters of the meta group with a recent clock reading, this node included"
    );
    describe_counter!(
        "roost_clock_steps_total",
        Unit::Count,
        "times that the cluster's time moved by more than a second"
    );
    describe_gauge!(
        "roost_partition_dated_ahead_seconds",
        Unit::Seconds,
        "by how much a partition's newest event is dated in the future"
    );
}

fn describe_hub() {
    describe_gauge!(
        "roost_partitions",
        Unit::Count,
        "partitions of the hub, on all nodes"
    );
    describe_gauge!(
        "roost_copies_behind",
        Unit::Count,
        "replicas of the partitions that this node leads that are missing, unreachable or lagging"
    );
    describe_gauge!(
        "roost_partitions_differing",
        Unit::Count,
        "partitions that this node leads and whose replicas hold different rows"
    );
    describe_counter!(
        "roost_scrub_passes_total",
        Unit::Count,
        "times that this node has finished comparing all rows of a partition's replicas"
    );
    describe_gauge!(
        "roost_other_cluster_nodes",
        Unit::Count,
        "nodes that answer this node for another cluster of the same name"
    );
    describe_gauge!(
        "roost_nodes_down",
        Unit::Count,
        "nodes of the cluster that this node cannot reach"
    );
    describe_gauge!(
        "roost_identities",
        Unit::Count,
        "devices and modules in the partitions that this node leads"
    );
    describe_gauge!(
        "roost_identities_allowed",
        Unit::Count,
        "devices and modules that the hub may have"
    );
}

fn describe_healing() {
    describe_gauge!(
        "roost_timer_delay_seconds",
        Unit::Seconds,
        "longest delay of a runtime's timers in the last one to two seconds"
    );
    describe_gauge!(
        "roost_node_drained",
        Unit::Count,
        "1 while an operator has drained this node"
    );
    describe_gauge!(
        "roost_nodes_evacuated",
        Unit::Count,
        "nodes that stayed down for the healing delay and have not been readmitted"
    );
    describe_gauge!(
        "roost_replicas_unhealed",
        Unit::Count,
        "replicas of evacuated nodes that no other node could take"
    );
    describe_counter!(
        "roost_replicas_healed_total",
        Unit::Count,
        "replicas of evacuated nodes that this node gave to other nodes, as the meta group's leader"
    );
    describe_gauge!(
        "roost_partitions_sharing_zone",
        Unit::Count,
        "partitions of all hubs that have several replicas in one zone"
    );
}

fn describe_moves() {
    describe_gauge!(
        "roost_background_share",
        "the budget for background work, from 0.05 to 1, which is unlimited"
    );
    describe_gauge!(
        "roost_hub_moving",
        Unit::Count,
        "1 while the hub moves to other nodes"
    );
    describe_counter!(
        "roost_raft_snapshot_received_bytes_total",
        Unit::Bytes,
        "bytes of snapshots that this node received"
    );
    describe_gauge!(
        "roost_addresses",
        Unit::Count,
        "floating IPs of the hub, on all nodes"
    );
    describe_gauge!(
        "roost_addresses_held",
        Unit::Count,
        "floating IPs of the hub that this node holds"
    );
    describe_gauge!(
        "roost_addresses_in_conflict",
        Unit::Count,
        "floating IPs of this node for which another machine answers"
    );
    describe_counter!(
        "roost_addresses_taken_total",
        Unit::Count,
        "times that this node took over a floating IP"
    );
    describe_counter!(
        "roost_connections_tickled_total",
        Unit::Count,
        "connections to lost holders for which this node sent tickle ACKs"
    );
}

/// Records each node's clock offset, given in milliseconds, or NaN if it has no recent reading.
pub(crate) fn clock_offsets<'a>(
    nodes: impl Iterator<Item = &'a NodeId>,
    offsets: &BTreeMap<NodeId, i64>,
) {
    for node in nodes {
        let offset = offsets.get(node);
        let seconds = offset.map_or(f64::NAN, |offset| *offset as f64 / 1000.0);
        gauge!("roost_clock_offset_seconds", "peer" => node.to_string()).set(seconds);
    }
}

pub(crate) fn background_share(percent: u32) {
    gauge!("roost_background_share").set(f64::from(percent) / 100.0);
}

pub(crate) fn lateness(consensus: Duration, serving: Duration) {
    gauge!("roost_timer_delay_seconds", "runtime" => "consensus").set(consensus.as_secs_f64());
    gauge!("roost_timer_delay_seconds", "runtime" => "serving").set(serving.as_secs_f64());
}

pub(crate) fn redundancy(evacuated: usize, unhealed: usize, sharing_zone: usize) {
    gauge!("roost_nodes_evacuated").set(evacuated as f64);
    gauge!("roost_replicas_unhealed").set(unhealed as f64);
    gauge!("roost_partitions_sharing_zone").set(sharing_zone as f64);
}

pub(crate) fn drained(is_drained: bool) {
    gauge!("roost_node_drained").set(f64::from(u8::from(is_drained)));
}

pub(crate) fn replicas_healed(count: usize) {
    counter!("roost_replicas_healed_total").increment(count as u64);
}

pub(crate) fn other_cluster_nodes(cluster: String, count: usize) {
    gauge!("roost_other_cluster_nodes", "other_cluster" => cluster).set(count as f64);
}

pub(crate) fn nodes_down(count: usize) {
    gauge!("roost_nodes_down").set(count as f64);
}

pub(crate) fn partitions(hub: &HubName, all: usize, led: usize, lagging_replicas: usize) {
    let hub = [("hub", hub.to_string())];
    gauge!("roost_partitions", &hub).set(all as f64);
    gauge!("roost_partitions_led", &hub).set(led as f64);
    gauge!("roost_copies_behind", &hub).set(lagging_replicas as f64);
}

pub(crate) fn partitions_differing(hub: &HubName, count: usize) {
    gauge!("roost_partitions_differing", "hub" => hub.to_string()).set(count as f64);
}

pub(crate) fn scrub_pass_finished(hub: String) {
    counter!("roost_scrub_passes_total", "hub" => hub).increment(1);
}

pub(crate) fn identities(hub: &HubName, led: u64, allowed: u64) {
    let hub = [("hub", hub.to_string())];
    gauge!("roost_identities", &hub).set(led as f64);
    gauge!("roost_identities_allowed", &hub).set(allowed as f64);
}

/// Records a hub's floating IPs. `states` has one entry per address, which is `None` if another node is the holder.
pub(crate) fn addresses(hub: &HubName, states: Vec<Option<AddressState>>) {
    let hub = [("hub", hub.to_string())];
    let count = |predicate: fn(&AddressState) -> bool| {
        states
            .iter()
            .flatten()
            .filter(|state| predicate(state))
            .count() as f64
    };
    gauge!("roost_addresses", &hub).set(states.len() as f64);
    gauge!("roost_addresses_held", &hub).set(count(AddressState::is_held));
    gauge!("roost_addresses_in_conflict", &hub).set(count(AddressState::has_conflict));
}

pub(crate) fn moving(hub: &HubName, is_moving: bool) {
    gauge!("roost_hub_moving", "hub" => hub.to_string()).set(u8::from(is_moving));
}

pub(crate) fn address_taken(hub: &str, was_handed_over: bool) {
    let after = if was_handed_over {
        "hand_over"
    } else {
        "probes"
    };
    counter!("roost_addresses_taken_total", "hub" => hub.to_owned(), "after" => after).increment(1);
}

pub(crate) fn connections_tickled(count: usize) {
    counter!("roost_connections_tickled_total").increment(count as u64);
}

pub(crate) fn snapshot_bytes_received(bytes: u64) {
    counter!("roost_raft_snapshot_received_bytes_total").increment(bytes);
}

/// Zeroes the gauges of a deleted or renamed hub, so that alerts on them resolve.
pub(crate) fn forget_hub(hub: &HubName, partition_count: u16) {
    partitions(hub, 0, 0, 0);
    partitions_differing(hub, 0);
    identities(hub, 0, 0);
    addresses(hub, Vec::new());
    moving(hub, false);
    disks::forget_hub(hub.to_string());
    (0..partition_count).for_each(|number| dated_ahead(hub, PartitionId(number), Duration::ZERO));
}

pub(crate) fn clock_readings(voters: usize) {
    gauge!("roost_clock_heard").set(voters as f64);
}

pub(crate) fn clock_stepped() {
    counter!("roost_clock_steps_total").increment(1);
}

pub(crate) fn dated_ahead(hub: &HubName, partition: PartitionId, ahead: Duration) {
    let labels = [
        ("hub", hub.to_string()),
        ("partition", partition.to_string()),
    ];
    gauge!("roost_partition_dated_ahead_seconds", &labels).set(ahead.as_secs_f64());
}

/// Records the expiry of the node's certificate, in seconds since the Unix epoch.
pub(crate) fn certificate_not_after(at: Timestamp) {
    gauge!("roost_rpc_certificate_not_after_seconds").set(at.as_secs() as f64);
}

fn describe_slots() {
    describe_gauge!(
        "roost_slot_lag_seconds",
        Unit::Seconds,
        "age of the newest time that a slot's archive can restore"
    );
    describe_gauge!(
        "roost_slot_lost",
        "1 if the log is no longer retained for a slot, or a primary has no slot for its other site"
    );
    describe_gauge!(
        "roost_slot_missing",
        "1 if a hub has no slot, although it had a continuous backup or was restored from an archive"
    );
}

pub(crate) fn slot_missing(hub: &str, is_missing: bool) {
    gauge!("roost_slot_missing", "hub" => hub.to_owned()).set(u8::from(is_missing));
}

pub(crate) fn slot(hub: &str, slot: &str, lag_seconds: u64, is_lost: bool) {
    let labels = [("hub", hub.to_owned()), ("slot", slot.to_owned())];
    gauge!("roost_slot_lag_seconds", &labels).set(lag_seconds as f64);
    gauge!("roost_slot_lost", &labels).set(u8::from(is_lost));
}

fn describe_sites() {
    describe_gauge!(
        "roost_standby_lag_seconds",
        Unit::Seconds,
        "age of the newest time up to which this standby has all of the primary's writes"
    );
    describe_gauge!(
        "roost_site_demoted",
        "1 if this site neither serves nor follows a hub, or one of its partitions"
    );
}

pub(crate) fn site(hub: &str, lag: Duration, is_demoted: bool) {
    let hub = [("hub", hub.to_owned())];
    gauge!("roost_standby_lag_seconds", &hub).set(lag.as_secs_f64());
    gauge!("roost_site_demoted", &hub).set(u8::from(is_demoted));
}

fn describe_stores() {
    describe_gauge!(
        "roost_store_healthy",
        "1 if a store accepts writes and lacks nothing"
    );
    describe_gauge!(
        "roost_store_free_bytes",
        Unit::Bytes,
        "free space on the disk of a store"
    );
    describe_gauge!(
        "roost_store_stall_seconds",
        Unit::Seconds,
        "how long a write to a store has been pending"
    );
    describe_gauge!(
        "roost_store_lost_items",
        Unit::Count,
        "items of this node's replicas that no reachable node has"
    );
}

pub(crate) fn store_health(store: &StoreHealth) {
    let labels = [("store", store.name.clone())];
    let is_healthy = store.accepts_writes() && store.defects.is_empty();
    let lost: u64 = store.defects.iter().map(|defect| defect.lost).sum();
    gauge!("roost_store_healthy", &labels).set(u8::from(is_healthy));
    gauge!("roost_store_free_bytes", &labels).set(store.free_bytes);
    gauge!("roost_store_stall_seconds", &labels).set(store.stall);
    gauge!("roost_store_lost_items", &labels).set(lost as f64);
}

pub(crate) fn entry_proposed(bytes: usize, proposals: usize) {
    counter!("roost_raft_entries_proposed_total").increment(1);
    histogram!("roost_raft_entry_bytes").record(bytes as f64);
    histogram!("roost_raft_entry_proposals").record(proposals as f64);
}

pub(crate) fn busy_microseconds(step: &'static str) -> Counter {
    counter!("roost_raft_busy_microseconds_total", "step" => step)
}

pub(crate) fn snapshot_sent() {
    counter!("roost_raft_snapshots_sent_total").increment(1);
}

pub(crate) fn snapshot_installed() {
    counter!("roost_raft_snapshots_installed_total").increment(1);
}
