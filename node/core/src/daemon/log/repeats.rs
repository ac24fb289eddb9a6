//! Rate limits for repeated lines: a token bucket for each call site and cause, and one for all of them together.
//!
//! A line's cause is its content without client-specific details. Once a cause has used up its burst, its lines are
//! counted instead of written, until an interval passes in which they are rare.

use std::collections::HashMap;

use parking_lot::Mutex;
use tracing::callsite::Identifier;
use tracing::{Level, Metadata};

use super::cause::Cause;

/// Maximum lines written for one cause after a quiet period.
const BURST: u32 = 1_000;
/// Tokens that a cause regains per interval, unless more lines than this were suppressed in it.
const REFILL: u32 = 50;
/// Maximum lines written for all causes together, not counting the first [`REFILL`] of each.
const SHARED_BURST: u32 = 10_000;
/// Shared tokens regained per interval.
const SHARED_REFILL: u32 = 250;
/// Maximum causes tracked per call site; additional ones share a bucket.
const MAX_CAUSES: usize = 64;

/// The buckets of all call sites.
#[derive(Debug, Default)]
pub(super) struct Repeats(Mutex<State>);

/// The lines of one cause that were not written in an interval.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Summary {
    pub(super) level: Level,
    /// The lines' target.
    pub(super) source: &'static str,
    pub(super) count: u64,
    /// The text of the first suppressed line.
    pub(super) example: String,
}

#[derive(Debug, Default)]
struct State {
    /// Buckets by cause key. `None` is shared by the causes beyond the limit.
    sites: HashMap<Identifier, HashMap<Option<u64>, Bucket>>,
    shared_used: u32,
    suppressed: u64,
}

#[derive(Debug, Default)]
struct Bucket {
    used: u32,
    /// Whether more than [`REFILL`] lines were suppressed in the last interval.
    is_flooded: bool,
    summary: Option<Summary>,
}

impl Repeats {
    /// Returns whether to write the line. If not, counts it as suppressed.
    pub(super) fn admit(&self, site: &'static Metadata<'static>, cause: Cause<'_>) -> bool {
        let state = &mut *self.0.lock();
        let buckets = state.sites.entry(site.callsite()).or_default();
        let has_own_bucket = buckets.len() < MAX_CAUSES || buckets.contains_key(&Some(cause.key));
        let bucket = buckets
            .entry(has_own_bucket.then_some(cause.key))
            .or_default();
        let is_rare = bucket.used < REFILL;
        if is_rare || (bucket.used < BURST && state.shared_used < SHARED_BURST) {
            bucket.used += 1;
            state.shared_used += u32::from(!is_rare);
            return true;
        }
        let summary = bucket.summary.get_or_insert_with(|| Summary {
            level: *site.level(),
            source: site.target(),
            count: 0,
            example: cause.text.to_owned(),
        });
        summary.count += 1;
        state.suppressed += 1;
        false
    }

    /// Refills the buckets, forgets those that are full, and returns summaries of the suppressed lines.
    pub(super) fn end_interval(&self) -> Vec<Summary> {
        let state = &mut *self.0.lock();
        state.shared_used = state.shared_used.saturating_sub(SHARED_REFILL);
        let mut summaries = Vec::new();
        for buckets in state.sites.values_mut() {
            buckets.retain(|_, bucket| {
                let summary = bucket.summary.take();
                let count = summary.as_ref().map(|summary| summary.count);
                bucket.used = match count {
                    Some(count) if count > u64::from(REFILL) => BURST,
                    // The flood is over.
                    _ if bucket.is_flooded => 0,
                    Some(_) | None => bucket.used.saturating_sub(REFILL),
                };
                bucket.is_flooded = bucket.used == BURST;
                summaries.extend(summary);
                bucket.used > 0
            });
        }
        summaries
    }

    /// Returns the number of lines suppressed since the process started.
    pub(super) fn suppressed(&self) -> u64 {
        self.0.lock().suppressed
    }
}

#[cfg(test)]
mod tests {
    use tracing::callsite::Callsite as _;
    use tracing::metadata::Kind;

    use super::*;

    macro_rules! site {
        () => {
            tracing::callsite! { name: "test", kind: Kind::EVENT, target: "part", level: Level::WARN, fields: }
                .metadata()
        };
    }

    /// Offers this many lines, and returns how many are written.
    fn offer(repeats: &Repeats, site: &'static Metadata<'static>, key: u64, lines: u32) -> u32 {
        let cause = Cause { key, text: "why" };
        (0..lines)
            .map(|_| u32::from(repeats.admit(site, cause)))
            .sum()
    }

    #[test]
    fn a_flood_writes_its_burst_and_then_one_summary_per_interval() {
        let repeats = Repeats::default();
        let site = site!();
        assert_eq!(offer(&repeats, site, 1, BURST + 500), BURST);
        let summary = |count| Summary {
            level: Level::WARN,
            source: "part",
            count,
            example: "why".to_owned(),
        };
        assert_eq!(repeats.end_interval(), [summary(500)]);
        assert_eq!(offer(&repeats, site, 1, 700), 0);
        assert_eq!(repeats.end_interval(), [summary(700)]);
        assert_eq!(repeats.suppressed(), 1_200);
    }

    #[test]
    fn suppression_of_a_cause_ends_after_a_quiet_interval() {
        let repeats = Repeats::default();
        let site = site!();
        offer(&repeats, site, 1, 2 * BURST);
        repeats.end_interval();
        assert_eq!(offer(&repeats, site, 1, 3), 0);
        repeats.end_interval();
        assert_eq!(offer(&repeats, site, 1, 3), 3);
    }

    #[test]
    fn a_flood_does_not_suppress_other_causes_or_call_sites() {
        let repeats = Repeats::default();
        let site = site!();
        for key in 0..20 {
            offer(&repeats, site, key, 2 * BURST);
        }
        assert_eq!(offer(&repeats, site, 99, REFILL), REFILL);
        assert_eq!(offer(&repeats, site!(), 1, REFILL), REFILL);
    }

    #[test]
    fn output_is_bounded_under_many_floods_and_unique_causes() {
        let repeats = Repeats::default();
        let flooded_site = site!();
        let varied_site = site!();
        let mut lines = 0;
        for interval in 0..24 {
            for key in 0..40 {
                lines += offer(&repeats, flooded_site, key, 2 * BURST);
            }
            for key in 0..5_000 {
                lines += offer(&repeats, varied_site, interval * 5_000 + key, 1);
            }
            lines += repeats.end_interval().len() as u32;
            let state = repeats.0.lock();
            assert!(
                state
                    .sites
                    .values()
                    .all(|site| site.len() <= MAX_CAUSES + 1)
            );
        }
        assert!(lines < 16_000, "{lines}");
    }
}
