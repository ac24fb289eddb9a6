use std::time::{Duration, SystemTime, UNIX_EPOCH};

use roost_model::Timestamp;

/// Returns this machine's wall-clock time, which is needed to set the expiry of tokens.
#[expect(
    clippy::disallowed_methods,
    reason = "a client on the outside has no cluster clock"
)]
pub fn now() -> Timestamp {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Returns the current time plus `duration`.
pub fn from_now(duration: Duration) -> Timestamp {
    now().saturating_add(duration)
}
