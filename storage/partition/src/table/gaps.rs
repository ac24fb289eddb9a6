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
#[derive(Debug, Default, Encode, Decode)]
pub struct Gaps(Vec<Range<SequenceNumber>>);

impl Gaps {
    pub fn key() -> Key {
        Key::new(Keyspace::Partition, "gaps")
    }

    /// Returns whether all numbers in `range` were skipped.
    pub fn contains(&self, range: &Range<SequenceNumber>) -> bool {
        self.0
            .iter()
            .any(|gap| gap.start <= range.start && range.end <= gap.end)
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
