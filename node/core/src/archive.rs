//! The archive of a continuous backup: full backups ("bases"), the ranges of events that they share, and log segments,
//! in a folder or a bucket.
//!
//! ```text
//!  frames ─► writer ─► object ─► store
//!  store ─► timeline (what can be restored) ─► plan (a base and its segments), verify
//! ```
//!
//! `docs/internals/archive.md` describes the format. All I/O blocks; the async methods run it on a blocking thread.

mod base_size;
mod credentials;
mod event_range;
mod late_files;
mod object;
mod options;
mod owner;
mod plan;
mod prune;
mod range_reader;
mod range_writer;
mod read_ahead;
mod retention;
mod select;
mod store;
#[cfg(test)]
mod tests;
mod timeline;
mod verify;
mod writer;

pub use event_range::EventRange;
pub use options::{StoreArgs, is_archive, is_bucket};
pub use owner::{Admission, Subscriber, WrongArchive};
pub use plan::{LogItem, RestorePlan};
pub use prune::Pruned;
pub use range_writer::RangeWriter;
pub use retention::{ArchiveRetention, RetentionRequest};
pub use select::RestoreTime;
pub use store::{Archive, WriteLock};
pub use timeline::{RestorableRange, Timeline, format_time};
pub use verify::Verification;
pub use writer::{Base, CheckedBases, LogWriter, SecondWriter, TimelineWriter};
