//! Pacing under a broker's quota.
//!
//! A broker stores a request that exceeds the quota, and then ignores the connection for the time that its response
//! states (KIP-219). That pause grows with the request, so requests start small and shrink after a long pause.

use std::time::Duration;

use roost_actors::sink::SinkError;
use roost_model::routing::FailureKind;
use tokio::time::{Instant, sleep_until};

/// The limits for the size of all requests of one round. Event Hubs closes the connection above 1,046,528 bytes.
const MIN_ROUND_BYTES: usize = 4 << 10;
const FIRST_ROUND_BYTES: usize = 16 << 10;
const MAX_ROUND_BYTES: usize = 900_000;
/// A longer pause is left to the route worker, and halves the requests.
const SHORT_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(600);
/// How often short pauses are reported, so that the endpoint's status shows the quota.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Quota {
    round_bytes: usize,
    /// The broker that has demanded the longest pause since the last round began, and the end of that pause.
    pause: Option<(i32, Instant)>,
    reported_at: Option<Instant>,
    /// Whether the last round was limited by `round_bytes`.
    pub(super) was_full: bool,
}

impl Quota {
    pub(super) fn new() -> Self {
        Self {
            round_bytes: FIRST_ROUND_BYTES,
            pause: None,
            reported_at: None,
            was_full: false,
        }
    }

    /// Records the throttle time of a response.
    pub(super) fn record(&mut self, broker: i32, pause: Duration) {
        let end = Instant::now() + pause.min(MAX_PAUSE);
        if !pause.is_zero() && self.pause.is_none_or(|(_, known)| known < end) {
            if pause > SHORT_PAUSE {
                self.shrink();
            }
            self.pause = Some((broker, end));
        }
    }

    /// Halves the following rounds.
    pub(super) fn shrink(&mut self) {
        self.round_bytes = (self.round_bytes / 2).max(MIN_ROUND_BYTES);
    }

    /// Waits for a short pause to end, and returns how many bytes the next round may have.
    ///
    /// # Errors
    /// Fails with [`FailureKind::Throttled`] during a long pause, and now and then during a short one.
    pub(super) async fn admit(&mut self) -> Result<usize, SinkError> {
        let Some((broker, end)) = self.pause else {
            if self.was_full {
                self.round_bytes = (self.round_bytes * 2).min(MAX_ROUND_BYTES);
            }
            return Ok(self.round_bytes);
        };
        let left = end.duration_since(Instant::now());
        let is_due = (self.reported_at).is_none_or(|at| at.elapsed() >= REPORT_INTERVAL);
        if left > SHORT_PAUSE || is_due && !left.is_zero() {
            return Err(self.report(broker, left));
        }
        sleep_until(end).await;
        self.pause = None;
        Ok(self.round_bytes)
    }

    /// Waits for a short pause to end before a batch is repeated.
    ///
    /// # Errors
    /// Fails with [`FailureKind::Throttled`] during a long pause.
    pub(super) async fn admit_repeat(&mut self) -> Result<(), SinkError> {
        if let Some((broker, end)) = self.pause {
            let left = end.duration_since(Instant::now());
            if left > SHORT_PAUSE {
                return Err(self.report(broker, left));
            }
            sleep_until(end).await;
        }
        Ok(())
    }

    fn report(&mut self, broker: i32, left: Duration) -> SinkError {
        self.reported_at = Some(Instant::now());
        let reason = format!(
            "broker {broker} pauses the hub for {} ms because a quota is exceeded; \
             raise producer_byte_rate or request_percentage for the user or the client id",
            left.as_millis()
        );
        SinkError {
            retry_after: Some(left),
            ..SinkError::new(FailureKind::Throttled, reason)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rounds_grow_while_they_are_full_and_shrink_after_a_long_pause() {
        let mut quota = Quota::new();
        assert_eq!(quota.admit().await, Ok(FIRST_ROUND_BYTES));
        quota.was_full = true;
        for _ in 0..10 {
            quota.record(1, Duration::ZERO);
            quota.admit().await.unwrap();
        }
        assert_eq!(quota.admit().await, Ok(MAX_ROUND_BYTES));

        let pause = Duration::from_secs(5);
        quota.record(1, pause);
        let failure = quota.admit().await.unwrap_err();
        assert_eq!(failure.kind, FailureKind::Throttled);
        assert_eq!(failure.retry_after, Some(pause));
        tokio::time::advance(pause).await;
        assert_eq!(quota.admit().await, Ok(MAX_ROUND_BYTES / 2));

        let paused_at = Instant::now();
        quota.record(1, SHORT_PAUSE);
        assert_eq!(quota.admit().await, Ok(MAX_ROUND_BYTES / 2));
        assert!(paused_at.elapsed() >= SHORT_PAUSE);
    }

    #[tokio::test(start_paused = true)]
    async fn a_repeat_waits_only_for_a_pause() {
        let mut quota = Quota::new();
        for pause in [Duration::ZERO, SHORT_PAUSE] {
            let paused_at = Instant::now();
            quota.record(1, pause);
            quota.admit_repeat().await.unwrap();
            assert_eq!(paused_at.elapsed().as_secs(), pause.as_secs());
        }
        quota.record(1, MAX_PAUSE);
        let failure = quota.admit_repeat().await.unwrap_err();
        assert_eq!(failure.retry_after, Some(MAX_PAUSE));
    }
}
