//! Test helpers for queues.

use std::time::Duration;

use roost_model::queue::Fate;
use roost_model::{
    Acknowledge, ConnectionEpoch, Event, FeedbackBatch, FeedbackStatus, LockToken, Settlement,
    SystemProperty, Timestamp,
};

use super::{Replica, event, id};
use crate::operation::OperationError;
use crate::{
    EnqueueMessage, Enqueued, Hold, LockFeedback, LockMessages, Locked, PurgeQueue, Purged,
    QueueLimits, Rejection, SettleFeedback, SettleMessage, SweepQueues, Swept,
};

pub(in crate::tests) const NO_SESSION: ConnectionEpoch = ConnectionEpoch(0);
/// The lock duration in tests, in milliseconds.
pub(in crate::tests) const LOCK_MILLIS: u64 = 60_000;

pub(in crate::tests) fn limits() -> QueueLimits {
    QueueLimits {
        messages: 4,
        deliveries: 3,
        dead_letters: 2,
        feedback_records: 100,
        ..QueueLimits::default()
    }
}

/// Returns a message whose id is its body, with feedback about everything.
pub(in crate::tests) fn message(name: &str, body: &str) -> EnqueueMessage {
    let mut content: Event = event(body);
    content.set_system_property(SystemProperty::MessageId, body.to_owned());
    EnqueueMessage::new(id(name), &content, Acknowledge::Full, None, limits())
}

pub(in crate::tests) fn hold(receiver: ConnectionEpoch, seed: u64) -> Hold {
    Hold {
        receiver,
        duration: Duration::from_millis(LOCK_MILLIS),
        seed,
    }
}

/// Returns the token of a message that was just locked.
pub(in crate::tests) fn token(locked: &Locked, index: usize) -> LockToken {
    locked.messages[index].1.lock.unwrap().token
}

impl Replica {
    pub(in crate::tests) fn enqueue(&mut self, name: &str, body: &str) -> Enqueued {
        self.enqueue_with(message(name, body))
    }

    pub(in crate::tests) fn enqueue_with(&mut self, operation: EnqueueMessage) -> Enqueued {
        self.execute(operation).unwrap()
    }

    pub(in crate::tests) fn lock(
        &mut self,
        name: &str,
        receiver: ConnectionEpoch,
        limit: u32,
    ) -> Locked {
        let seed = self.now.0;
        let operation = LockMessages {
            identity: id(name),
            hold: hold(receiver, seed),
            most: limit,
            limits: limits(),
        };
        self.execute(operation).unwrap()
    }

    /// Locks the first message without a session. Panics if none is available.
    pub(in crate::tests) fn receive(&mut self, name: &str) -> LockToken {
        token(&self.lock(name, NO_SESSION, 1), 0)
    }

    pub(in crate::tests) fn settle(
        &mut self,
        name: &str,
        token: LockToken,
        how: Settlement,
    ) -> Result<Fate, Rejection> {
        let operation = SettleMessage {
            identity: id(name),
            token,
            how,
            limits: limits(),
        };
        self.execute(operation).map_err(rejection)
    }

    pub(in crate::tests) fn sweep(&mut self) -> Swept {
        self.sweep_some(1000)
    }

    pub(in crate::tests) fn sweep_some(&mut self, limit: u32) -> Swept {
        let operation = SweepQueues {
            from: Timestamp::NEVER,
            most: limit,
            limits: limits(),
        };
        self.execute(operation).unwrap()
    }

    pub(in crate::tests) fn purge(&mut self, name: &str, limit: u32) -> Purged {
        let operation = PurgeQueue {
            identity: id(name),
            most: limit,
            limits: limits(),
        };
        self.execute(operation).unwrap()
    }

    pub(in crate::tests) fn feedback(
        &mut self,
        wait: Duration,
    ) -> Option<(LockToken, Box<FeedbackBatch>)> {
        let operation = LockFeedback {
            seed: self.now.0,
            duration: Duration::from_millis(LOCK_MILLIS),
            wait,
            limits: limits(),
        };
        self.execute(operation).unwrap()
    }

    /// Drains all pending feedback as message ids and statuses.
    pub(in crate::tests) fn drain_feedback(&mut self) -> Vec<(String, FeedbackStatus)> {
        let mut statuses = Vec::new();
        while let Some((token, batch)) = self.feedback(Duration::ZERO) {
            statuses.extend(
                batch
                    .records
                    .into_iter()
                    .map(|record| (record.original_message_id.unwrap(), record.status)),
            );
            self.settle_feedback(token, Settlement::Complete).unwrap();
        }
        statuses
    }

    pub(in crate::tests) fn settle_feedback(
        &mut self,
        token: LockToken,
        how: Settlement,
    ) -> Result<(), Rejection> {
        let operation = SettleFeedback {
            token,
            how,
            limits: limits(),
        };
        self.execute(operation).map_err(rejection)
    }

    /// Returns the bodies of the queued messages, in order.
    pub(in crate::tests) fn queued_bodies(&self, name: &str) -> Vec<String> {
        let queue = self
            .reader()
            .queue(&id(name), None, usize::MAX, usize::MAX)
            .unwrap();
        queue
            .into_iter()
            .map(|waiting| text(&waiting.content))
            .collect()
    }

    /// Returns the bodies and reasons of dead letters.
    pub(in crate::tests) fn dead_letters(&self, name: &str) -> Vec<(String, FeedbackStatus)> {
        let letters = self
            .reader()
            .dead_letters(&id(name), None, usize::MAX, usize::MAX);
        let letters = letters.unwrap().into_iter();
        letters
            .map(|view| (text(&view.content), view.letter.reason.status()))
            .collect()
    }
}

fn rejection(error: OperationError) -> Rejection {
    match error {
        OperationError::Rejected(rejection) => rejection,
        other => panic!("not a rejection: {other:?}"),
    }
}

fn text(content: &Event) -> String {
    String::from_utf8(content.body.to_vec()).unwrap()
}
