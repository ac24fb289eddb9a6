//! Spreads the disconnects over time while a node shuts down or is drained.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The longest pause between two disconnects: fifty reconnects a second are a small load for the
/// other nodes.
const MAX_INTERVAL: Duration = Duration::from_millis(20);

/// Spreads disconnects over time. Devices that all reconnect at once would queue for handshakes at the other nodes, and
/// delay the devices already there.
#[derive(Debug, Default)]
pub(crate) struct DrainPacer(Mutex<Option<Schedule>>);

#[derive(Debug)]
struct Schedule {
    start: Instant,
    /// The pause between two disconnects.
    interval: Duration,
    next_index: u32,
}

impl DrainPacer {
    /// Returns the delay before the next connection closes, such that all `sessions` close within `drain_time`. A call
    /// after that time begins the next drain.
    pub(crate) fn next_delay(&self, sessions: usize, drain_time: Duration) -> Duration {
        let mut schedule = self.0.lock();
        schedule.take_if(|schedule| schedule.start.elapsed() > drain_time);
        let schedule = schedule.get_or_insert_with(|| {
            let sessions = u32::try_from(sessions).unwrap_or(u32::MAX);
            Schedule {
                start: Instant::now(),
                interval: MAX_INTERVAL.min(drain_time / sessions.max(1)),
                next_index: 0,
            }
        });
        let at = schedule.interval.saturating_mul(schedule.next_index);
        schedule.next_index = schedule.next_index.saturating_add(1);
        at.min(drain_time).saturating_sub(schedule.start.elapsed())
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

    #[tokio::test(start_paused = true)]
    async fn a_later_drain_is_paced_like_the_first() {
        let drain = DrainPacer::default();
        for _ in 0..2 {
            let delays = [0; 2].map(|_| drain.next_delay(2, DRAIN_TIME));
            assert_eq!(delays, [Duration::ZERO, MAX_INTERVAL]);
            tokio::time::advance(2 * DRAIN_TIME).await;
        }
    }
}
