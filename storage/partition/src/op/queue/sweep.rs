//! Removes expired messages and feedback.

use roost_model::queue::Availability;
use roost_model::{DeadLetterReason, Timestamp};

use crate::context::queue::Queue;
use crate::context::{Context, Stop};
use crate::queue_limits::QueueLimits;
use crate::table::{FEEDBACK, QUEUE_EXPIRY, feedback, queue_expiry};

/// The maximum number of expired messages that one sweep skips because they are still locked.
const MAX_SKIPPED: usize = 4096;

/// Dead-letters expired messages and deletes expired feedback. The leader decides when to sweep; expiry is
/// judged by the entry's time. Never refused.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SweepQueues {
    /// Earlier expiry times are not scanned, because a previous sweep covered them.
    pub from: Timestamp,
    /// The maximum number of messages, and of feedback records, to process.
    pub most: u32,
    /// The limits for dead letters and feedback of expired messages.
    pub limits: QueueLimits,
}

/// The result of a sweep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Swept {
    /// The number of messages that became dead letters.
    pub messages: u32,
    /// The number of feedback records and batches that were deleted.
    pub feedback: u32,
    /// Whether more expired items may remain.
    pub more: bool,
}

impl SweepQueues {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Swept, Stop> {
        let messages = self.sweep_messages(context)?;
        let feedback = self.sweep_records(context)? + self.sweep_batches(context)?;
        let more = messages >= self.most || feedback >= self.most;
        context.tally.feedback_dropped(feedback);
        Ok(Swept {
            messages,
            feedback,
            more,
        })
    }

    fn sweep_messages(&self, context: &mut Context<'_>) -> Result<u32, Stop> {
        // `self.from` may be in the future if an earlier leader's clock was ahead.
        let from = queue_expiry::from(self.from.min(context.at));
        let to = queue_expiry::after(context.at);
        let mut due = Vec::new();
        let mut held = 0;
        for row in context.tx.rows(QUEUE_EXPIRY, &from, &to) {
            if due.len() as u64 >= u64::from(self.most) || held >= MAX_SKIPPED {
                break;
            }
            let (identity, sequence) = queue_expiry::parse(&row?.0)?;
            let queue = Queue::open(context, &identity)?;
            let Some(message) = queue.message(context, sequence)? else {
                continue;
            };
            match message.availability(context.at, queue.session) {
                Availability::Expired => due.push((identity, sequence, message)),
                Availability::Held | Availability::Ready => held += 1,
            }
        }
        let count = u32::try_from(due.len()).unwrap_or(u32::MAX);
        for (identity, sequence, message) in due {
            let mut queue = Queue::open(context, &identity)?;
            let reason = DeadLetterReason::Expired;
            queue.move_to_dead_letters(context, sequence, message, reason, &self.limits)?;
            queue.close(context);
        }
        Ok(count)
    }

    /// Deletes expired feedback records. They are in time order, so the scan stops at the first live one.
    fn sweep_records(&self, context: &mut Context<'_>) -> Result<u32, Stop> {
        let mut count = 0;
        while count < self.most && context.row.feedback_begin < context.row.feedback_next {
            let number = context.row.feedback_begin;
            let record = context.feedback_record(number)?;
            let is_live = record.is_some_and(|record| {
                context.at < record.at.saturating_add(self.limits.feedback_ttl)
            });
            if is_live {
                break;
            }
            context
                .tx
                .delete(FEEDBACK, &feedback::record_suffix(number));
            context.row.feedback_begin += 1;
            count += 1;
        }
        Ok(count)
    }

    fn sweep_batches(&self, context: &mut Context<'_>) -> Result<u32, Stop> {
        let (from, to) = feedback::batches();
        let mut expired = Vec::new();
        for row in context.tx.rows(FEEDBACK, &from, &to).take(MAX_SKIPPED) {
            let (suffix, value) = row?;
            let batch = feedback::decode_batch(&value)?;
            let is_held = batch.lock.is_some_and(|lock| lock.is_valid(context.at));
            if batch.expires_at <= context.at && !is_held {
                expired.push(suffix);
            }
        }
        for suffix in &expired {
            context.tx.delete(FEEDBACK, suffix);
        }
        Ok(u32::try_from(expired.len()).unwrap_or(u32::MAX))
    }
}
