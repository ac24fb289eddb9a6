//! Feedback to senders about the outcomes of their messages.

use super::{FeedbackStatus, Lock, LockLost, Settlement};
use crate::id::{Generation, Identity};
use crate::time::Timestamp;

/// The outcome of one message whose sender requested feedback.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct FeedbackRecord {
    /// The message's own id, if its sender gave it one.
    pub original_message_id: Option<String>,
    /// The message's addressee.
    pub identity: Identity,
    /// The generation of the identity that the message was sent to.
    pub generation: Generation,
    /// When the outcome occurred.
    pub at: Timestamp,
    pub status: FeedbackStatus,
}

/// Records that are received, locked and settled together.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct FeedbackBatch {
    /// When the batch was created.
    pub at: Timestamp,
    /// When the batch is dropped unless it was completed.
    pub expires_at: Timestamp,
    /// The number of times that the batch was abandoned.
    pub delivery_count: u8,
    pub lock: Option<Lock>,
    pub records: Vec<FeedbackRecord>,
}

/// The result of settling a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BatchFate {
    /// Available for redelivery.
    Kept,
    /// Removed from the queue.
    Dropped,
}

impl FeedbackBatch {
    /// Returns whether the batch can be delivered at time `at`.
    pub fn is_available(&self, at: Timestamp) -> bool {
        at < self.expires_at && self.lock.is_none_or(|lock| !lock.is_valid(at))
    }

    /// Applies the receiver's settlement. An abandoned batch is requeued until it has been abandoned `max_deliveries`
    /// times. A rejected or completed batch is removed.
    ///
    /// # Errors
    /// Returns [`LockLost`], changing nothing, if `token` does not identify a valid lock.
    pub fn settle(
        &mut self,
        token: super::LockToken,
        settlement: Settlement,
        at: Timestamp,
        max_deliveries: u8,
    ) -> Result<BatchFate, LockLost> {
        let held = self
            .lock
            .is_some_and(|lock| lock.token == token && lock.is_valid(at));
        if !held {
            return Err(LockLost);
        }
        if settlement != Settlement::Abandon {
            return Ok(BatchFate::Dropped);
        }
        self.lock = None;
        self.delivery_count = self.delivery_count.saturating_add(1);
        Ok(if self.delivery_count < max_deliveries {
            BatchFate::Kept
        } else {
            BatchFate::Dropped
        })
    }
}
