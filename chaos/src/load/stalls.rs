use std::time::Duration;

use tokio::time::Instant;

use super::Journal;

/// A summary of each device's longest wait for an acknowledgement. Waits under 50 ms count as zero.
#[derive(Debug, Clone, Default)]
pub struct Stalls {
    pub longest: Duration,
    /// The device with the longest wait.
    pub device: String,
    /// The median over all devices.
    pub median: Duration,
}

impl Stalls {
    /// Longest wait that a device at a surviving node may see.
    pub const LIMIT: Duration = Duration::from_secs(1);

    /// Summarizes the waits that ended between `begin` and `end`.
    pub(crate) fn between(begin: Instant, end: Instant, journals: &[&Journal]) -> Self {
        let mut all: Vec<(Duration, &Journal)> = journals
            .iter()
            .map(|journal| (journal.longest_wait(begin, end), *journal))
            .collect();
        all.sort_unstable_by_key(|(stall, _)| *stall);
        let median = all
            .get(all.len() / 2)
            .map(|(stall, _)| *stall)
            .unwrap_or_default();
        all.last()
            .map_or_else(Self::default, |(longest, journal)| Self {
                longest: *longest,
                device: journal.device.to_string(),
                median,
            })
    }
}
