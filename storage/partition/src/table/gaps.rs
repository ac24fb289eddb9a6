//! The entry that lists the sequence numbers skipped by forks. Stored from level 9.
//!
//! The stream itself keeps a gap only as long as the event before it. This entry tells a reader whose position is
//! before the beginning of the stream whether it has lost any events.

use std::ops::Range;

use bincode::{Decode, Encode};
use roost_model::SequenceNumber;
use roost_model::kv::{Key, Keyspace};

const MAX_GAPS: usize = 32;

/// A partition's latest gaps, the oldest first.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct Gaps(Vec<Range<SequenceNumber>>);

impl Gaps {
    pub fn key() -> Key {
        Key::new(Keyspace::Partition, "gaps")
    }

    /// Returns the skipped ranges, which are disjoint and ascending.
    pub fn ranges(&self) -> &[Range<SequenceNumber>] {
        &self.0
    }

    /// Returns whether all numbers in `range` were skipped.
    pub fn contains(&self, range: &Range<SequenceNumber>) -> bool {
        self.0
            .iter()
            .any(|gap| gap.start <= range.start && range.end <= gap.end)
    }

    /// Returns how many numbers in `range` were not skipped.
    pub fn count_events(&self, range: Range<SequenceNumber>) -> u64 {
        let length =
            |start: SequenceNumber, end: SequenceNumber| end.get().saturating_sub(start.get());
        let overlaps = self
            .0
            .iter()
            .map(|gap| length(gap.start.max(range.start), gap.end.min(range.end)));
        length(range.start, range.end).saturating_sub(overlaps.sum())
    }

    /// Returns whether any number before `end` has had an event.
    pub fn has_events_before(&self, end: SequenceNumber) -> bool {
        self.count_events(SequenceNumber::FIRST..end) > 0
    }

    /// Returns the number that lies `count` events before `end`, or 0 if there is none.
    pub fn rewind(&self, end: SequenceNumber, count: u64) -> SequenceNumber {
        let mut start = end.get().saturating_sub(count);
        for gap in self.0.iter().rev().filter(|gap| gap.start < end) {
            let gap_end = gap.end.min(end).get();
            if start < gap_end {
                start = start.saturating_sub(gap_end.saturating_sub(gap.start.get()));
            }
        }
        SequenceNumber(start)
    }

    /// Adds gaps in any order, and joins those that overlap.
    pub fn merge(&mut self, more: &[Range<SequenceNumber>]) {
        let mut all = [&std::mem::take(&mut self.0), more].concat();
        all.sort_unstable_by_key(|gap| gap.start);
        for gap in all {
            match self.0.last_mut() {
                Some(last) if gap.start <= last.end => last.end = last.end.max(gap.end),
                _ => self.0.push(gap),
            }
        }
    }

    /// Appends a gap, or extends the last one if no event lies between them.
    pub(crate) fn push(&mut self, gap: Range<SequenceNumber>) {
        match self.0.last_mut() {
            Some(last) if last.end == gap.start => last.end = gap.end,
            _ => self.0.push(gap),
        }
        if self.0.len() > MAX_GAPS {
            self.0.remove(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_gaps_are_merged() {
        let range = |range: Range<u64>| SequenceNumber(range.start)..SequenceNumber(range.end);
        let mut gaps = Gaps::default();
        gaps.merge(&[50..60, 10..30, 2..5].map(range));
        gaps.merge(&[20..30, 40..70, 80..90].map(range));
        assert_eq!(gaps.ranges(), [2..5, 10..30, 40..70, 80..90].map(range));
        assert_eq!(gaps.count_events(range(0..100)), 37);
    }

    #[test]
    fn counting_and_rewinding_pass_over_gaps() {
        let gaps =
            Gaps(Vec::from([(3, 10), (12, 20)].map(|(start, end)| {
                SequenceNumber(start)..SequenceNumber(end)
            })));
        let events = [0, 1, 2, 10, 11, 20, 21].map(SequenceNumber);
        for end in (0..=22).map(SequenceNumber) {
            for (count, &start) in (1..).zip(events.iter().rev().filter(|event| **event < end)) {
                assert_eq!(gaps.rewind(end, count), start);
                assert_eq!(gaps.count_events(start..end), count);
                assert_eq!(gaps.count_events(end..start), 0);
            }
            assert_eq!(gaps.rewind(end, 0), end);
            assert_eq!(gaps.rewind(end, 8), SequenceNumber(0));
        }
    }
}
