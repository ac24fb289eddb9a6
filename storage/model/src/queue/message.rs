//! A message in a device's queue, without its content.

use super::{
    Acknowledge, DeadLetterReason, Fate, FeedbackRecord, FeedbackStatus, Lock, LockLost, LockToken,
    Settlement,
};
use crate::id::{ConnectionEpoch, Generation, Identity};
use crate::time::Timestamp;

/// The delivery state of a message. Its immutable content is stored separately.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct QueuedMessage {
    /// The generation of the identity that the message was sent to.
    pub generation: Generation,
    pub enqueued_at: Timestamp,
    /// The time from which the message is no longer delivered.
    pub expires_at: Timestamp,
    /// The number of times that the message was abandoned. A lock that times out does not count.
    pub delivery_count: u8,
    /// The outcomes for which the sender wants feedback.
    pub acknowledge: Acknowledge,
    /// The sender's message id, reported in feedback.
    pub message_id: Option<String>,
    /// Whether the next delivery is a redelivery.
    pub was_delivered: bool,
    /// The latest lock, which may have expired.
    pub lock: Option<Lock>,
}

/// Whether a message can be delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Availability {
    /// It can be delivered.
    Ready,
    /// Another receiver holds it.
    Held,
    /// It must not be delivered any more.
    Expired,
}

impl QueuedMessage {
    /// Returns the message's availability at a moment. A message that is held does not expire: a receiver that
    /// completes it in time has processed it. `current` is the device's session, if it has one.
    pub fn availability(&self, at: Timestamp, current: Option<ConnectionEpoch>) -> Availability {
        if self.lock.is_some_and(|lock| lock.holds(at, current)) {
            Availability::Held
        } else if self.expires_at <= at {
            Availability::Expired
        } else {
            Availability::Ready
        }
    }

    /// Locks the message for a receiver. Returns whether it was delivered before.
    pub fn hand_out(&mut self, lock: Lock) -> bool {
        self.lock = Some(lock);
        std::mem::replace(&mut self.was_delivered, true)
    }

    /// Applies the receiver's settlement. An unexpired lock is honoured even after its session has ended, unless
    /// another receiver holds the message.
    ///
    /// # Errors
    /// Returns [`LockLost`], changing nothing, if `token` does not identify a valid lock.
    pub fn settle(
        &mut self,
        token: LockToken,
        settlement: Settlement,
        at: Timestamp,
        max_deliveries: u8,
    ) -> Result<Fate, LockLost> {
        let held = self
            .lock
            .is_some_and(|lock| lock.token == token && lock.is_valid(at));
        if !held {
            return Err(LockLost);
        }
        Ok(match settlement {
            Settlement::Complete => Fate::Completed,
            Settlement::Reject => Fate::DeadLettered(DeadLetterReason::Rejected),
            Settlement::Abandon => {
                self.lock = None;
                self.delivery_count = self.delivery_count.saturating_add(1);
                if self.delivery_count < max_deliveries {
                    Fate::Requeued
                } else {
                    Fate::DeadLettered(DeadLetterReason::DeliveryCountExceeded)
                }
            }
        })
    }

    /// Returns the feedback record for an outcome, if the sender requested one.
    pub fn feedback(
        &self,
        identity: &Identity,
        status: FeedbackStatus,
        at: Timestamp,
    ) -> Option<FeedbackRecord> {
        self.acknowledge.wants(status).then(|| FeedbackRecord {
            original_message_id: self.message_id.clone(),
            identity: identity.clone(),
            generation: self.generation,
            at,
            status,
        })
    }
}
