//! The metrics of this layer.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use metrics::{
    Gauge, Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram,
};
use roost_cluster::Hub;
use roost_model::PartitionId;
use roost_partition::{QueryPlan, QueueStatistics};

/// Registers each metric's unit and description, which the metrics endpoint shows in its HELP lines.
pub(super) fn describe_metrics() {
    describe_gauge!(
        "roost_sessions",
        Unit::Count,
        "device sessions whose sockets this node holds"
    );
    describe_gauge!(
        "roost_device_actors",
        Unit::Count,
        "device actors in memory on this node"
    );
    describe_counter!(
        "roost_link_connects_total",
        Unit::Count,
        "times that this node's edge connected to a partition's leader"
    );
    describe_counter!(
        "roost_link_retries_total",
        Unit::Count,
        "times that no leader of a partition could be reached"
    );
    describe_counter!(
        "roost_sessions_revoked_total",
        Unit::Count,
        "sessions ended by this node as leader because a policy key or certificate authority was removed"
    );
    describe_histogram!(
        "roost_link_recovery_seconds",
        Unit::Seconds,
        "time from losing a partition's leader to having a confirmed one again"
    );
    describe_counter!(
        "roost_link_sessions_confirmed_total",
        Unit::Count,
        "sessions that this node's edge listed to a partition's leader for confirmation"
    );
    describe_counter!(
        "roost_link_buckets_differed_total",
        Unit::Count,
        "buckets of sessions whose digests differed between this node's edge and a partition's leader"
    );
    describe_gauge!(
        "roost_messages_waiting",
        Unit::Count,
        "cloud-to-device messages in the queues of the partitions that this node leads"
    );
    describe_gauge!(
        "roost_dead_letters",
        Unit::Count,
        "dead letters kept in the partitions that this node leads"
    );
    describe_gauge!(
        "roost_feedback_waiting",
        Unit::Count,
        "pending feedback records in the partitions that this node leads"
    );
    describe_gauge!(
        "roost_couriers",
        Unit::Count,
        "devices to which this node is delivering cloud-to-device messages"
    );
    describe_gauge!(
        "roost_admission_waiting",
        Unit::Count,
        "new connections that are waiting for admission at this node"
    );
    describe_counter!(
        "roost_admission_refused_total",
        Unit::Count,
        "new connections that were refused because the leaders were busy"
    );
    describe_counter!(
        "roost_sessions_lost_total",
        Unit::Count,
        "sessions ended by this node as leader because no edge holds them any more"
    );
    describe_device_actors();
    describe_requests();
    describe_retention();
}

fn describe_retention() {
    describe_counter!(
        "roost_messages_lost_total",
        Unit::Count,
        "acknowledged messages that will never reach an endpoint or kept session, by recipient and cause"
    );
    describe_counter!(
        "roost_early_trims_total",
        Unit::Count,
        "times that a partition's oldest events were deleted for disk space"
    );
}

fn describe_device_actors() {
    describe_counter!(
        "roost_device_actors_started_total",
        Unit::Count,
        "device actors that this node has started"
    );
    describe_counter!(
        "roost_device_actors_failed_total",
        Unit::Count,
        "device actors on this node that have panicked"
    );
}

fn describe_requests() {
    describe_gauge!(
        "roost_summary_lag_seconds",
        Unit::Seconds,
        "the age of the oldest event that a kept measurement has not summarized"
    );
    describe_counter!(
        "roost_history_queries_total",
        Unit::Count,
        "queries over the events of devices that replicas on this node served, by result"
    );
    describe_counter!(
        "roost_history_read_bytes_total",
        Unit::Bytes,
        "stored batches that queries over the events of devices read"
    );
    describe_counter!(
        "roost_event_pages_read_total",
        Unit::Count,
        "pages of events that replicas on this node served, by role and reader location"
    );
    describe_gauge!(
        "roost_event_readers",
        Unit::Count,
        "readers with a lease whose links this node holds"
    );
    describe_counter!(
        "roost_event_readers_displaced_total",
        Unit::Count,
        "readers at this node that lost their leases, by reason"
    );

    describe_counter!(
        "roost_twin_updates_total",
        Unit::Count,
        "twin updates that leaders on this node acknowledged, by source"
    );
    describe_counter!(
        "roost_desired_catch_ups_total",
        Unit::Count,
        "sessions at this node that were resent missed changes of desired properties"
    );
    describe_counter!(
        "roost_desired_told_whole_total",
        Unit::Count,
        "sessions that were sent all desired properties because their missed changes were no longer buffered"
    );
    describe_histogram!(
        "roost_query_slice_seconds",
        Unit::Seconds,
        "time that a leader worked on a slice of a query, by query plan"
    );
    describe_counter!(
        "roost_query_rows_looked_at_total",
        Unit::Count,
        "rows that queries scanned on this node, by query plan"
    );
    describe_counter!(
        "roost_query_indexes_built_total",
        Unit::Count,
        "indexes that this node's leaders built because queries could use them"
    );
}

/// Whether a reader is on the same node as the replica that serves it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReaderLocation {
    Here,
    Elsewhere,
}

/// Counts a page of events read from this node's tables.
pub(crate) fn page_read(hub: &Hub, is_leader: bool, location: ReaderLocation) {
    let role = if is_leader { "leader" } else { "follower" };
    let reader = match location {
        ReaderLocation::Here => "here",
        ReaderLocation::Elsewhere => "elsewhere",
    };
    counter!("roost_event_pages_read_total", "hub" => hub.label(), "role" => role, "reader" => reader).increment(1);
}

/// Counts a history query that a replica on this node served.
pub(crate) fn history_scanned(hub: &Hub, scan: &roost_model::telemetry::ScanSummary) {
    let result = if scan.within_budget.is_some() {
        "over_budget"
    } else {
        "ok"
    };
    counter!("roost_history_queries_total", "hub" => hub.label(), "result" => result).increment(1);
    counter!("roost_history_read_bytes_total", "hub" => hub.label()).increment(scan.bytes);
}

/// How far a partition's summaries are behind. It is reset to zero on drop.
#[derive(Debug)]
pub(crate) struct SummaryLag(Gauge);

impl SummaryLag {
    pub(crate) fn new(hub: &Hub, partition: PartitionId) -> Self {
        Self(
            gauge!("roost_summary_lag_seconds", "hub" => hub.label(), "partition" => partition.to_string()),
        )
    }

    pub(crate) fn set(&self, lag: Duration) {
        self.0.set(lag);
    }
}

impl Drop for SummaryLag {
    fn drop(&mut self) {
        self.0.set(0);
    }
}

/// Counts an evicted reader. `reason` is `owned` or `crowded`.
pub(crate) fn reader_evicted(hub: &Hub, reason: &'static str) {
    counter!("roost_event_readers_displaced_total", "hub" => hub.label(), "reason" => reason)
        .increment(1);
}

pub(crate) fn twin_updated_by_backend(hub: &Hub) {
    counter!("roost_twin_updates_total", "hub" => hub.label(), "by" => "backend").increment(1);
}

pub(crate) fn twin_updated_by_device(hub: &Hub) {
    counter!("roost_twin_updates_total", "hub" => hub.label(), "by" => "device").increment(1);
}

pub(crate) fn desired_caught_up(hub: &Hub) {
    counter!("roost_desired_catch_ups_total", "hub" => hub.label()).increment(1);
}

/// Counts a device that was sent all of its desired properties, because it had missed more changes than are kept.
pub(crate) fn desired_sent_in_full(hub: &Hub) {
    counter!("roost_desired_told_whole_total", "hub" => hub.label()).increment(1);
}

/// Records the cost of a query slice (one time-limited step). Index paths are not a label, because their number is
/// unbounded.
pub(crate) fn query_slice(hub: &Hub, plan: &QueryPlan, looked_at: u64, elapsed: Duration) {
    let plan = match plan {
        QueryPlan::Scan => "scan",
        QueryPlan::Ids => "ids",
        QueryPlan::Index(_) => "index",
        QueryPlan::Counters => "counters",
    };
    histogram!("roost_query_slice_seconds", "hub" => hub.label(), "plan" => plan)
        .record(elapsed.as_secs_f64());
    counter!("roost_query_rows_looked_at_total", "hub" => hub.label(), "plan" => plan)
        .increment(looked_at);
}

pub(crate) fn index_built(hub: &Hub) {
    counter!("roost_query_indexes_built_total", "hub" => hub.label()).increment(1);
}

/// Counts sessions ended because the policy, CA or gateway that authorized them is gone.
pub(crate) fn sessions_revoked(hub: &Hub, count: usize) {
    counter!("roost_sessions_revoked_total", "hub" => hub.label()).increment(count as u64);
}

pub(crate) fn device_actor_started(hub: &Hub) {
    counter!("roost_device_actors_started_total", "hub" => hub.label()).increment(1);
}

pub(crate) fn device_actor_failed(hub: &Hub) {
    counter!("roost_device_actors_failed_total", "hub" => hub.label()).increment(1);
}

pub(crate) fn sessions_lost(hub: &Hub, count: usize) {
    counter!("roost_sessions_lost_total", "hub" => hub.label()).increment(count as u64);
}

pub(crate) fn connect_refused(hub: &Hub) {
    counter!("roost_admission_refused_total", "hub" => hub.label()).increment(1);
}

pub(crate) fn link_connected(hub: &Hub) {
    counter!("roost_link_connects_total", "hub" => hub.label()).increment(1);
}

pub(crate) fn sessions_confirmed(hub: &Hub, count: usize) {
    counter!("roost_link_sessions_confirmed_total", "hub" => hub.label()).increment(count as u64);
}

pub(crate) fn buckets_differed(hub: &Hub, count: usize) {
    counter!("roost_link_buckets_differed_total", "hub" => hub.label()).increment(count as u64);
}

pub(crate) fn deleted_early(hub: &Hub) {
    counter!("roost_early_trims_total", "hub" => hub.label()).increment(1);
}

pub(crate) fn link_retried(hub: &Hub) {
    counter!("roost_link_retries_total", "hub" => hub.label()).increment(1);
}

pub(crate) fn link_recovered(hub: &Hub, elapsed: Duration) {
    histogram!("roost_link_recovery_seconds", "hub" => hub.label()).record(elapsed.as_secs_f64());
}

/// Counts the live instances of something, for a gauge.
#[derive(Debug, Clone, Default)]
pub(crate) struct InstanceCounter(Arc<AtomicUsize>);

/// A guard that is included in an [`InstanceCounter`] until it is dropped.
#[derive(Debug)]
pub(crate) struct InstanceGuard(Arc<AtomicUsize>);

impl InstanceCounter {
    pub(crate) fn join(&self) -> InstanceGuard {
        self.0.fetch_add(1, Ordering::Relaxed);
        InstanceGuard(Arc::clone(&self.0))
    }

    pub(crate) fn count(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

impl Drop for InstanceGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The gauges of one hub on this node. They are set as a whole and never incremented, so they stay
/// right when the hub, and with it the label, is renamed.
#[derive(Debug, Default)]
pub(crate) struct Gauges {
    pub(crate) sessions: usize,
    pub(crate) readers: usize,
    pub(crate) device_actors: usize,
    pub(crate) pumps: usize,
    pub(crate) connecting: usize,
    /// One entry for each partition that this node leads.
    pub(crate) queues: Vec<QueueStatistics>,
}

impl Gauges {
    pub(crate) fn publish(&self, hub: &str) {
        let labels = [("hub", hub.to_owned())];
        let sum = |of: fn(&QueueStatistics) -> u64| self.queues.iter().map(of).sum::<u64>() as f64;
        gauge!("roost_sessions", &labels).set(self.sessions as f64);
        gauge!("roost_event_readers", &labels).set(self.readers as f64);
        gauge!("roost_device_actors", &labels).set(self.device_actors as f64);
        gauge!("roost_admission_waiting", &labels).set(self.connecting as f64);
        gauge!("roost_couriers", &labels).set(self.pumps as f64);
        gauge!("roost_messages_waiting", &labels).set(sum(|part| part.queued));
        gauge!("roost_dead_letters", &labels).set(sum(|part| part.dead_letters));
        gauge!("roost_feedback_waiting", &labels).set(sum(|part| part.feedback));
    }
}
