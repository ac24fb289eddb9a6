//! The estimate of another node's clocks.

use std::collections::VecDeque;
use std::time::Duration;

use roost_model::Incarnation;

use super::reading::Reading;
use crate::time::millis;

/// Number of recent samples kept. The one with the shortest round trip is used.
const MAX_SAMPLES: usize = 8;
/// Older readings are stale.
const MAX_READING_AGE: Duration = Duration::from_secs(3);
/// Milliseconds by which two uptimes may drift apart over the samples that are kept.
const MAX_DRIFT_MS: i64 = 20;

/// A peer's clocks, relative to this machine's uptime.
#[derive(Debug)]
pub(super) struct PeerClock {
    incarnation: Incarnation,
    samples: VecDeque<Sample>,
    /// The peer's last reported wall clock minus its uptime, in milliseconds.
    wall: i64,
    updated_at: Duration,
}

/// One sample of the offset between the two machines' uptimes.
#[derive(Debug, Clone, Copy)]
struct Sample {
    /// Milliseconds by which the peer's uptime is ahead.
    ahead: i64,
    /// Maximum error of `ahead`, in milliseconds.
    error: i64,
}

// === impl PeerClock ===

impl PeerClock {
    pub(super) fn new(incarnation: Incarnation) -> PeerClock {
        PeerClock {
            incarnation,
            samples: VecDeque::with_capacity(MAX_SAMPLES),
            wall: 0,
            updated_at: Duration::ZERO,
        }
    }

    /// Records a reading. `sent_at` and `received_at` are the local uptimes of the request and the response.
    pub(super) fn record(
        &mut self,
        incarnation: Incarnation,
        reading: &Reading,
        sent_at: Duration,
        received_at: Duration,
    ) {
        let sent_at = millis(sent_at) as i64;
        let received_at = millis(received_at) as i64;
        let sample = Sample {
            ahead: millis(reading.uptime) as i64 - (sent_at + received_at) / 2,
            error: (received_at - sent_at) / 2 + 1,
        };
        // Samples disagree if either machine rebooted or its uptime stopped, as in a paused virtual machine.
        let is_consistent = |before: &Sample| {
            (before.ahead - sample.ahead).abs() <= before.error + sample.error + MAX_DRIFT_MS
        };
        if incarnation != self.incarnation || !self.samples.iter().all(is_consistent) {
            self.samples.clear();
        }
        if self.samples.len() == MAX_SAMPLES {
            self.samples.pop_front();
        }
        self.incarnation = incarnation;
        self.samples.push_back(sample);
        self.wall = reading.wall.as_millis() as i64 - millis(reading.uptime) as i64;
        self.updated_at = Duration::from_millis(received_at as u64);
    }

    /// The offset of the peer's uptime from this machine's.
    pub(super) fn ahead(&self) -> i64 {
        let fastest = self.samples.iter().min_by_key(|sample| sample.error);
        fastest.map_or(0, |sample| sample.ahead)
    }

    /// Returns the peer's wall clock minus *this* machine's uptime, or `None` without a recent reading.
    pub(super) fn offset(&self, now: Duration) -> Option<i64> {
        let fresh =
            now.saturating_sub(self.updated_at) <= MAX_READING_AGE && !self.samples.is_empty();
        fresh.then(|| self.wall + self.ahead())
    }
}

#[cfg(test)]
mod tests {
    use roost_model::Timestamp;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn reading(uptime: u64, wall: u64) -> Reading {
        Reading {
            uptime: Duration::from_millis(uptime),
            wall: Timestamp(wall),
            agreed: None,
            expiry_suspended_for: Duration::ZERO,
        }
    }

    fn add_reading(clock: &mut PeerClock, reading: &Reading, sent_at: u64, received_at: u64) {
        let at = Duration::from_millis;
        clock.record(Incarnation(1), reading, at(sent_at), at(received_at));
    }

    #[test]
    fn the_fastest_round_trip_determines_the_offset() {
        let mut clock = PeerClock::new(Incarnation(1));
        // Both machines were started at the same moment, and the peer's wall clock began at a million.
        add_reading(&mut clock, &reading(1_090, 1_001_090), 1_000, 1_100);
        add_reading(&mut clock, &reading(2_001, 1_002_001), 2_000, 2_002);
        add_reading(&mut clock, &reading(3_010, 1_003_010), 3_000, 3_200);
        assert_eq!(clock.offset(4 * SECOND), Some(1_000_000));
        assert_eq!(clock.offset(7 * SECOND), None, "the reading is stale");
    }

    #[test]
    fn a_clock_step_shows_in_the_next_reading() {
        let mut clock = PeerClock::new(Incarnation(1));
        add_reading(&mut clock, &reading(1_000, 5_000), 999, 1_001);
        add_reading(&mut clock, &reading(2_000, 86_400_000), 1_999, 2_001);
        assert_eq!(clock.offset(2 * SECOND), Some(86_400_000 - 2_000));
    }

    #[test]
    fn a_paused_uptime_invalidates_older_samples() {
        let mut clock = PeerClock::new(Incarnation(1));
        add_reading(&mut clock, &reading(1_000, 1_000), 999, 1_001);
        // The peer's virtual machine was paused for an hour.
        let hour = 3_600_000;
        add_reading(
            &mut clock,
            &reading(2_000, 2_000),
            hour + 1_900,
            hour + 2_100,
        );
        let now = Duration::from_millis(hour + 2_000);
        assert_eq!(clock.offset(now), Some(-(hour as i64)));
    }
}
