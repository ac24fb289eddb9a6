//! Settlements of messages and their results.

use thiserror::Error;

use super::DeadLetterReason;

/// A receiver's disposition of a message that it holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum Settlement {
    /// It is done with.
    Complete,
    /// Not now: it is to be delivered again.
    Abandon,
    /// It cannot be processed.
    Reject,
}

/// The result of settling a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum Fate {
    /// It has left the queue.
    Completed,
    /// It waits again.
    Requeued,
    /// It was given up.
    DeadLettered(DeadLetterReason),
}

/// The receiver does not hold the message: the lock has lapsed, or the message is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("the message is not, or no longer, locked under this token")]
pub struct LockLost;
