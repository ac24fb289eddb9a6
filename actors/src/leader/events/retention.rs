//! Retention: trims events that exceed the hub's limits of age and size.

use std::time::Duration;

use roost_model::document::{DiskSettings, RestoreGrace, WhenFull};
use roost_model::{PartitionId, Retention, SequenceNumber, Timestamp};
use roost_partition::{PartitionError, TrimEvents, retention};
use tokio::time::{Instant, sleep};

use crate::leader::Leadership;
use crate::node::metrics;

/// How often the settings and the disk space are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// With `disks.when_full = "delete"`, one part in this many of the events is deleted at a time...
const DELETION_DIVISOR: u64 = 16;
/// ...and the replicas get this long to free its space.
const DELETION_INTERVAL: Duration = Duration::from_secs(5);

/// Leader task: trims the partition's events at the configured interval, and when their retention is changed.
pub(crate) async fn enforce_retention(leadership: Leadership) {
    let interval = leadership.context.timings.retention_interval;
    let until = leadership.context.stored::<RestoreGrace>().until;
    if leadership.partition() == PartitionId(0) && leadership.now() < until {
        let hub = leadership.context.hub.label();
        tracing::info!(%hub, %until, "age-based retention is suspended during the restored hub's grace period");
    }
    let current = || Some(leadership.settings()?.configuration.retention.clone());
    let mut previous = current();
    let mut trimmed_at = Instant::now();
    loop {
        sleep(CHECK_INTERVAL).await;
        let Some(limits) = current() else { continue };
        let has_changed = previous
            .replace(limits.clone())
            .is_some_and(|old| old != limits);
        let needs_space = trimmed_at.elapsed() >= DELETION_INTERVAL.min(interval)
            && should_delete_early(&leadership);
        if !has_changed && !needs_space && trimmed_at.elapsed() < interval {
            continue;
        }
        let now = if leadership.may_drop_by_age() {
            Some(leadership.now())
        } else {
            leadership
                .fallback_clock
                .now()
                .map(|now| now.min(leadership.now()))
        };
        if let Err(error) = apply_limits(&leadership, now, &limits, needs_space).await {
            tracing::error!(%error, "cannot evaluate event retention");
        }
        trimmed_at = Instant::now();
    }
}

/// Returns whether disk space is low, `disks.when_full` is `delete`, and earlier deletions have been compacted.
fn should_delete_early(leadership: &Leadership) -> bool {
    let context = &leadership.context;
    context.hub.space().is_low
        && context.stored::<DiskSettings>().when_full == WhenFull::Delete
        && !leadership.reader().needs_compaction()
}

/// Trims by size, by age if the time is known, and further if disk space is needed.
async fn apply_limits(
    leadership: &Leadership,
    now: Option<Timestamp>,
    limits: &Retention,
    needs_space: bool,
) -> Result<(), PartitionError> {
    let reader = leadership.reader();
    let (now, age) = now.map_or((leadership.now(), Duration::MAX), |now| (now, limits.age));
    let mut target = retention::trim_point(reader, now, age, limits.partition_size.bytes())?;
    if needs_space {
        let bytes = reader.event_bytes();
        let early =
            retention::trim_point(reader, now, Duration::MAX, bytes - bytes / DELETION_DIVISOR)?;
        if early > target {
            target = early;
            let (hub, partition) = (leadership.context.hub.label(), leadership.partition());
            tracing::warn!(%hub, %partition, "deleting the oldest events early, because disks are nearly full");
            metrics::deleted_early(&leadership.context.hub);
        }
    }
    match target {
        Some(target) => trim(leadership, target).await,
        None => Ok(()),
    }
}

/// Proposes trims up to `target` in bounded steps. The log carries the offsets, so replicas do not depend on their clocks.
async fn trim(leadership: &Leadership, target: SequenceNumber) -> Result<(), PartitionError> {
    loop {
        let before = leadership.reader().trim_step(target)?;
        if let Err(refused) = leadership.propose(TrimEvents { before }).await {
            tracing::debug!(?refused, "events were not trimmed by this leader");
            return Ok(());
        }
        tracing::debug!(partition = %leadership.partition(), %before, "trimmed events");
        if before >= target {
            return Ok(());
        }
    }
}
