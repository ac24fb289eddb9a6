//! Failure handling of a route worker: records the failure, logs it and backs off.

use std::time::Duration;

use roost_model::exponential_backoff;
use roost_model::routing::{Failure, FailureKind};
use tokio::time::sleep;

use super::forward::MAX_PROBES;
use super::worker::{LogKind, RouteWorker};

/// The initial and maximum delay of the exponential backoff.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// The backoff for an endpoint that throttles but has accepted a message within [`THROTTLING_GRACE`]. Such an endpoint
/// does not count as failing.
const THROTTLED_BACKOFF: (Duration, Duration) =
    (Duration::from_millis(100), Duration::from_secs(2));
const THROTTLING_GRACE: Duration = Duration::from_secs(30);
/// The longest backoff that an endpoint may ask for.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3600);

impl RouteWorker {
    pub(super) async fn back_off(&mut self, mut failure: Failure) {
        let now = self.leadership.now();
        let is_backpressure = failure.kind == FailureKind::Throttled
            && failure.retry_after < Some(THROTTLING_GRACE)
            && now.since(self.inspect(|record| record.last_success_at)) < THROTTLING_GRACE;
        if !is_backpressure || self.destination.kind.writes_files() {
            self.discard_sink();
        }
        failure.reason = self.destination.endpoint.redact(&failure.reason);
        let range = if is_backpressure {
            THROTTLED_BACKOFF
        } else {
            BACKOFF
        };
        let backoff = backoff(
            range,
            self.failures,
            self.destination.partition.get(),
            failure.retry_after,
        );
        self.metrics.failures.increment(1);
        if !is_backpressure && self.may_log(LogKind::Failure) {
            let reason = &failure.reason;
            self.record_operation("endpointUnhealthy", Some(reason));
            tracing::warn!(reason, "the endpoint is failing; its messages stay queued");
        }
        // A new message ends the backoff early: it may prove the endpoint healthy, and must not wait for refused ones.
        let probed_to = self
            .probe
            .filter(|probe| probe.refusals < MAX_PROBES && failure.retry_after.is_none());
        let appended = probed_to.map(|probe| self.wait_for_append(probe.probed_to));
        self.update(|record| {
            record.note_failure(failure, now);
            record.failing_since = record.failing_since.filter(|_| !is_backpressure);
        });
        self.update_metrics();
        let new_message = async {
            sleep(BACKOFF.0).await;
            match appended {
                Some(appended) => appended.await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = sleep(backoff) => self.failures += 1,
            () = new_message => {}
            () = self.control.wake.notified() => {}
        }
    }
}

/// Returns the next delay. It is up to 25 % shorter depending on the partition, so that workers do not retry together.
fn backoff(
    (first, last): (Duration, Duration),
    earlier_failures: u32,
    partition: u16,
    retry_after: Option<Duration>,
) -> Duration {
    let base = exponential_backoff(first, last, earlier_failures);
    let jittered = base * u32::from(32 - partition % 8) / 32;
    jittered.max(retry_after.unwrap_or_default().min(MAX_RETRY_AFTER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backoff_doubles_up_to_a_minute_unless_the_endpoint_asks_for_more() {
        let seconds = |failures, retry_after: Option<u64>| {
            backoff(BACKOFF, failures, 0, retry_after.map(Duration::from_secs)).as_secs()
        };
        assert_eq!(
            [0, 1, 5, 6, 999].map(|count| seconds(count, None)),
            [1, 2, 32, 60, 60]
        );
        assert_eq!(
            [0, 90, u64::MAX].map(|retry_after| seconds(1, Some(retry_after))),
            [2, 90, 3600]
        );
        assert_eq!(backoff(BACKOFF, 6, 4, None), Duration::from_millis(52_500));
    }
}
