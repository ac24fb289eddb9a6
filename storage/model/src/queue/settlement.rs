//! Settlements of messages and their results.

use thiserror::Error;

use super::DeadLetterReason;

/// A receiver's disposition of a message that it holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum Settlement {
    /// The message was processed.
    Complete,
    /// The message should be redelivered.
    Abandon,
    /// The message cannot be processed.
    Reject,
}

/// The result of settling a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum Fate {
    /// Removed from the queue.
    Completed,
    /// Available for redelivery.
    Requeued,
    DeadLettered(DeadLetterReason),
}

/// The lock has expired, or the message is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("the message's lock token is unknown or has expired")]
pub struct LockLost;
