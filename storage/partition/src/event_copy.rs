//! Copies only the events that a replica lacks, with their index.
//!
//! ```text
//!  receiver                                     sender
//!  Reader::held_events ──── HeldEvents ───────► Export::resume
//!  Import::push ◄────────── CopyPlan ────────── Export::next_chunk
//!      stages them ◄─────── pages of events
//!               ◄────────── all other rows
//!  Partition::adopt
//! ```
//!
//! Received events are *staged*: stored durably, but invisible until the snapshot is adopted. They count as held, so an
//! interrupted copy continues where it stopped. The [tail](crate::table::tail) travels with the other rows.

mod held;
mod receiver;
mod sender;
mod size;

pub use held::HeldEvents;
pub(crate) use receiver::EventReceiver;
pub(crate) use sender::EventSender;
pub use size::CopySize;
