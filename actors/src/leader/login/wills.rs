//! Publishes the wills of plain MQTT clients whose delay has passed.

use std::time::Duration;

use roost_model::Level;
use roost_partition::EntryCommand;

use crate::leader::Leadership;
use crate::wire::error::{Refused, damaged};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Duty: publishes the pending wills that are due.
pub(crate) async fn publish_wills(leadership: Leadership) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if let Err(refused) = publish_due(&leadership).await {
            tracing::debug!(?refused, "cannot publish the pending wills");
        }
    }
}

async fn publish_due(leadership: &Leadership) -> Result<(), Refused> {
    while is_due(leadership)? {
        leadership.propose(EntryCommand::PublishDueWills).await?;
    }
    Ok(())
}

fn is_due(leadership: &Leadership) -> Result<bool, Refused> {
    if leadership.context.meta.borrow().level < Level::HEALTH {
        return Ok(false);
    }
    leadership
        .reader()
        .has_due_will(leadership.now())
        .map_err(damaged)
}
