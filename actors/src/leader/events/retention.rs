//! Retention: trims events that exceed the hub's limits of age and size.
//!
//! An event that is older than `retention.age` stays while a route, a kept session or a kept measurement has not read
//! it. It gives way to `retention.max_age`, to a size limit, and to new events when the disks are nearly full.

use std::time::Duration;

use roost_model::document::{Ceilings, DiskSettings, RestoreGrace, WhenFull};
use roost_model::{Level, PartitionId, Retention, SequenceNumber, Timestamp};
use roost_partition::{PartitionError, TrimEvents, retention};
use tokio::time::{Instant, sleep};

use crate::leader::Leadership;
use crate::node::metrics;

/// How often the settings and the disk space are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// When disk space is needed, one part in this many of the events is deleted at a time...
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
            && leadership.context.hub.space().is_low
            && !leadership.reader().needs_compaction();
        if !has_changed && !needs_space && trimmed_at.elapsed() < interval {
            continue;
        }
        let now = if leadership.may_drop_by_age() {
            Some(leadership.now())
        } else {
            let clock = &leadership.fallback_clock;
            let may_give_way = needs_space && until <= leadership.now();
            let bound = clock.lower_bound().filter(|_| may_give_way);
            clock.now().max(bound).map(|now| now.min(leadership.now()))
        };
        let trimmed = async {
            follow_clock(&leadership).await;
            apply_limits(&leadership, now, &limits, needs_space).await?;
            trim_routes(&leadership).await
        };
        if let Err(error) = trimmed.await {
            tracing::error!(%error, "cannot evaluate event retention");
        }
        trimmed_at = Instant::now();
    }
}

/// Proposes an empty trim if the stream's time is ahead, because only a log entry sets it back.
async fn follow_clock(leadership: &Leadership) {
    let bounds = leadership.reader().bounds();
    if leadership.level() >= Level::V0_8 && bounds.last_enqueued_at.is_ahead_of(leadership.now()) {
        let before = bounds.begin;
        let _ = leadership.propose(TrimEvents { before }).await;
    }
}

/// Trims by size, by age if the time is known, and further if disk space is needed.
async fn apply_limits(
    leadership: &Leadership,
    now: Option<Timestamp>,
    limits: &Retention,
    needs_space: bool,
) -> Result<(), PartitionError> {
    let (context, reader) = (&leadership.context, leadership.reader());
    let ceilings = context.stored::<Ceilings>();
    let first_within = |age| match now {
        Some(now) => retention::first_within_age(reader, now, age),
        None => Ok(SequenceNumber::FIRST),
    };
    let expired = first_within(limits.age)?;
    let mut first = expired;
    if leadership.level() >= Level::V0_8 && expired > reader.bounds().begin {
        let unread = context.first_unread(leadership.partition()).await;
        let needed = reader
            .first_unrouted()?
            .min(unread)
            .min(leadership.first_unsummarized()?);
        let own = Some(limits.max_age).filter(|age| !age.is_zero());
        let ceiling = ceilings.get("retention.age").map(Duration::from_secs);
        let max_age = own
            .into_iter()
            .chain(ceiling)
            .min()
            .unwrap_or(Duration::MAX);
        first = expired.min(needed.max(first_within(max_age)?));
    }
    let ceiling = leadership.room_under_ceiling()?.unwrap_or(u64::MAX);
    let max_bytes = limits.size_limit(leadership.level()).min(ceiling);
    let mut target = retention::trim_point(reader, first, max_bytes)?;
    if needs_space {
        let bytes = reader.event_bytes();
        let mut early = retention::trim_point(reader, first, bytes - bytes / DELETION_DIVISOR)?;
        if context.stored::<DiskSettings>().when_full == WhenFull::Refuse {
            early = early.min(retention::trim_point(reader, expired, u64::MAX)?);
        }
        if early > target {
            target = early;
            let (hub, partition) = (context.hub.label(), leadership.partition());
            tracing::warn!(%hub, %partition, "deleting the oldest events early, because disks are nearly full");
            metrics::deleted_early(&context.hub);
        }
    }
    match target {
        Some(target) => trim(leadership, target).await,
        None => Ok(()),
    }
}

/// Deletes the former routes and twins that no route worker needs any more.
async fn trim_routes(leadership: &Leadership) -> Result<(), PartitionError> {
    if let Some(trim) = leadership.reader().unneeded_routes()? {
        while matches!(leadership.propose(trim.clone()).await, Ok(true)) {}
    }
    Ok(())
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
