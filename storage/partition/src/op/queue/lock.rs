//! Locks messages for a receiver.

use roost_model::queue::Availability;
use roost_model::{ConnectionEpoch, DeadLetterReason, Identity, QueuedMessage};

use super::Hold;
use crate::context::queue::Queue;
use crate::context::{Context, Stop};
use crate::queue_limits::QueueLimits;

/// Maximum locked or expired messages that one operation skips, to bound its work. Later messages become reachable once
/// these are gone.
const MAX_SKIPPED: usize = 256;

/// Locks messages in queue order, and dead-letters the expired ones that it passes. Never rejected: a session
/// that has ended or been replaced gets no messages.
#[derive(Debug, Clone, PartialEq, bincode::Encode, bincode::Decode)]
pub struct LockMessages {
    /// The owner of the queue.
    pub identity: Identity,
    pub hold: Hold,
    /// The maximum number of messages to lock.
    pub most: u32,
    /// The limits for dead letters and feedback of expired messages.
    pub limits: QueueLimits,
}

/// The messages locked for a receiver.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Locked {
    /// The locked messages with their sequence numbers. `was_delivered` has its value from before this lock.
    pub messages: Vec<(u64, QueuedMessage)>,
    /// Whether more messages are available.
    pub more: bool,
}

impl LockMessages {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Locked, Stop> {
        let mut queue = Queue::open(context, &self.identity)?;
        let receiver = self.hold.receiver;
        let is_stale = receiver != ConnectionEpoch(0) && queue.session != Some(receiver);
        if is_stale || queue.header.depth == 0 {
            return Ok(Locked::default());
        }
        let found = self.find_lockable(context, &queue)?;
        if let Some(first) = found.first {
            queue.header.first = first;
        }
        for (sequence, message) in found.expired {
            let reason = DeadLetterReason::Expired;
            queue.move_to_dead_letters(context, sequence, message, reason, &self.limits)?;
        }
        let mut locked = Locked {
            messages: found.ready,
            more: found.more,
        };
        for (sequence, message) in &mut locked.messages {
            let lock = self.hold.lock(*sequence, context.at);
            let was_delivered = message.hand_out(lock);
            queue.update(context, *sequence, message);
            message.was_delivered = was_delivered;
        }
        context.tally.delivered(locked.messages.len());
        queue.close(context);
        Ok(locked)
    }

    fn find_lockable(&self, context: &Context<'_>, queue: &Queue<'_>) -> Result<QueueScan, Stop> {
        let mut found = QueueScan::default();
        let mut skipped = 0;
        for row in queue.messages(context) {
            let (sequence, message) = row?;
            found.first.get_or_insert(sequence);
            match message.availability(context.at, queue.session) {
                Availability::Ready if found.ready.len() as u64 >= u64::from(self.most) => {
                    found.more = true;
                    break;
                }
                Availability::Ready => {
                    found.ready.push((sequence, message));
                    continue;
                }
                Availability::Expired => found.expired.push((sequence, message)),
                Availability::Held => {}
            }
            skipped += 1;
            if skipped >= MAX_SKIPPED {
                break;
            }
        }
        Ok(found)
    }
}

/// The result of scanning a queue from its head.
#[derive(Debug, Default)]
struct QueueScan {
    first: Option<u64>,
    ready: Vec<(u64, QueuedMessage)>,
    expired: Vec<(u64, QueuedMessage)>,
    more: bool,
}
