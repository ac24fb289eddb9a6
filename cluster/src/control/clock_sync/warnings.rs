//! Rate-limited warnings about clock skew.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_model::{NodeId, duration};

/// Milliseconds by which a clock may be off without a warning. A leap second does not exceed it.
const TOLERATED_SKEW_MS: u64 = 1_000;
/// A larger skew is logged as an error: other systems refuse tokens at this offset.
const SERIOUS_SKEW_MS: u64 = 10_000;
/// How long a clock must be skewed before the first warning.
const WARNING_DELAY: Duration = Duration::from_secs(30);
const WARNING_REPEAT_INTERVAL: Duration = Duration::from_secs(600);

/// Tracks the skewed clocks.
#[derive(Debug, Default)]
pub(super) struct ClockSkewWarnings {
    skewed: BTreeMap<NodeId, Skew>,
}

#[derive(Debug)]
struct Skew {
    since: Duration,
    warned_at: Option<Duration>,
}

/// A log message about a clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Warning {
    Skewed,
    Recovered,
}

// === impl ClockSkewWarnings ===

impl ClockSkewWarnings {
    /// Records each node's clock offset and logs the warnings that are due.
    pub(super) fn observe(&mut self, offsets: &BTreeMap<NodeId, i64>, now: Duration) {
        self.skewed.retain(|node, _| offsets.contains_key(node));
        for (node, offset) in offsets {
            match self.next_warning(*node, *offset, now) {
                Some(Warning::Skewed) => warn(*node, *offset),
                Some(Warning::Recovered) => {
                    tracing::info!(%node, "the node's clock is in sync again")
                }
                None => {}
            }
        }
    }

    fn next_warning(&mut self, node: NodeId, offset: i64, now: Duration) -> Option<Warning> {
        if offset.unsigned_abs() <= TOLERATED_SKEW_MS {
            let ended = self.skewed.remove(&node)?;
            return ended.warned_at.map(|_| Warning::Recovered);
        }
        let skew = self.skewed.entry(node).or_insert(Skew {
            since: now,
            warned_at: None,
        });
        let due = match skew.warned_at {
            None => skew.since + WARNING_DELAY,
            Some(last_warning) => last_warning + WARNING_REPEAT_INTERVAL,
        };
        (now >= due).then(|| {
            skew.warned_at = Some(now);
            Warning::Skewed
        })
    }
}

fn warn(node: NodeId, offset: i64) {
    let by = format_offset(offset);
    const ADVICE: &str = "no timestamp is taken from it; check its NTP";
    if offset.unsigned_abs() > SERIOUS_SKEW_MS {
        tracing::error!("the clock of node {node} is {by} the cluster's time: {ADVICE}")
    } else {
        tracing::warn!("the clock of node {node} is {by} the cluster's time: {ADVICE}")
    }
}

/// Formats an offset as `2days ahead of` or `3s behind`.
fn format_offset(offset: i64) -> String {
    let direction = if offset > 0 { "ahead of" } else { "behind" };
    format!("{} {direction}", format_magnitude(offset))
}

/// Formats the magnitude of a millisecond offset in whole seconds.
pub(crate) fn format_magnitude(offset: i64) -> String {
    let seconds = Duration::from_secs(offset.unsigned_abs() / 1000);
    duration::to_text(seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_skew_is_reported_after_a_delay_and_then_every_ten_minutes() {
        let mut warnings = ClockSkewWarnings::default();
        let mut warning =
            |offset, at| warnings.next_warning(NodeId(3), offset, Duration::from_secs(at));
        assert_eq!(warning(900, 0), None);
        assert_eq!(warning(-172_800_000, 5), None);
        assert_eq!(warning(-172_800_000, 34), None);
        assert_eq!(warning(-172_800_000, 35), Some(Warning::Skewed));
        assert_eq!(warning(-172_800_000, 634), None);
        assert_eq!(warning(-172_800_000, 635), Some(Warning::Skewed));
        assert_eq!(warning(3, 640), Some(Warning::Recovered));
        assert_eq!(warning(3, 641), None);
        // A brief skew logs neither a warning nor a recovery.
        assert_eq!(warning(5_000, 700), None);
        assert_eq!(warning(0, 710), None);
    }

    #[test]
    fn offsets_are_formatted_with_their_direction() {
        assert_eq!(format_offset(172_800_400), "2days ahead of");
        assert_eq!(format_offset(-3_020), "3s behind");
    }
}
