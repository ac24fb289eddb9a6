//! The time by which retention works if an operator shortens `retention.age` while the cluster's clock is not trusted.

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

/// Counts from the partition's newest event at the time of the change, but never includes a jump of the cluster's time.
/// Every replica has one, so that it survives a change of leader.
#[derive(Debug, Default)]
pub(crate) struct FallbackClock(Mutex<Option<(Timestamp, Instant)>>);

impl FallbackClock {
    /// Returns `None` unless the clock is running.
    pub(super) fn now(&self) -> Option<Timestamp> {
        let (time, started_at) = (*self.0.lock())?;
        Some(time.saturating_add(started_at.elapsed()))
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
                *self.0.lock() = Some((newest_event_at.min(latest), Instant::now()));
            } else if self.now().is_some() && !is_needed() {
                *self.0.lock() = None;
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
