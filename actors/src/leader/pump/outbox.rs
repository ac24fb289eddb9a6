//! Messages waiting to be sent to the edge that holds the device's socket.

use std::collections::VecDeque;
use std::time::Duration;

use roost_model::{LockToken, exponential_backoff};
use tokio::time::Instant;

use super::held::HeldLocks;
use crate::wire::queue::ReceivedMessage;

/// The size limit of a batch; a larger message is sent on its own.
const BATCH_BYTES: usize = 1 << 20;
/// The first back-off. An edge may not have registered the session yet, or its inbox may be full.
const MIN_BACKOFF: Duration = Duration::from_millis(25);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// A FIFO queue with one request in flight at a time, so that messages stay in order.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    messages: VecDeque<ReceivedMessage>,
    /// When to try again after a failure.
    retry_at: Option<Instant>,
    failures: u32,
}

impl Outbox {
    pub(super) fn push(&mut self, message: ReceivedMessage) {
        self.messages.push_back(message);
    }

    pub(super) fn remove(&mut self, lock: LockToken) {
        self.messages.retain(|message| message.lock != lock);
    }

    /// Whether the session still holds the lock of every message.
    pub(super) fn has_all_locks(&self, held: &HeldLocks) -> bool {
        let mut messages = self.messages.iter();
        messages.all(|message| held.contains(message.lock))
    }

    /// Whether messages wait and no back-off is running.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        !self.messages.is_empty() && self.retry_at.is_none_or(|at| at <= now)
    }

    pub(super) fn retry_at(&self) -> Option<Instant> {
        self.retry_at.filter(|_| !self.messages.is_empty())
    }

    /// Removes the batch that the edge has accepted, and resets the back-off.
    pub(super) fn remove_delivered(&mut self, count: usize) {
        self.messages.drain(..count);
        self.retry_at = None;
        self.failures = 0;
    }

    /// Schedules the batch again. An edge that did not answer may get it twice.
    pub(super) fn back_off(&mut self, now: Instant) {
        self.retry_at = Some(now + exponential_backoff(MIN_BACKOFF, MAX_BACKOFF, self.failures));
        self.failures = self.failures.saturating_add(1);
    }

    pub(super) fn next_batch(&self) -> Vec<ReceivedMessage> {
        let mut bytes = 0;
        let fits = |message: &&ReceivedMessage| {
            let before = bytes;
            bytes += message.content.size();
            before == 0 || bytes <= BATCH_BYTES
        };
        self.messages.iter().take_while(fits).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use roost_model::{Acknowledge, Event, Timestamp};

    use super::*;

    fn message(bytes: usize) -> ReceivedMessage {
        ReceivedMessage {
            lock: LockToken::new(1, 0, 1),
            sequence: 1,
            enqueued_at: Timestamp(1),
            expires_at: Timestamp(2),
            delivery_count: 0,
            redelivered: false,
            acknowledge: Acknowledge::None,
            content: Event {
                body: Bytes::from(vec![0; bytes]),
                ..Event::default()
            },
        }
    }

    #[test]
    fn a_batch_is_limited_in_size_but_never_empty() {
        let mut outbox = Outbox::default();
        assert!(!outbox.is_due(Instant::now()));
        outbox.push(message(BATCH_BYTES + 1));
        outbox.push(message(BATCH_BYTES / 2));
        assert!(outbox.is_due(Instant::now()));
        assert_eq!(outbox.next_batch().len(), 1);
        outbox.messages.pop_front();
        outbox.push(message(BATCH_BYTES / 2));
        outbox.push(message(1));
        assert_eq!(outbox.next_batch().len(), 2);
    }
}
