//! The estimate of another node's clocks.

use std::collections::VecDeque;
use std::time::Duration;

use roost_model::Incarnation;

use super::reading::Reading;
use crate::time::millis;

/// Number of recent samples kept. The one with the shortest round trip is used.
const ROUNDS: usize = 8;
/// Older readings are stale.
const MAX_ANSWER_AGE: Duration = Duration::from_secs(3);
/// Milliseconds by which two uptimes may drift apart over the rounds that are kept.
const DRIFT: i64 = 20;

/// A peer's clocks, relative to this machine's uptime.
#[derive(Debug)]
pub(super) struct PeerClock {
    incarnation: Incarnation,
    rounds: VecDeque<Round>,
    /// The peer's last reported wall clock minus its uptime, in milliseconds.
    wall: i64,
    heard_at: Duration,
}

/// One sample of the offset between the two machines' uptimes.
#[derive(Debug, Clone, Copy)]
struct Round {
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
            rounds: VecDeque::with_capacity(ROUNDS),
            wall: 0,
            heard_at: Duration::ZERO,
        }
    }

    /// Records a reading. `asked` and `answered` are the local uptimes of the request and the response.
    pub(super) fn note(
        &mut self,
        incarnation: Incarnation,
        reading: &Reading,
        asked: Duration,
        answered: Duration,
    ) {
        let asked = millis(asked) as i64;
        let answered = millis(answered) as i64;
        let round = Round {
            ahead: millis(reading.uptime) as i64 - (asked + answered) / 2,
            error: (answered - asked) / 2 + 1,
        };
        // Samples disagree if either machine rebooted or its uptime stopped, as in a paused virtual machine.
        let fits = |before: &Round| {
            (before.ahead - round.ahead).abs() <= before.error + round.error + DRIFT
        };
        if incarnation != self.incarnation || !self.rounds.iter().all(fits) {
            self.rounds.clear();
        }
        if self.rounds.len() == ROUNDS {
            self.rounds.pop_front();
        }
        self.incarnation = incarnation;
        self.rounds.push_back(round);
        self.wall = reading.wall.as_millis() as i64 - millis(reading.uptime) as i64;
        self.heard_at = Duration::from_millis(answered as u64);
    }

    /// The offset of the peer's uptime from this machine's.
    pub(super) fn ahead(&self) -> i64 {
        let fastest = self.rounds.iter().min_by_key(|round| round.error);
        fastest.map_or(0, |round| round.ahead)
    }

    /// Returns the peer's wall clock minus *this* machine's uptime, or `None` without a recent reading.
    pub(super) fn offset(&self, now: Duration) -> Option<i64> {
        let fresh = now.saturating_sub(self.heard_at) <= MAX_ANSWER_AGE && !self.rounds.is_empty();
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
            unsettled_for: Duration::ZERO,
        }
    }

    fn heard(clock: &mut PeerClock, reading: &Reading, asked: u64, answered: u64) {
        let at = Duration::from_millis;
        clock.note(Incarnation(1), reading, at(asked), at(answered));
    }

    #[test]
    fn the_fastest_round_trip_determines_the_offset() {
        let mut clock = PeerClock::new(Incarnation(1));
        // Both machines were started at the same moment, and the peer's wall clock began at a million.
        heard(&mut clock, &reading(1_090, 1_001_090), 1_000, 1_100);
        heard(&mut clock, &reading(2_001, 1_002_001), 2_000, 2_002);
        heard(&mut clock, &reading(3_010, 1_003_010), 3_000, 3_200);
        assert_eq!(clock.offset(4 * SECOND), Some(1_000_000));
        assert_eq!(clock.offset(7 * SECOND), None, "that was too long ago");
    }

    #[test]
    fn a_clock_that_is_set_is_seen_with_the_next_answer() {
        let mut clock = PeerClock::new(Incarnation(1));
        heard(&mut clock, &reading(1_000, 5_000), 999, 1_001);
        heard(&mut clock, &reading(2_000, 86_400_000), 1_999, 2_001);
        assert_eq!(clock.offset(2 * SECOND), Some(86_400_000 - 2_000));
    }

    #[test]
    fn a_paused_uptime_invalidates_older_samples() {
        let mut clock = PeerClock::new(Incarnation(1));
        heard(&mut clock, &reading(1_000, 1_000), 999, 1_001);
        // The peer's virtual machine was paused for an hour.
        let hour = 3_600_000;
        heard(
            &mut clock,
            &reading(2_000, 2_000),
            hour + 1_900,
            hour + 2_100,
        );
        let now = Duration::from_millis(hour + 2_000);
        assert_eq!(clock.offset(now), Some(-(hour as i64)));
    }
}
