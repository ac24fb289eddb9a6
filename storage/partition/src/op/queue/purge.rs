//! Empties a queue.

use roost_model::queue::Availability;
use roost_model::{FeedbackStatus, Identity};

use crate::context::queue::Queue;
use crate::context::{Context, Stop};
use crate::queue_limits::QueueLimits;

/// Deletes up to `most` unlocked messages, with feedback to their senders. Locked messages stay.
///
/// Fails with [`crate::Rejection::DeviceNotFound`] and [`crate::Rejection::ModuleNotFound`].
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct PurgeQueue {
    /// The owner of the queue.
    pub identity: Identity,
    /// The maximum number of messages to delete, which bounds the work per log entry.
    pub most: u32,
    /// The limits for feedback about purged messages.
    pub limits: QueueLimits,
}

/// The result of a purge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Purged {
    /// The number of messages deleted.
    pub count: u32,
    /// Whether more messages may remain.
    pub more: bool,
}

impl PurgeQueue {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Purged, Stop> {
        context.existing(&self.identity)?;
        let mut queue = Queue::open(context, &self.identity)?;
        if queue.header.depth == 0 {
            return Ok(Purged {
                count: 0,
                more: false,
            });
        }
        let mut to_delete = Vec::new();
        let mut more = false;
        for row in queue.messages(context) {
            let (sequence, message) = row?;
            if message.availability(context.at, queue.session) == Availability::Held {
                continue;
            }
            if to_delete.len() as u64 >= u64::from(self.most) {
                more = true;
                break;
            }
            to_delete.push((sequence, message));
        }
        for (sequence, message) in &to_delete {
            queue.remove(context, *sequence, message);
            queue.add_feedback(context, message, FeedbackStatus::Purged, &self.limits);
        }
        queue.close(context);
        let count = u32::try_from(to_delete.len()).unwrap_or(u32::MAX);
        Ok(Purged { count, more })
    }
}
