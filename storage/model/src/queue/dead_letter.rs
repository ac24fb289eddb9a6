//! Messages that were given up.

use super::{DeadLetterReason, QueuedMessage};
use crate::time::Timestamp;

/// A message that was given up, kept for people to look at.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct DeadLetter {
    /// Why the message was dead-lettered.
    pub reason: DeadLetterReason,
    /// When the message was dead-lettered.
    pub at: Timestamp,
    /// As it was.
    pub message: QueuedMessage,
}
