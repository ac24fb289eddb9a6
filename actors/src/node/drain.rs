//! Spreads the disconnects over time while a node shuts down.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use tokio::time::Instant;

/// The longest pause between two disconnects: fifty reconnects a second are a small load for the
/// other nodes.
const MAX_INTERVAL: Duration = Duration::from_millis(20);

/// Spreads disconnects over time. Devices that all reconnect at once would queue for handshakes at the other nodes, and
/// delay the devices already there.
#[derive(Debug, Default)]
pub(crate) struct DrainPacer {
    /// When the drain began, and the interval between disconnects.
    schedule: OnceLock<(Instant, Duration)>,
    next_index: AtomicU32,
}

impl DrainPacer {
    /// Returns the delay before the next connection closes, such that all `sessions` close within `drain_time`.
    pub(crate) fn next_delay(&self, sessions: usize, drain_time: Duration) -> Duration {
        let (start, interval) = *self.schedule.get_or_init(|| {
            let sessions = u32::try_from(sessions).unwrap_or(u32::MAX);
            (
                Instant::now(),
                MAX_INTERVAL.min(drain_time / sessions.max(1)),
            )
        });
        let index = self.next_index.fetch_add(1, Ordering::Relaxed);
        let at = interval.saturating_mul(index).min(drain_time);
        at.saturating_sub(start.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DRAIN_TIME: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn few_sessions_drain_quickly_and_many_within_the_drain_time() {
        for (sessions, last) in [(1, 0), (24, 460), (1_000, 9_990), (50_000, 9_999)] {
            let drain = DrainPacer::default();
            let delays: Vec<_> = (0..sessions)
                .map(|_| drain.next_delay(sessions, DRAIN_TIME))
                .collect();
            assert!(delays.is_sorted());
            assert_eq!(delays[sessions - 1].as_millis(), last, "{sessions}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn elapsed_drain_time_is_subtracted_from_the_delay() {
        let drain = DrainPacer::default();
        drain.next_delay(100, DRAIN_TIME);
        tokio::time::advance(3 * MAX_INTERVAL).await;
        assert_eq!(drain.next_delay(100, DRAIN_TIME), Duration::ZERO);
        // More calls than the initial session count, as happens when connections come and go.
        let delays = (0..10_000).map(|_| drain.next_delay(100, DRAIN_TIME));
        assert!(delays.max() <= Some(DRAIN_TIME));
    }
}
