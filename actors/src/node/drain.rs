//! Paces the disconnects of a node that stops.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use tokio::time::Instant;

/// The longest pause between two disconnects: fifty reconnects a second are a small load for the
/// other nodes.
const PACE: Duration = Duration::from_millis(20);

/// Ends connections one after the other: devices that come to the other nodes all at once wait for each
/// other's handshakes, and hold up those that are there already.
#[derive(Debug, Default)]
pub(crate) struct DrainPacer {
    /// When the first one asked, and the time between two.
    begun: OnceLock<(Instant, Duration)>,
    turns: AtomicU32,
}

impl DrainPacer {
    /// How long the next connection stays. The last of `sessions` goes after `longest`, however many there are.
    pub(crate) fn next_delay(&self, sessions: usize, longest: Duration) -> Duration {
        let (begin, pace) = *self.begun.get_or_init(|| {
            let sessions = u32::try_from(sessions).unwrap_or(u32::MAX);
            (Instant::now(), PACE.min(longest / sessions.max(1)))
        });
        let turn = self.turns.fetch_add(1, Ordering::Relaxed);
        let at = pace.saturating_mul(turn).min(longest);
        at.saturating_sub(begin.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONGEST: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn a_few_go_quickly_and_many_within_the_longest_time() {
        for (sessions, last) in [(1, 0), (24, 460), (1_000, 9_990), (50_000, 9_999)] {
            let drain = DrainPacer::default();
            let turns: Vec<_> = (0..sessions)
                .map(|_| drain.next_delay(sessions, LONGEST))
                .collect();
            assert!(turns.is_sorted());
            assert_eq!(turns[sessions - 1].as_millis(), last, "{sessions}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_asks_late_need_not_wait_again() {
        let drain = DrainPacer::default();
        drain.next_delay(100, LONGEST);
        tokio::time::advance(3 * PACE).await;
        assert_eq!(drain.next_delay(100, LONGEST), Duration::ZERO);
        // more than there were sessions, as some came and went
        let turns = (0..10_000).map(|_| drain.next_delay(100, LONGEST));
        assert!(turns.max() <= Some(LONGEST));
    }
}
