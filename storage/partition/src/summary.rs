//! Stores the [summaries](roost_model::telemetry::SummaryRow) of kept measurements as key-value entries.
//!
//! ```text
//!  events behind the cursor ─► SummaryPass ─► SummaryBatch ─► rows ─► the new cursor
//!                                             (merged at the partition of its devices)
//! ```
//!
//! The leader proposes each of these as a transaction, so `apply` parses nothing. A pass can stop anywhere, because each row
//! knows which events it has. A report reads the events behind the cursor, and then the rows.

mod merge;
mod pass;
mod progress;
mod sweep;

pub(crate) use self::merge::EarlierReadings;
pub use self::merge::SummaryBatch;
pub use self::pass::SummaryPass;
pub use self::progress::SummaryStatus;
pub use self::sweep::SummarySweep;
pub use crate::table::summary_progress::SummaryProgress;
