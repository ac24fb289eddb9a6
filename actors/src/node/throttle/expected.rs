//! Checks the limits on connections ahead of a connect, for clients that cannot retry the connect itself.

use std::time::Duration;

use roost_model::Identity;
use tokio::time::Instant;

use super::{Context, Demand, Throttled};

/// How long a device that does not connect stays expected.
const EXPECTED_FOR: Duration = Duration::from_secs(20);
/// At most as many devices are expected as the connect rate admits in this many seconds.
const MAX_QUEUE_SECONDS: u64 = 10;

impl Context {
    /// Expects `identity` to connect, unless the limits have no room for it beside the other expected devices.
    pub(crate) fn expect_connect(&self, identity: &Identity) -> Result<(), Throttled> {
        let demand = Demand::connect(identity);
        let state = self.throttle.state.lock();
        let bucket = state.buckets[demand.class as usize].as_ref();
        let rate = bucket.map(|bucket| bucket.limit);
        let mut limits = rate.into_iter().chain(state.connections);
        drop(state);
        if !limits.any(|limit| limit.is_enforced) {
            return Ok(());
        }
        let has_session = |device: &Identity| {
            let partition = self.partition_of(device);
            partition.is_some_and(|partition| self.sessions.contains(partition, device))
        };
        let now = Instant::now();
        let mut expected = self.throttle.expected.lock();
        expected.retain(|(other, until)| now < *until && other != identity && !has_session(other));
        let others = expected.len() as u64;
        self.check_quota_beside(&demand, others)?;
        if let Some(rate) = rate.filter(|rate| others / MAX_QUEUE_SECONDS >= rate.value) {
            self.exceeded(&demand, demand.class.setting(), rate)?;
        }
        expected.push((identity.clone(), now + EXPECTED_FOR));
        Ok(())
    }
}
