//! The entry that lists where the stream's time was set back. Stored from level 11.
//!
//! Events keep their timestamps, so those decrease at a step. A search by time needs an order, and gets it by moving the
//! events of the wrong clock to the time of the step:
//!
//! | the clock was | the events | count as enqueued |
//! |---|---|---|
//! | ahead, and was corrected | before the step | no later than `to` |
//! | right, and fell behind | after the step | no earlier than `from` |

use std::ops::RangeInclusive;

use bincode::{Decode, Encode};
use roost_model::kv::{Key, Keyspace};
use roost_model::{SequenceNumber, Timestamp};

/// With this many steps among the retained events, the stream's time waits for the clock instead.
const MAX_STEPS: usize = 64;

/// A partition's steps, the oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ClockSteps(Vec<Step>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
struct Step {
    /// The first event after the step.
    sequence: SequenceNumber,
    from: Timestamp,
    to: Timestamp,
    /// Whether `to` has turned out to be the wrong time.
    was_behind: bool,
}

impl ClockSteps {
    pub(crate) fn key() -> Key {
        Key::new(Keyspace::Partition, "clock steps")
    }

    /// Moves the time of the stream with these `events` from `last` towards `now`, and returns its new time.
    pub(crate) fn follow(
        &mut self,
        events: RangeInclusive<SequenceNumber>,
        last: Timestamp,
        now: Timestamp,
    ) -> Timestamp {
        if last.is_ahead_of(now) {
            self.0.retain(|step| step.sequence > *events.start());
            if self.0.len() >= MAX_STEPS {
                return last;
            }
            self.0.push(Step {
                sequence: *events.end(),
                from: last,
                to: now,
                was_behind: false,
            });
            return now;
        }
        // A clock that was behind returns in one leap. A corrected one reaches the wrong dates gradually.
        let mut time = last;
        for step in self.0.iter_mut().filter(|step| last < step.from) {
            if step.from <= now && now.since(last) >= step.from.since(step.to) / 2 {
                step.was_behind = true;
                time = time.max(step.from);
            }
        }
        time
    }

    /// Takes every date up to `now` as right, so that no event seems older than it may be.
    pub(crate) fn trust_until(&mut self, now: Timestamp) {
        for step in &mut self.0 {
            step.was_behind |= step.from <= now;
        }
    }

    /// Returns the time by which an event is searched. It never decreases from one event to the next.
    pub(crate) fn ordered_time(&self, event: SequenceNumber, enqueued_at: Timestamp) -> Timestamp {
        let (earlier, later) = self
            .0
            .split_at(self.0.partition_point(|step| step.sequence <= event));
        let floor = earlier.iter().fold(Timestamp::NEVER, |floor, step| {
            if step.was_behind {
                floor.max(step.from)
            } else {
                floor.min(step.to)
            }
        });
        let corrections = later.iter().filter(|step| !step.was_behind);
        corrections.fold(enqueued_at.max(floor), |time, step| time.min(step.to))
    }
}
