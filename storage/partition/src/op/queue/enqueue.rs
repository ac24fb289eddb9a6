//! Puts a message into a device's queue.

use std::time::Duration;

use roost_model::queue::Lock;
use roost_model::{
    Acknowledge, ConnectionEpoch, DeadLetterReason, Event, Identity, LockToken, QueuedMessage,
    SystemProperty, Timestamp,
};

use crate::context::queue::Queue;
use crate::context::{Context, Stop};
use crate::queue_limits::QueueLimits;
use crate::rejection::Rejection;
use crate::rules::ApplyRules;
use crate::table::QUEUE;
use crate::table::queue;

/// Enqueues a message. Fails with [`Rejection::DeviceNotFound`], [`Rejection::ModuleNotFound`],
/// [`Rejection::MessageTooLarge`], [`Rejection::InvalidExpiry`] and [`Rejection::QueueFull`].
#[derive(Debug, Clone, PartialEq, bincode::Encode, bincode::Decode)]
pub struct EnqueueMessage {
    /// The owner of the queue.
    pub identity: Identity,
    /// The encoded content row; see [`EnqueueMessage::new`].
    content: Vec<u8>,
    /// The size that counts against the message limit.
    size: u32,
    acknowledge: Acknowledge,
    message_id: Option<String>,
    /// The sender's expiry time. A time in the past is valid: the message expires immediately. With time 0, a
    /// plain MQTT publish that finds the queue full becomes a dead letter.
    pub expires_at: Option<Timestamp>,
    pub limits: QueueLimits,
    /// Locks the message in the same write, if this session is still current. Only for a session that has received all
    /// earlier messages.
    pub hold: Option<Hold>,
}

/// The receiver and duration of message locks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Hold {
    /// The receiving session; 0 for a request without one.
    pub receiver: ConnectionEpoch,
    /// How long the receiver may hold a message.
    pub duration: Duration,
    /// Randomness for lock tokens.
    pub seed: u64,
}

/// A message that was put into a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Enqueued {
    /// The sequence number, which determines delivery order.
    pub sequence: u64,
    /// The delivery state, with a lock if the hold was granted.
    pub message: QueuedMessage,
    /// The queue depth, including this message.
    pub depth: u32,
}

impl EnqueueMessage {
    /// Encodes the content once: the same bytes are replicated and stored.
    pub fn new(
        identity: Identity,
        content: &Event,
        acknowledge: Acknowledge,
        expires_at: Option<Timestamp>,
        limits: QueueLimits,
    ) -> Self {
        let message_id = content.system_property(SystemProperty::MessageId);
        Self {
            identity,
            content: queue::encode_content(content),
            size: u32::try_from(content.size()).unwrap_or(u32::MAX),
            acknowledge,
            // The id is stored outside the content only if feedback will need it.
            message_id: message_id
                .filter(|_| acknowledge != Acknowledge::None)
                .map(str::to_owned),
            expires_at,
            limits,
            hold: None,
        }
    }

    /// Returns the size of the encoded content, in bytes.
    pub(crate) fn content_len(&self) -> usize {
        self.content.len()
    }

    #[cfg(test)]
    pub(crate) fn acknowledged(self, acknowledge: Acknowledge) -> Self {
        Self {
            acknowledge,
            ..self
        }
    }

    fn is_dead_letter(&self, rules: ApplyRules) -> bool {
        rules.dead_letters_bypass_queue
            && self.expires_at == Some(Timestamp(0))
            && queue::decode_content(&self.content.clone().into()).is_ok_and(|content| {
                content
                    .system_property(SystemProperty::MqttDelivery)
                    .is_some()
            })
    }

    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Enqueued, Stop> {
        let record = context.existing(&self.identity)?;
        let limits = &self.limits;
        if self.size > limits.message_bytes {
            return Err(Rejection::MessageTooLarge.into());
        }
        let latest = context.at.saturating_add(limits.max_ttl);
        let expires_at = match self.expires_at {
            None => context.at.saturating_add(limits.ttl),
            Some(requested) if requested > latest => return Err(Rejection::InvalidExpiry.into()),
            // Sweeps do not rescan earlier times, so a past expiry is clamped to now.
            Some(requested) => requested.max(context.at),
        };
        let mut queue = Queue::open(context, &self.identity)?;
        let is_full = queue.header.depth >= limits.messages;
        if is_full && !self.is_dead_letter(context.rules) {
            return Err(Rejection::QueueFull.into());
        }
        let sequence = context.row.next_message();
        let mut message = QueuedMessage {
            generation: record.generation,
            enqueued_at: context.at,
            expires_at,
            delivery_count: 0,
            acknowledge: self.acknowledge,
            message_id: self.message_id,
            was_delivered: false,
            lock: None,
        };
        let hold = self
            .hold
            .filter(|hold| queue.session == Some(hold.receiver) && context.at < message.expires_at);
        if let Some(hold) = hold {
            message.hand_out(hold.lock(sequence, context.at));
            context.tally.delivered(1);
        }
        let suffix = queue::content_suffix(&queue.key, sequence);
        context.tx.put_unread(QUEUE, &suffix, &self.content);
        queue.insert(context, sequence, &message);
        if is_full {
            let reason = DeadLetterReason::Expired;
            queue.move_to_dead_letters(context, sequence, message.clone(), reason, limits)?;
        }
        let depth = queue.header.depth;
        queue.close(context);
        context.tally.enqueued();
        Ok(Enqueued {
            sequence,
            message,
            depth,
        })
    }
}

impl Hold {
    pub(crate) fn lock(&self, sequence: u64, at: Timestamp) -> Lock {
        Lock {
            token: LockToken::new(sequence, 0, self.seed),
            until: at.saturating_add(self.duration),
            receiver: self.receiver,
        }
    }
}
