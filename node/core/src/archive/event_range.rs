//! The name of an object that holds events for the bases of a timeline.

use serde::{Deserialize, Serialize};

/// Consecutive events of one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EventRange {
    pub(super) partition: u16,
    pub(super) start: u64,
    /// The sequence number after the last event.
    pub end: u64,
    /// Tells apart objects with the same numbers, but of other histories or for other recipients.
    pub(super) hash: u64,
}

impl EventRange {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let mut parts = name.strip_prefix("events-")?.split('-');
        let range = Self {
            partition: parts.next()?.parse().ok()?,
            start: parts.next()?.parse().ok()?,
            end: parts.next()?.parse().ok()?,
            hash: u64::from_str_radix(parts.next()?, 16).ok()?,
        };
        (range.name() == name).then_some(range)
    }

    pub(super) fn key(&self, timeline: &str) -> String {
        format!("{timeline}/{}", self.name())
    }

    fn name(&self) -> String {
        format!(
            "events-{}-{}-{}-{:016x}",
            self.partition, self.start, self.end, self.hash
        )
    }
}
