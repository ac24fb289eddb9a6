//! Retention: trims events that exceed the hub's limits of age and size.

use std::time::Duration;

use roost_model::PartitionId;
use roost_model::document::RestoreGrace;
use roost_partition::{TrimEvents, retention};

use crate::leader::Leadership;

const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Leader task: trims the partition's events at the configured interval.
pub(crate) async fn enforce_retention(leadership: Leadership) {
    let interval = leadership.context.timings.retention_interval;
    let until = leadership.context.stored::<RestoreGrace>().until;
    if leadership.partition() == PartitionId(0) && leadership.now() < until {
        let hub = leadership.context.hub.label();
        tracing::info!(%hub, %until, "age-based retention is suspended during the restored hub's grace period");
    }
    loop {
        tokio::time::sleep(interval.max(MIN_INTERVAL)).await;
        trim_events(&leadership).await;
    }
}

/// Proposes a trim if one is needed. The log carries the offset, so replicas do not depend on their clocks.
async fn trim_events(leadership: &Leadership) {
    let Some(settings) = leadership.settings() else {
        return;
    };
    let limits = &settings.configuration.retention;
    let age = if leadership.may_drop_by_age() {
        limits.age
    } else {
        Duration::MAX
    };
    let point = retention::trim_point(
        leadership.reader(),
        leadership.now(),
        age,
        limits.partition_size.bytes(),
    );
    let before = match point {
        Ok(None) => return,
        Ok(Some(before)) => before,
        Err(error) => return tracing::error!(%error, "cannot evaluate event retention"),
    };
    match leadership.propose(TrimEvents { before }).await {
        Ok(_) => tracing::debug!(partition = %leadership.partition(), %before, "trimmed events"),
        Err(refused) => tracing::debug!(?refused, "events were not trimmed by this leader"),
    }
}
