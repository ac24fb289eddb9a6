//! Cloud-to-device messages: queues, locks and outcomes.
//!
//! ```text
//!        enqueue                  lock                       complete
//!  ( ) ──────────► Enqueued ─────────────────► Invisible ───────────────► gone        Success
//!                   │ ▲  ▲                      │  │  │
//!                   │ │  └── lock timeout ──────┘  │  └─ reject ────────► dead letter  Rejected
//!                   │ └───── abandon, count + 1 ───┴─ count at maximum  ► dead letter  DeliveryCountExceeded
//!                   ├─ expiry ──────────────────────────────────────────► dead letter  Expired
//!                   └─ purge ───────────────────────────────────────────► gone         Purged
//! ```
//!
//! The right column is the feedback status. Nothing here reads a clock: lock expiry is checked against a time argument.
//! Source: IoT Hub developer guide, "Send cloud-to-device messages from an IoT hub", life cycle.

mod acknowledge;
mod dead_letter;
mod feedback;
mod lock;
mod lock_token;
mod message;
mod settlement;
mod status;

pub use acknowledge::Acknowledge;
pub use dead_letter::DeadLetter;
pub use feedback::{BatchFate, FeedbackBatch, FeedbackRecord};
pub use lock::Lock;
pub use lock_token::{InvalidLockToken, LockToken};
pub use message::{Availability, QueuedMessage};
pub use settlement::{Fate, LockLost, Settlement};
pub use status::{DeadLetterReason, FeedbackStatus};

#[cfg(test)]
mod tests;
