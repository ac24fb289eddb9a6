//! Paces the disconnects of a node that stops.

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
    begun: OnceLock<(Instant, Duration)>,
    turns: AtomicU32,
}

impl DrainPacer {
    /// Returns the delay before the next connection closes, such that all `sessions` close within `longest`.
    pub(crate) fn next_delay(&self, sessions: usize, longest: Duration) -> Duration {
        let (begin, pace) = *self.begun.get_or_init(|| {
            let sessions = u32::try_from(sessions).unwrap_or(u32::MAX);
            (Instant::now(), MAX_INTERVAL.min(longest / sessions.max(1)))
        });
        let turn = self.turns.fetch_add(1, Ordering::Relaxed);
        let at = pace.saturating_mul(turn).min(longest);
        at.saturating_sub(begin.elapsed())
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
            let turns: Vec<_> = (0..sessions)
                .map(|_| drain.next_delay(sessions, DRAIN_TIME))
                .collect();
            assert!(turns.is_sorted());
            assert_eq!(turns[sessions - 1].as_millis(), last, "{sessions}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_asks_late_need_not_wait_again() {
        let drain = DrainPacer::default();
        drain.next_delay(100, DRAIN_TIME);
        tokio::time::advance(3 * MAX_INTERVAL).await;
        assert_eq!(drain.next_delay(100, DRAIN_TIME), Duration::ZERO);
        // More calls than the initial session count, as happens when connections come and go.
        let turns = (0..10_000).map(|_| drain.next_delay(100, DRAIN_TIME));
        assert!(turns.max() <= Some(DRAIN_TIME));
    }
}
