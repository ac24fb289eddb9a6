use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The shortest wait that is recorded. Shorter waits are harmless and too numerous to record.
pub(super) const MIN_RECORDED_WAIT: Duration = Duration::from_millis(50);

/// A period in which a device awaited an acknowledgement or could not send.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Wait {
    pub(crate) until: Instant,
    pub(crate) length: Duration,
}

impl Wait {
    /// Returns the longest wait that ended between `begin` and `end`. `waits` must be ordered by end time.
    pub(super) fn longest(waits: &[Self], begin: Instant, end: Instant) -> Duration {
        let first = waits.partition_point(|wait| wait.until < begin);
        let during = waits[first..].iter().take_while(|wait| wait.until <= end);
        during.map(|wait| wait.length).max().unwrap_or_default()
    }
}

/// Tracks a partition's write availability: periods without any acknowledgement while devices wait. A single device may
/// wait longer because of queueing.
#[derive(Debug)]
pub(crate) struct Flow {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The number of devices that await an acknowledgement.
    waiting: usize,
    /// The start of the current gap: the time of the last acknowledgement or, if later, the time at which `waiting`
    /// became nonzero.
    since: Instant,
    /// The periods without acknowledgements, ordered by end time.
    gaps: Vec<Wait>,
}

impl Default for Flow {
    fn default() -> Self {
        Self {
            state: Mutex::new(State {
                waiting: 0,
                since: Instant::now(),
                gaps: Vec::new(),
            }),
        }
    }
}

impl Flow {
    /// Records that another device awaits an acknowledgement.
    pub(super) fn record_wait(&self, now: Instant) {
        let mut state = self.state.lock();
        if state.waiting == 0 {
            state.since = now;
        }
        state.waiting += 1;
    }

    /// Records an acknowledgement. `awaits_ack` is true if the device awaits another.
    pub(super) fn acknowledged(&self, now: Instant, awaits_ack: bool) {
        let mut state = self.state.lock();
        let length = now.saturating_duration_since(state.since);
        if length >= MIN_RECORDED_WAIT {
            state.gaps.push(Wait { until: now, length });
        }
        state.since = now;
        if !awaits_ack {
            state.waiting = state.waiting.saturating_sub(1);
        }
    }

    /// Returns the longest period without acknowledgements that ended between `begin` and `end`.
    pub(crate) fn longest_gap(&self, begin: Instant, end: Instant) -> Duration {
        let state = self.state.lock();
        Wait::longest(&state.gaps, begin, end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_acknowledgement_ends_a_write_gap() {
        let flow = Flow::default();
        let begin = Instant::now();
        let at = |millis| begin + Duration::from_millis(millis);
        let longest = |from, to| flow.longest_gap(at(from), at(to)).as_millis();
        flow.record_wait(at(1000));
        flow.record_wait(at(1010));
        for millis in [1040, 1080, 1120] {
            flow.acknowledged(at(millis), true);
        }
        assert_eq!(
            longest(0, 2000),
            0,
            "one waits for long, the other does not"
        );
        flow.acknowledged(at(1420), false);
        flow.acknowledged(at(1430), false);
        flow.record_wait(at(5000));
        flow.acknowledged(at(5100), false);
        assert_eq!((longest(0, 2000), longest(2000, 6000)), (300, 100));
    }
}
