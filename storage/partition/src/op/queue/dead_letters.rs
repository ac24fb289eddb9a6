//! Deleting and resubmitting dead letters.

use roost_model::{Identity, QueuedMessage};

use crate::context::queue::Queue;
use crate::context::{Context, Stop};
use crate::queue_limits::QueueLimits;
use crate::rejection::Rejection;
use crate::table::QUEUE;
use crate::table::queue;

/// Deletes one dead letter of an identity, or all of them; returns their number.
///
/// Fails with [`Rejection::DeviceNotFound`] and [`Rejection::ModuleNotFound`].
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct DeleteDeadLetters {
    /// The owner of the queue.
    pub identity: Identity,
    /// The dead letter to delete, or `None` to delete all of them.
    pub sequence: Option<u64>,
}

/// Requeues a dead letter at its original position, with a fresh expiry and delivery count. Returns 1, or 0 if there is
/// no such dead letter.
///
/// Fails with [`Rejection::DeviceNotFound`], [`Rejection::ModuleNotFound`] and
/// [`Rejection::QueueFull`].
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct ResubmitDeadLetter {
    /// The owner of the queue.
    pub identity: Identity,
    /// The dead letter's sequence number.
    pub sequence: u64,
    pub limits: QueueLimits,
}

impl DeleteDeadLetters {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<u32, Stop> {
        context.existing(&self.identity)?;
        let mut queue = Queue::open(context, &self.identity)?;
        if queue.header.dead == 0 {
            return Ok(0);
        }
        let to_delete: Vec<u64> = match self.sequence {
            None => queue
                .dead_letters(context)
                .map(|row| row.map(|(sequence, _)| sequence))
                .collect::<Result<_, _>>()?,
            Some(sequence) => {
                let suffix = queue::dead_letter_suffix(&queue.key, sequence);
                let found = context.tx.get(QUEUE, &suffix)?;
                found.map(|_| sequence).into_iter().collect()
            }
        };
        for sequence in &to_delete {
            queue.delete_dead_letter(context, *sequence);
        }
        queue.close(context);
        Ok(u32::try_from(to_delete.len()).unwrap_or(u32::MAX))
    }
}

impl ResubmitDeadLetter {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<u32, Stop> {
        context.existing(&self.identity)?;
        let mut queue = Queue::open(context, &self.identity)?;
        let suffix = queue::dead_letter_suffix(&queue.key, self.sequence);
        let Some(bytes) = context.tx.get(QUEUE, &suffix)? else {
            return Ok(0);
        };
        if queue.header.depth >= self.limits.messages {
            return Err(Rejection::QueueFull.into());
        }
        let letter = queue::decode_dead_letter(&bytes)?;
        let message = QueuedMessage {
            enqueued_at: context.at,
            expires_at: context.at.saturating_add(self.limits.ttl),
            delivery_count: 0,
            was_delivered: false,
            lock: None,
            ..letter.message
        };
        queue.unlink_dead_letter(context, self.sequence);
        queue.insert(context, self.sequence, &message);
        queue.close(context);
        Ok(1)
    }
}
