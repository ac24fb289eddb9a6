//! Dead-lettered messages.

use super::{DeadLetterReason, QueuedMessage};
use crate::time::Timestamp;

/// An undeliverable message, kept for inspection.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct DeadLetter {
    pub reason: DeadLetterReason,
    /// When the message was dead-lettered.
    pub at: Timestamp,
    pub message: QueuedMessage,
}
