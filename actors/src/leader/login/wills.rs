//! Publishes the wills of plain MQTT clients whose delay has passed.

use std::time::Duration;

use roost_model::Timestamp;
use roost_partition::operation::PublishDueWills;

use crate::leader::Leadership;
use crate::wire::error::{Refused, storage_error};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The overlap between consecutive polls. Further back the index has mostly deleted rows, which are slow to skip
/// until they are compacted.
const LOOK_BACK: Duration = Duration::from_secs(10);
/// One in this many polls reads the whole index, for wills that were applied more than [`LOOK_BACK`] after their time.
const POLLS_PER_FULL_SCAN: usize = 120;

/// Leader task: publishes the pending wills that are due.
pub(crate) async fn publish_wills(leadership: Leadership) {
    loop {
        let mut since = Timestamp::NEVER;
        for _ in 0..POLLS_PER_FULL_SCAN {
            tokio::time::sleep(POLL_INTERVAL).await;
            let now = leadership.now();
            match publish_due(&leadership, since).await {
                Ok(()) => since = now.saturating_sub(LOOK_BACK),
                Err(refused) => tracing::debug!(?refused, "cannot publish the pending wills"),
            }
        }
    }
}

async fn publish_due(leadership: &Leadership, since: Timestamp) -> Result<(), Refused> {
    while is_due(leadership, since)? {
        leadership.propose(PublishDueWills).await?;
    }
    Ok(())
}

fn is_due(leadership: &Leadership, since: Timestamp) -> Result<bool, Refused> {
    leadership
        .reader()
        .has_due_will(since, leadership.now())
        .map_err(storage_error)
}
