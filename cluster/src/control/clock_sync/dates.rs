//! Detects events with future timestamps, which one wrong clock could cause in an earlier release.

use std::collections::BTreeSet;
use std::time::Duration;

use humantime_serde::re::humantime::format_duration;
use roost_engine::GroupId;

use crate::clock::Clock as _;
use crate::metrics;
use crate::shared::Shared;

/// Upper bound on the skew between correct clocks.
const TOLERATED_SKEW: Duration = Duration::from_secs(10);

/// The partitions for which an error has been logged.
#[derive(Debug, Default)]
pub(super) struct FutureTimestamps {
    reported: BTreeSet<GroupId>,
}

// === impl FutureTimestamps ===

impl FutureTimestamps {
    /// Logs an error for each replica whose newest event is ahead of cluster time.
    pub(super) fn check(&mut self, shared: &Shared) {
        let now = shared.clock.now();
        let meta = shared.meta_state();
        for partition in shared.partitions() {
            let Some(hub) = meta.hub_name(partition.hub_id()) else {
                continue;
            };
            let newest = partition.reader().bounds().last_enqueued_at;
            let ahead = newest.since(now);
            let id = partition.inner.group.id;
            metrics::dated_ahead(hub, partition.id(), ahead);
            if ahead <= TOLERATED_SKEW {
                self.reported.remove(&id);
            } else if self.reported.insert(id) {
                tracing::error!(
                    "{} has events dated {} ahead; new ones get that date until then, and are kept \
                     that much longer",
                    meta.group_name(id),
                    format_duration(Duration::from_secs(ahead.as_secs()))
                );
            }
        }
    }
}
