use std::time::Duration;

use tokio::time::Instant;

use super::Journal;

/// How long devices waited for acknowledgements: the longest wait of each. Less than 50 ms counts as none.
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

    /// The waits that ended between two moments.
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
