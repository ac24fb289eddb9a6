//! The summaries of a kept measurement, which outlive its events.
//!
//! ```text
//!  message ─► PendingReading ─► SummaryRow::accept ─► StepSummary of one reading ─┬─► SummaryRow::add
//!                               (drops repeats)                                   └─► a report
//! ```
//!
//! A row holds consecutive steps of one sensor, and the position in the stream up to which it has their readings. Reading
//! an event again therefore changes nothing, whether a new leader does it or a report.

mod encoding;
mod row;
mod sensor;
mod step;

use std::time::Duration;

pub use self::row::SummaryRow;
pub use self::step::{EventOrigin, PendingReading, StepSummary};
use super::{ReadingQuery, StepLength};
use crate::telemetry::Keep;
use crate::time::Timestamp;

/// How well summaries can answer a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fit {
    Exact,
    /// The range or the zone may cut a kept step, or the range begins before the kept period or the present definition.
    Partial,
    /// The query's step does not consist of kept steps.
    None,
}

impl ReadingQuery {
    pub fn fit(&self, keep: &Keep, now: Timestamp) -> Fit {
        let (start, end) = (self.times.start, self.times.end.min(now));
        let is_aligned = |time: Timestamp| time.0.is_multiple_of(keep.step_millis());
        let has_aligned_step = |time| is_aligned(self.step_at(time).start);
        match self.steps.length {
            Some(StepLength::Millis(it)) if !it.is_multiple_of(keep.step_millis()) => Fit::None,
            _ if start >= now.saturating_sub(keep.period).max(keep.changed_at)
                && is_aligned(start)
                && (is_aligned(end) || now.since(end) < Duration::from_secs(1))
                && has_aligned_step(start)
                && has_aligned_step(end) =>
            {
                Fit::Exact
            }
            _ => Fit::Partial,
        }
    }
}
