//! The operations on cloud-to-device messages and on feedback about them.

mod dead_letters;
mod enqueue;
mod lock;
mod lock_feedback;
mod purge;
mod settle;
mod settle_feedback;
mod sweep;

pub use dead_letters::{DeleteDeadLetters, ResubmitDeadLetter};
pub use enqueue::{EnqueueMessage, Enqueued, Hold};
pub use lock::{LockMessages, Locked};
pub use lock_feedback::LockFeedback;
pub use purge::{PurgeQueue, Purged};
pub use settle::SettleMessage;
pub use settle_feedback::SettleFeedback;
pub use sweep::{SweepQueues, Swept};

use roost_model::queue::Fate;
use roost_model::{FeedbackBatch, LockToken};

use crate::context::{Context, Stop};

/// A change of queues or feedback. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, bincode::Encode, bincode::Decode)]
pub enum QueueCommand {
    /// Puts a message into a queue.
    Enqueue(EnqueueMessage),
    /// Locks messages for a receiver.
    Lock(LockMessages),
    /// Settles a locked message.
    Settle(SettleMessage),
    /// Removes expired messages and feedback.
    Sweep(SweepQueues),
    /// Empties a queue.
    Purge(PurgeQueue),
    /// Deletes dead letters.
    DeleteDeadLetters(DeleteDeadLetters),
    /// Puts a dead letter back into its queue.
    Resubmit(ResubmitDeadLetter),
    /// Locks a feedback batch for a receiver.
    LockFeedback(LockFeedback),
    /// Settles a locked feedback batch.
    SettleFeedback(SettleFeedback),
}

/// The result of a [`QueueCommand`].
#[derive(Debug, Clone, PartialEq)]
pub enum QueueOutcome {
    Enqueued(Enqueued),
    Locked(Locked),
    Settled(Fate),
    Swept(Swept),
    Purged(Purged),
    /// The number of dead letters deleted or resubmitted.
    DeadLetters(u32),
    /// The locked batch and its token, if one was available.
    FeedbackLocked(Option<(LockToken, Box<FeedbackBatch>)>),
    FeedbackSettled,
}

impl QueueCommand {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<QueueOutcome, Stop> {
        match self {
            Self::Enqueue(op) => op.apply(context).map(QueueOutcome::Enqueued),
            Self::Lock(op) => op.apply(context).map(QueueOutcome::Locked),
            Self::Settle(op) => op.apply(context).map(QueueOutcome::Settled),
            Self::Sweep(op) => op.apply(context).map(QueueOutcome::Swept),
            Self::Purge(op) => op.apply(context).map(QueueOutcome::Purged),
            Self::DeleteDeadLetters(op) => op.apply(context).map(QueueOutcome::DeadLetters),
            Self::Resubmit(op) => op.apply(context).map(QueueOutcome::DeadLetters),
            Self::LockFeedback(op) => op.apply(context).map(QueueOutcome::FeedbackLocked),
            Self::SettleFeedback(op) => op.apply(context).map(|()| QueueOutcome::FeedbackSettled),
        }
    }
}
