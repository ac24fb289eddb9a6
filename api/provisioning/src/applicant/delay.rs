//! The time for which the hub keeps a device waiting, which does not count against the device's token.

use std::pin::pin;
use std::time::Duration;

use futures::FutureExt as _;
use parking_lot::Mutex;
use roost_edge::Edge;
use roost_model::throttle::OperationClass;
use roost_model::{DeviceId, Identity, Timestamp};

use crate::error::Error;

/// How long a registration waits for the hub's rate limit. It ends before the Python SDK's response timeout of 30 s.
///
/// An immediate refusal can become a 401: IoT Edge's identity service repeats the request a minute later, with a token
/// that lasted 30 s.
const MAX_THROTTLE_WAIT: Duration = Duration::from_secs(20);
/// The longest time by which earlier requests of a connection extend its token.
const MAX_EXTENSION: Duration = Duration::from_secs(60);

/// The time that the hub took for a device's earlier requests. A connection presents its token only once, and must be
/// able to poll for a registration that waited.
#[derive(Debug, Default)]
pub(super) struct Delay(Mutex<Duration>);

impl Delay {
    pub(super) fn add(&self, elapsed: Duration) {
        let mut total = self.0.lock();
        *total = total.saturating_add(elapsed).min(MAX_EXTENSION);
    }

    /// Returns the time at which the token must have been valid, for a request that arrives at `now`.
    pub(super) fn token_time(&self, now: Timestamp) -> Timestamp {
        now.saturating_sub(*self.0.lock())
    }
}

/// Counts a registration against the hub's connection rate limit, and returns whether it had to wait.
pub(crate) async fn wait_for_rate_limit(edge: &Edge, device: &DeviceId) -> Result<bool, Error> {
    let client = edge.client();
    let identity = Identity::from(device.clone());
    let mut admitted =
        pin!(client.wait_for_device_rate(OperationClass::Connect, &identity, MAX_THROTTLE_WAIT));
    if let Some(result) = admitted.as_mut().now_or_never() {
        result?;
        return Ok(false);
    }
    admitted.await?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hubs_delays_extend_a_token_up_to_a_limit() {
        let now = Timestamp(1_000_000);
        let delay = Delay::default();
        assert_eq!(delay.token_time(now), now);
        delay.add(MAX_THROTTLE_WAIT);
        assert_eq!(now.since(delay.token_time(now)), MAX_THROTTLE_WAIT);
        delay.add(MAX_EXTENSION);
        assert_eq!(now.since(delay.token_time(now)), MAX_EXTENSION);
    }
}
