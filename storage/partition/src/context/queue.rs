//! Queues of cloud-to-device messages.

use roost_model::{
    ConnectionEpoch, DeadLetter, DeadLetterReason, FeedbackStatus, Identity, QueuedMessage,
    identity_key,
};

use super::Context;
use crate::error::PartitionError;
use crate::queue_limits::QueueLimits;
use crate::table::queue::{self, QueueHeader, Sequence};
use crate::table::{QUEUE, QUEUE_EXPIRY, queue_expiry};

/// One identity's queue while an operation works on it. [`Queue::close`] writes the changes.
#[derive(Debug)]
pub(crate) struct Queue<'q> {
    pub(crate) identity: &'q Identity,
    pub(crate) key: Vec<u8>,
    pub(crate) header: QueueHeader,
    /// The device's current session, whose message locks are valid.
    pub(crate) session: Option<ConnectionEpoch>,
    before: QueueHeader,
}

impl<'q> Queue<'q> {
    pub(crate) fn open(
        context: &Context<'_>,
        identity: &'q Identity,
    ) -> Result<Self, PartitionError> {
        let key = identity_key(identity);
        let header = match context.tx.get(QUEUE, &queue::header_suffix(&key))? {
            None => QueueHeader::default(),
            Some(bytes) => QueueHeader::decode(&bytes)?,
        };
        let session = context.sessions.read().get(&key).map(|state| state.epoch);
        Ok(Self {
            identity,
            key,
            header,
            session,
            before: header,
        })
    }

    pub(crate) fn message(
        &self,
        context: &Context<'_>,
        sequence: Sequence,
    ) -> Result<Option<QueuedMessage>, PartitionError> {
        context
            .tx
            .get(QUEUE, &queue::message_suffix(&self.key, sequence))?
            .map(|bytes| queue::decode_message(&bytes))
            .transpose()
    }

    /// Iterates over the messages in enqueue order.
    pub(crate) fn messages(
        &self,
        context: &Context<'_>,
    ) -> impl Iterator<Item = Result<(Sequence, QueuedMessage), PartitionError>> {
        let (from, to) = queue::messages_from(&self.key, self.header.first);
        context.tx.rows(QUEUE, &from, &to).map(|row| {
            let (suffix, value) = row?;
            Ok((queue::sequence_of(&suffix)?, queue::decode_message(&value)?))
        })
    }

    /// Iterates over the dead letters in enqueue order.
    pub(crate) fn dead_letters(
        &self,
        context: &Context<'_>,
    ) -> impl Iterator<Item = Result<(Sequence, DeadLetter), PartitionError>> {
        let (from, to) = queue::dead_letters_from(&self.key, self.header.first_dead);
        context.tx.rows(QUEUE, &from, &to).map(|row| {
            let (suffix, value) = row?;
            let letter = queue::decode_dead_letter(&value)?;
            Ok((queue::sequence_of(&suffix)?, letter))
        })
    }

    /// Inserts a message whose content is stored already.
    pub(crate) fn insert(
        &mut self,
        context: &mut Context<'_>,
        sequence: Sequence,
        message: &QueuedMessage,
    ) {
        let header = &mut self.header;
        if header.depth == 0 || sequence < header.first {
            header.first = sequence;
        }
        debug_assert!(sequence <= context.row.last_message);
        header.depth += 1;
        context.row.queued += 1;
        let due = queue_expiry::suffix(message.expires_at, sequence, &self.key);
        context
            .tx
            .put(QUEUE_EXPIRY, &due, queue_expiry::VALUE.to_vec());
        self.update(context, sequence, message);
    }

    /// Writes a message's changed delivery state.
    pub(crate) fn update(
        &self,
        context: &mut Context<'_>,
        sequence: Sequence,
        message: &QueuedMessage,
    ) {
        let suffix = queue::message_suffix(&self.key, sequence);
        let value = queue::encode_message(message);
        context.tx.put(QUEUE, &suffix, value);
    }

    /// Deletes a message and its content.
    pub(crate) fn remove(
        &mut self,
        context: &mut Context<'_>,
        sequence: Sequence,
        message: &QueuedMessage,
    ) {
        self.unlink_message(context, sequence, message);
        self.remove_content(context, sequence);
    }

    /// Dead-letters a message and adds feedback for its sender.
    pub(crate) fn move_to_dead_letters(
        &mut self,
        context: &mut Context<'_>,
        sequence: Sequence,
        message: QueuedMessage,
        reason: DeadLetterReason,
        limits: &QueueLimits,
    ) -> Result<(), PartitionError> {
        self.unlink_message(context, sequence, &message);
        let feedback = message.feedback(self.identity, reason.status(), context.at);
        context.add_feedback(feedback, limits);
        context.tally.dead_lettered();
        context.tally.expired += u64::from(matches!(reason, DeadLetterReason::Expired));
        while self.header.dead >= limits.dead_letters.max(1) {
            let Some((oldest, _)) = self.dead_letters(context).next().transpose()? else {
                break;
            };
            self.delete_dead_letter(context, oldest);
        }
        let letter = DeadLetter {
            reason,
            at: context.at,
            message,
        };
        let suffix = queue::dead_letter_suffix(&self.key, sequence);
        let value = queue::encode_dead_letter(&letter);
        context.tx.put(QUEUE, &suffix, value);
        let header = &mut self.header;
        if header.dead == 0 || sequence < header.first_dead {
            header.first_dead = sequence;
        }
        header.dead += 1;
        context.row.dead_letters += 1;
        Ok(())
    }

    /// Deletes a dead letter and its content.
    pub(crate) fn delete_dead_letter(&mut self, context: &mut Context<'_>, sequence: Sequence) {
        self.unlink_dead_letter(context, sequence);
        self.remove_content(context, sequence);
    }

    /// Removes a dead letter but keeps its content.
    pub(crate) fn unlink_dead_letter(&mut self, context: &mut Context<'_>, sequence: Sequence) {
        let suffix = queue::dead_letter_suffix(&self.key, sequence);
        context.tx.delete(QUEUE, &suffix);
        let header = &mut self.header;
        debug_assert!(sequence >= header.first_dead, "scans miss this dead letter");
        if sequence == header.first_dead {
            header.first_dead = sequence + 1;
        }
        header.dead -= 1;
        context.row.dead_letters -= 1;
    }

    /// Adds feedback about a message's outcome for its sender.
    pub(crate) fn add_feedback(
        &self,
        context: &mut Context<'_>,
        message: &QueuedMessage,
        status: FeedbackStatus,
        limits: &QueueLimits,
    ) {
        let feedback = message.feedback(self.identity, status, context.at);
        context.add_feedback(feedback, limits);
    }

    /// Writes the header, if it has changed.
    pub(crate) fn close(self, context: &mut Context<'_>) {
        debug_assert!(u64::from(self.header.depth) <= context.row.queued);
        debug_assert!(u64::from(self.header.dead) <= context.row.dead_letters);
        if self.header == self.before {
            return;
        }
        let suffix = queue::header_suffix(&self.key);
        if self.header.is_empty() {
            context.tx.delete(QUEUE, &suffix);
        } else {
            context.tx.put(QUEUE, &suffix, self.header.encode());
        }
    }

    fn unlink_message(
        &mut self,
        context: &mut Context<'_>,
        sequence: Sequence,
        message: &QueuedMessage,
    ) {
        let suffix = queue::message_suffix(&self.key, sequence);
        context.tx.delete(QUEUE, &suffix);
        let due = queue_expiry::suffix(message.expires_at, sequence, &self.key);
        context.tx.delete(QUEUE_EXPIRY, &due);
        let header = &mut self.header;
        debug_assert!(sequence >= header.first, "scans miss this message");
        if sequence == header.first {
            header.first = sequence + 1;
        }
        header.depth -= 1;
        context.row.queued -= 1;
    }

    fn remove_content(&self, context: &mut Context<'_>, sequence: Sequence) {
        let suffix = queue::content_suffix(&self.key, sequence);
        context.tx.delete_unread(QUEUE, &suffix);
    }
}

impl Context<'_> {
    /// Removes the queue and dead letters of an identity that is being deleted.
    pub(crate) fn drop_queue(&mut self, identity: &Identity) -> Result<(), PartitionError> {
        let mut queue = Queue::open(self, identity)?;
        if queue.header.depth > 0 {
            let messages: Vec<_> = queue.messages(self).collect::<Result<_, _>>()?;
            for (sequence, message) in messages {
                queue.remove(self, sequence, &message);
            }
        }
        if queue.header.dead > 0 {
            let letters: Vec<_> = queue.dead_letters(self).collect::<Result<_, _>>()?;
            for (sequence, _) in letters {
                queue.delete_dead_letter(self, sequence);
            }
        }
        queue.close(self);
        Ok(())
    }

    /// Makes an identity's queued messages expire now. One that a receiver holds can still be completed.
    pub(crate) fn expire_queue(&mut self, identity: &Identity) -> Result<(), PartitionError> {
        let mut queue = Queue::open(self, identity)?;
        if queue.header.depth > 0 {
            let messages: Vec<_> = queue.messages(self).collect::<Result<_, _>>()?;
            for (sequence, mut message) in messages {
                queue.unlink_message(self, sequence, &message);
                message.expires_at = message.expires_at.min(self.at);
                queue.insert(self, sequence, &message);
            }
        }
        queue.close(self);
        Ok(())
    }

    /// Returns whether an identity has neither queued messages nor dead letters.
    pub(crate) fn is_queue_empty(&self, identity: &Identity) -> Result<bool, PartitionError> {
        let queue = Queue::open(self, identity)?;
        Ok(queue.header.depth == 0 && queue.header.dead == 0)
    }
}
