//! Settles a locked message.

use roost_engine::SeededBug;
use roost_model::queue::Fate;
use roost_model::{FeedbackStatus, Identity, LockToken, Settlement};

use crate::context::queue::Queue;
use crate::context::{Context, Stop};
use crate::queue_limits::QueueLimits;
use crate::rejection::Rejection;

/// Completes, abandons or rejects a message. Fails with [`Rejection::LockLost`] if the token is not valid.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SettleMessage {
    /// The owner of the queue.
    pub identity: Identity,
    pub token: LockToken,
    /// The receiver's disposition.
    pub how: Settlement,
    /// The limits on deliveries, dead letters and feedback.
    pub limits: QueueLimits,
}

impl SettleMessage {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Fate, Stop> {
        let mut queue = Queue::open(context, &self.identity)?;
        let sequence = self.token.sequence();
        let found = queue.message(context, sequence)?;
        let mut message = found.ok_or(Rejection::LockLost)?;
        let limits = &self.limits;
        let fate = message
            .settle(self.token, self.how, context.at, limits.deliveries)
            .map_err(|_| Rejection::LockLost)?;
        match fate {
            Fate::Completed if SeededBug::DoubleDelivery.is_in() => {
                queue.update(context, sequence, &message);
            }
            Fate::Completed => {
                queue.remove(context, sequence, &message);
                queue.add_feedback(context, &message, FeedbackStatus::Success, limits);
                context.tally.completed();
            }
            Fate::Requeued => queue.update(context, sequence, &message),
            Fate::DeadLettered(reason) => {
                queue.move_to_dead_letters(context, sequence, message, reason, limits)?;
            }
        }
        queue.close(context);
        Ok(fate)
    }
}
