//! The time by which retention works while the cluster's clock is not trusted, if an operator shortens `retention.age` or
//! disk space is needed.

use std::convert::Infallible;
use std::time::Duration;

use parking_lot::Mutex;
use roost_cluster::PartitionHandle;
use roost_model::Timestamp;
use roost_model::document::SiteRole;
use tokio::time::{Instant, sleep};

use crate::node::Context;

/// How often a running clock checks whether the cluster's is trusted again.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A time, and the instant from which it advances.
type Origin = Mutex<Option<(Timestamp, Instant)>>;

/// Never includes a jump of the cluster's time. Every replica has one, so that it survives a change of leader.
#[derive(Debug, Default)]
pub(crate) struct FallbackClock {
    /// The partition's newest event when the age was shortened.
    shortened: Origin,
    /// The last trusted time, or else the partition's newest event when the replica started.
    known: Origin,
}

impl FallbackClock {
    /// Returns `None` unless the age was shortened.
    pub(super) fn now(&self) -> Option<Timestamp> {
        advanced(&self.shortened)
    }

    /// Returns a time that has passed, however wrong the cluster's clock is.
    pub(super) fn lower_bound(&self) -> Option<Timestamp> {
        advanced(&self.known)
    }

    /// Starts the clock whenever the age is shortened at the primary site, and stops it once the cluster's is trusted.
    pub(crate) async fn follow(&self, context: &Context, handle: &PartitionHandle) -> Infallible {
        let mut meta = context.meta.clone();
        let mut previous = None;
        let mut before_jump = (Timestamp::default(), Instant::now());
        loop {
            meta.mark_unchanged();
            let newest_event_at = handle.reader().bounds().last_enqueued_at;
            let now = context.cluster.clock().now();
            if previous.is_none() || context.cluster.may_drop_by_age() {
                before_jump = (now.max(newest_event_at), Instant::now());
            }
            let is_trusted = context.cluster.may_drop_by_age();
            if is_trusted || self.lower_bound().is_none() {
                let is_known = is_trusted || newest_event_at.is_never();
                let time = if is_known { now } else { newest_event_at };
                *self.known.lock() = Some((time, Instant::now()));
            }
            // A shortening that precedes this node's start may have been made while the clock was trusted.
            let settings = context
                .settings()
                .filter(|_| context.cluster.has_caught_up());
            let age = settings.map(|settings| settings.configuration.retention.age);
            let is_shortened = age.is_some() && age < previous;
            previous = age;
            let is_needed =
                || !context.may_drop_by_age() && context.hub.site_role() == SiteRole::Primary;
            if is_shortened && is_needed() {
                let (hub, partition) = (context.hub.label(), handle.id());
                tracing::info!(%hub, %partition, "the shorter retention.age counts from the newest event");
                // A node that was cut off learns of a shortening late, when new events may have a wrong time.
                let latest = before_jump.0.saturating_add(before_jump.1.elapsed());
                *self.shortened.lock() = Some((newest_event_at.min(latest), Instant::now()));
            } else if self.now().is_some() && !is_needed() {
                *self.shortened.lock() = None;
            }
            tokio::select! {
                biased;
                Ok(()) = meta.changed() => {}
                () = sleep(CHECK_INTERVAL), if self.now().is_some() => {}
                else => std::future::pending().await,
            }
        }
    }
}

fn advanced(origin: &Origin) -> Option<Timestamp> {
    let (time, started_at) = (*origin.lock())?;
    Some(time.saturating_add(started_at.elapsed()))
}
