//! Looks after the databases: flushes the state, purges the logs up to it, and makes the node exit when one of
//! them is out of service.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use roost_engine::GroupId;
use roost_model::{NodeId, Timestamp};
use tokio::time::Instant;

use crate::blocking;
use crate::clock::Clock as _;
use crate::config::RaftTimings;
use crate::control::membership;
use crate::metrics;
use crate::replica::group::Group;
use crate::replica::node_jitter;
use crate::shared::Shared;

/// How long after its return a replica may still need the log that it missed. Only its leader knows how far
/// it is, and another replica may lead next.
const CATCH_UP_PERIOD: Duration = Duration::from_secs(120);
/// Free bytes below which the log says so.
const SCARCE: u64 = 1 << 30;
/// Entries of a group that are kept even when logs have too many bytes: replicas that lack no more count as up to
/// date.
const LEAST_KEPT: u64 = membership::CLOSE_BEHIND;
/// The same where hardly anything is written, and what a replica lacks it has a moment later.
const LEAST_KEPT_QUIETLY: u64 = 8;
/// Files are made smaller no more often than this.
const TIDY_EVERY: Duration = Duration::from_secs(60);
/// A node whose logs get fewer entries between two looks has nothing else to do than to tidy up.
const FEW: u64 = 1_000;
/// Bytes that logs may have on such a node.
const LITTLE: u64 = 32 << 20;

/// The results of the last checks of the logs.
#[derive(Debug, Default)]
struct LogChecks {
    /// The disk was nearly full, and the log says so.
    warned: bool,
    /// Where all logs together ended.
    end: u64,
    /// Nearly everything could be purged. It leaves the files later.
    purged: bool,
    /// When files were made smaller, and where the logs ended then.
    tidied: Option<(Instant, u64)>,
}

/// One flush serves every group: builders that run together share it.
pub(crate) async fn run(shared: Arc<Shared>) {
    let interval = shared.config.raft.flush_interval;
    let mut checks = LogChecks::default();
    loop {
        let groups = shared.groups();
        let room = checks.measure_room(&shared, &groups);
        let timings = room.timings(&shared.config.raft);
        let mut needed = false;
        for group in &groups {
            let is_needed = (room.for_absent && was_any_away(&shared, group))
                || (room.for_present && lags_any(&shared, group));
            needed |= is_needed;
            if !is_needed
                && let Some(upto) = purgeable(group, &timings)
                && let Err(error) = group.raft.trigger().purge_log(upto).await
            {
                tracing::warn!(group = group.id.0, %error, "cannot purge the log");
            }
        }
        let owing = owing_room(&shared);
        let due = |group: &&Group| is_flush_due(group, &timings) || owing.contains(&group.id);
        for group in groups.iter().filter(due) {
            if let Err(error) = group.raft.trigger().snapshot().await {
                tracing::warn!(group = group.id.0, %error, "cannot take a snapshot");
            }
        }
        if checks.should_compact(room) {
            compact_log(&shared).await;
        }
        checks.purged = room.is_crowded && !needed;
        tokio::time::sleep(until_turn(shared.me, shared.clock.now(), interval)).await;
    }
}

// === impl LogChecks ===

impl LogChecks {
    fn measure_room(&mut self, shared: &Shared, groups: &[Group]) -> Room {
        let free = match shared.storage.log.free_bytes() {
            Ok(free) => free,
            Err(error) => {
                tracing::warn!(%error, "cannot tell how much room the disk has");
                return Room::default();
            }
        };
        metrics::storage_free(free);
        if free < SCARCE && !self.warned {
            tracing::warn!(
                free,
                "the disk is nearly full; a node that cannot write exits"
            );
        }
        self.warned = free < SCARCE;
        let ends = groups.iter().map(|group| {
            let metrics = group.raft.data_metrics();
            metrics.borrow_watched().last_log.map_or(0, |id| id.index)
        });
        let end = ends.sum::<u64>();
        let is_quiet = end.saturating_sub(std::mem::replace(&mut self.end, end)) < FEW;
        room(shared, free, is_quiet)
    }

    /// Whether files are to be made smaller now. On a busy node new entries see to that.
    fn should_compact(&mut self, room: Room) -> bool {
        let is_worth_it = self.tidied.is_none_or(|(at, end)| {
            at.elapsed() >= TIDY_EVERY && self.end.saturating_sub(end) >= FEW
        });
        let is_time = room.is_crowded && room.is_quiet && self.purged && is_worth_it;
        if is_time {
            self.tidied = Some((Instant::now(), self.end));
        }
        is_time
    }
}

/// Gives the disk back what purged entries take up in files.
pub(crate) async fn compact_log(shared: &Shared) {
    let log = shared.storage.log.clone();
    if let Ok(Err(error)) = blocking::run(move || log.tidy()).await {
        tracing::warn!(%error, "cannot compact the log's files");
    }
}

/// Nodes look after their databases at different moments of the interval, so that a majority of a partition's
/// replicas is not busy with a flush at the same time. Clocks that are wrong cost no more than that.
fn until_turn(node: NodeId, now: Timestamp, interval: Duration) -> Duration {
    let interval = interval.as_millis().max(1) as u64;
    let moment = node_jitter::offset(node, interval);
    let since = (now.0 % interval + interval - moment) % interval;
    Duration::from_millis(interval - since)
}

/// A database that is out of service makes the node exit at once, whatever its replicas are doing: the others
/// have everything whole.
pub(crate) async fn watch_storage(shared: Arc<Shared>) {
    let error = shared.storage.failed().await;
    shared.fail(error.to_string());
}

/// The replicas for which logs may grow, by the free space.
#[derive(Debug, Default, Clone, Copy)]
struct Room {
    /// Replicas that are away, or were a moment ago.
    for_absent: bool,
    /// Replicas that are there and lag. A snapshot helps them only if what comes after it is still
    /// there when they have it; else they are sent one after the other for ever.
    for_present: bool,
    /// The logs exceed the size that they may have while no replica is behind.
    is_crowded: bool,
    /// Hardly anything is written.
    is_quiet: bool,
}

fn room(shared: &Shared, free: u64, is_quiet: bool) -> Room {
    let timings = &shared.config.raft;
    let held = shared.storage.log.file_bytes().unwrap_or(u64::MAX);
    let most = match is_quiet {
        true => LITTLE.min(timings.log_bytes_kept),
        false => timings.log_bytes_kept,
    };
    Room {
        for_absent: held < free.min(timings.log_bytes_for_absent),
        for_present: held < free,
        is_crowded: held > free.min(most),
        is_quiet,
    }
}

impl Room {
    /// When logs have too many bytes, everything is flushed, so that all but a few entries can go.
    fn timings(self, usual: &RaftTimings) -> RaftTimings {
        let least_kept = match (self.is_crowded, self.is_quiet) {
            (false, _) => return usual.clone(),
            (true, false) => LEAST_KEPT,
            (true, true) => LEAST_KEPT_QUIETLY,
        };
        RaftTimings {
            snapshot_after: 1,
            log_entries_kept: usual.log_entries_kept.min(least_kept),
            ..usual.clone()
        }
    }
}

/// The other nodes that have a replica of a group, or are to have one.
fn others(shared: &Shared, group: &Group) -> impl Iterator<Item = NodeId> {
    let me = shared.me;
    let members = group.raft.voter_ids().chain(group.raft.learner_ids());
    members.map(NodeId).filter(move |node| *node != me)
}

/// Whether some replica may have missed entries while its node was away.
fn was_any_away(shared: &Shared, group: &Group) -> bool {
    others(shared, group).any(|node| {
        let up = shared.network.up_since(node);
        up.is_none_or(|since| since.elapsed() < CATCH_UP_PERIOD)
    })
}

/// Whether this node leads and has a replica to bring up to date that it can reach.
fn lags_any(shared: &Shared, group: &Group) -> bool {
    let lags = |node: NodeId| !membership::caught_up(group, node.get());
    membership::leads(group)
        && others(shared, group).any(|node| shared.network.is_up(node) && lags(node))
}

/// Up to where the log can go: what was flushed, but for some entries. None where that is hardly worth it.
fn purgeable(group: &Group, timings: &RaftTimings) -> Option<u64> {
    let upto = group.flushed.get()?.checked_sub(timings.log_entries_kept)?;
    let purged = group.raft.metrics().borrow_watched().purged;
    let purged = purged.map_or(0, |id| id.index);
    (upto >= purged + timings.snapshot_after).then_some(upto)
}

/// Partitions that have trimmed so much that a flush gives the disk much room back.
fn owing_room(shared: &Shared) -> Vec<GroupId> {
    let partitions = shared.partitions();
    let owing = partitions
        .iter()
        .filter(|one| one.reader().needs_compaction());
    owing.map(|one| one.inner.group.id).collect()
}

/// Whether enough was applied since the last flush. What that had before a start is not known: the log was
/// purged up to it, but for some entries.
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
    fn each_of_five_nodes_has_a_moment_of_its_own() {
        let interval = Duration::from_secs(10);
        let first = |node| until_turn(NodeId(node), Timestamp(1_000_000_000), interval);
        let mut moments = [1, 2, 3, 4, 5].map(first);
        moments.sort();
        for pair in moments.windows(2) {
            assert!(pair[1] - pair[0] > Duration::from_secs(1), "{moments:?}");
        }
    }

    #[test]
    fn whoever_waits_for_the_moment_is_there_once_in_an_interval() {
        let node = NodeId(2);
        let interval = Duration::from_millis(300);
        let mut now = Timestamp(77);
        now.0 += until_turn(node, now, interval).as_millis() as u64;
        for _ in 0..3 {
            assert_eq!(until_turn(node, now, interval), interval);
            now.0 += 300;
        }
    }
}
