//! Delays the end of a hub's move until continuous backups have read the entries that only the old replicas have.

use std::time::Duration;

use tokio::time::Instant;

use crate::hub::Hub;

/// A cluster moves one hub at a time, so one hub's subscriber must not delay a move indefinitely.
const MAX_MOVE_WAIT: Duration = Duration::from_secs(600);

/// The progress of one move's wait.
#[derive(Debug, Default)]
pub(crate) struct MoveWait {
    started: Option<Instant>,
    /// The end of each partition's log when the wait began.
    ends: Vec<u64>,
}

impl MoveWait {
    /// Returns whether all slots have passed the entries that existed at the first call, or the wait has timed out.
    pub(crate) async fn is_over(&mut self, hub: &Hub) -> bool {
        let Ok(partitions) = hub.read_slots().await else {
            return false;
        };
        if self.started.is_none() {
            self.ends = partitions.iter().map(|state| state.applied).collect();
        }
        let mut pairs = partitions.iter().zip(&self.ends);
        if pairs.all(|(state, end)| state.slots.lowest_index().is_none_or(|index| index >= *end)) {
            return true;
        }
        let started = self.started.get_or_insert_with(|| {
            tracing::info!(
                hub = hub.label(),
                "the move waits for the hub's backup slots"
            );
            Instant::now()
        });
        started.elapsed() >= MAX_MOVE_WAIT
    }
}
