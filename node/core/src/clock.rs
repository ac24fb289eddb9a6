//! The time of day for the commands: token expiry and certificate validity. A node's own time comes
//! from the cluster's clock.

use std::time::Duration;

use roost_cluster::{Clock, SystemClock};
use roost_model::Timestamp;

/// Returns the current time plus `delay`.
pub fn after(delay: Duration) -> Timestamp {
    Timestamp(
        SystemClock
            .now()
            .0
            .saturating_add(u64::try_from(delay.as_millis()).unwrap_or(u64::MAX)),
    )
}

/// Formats a time without fractions of a second: `2026-03-01T08:15:00Z`.
pub fn to_the_second(at: Timestamp) -> String {
    let exact = at.to_iso();
    format!("{}Z", exact.split(['.', 'Z']).next().unwrap_or_default())
}
