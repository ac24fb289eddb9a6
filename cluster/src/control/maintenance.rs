//! Database maintenance: flushes the state, purges flushed log entries, and exits the node if a database fails.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use roost_model::{NodeId, Timestamp};
use tokio::time::{Instant, sleep_until};

use crate::blocking;
use crate::clock::Clock as _;
use crate::config::RaftTimings;
use crate::control::membership;
use crate::control::report::Reports;
use crate::disk::DiskPressure;
use crate::ids::partition_of_group;
use crate::replica::group::Group;
use crate::replica::node_jitter;
use crate::shared::Shared;

/// The tables are flushed early once they have grown by this many bytes, shortly before RocksDB would flush them. Most
/// log entries are then purged while they are still in the log's memtable, and are written only once.
const EARLY_FLUSH_BYTES: usize = 40 << 20;
/// How often the unflushed bytes are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a purge waits for the flush before it.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);
/// Entries retained per group even when the logs are over budget. A replica within this lag counts as caught up.
const MIN_ENTRIES_KEPT: u64 = membership::MAX_TRANSFER_LAG;
/// The lower minimum for an idle node, where replicas catch up at once, and for a nearly full disk.
const MIN_ENTRIES_KEPT_IDLE: u64 = 8;
/// Minimum interval between compactions of the log files.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(30);
/// A node is idle if its logs grow by fewer entries than this between two checks.
const IDLE_ENTRY_THRESHOLD: u64 = 1_000;
/// Size budget for the logs of an idle node.
const IDLE_LOG_BYTES: u64 = 32 << 20;

/// The results of the last checks of the logs.
#[derive(Debug, Default)]
struct LogChecks {
    /// Sum of the last indexes of all logs.
    end: u64,
    /// When a flush was last early.
    last_early_flush: Option<Instant>,
    /// The purges since the last compaction.
    purge: Purge,
    last_compaction: Option<Instant>,
}

#[derive(Debug, Default, Clone, Copy)]
struct Purge {
    has_purged: bool,
    /// Entries are retained for another replica or a backup slot, and a compaction would rewrite them.
    is_held_back: bool,
}

/// Flushes and purges periodically, and earlier under heavy load.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut checks = LogChecks::default();
    loop {
        let groups = shared.groups();
        let budget = checks.measure_budget(&shared, &groups);
        if checks.should_compact(budget) {
            compact_log(&shared).await;
        }
        let timings = budget.timings(&shared.config.raft);
        flush(&groups, &timings).await;
        checks.note_purge(purge(&shared, &groups, budget, &timings).await);
        drop(groups);
        if wait_for_next_flush(&shared).await {
            checks.last_early_flush = Some(Instant::now());
        }
    }
}

/// Snapshots the groups that are due. Concurrent snapshot builders share one flush.
async fn flush(groups: &[Group], timings: &RaftTimings) {
    let due = groups.iter().filter(|group| is_flush_due(group, timings));
    let flushes = due.map(async |group| {
        let applied = group.applied_index();
        if let Err(error) = group.raft.trigger().snapshot().await {
            return tracing::warn!(group = group.id.0, %error, "cannot take a snapshot");
        }
        let wait = group.raft.wait(Some(FLUSH_TIMEOUT));
        // After a timeout, the next pass purges these entries.
        let _ = wait
            .metrics(|now| now.snapshot.map(|id| id.index) >= applied, "a flush")
            .await;
    });
    join_all(Vec::from_iter(flushes)).await;
}

/// Purges the flushed entries that no replica needs, or that the budget cannot keep.
async fn purge(
    shared: &Shared,
    groups: &[Group],
    budget: LogBudget,
    timings: &RaftTimings,
) -> Purge {
    let mut purge = Purge::default();
    let is_due = |group: &Group, upto: &u64| *upto >= purged_index(group) + timings.snapshot_after;
    let candidates = Vec::from_iter(groups.iter().filter_map(|group| {
        let upto = purge_index(shared, group, timings)?;
        purge.is_held_back |=
            Some(upto + timings.log_entries_kept + MIN_ENTRIES_KEPT) < group.flushed.get();
        is_due(group, &upto).then_some((group, upto))
    }));
    if candidates.is_empty() {
        return purge;
    }
    // Followers ask too, because any of them may become the leader.
    let reports = shared.query_reports().await;
    for (group, flushed) in candidates {
        let served =
            other_members(shared, group).filter(|node| budget.retains_for(shared, group, *node));
        let upto = served
            .map(|node| last_index(&reports, group, node).saturating_sub(timings.log_entries_kept))
            .fold(flushed, u64::min);
        purge.is_held_back |= upto + MIN_ENTRIES_KEPT < flushed;
        if is_due(group, &upto) {
            purge.has_purged = true;
            group.deferral.note_purge(upto);
            if let Err(error) = group.raft.trigger().purge_log(upto).await {
                tracing::warn!(group = group.id.0, %error, "cannot purge the log");
            }
        }
    }
    purge
}

/// Returns whether the flush is early because of the number of new bytes.
async fn wait_for_next_flush(shared: &Shared) -> bool {
    let interval = shared.config.raft.flush_interval;
    let deadline = Instant::now() + time_until_flush(shared.me, shared.clock.now(), interval);
    let pressure = shared.disks.own().pressure;
    // A long scan keeps flushed memtables alive, so only their growth counts.
    let mut lowest = shared.storage.state.memtable_bytes();
    // Packs take far less memory than their entries take in the log.
    let event_bytes = || -> u64 {
        let partitions = shared.partitions().into_iter();
        partitions
            .map(|partition| partition.reader().event_bytes_written())
            .sum()
    };
    let events_due = event_bytes() + EARLY_FLUSH_BYTES as u64;
    loop {
        sleep_until(deadline.min(Instant::now() + POLL_INTERVAL)).await;
        let bytes = shared.storage.state.memtable_bytes();
        lowest = lowest.min(bytes);
        let is_early = bytes - lowest >= EARLY_FLUSH_BYTES || event_bytes() >= events_due;
        if is_early || Instant::now() >= deadline || shared.disks.own().pressure > pressure {
            return is_early;
        }
    }
}

// === impl LogChecks ===

impl LogChecks {
    fn measure_budget(&mut self, shared: &Shared, groups: &[Group]) -> LogBudget {
        let ends = groups.iter().map(|group| {
            let metrics = group.raft.data_metrics();
            metrics.borrow_watched().last_log.map_or(0, |id| id.index)
        });
        let end = ends.sum::<u64>();
        let growth = end.saturating_sub(std::mem::replace(&mut self.end, end));
        let is_busy = self
            .last_early_flush
            .is_some_and(|at| at.elapsed() < 2 * shared.config.raft.flush_interval);
        let mut budget = budget(shared, growth < IDLE_ENTRY_THRESHOLD && !is_busy);
        budget.is_over_budget |= is_busy;
        budget
    }

    fn note_purge(&mut self, purge: Purge) {
        self.purge.has_purged |= purge.has_purged;
        self.purge.is_held_back = purge.is_held_back;
    }

    /// Returns whether to compact the log files now. On a busy node, new writes trigger compaction anyway.
    fn should_compact(&mut self, budget: LogBudget) -> bool {
        let is_due = budget.wants_compaction
            && self.purge.has_purged
            && !self.purge.is_held_back
            && self
                .last_compaction
                .is_none_or(|at| at.elapsed() >= COMPACTION_INTERVAL);
        if is_due {
            self.last_compaction = Some(Instant::now());
            self.purge = Purge::default();
        }
        is_due
    }
}

/// Reclaims the disk space of purged entries.
pub(crate) async fn compact_log(shared: &Shared) {
    let log = shared.storage.log.clone();
    if let Ok(Err(error)) = blocking::run(move || log.tidy()).await {
        tracing::warn!(%error, "cannot compact the log's files");
    }
}

/// Returns the time until this node's next flush. Flushes are staggered so that a majority of replicas does not
/// flush at once. Clock skew only affects that staggering.
fn time_until_flush(node: NodeId, now: Timestamp, interval: Duration) -> Duration {
    let interval = interval.as_millis().max(1) as u64;
    let offset = node_jitter::offset(node, interval);
    let since = (now.0 % interval + interval - offset) % interval;
    Duration::from_millis(interval - since)
}

/// Exits the node as soon as a database fails. The other nodes have intact replicas.
pub(crate) async fn watch_storage(shared: Arc<Shared>) {
    let error = shared.storage.failed().await;
    shared.fail(error.to_string());
}

/// The log retention that the free disk space allows.
#[derive(Debug, Clone, Copy)]
struct LogBudget {
    /// Logs may grow for replicas that are down or behind.
    can_retain_for_absent: bool,
    /// Logs may grow for replicas that this node is bringing up to date. If the entries after a snapshot were purged
    /// during its transfer, the replica would need one snapshot after another.
    can_retain_for_lagging: bool,
    /// The tables are smaller than the logs, so a snapshot takes less space than catching up.
    is_snapshot_smaller: bool,
    /// The logs exceed the size that they may have while no replica is behind, or grow fast enough to do so.
    is_over_budget: bool,
    /// The log files are too large for an idle node or a nearly full disk.
    wants_compaction: bool,
}

fn budget(shared: &Shared, is_idle: bool) -> LogBudget {
    let timings = &shared.config.raft;
    let log_bytes = shared.storage.log.file_bytes().unwrap_or(u64::MAX);
    let disk = shared.disks.own();
    // Even a full disk keeps a short log: without it, each restart of a peer would need snapshots.
    let free = disk.headroom().max(disk.reserve / 4);
    let wants_compaction = (is_idle || disk.pressure >= DiskPressure::Low)
        && log_bytes > IDLE_LOG_BYTES.min(timings.log_bytes_kept);
    LogBudget {
        can_retain_for_absent: log_bytes < free.min(timings.log_bytes_for_absent),
        can_retain_for_lagging: log_bytes < free,
        is_snapshot_smaller: shared.storage.state.file_bytes() < log_bytes,
        is_over_budget: wants_compaction || log_bytes > free.min(timings.log_bytes_kept),
        wants_compaction,
    }
}

impl LogBudget {
    /// Returns whether to keep the entries that the replica at `node` lacks.
    fn retains_for(self, shared: &Shared, group: &Group, node: NodeId) -> bool {
        if shared.disk_pressure(node) == DiskPressure::Full {
            // Its old events are freed only by a trim at the end of the log, or by a snapshot.
            return self.can_retain_for_absent && !self.is_snapshot_smaller;
        }
        self.can_retain_for_absent
            || (self.can_retain_for_lagging
                && membership::leads(group)
                && shared.network.is_up(node))
    }

    /// Returns the settings to use. Over budget, everything is flushed so that all but a few entries can be purged.
    fn timings(self, configured: &RaftTimings) -> RaftTimings {
        let min_kept = match (self.is_over_budget, self.wants_compaction) {
            (false, _) => return configured.clone(),
            (true, false) => MIN_ENTRIES_KEPT,
            (true, true) => MIN_ENTRIES_KEPT_IDLE,
        };
        RaftTimings {
            snapshot_after: 1,
            log_entries_kept: configured.log_entries_kept.min(min_kept),
            ..configured.clone()
        }
    }
}

/// Returns the group's other voters and learners.
fn other_members(shared: &Shared, group: &Group) -> impl Iterator<Item = NodeId> {
    let me = shared.me;
    let members = group.raft.voter_ids().chain(group.raft.learner_ids());
    members.map(NodeId).filter(move |node| *node != me)
}

/// Returns the index of the last entry that `node` has reported, or zero.
fn last_index(reports: &Reports, group: &Group, node: NodeId) -> u64 {
    let replica = reports
        .0
        .get(&node)
        .and_then(|report| report.replicas.get(&group.id.0));
    replica
        .and_then(|replica| replica.last)
        .map_or(0, |last| last.index)
}

/// Returns the flushed index minus the retained entries. Entries that a backup slot still needs are kept.
fn purge_index(shared: &Shared, group: &Group, timings: &RaftTimings) -> Option<u64> {
    let mut upto = group.flushed.get()?.checked_sub(timings.log_entries_kept)?;
    // Read the slots after the flushed index: a slot created concurrently starts at or after that index.
    if let Some((hub, partition)) = partition_of_group(group.id) {
        let slots = shared
            .hosted_hub(hub)?
            .replica(partition)?
            .reader()
            .slots()
            .ok()?;
        // The slot's own entry stays too, so that it can be compared with the subscriber's.
        upto = upto.min(slots.lowest_index().unwrap_or(u64::MAX).saturating_sub(1));
    }
    Some(upto)
}

fn purged_index(group: &Group) -> u64 {
    let purged = group.raft.metrics().borrow_watched().purged;
    purged.map_or(0, |id| id.index)
}

/// Returns whether enough entries were applied since the last flush. After a restart, the flushed index is estimated
/// from the purged one.
fn is_flush_due(group: &Group, timings: &RaftTimings) -> bool {
    let metrics = group.raft.metrics();
    let metrics = metrics.borrow_watched();
    let applied = metrics.last_applied.map_or(0, |id| id.index);
    let purged = metrics.purged.map_or(0, |id| id.index);
    let flushed = group.flushed.get();
    let flushed = flushed.unwrap_or(purged + timings.log_entries_kept);
    applied >= flushed + timings.snapshot_after
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn five_nodes_flush_at_different_times() {
        let interval = Duration::from_secs(10);
        let first = |node| time_until_flush(NodeId(node), Timestamp(1_000_000_000), interval);
        let mut delays = [1, 2, 3, 4, 5].map(first);
        delays.sort();
        for pair in delays.windows(2) {
            assert!(pair[1] - pair[0] > Duration::from_secs(1), "{delays:?}");
        }
    }

    #[test]
    fn a_node_flushes_once_per_interval() {
        let node = NodeId(2);
        let interval = Duration::from_millis(300);
        let mut now = Timestamp(77);
        now.0 += time_until_flush(node, now, interval).as_millis() as u64;
        for _ in 0..3 {
            assert_eq!(time_until_flush(node, now, interval), interval);
            now.0 += 300;
        }
    }
}
