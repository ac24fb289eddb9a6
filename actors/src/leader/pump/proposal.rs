//! Converts the outcomes of the message delivery task's proposals into events for its state machine.

use roost_partition::{Enqueued, Locked};

use super::EnqueueRequest;
use super::protocol::{PumpEvent, StoredMessage};
use crate::wire::error::Refused;
use crate::wire::queue::EnqueuedMessage;

#[derive(Debug)]
pub(super) enum FinishedProposal {
    Enqueue(Box<EnqueueRequest>, Result<Enqueued, Refused>),
    Lock(Result<Locked, Refused>),
}

impl FinishedProposal {
    /// Answers the sender of a message, if there is one, and returns the event for the state machine.
    pub(super) fn into_event<R>(self, read_depth: impl FnOnce() -> Option<u32>) -> PumpEvent<R> {
        match self {
            Self::Enqueue(request, Ok(enqueued)) => {
                PumpEvent::Enqueued(Some(Box::new(acknowledge_enqueue(*request, enqueued))))
            }
            Self::Enqueue(request, Err(refused)) => {
                request.reply.refuse(refused);
                PumpEvent::Enqueued(None)
            }
            Self::Lock(Ok(locked)) => {
                let depth = if locked.more { None } else { read_depth() };
                PumpEvent::Locked { locked, depth }
            }
            Self::Lock(Err(refused)) => PumpEvent::LockFailed(refused),
        }
    }
}

fn acknowledge_enqueue(request: EnqueueRequest, enqueued: Enqueued) -> StoredMessage {
    let response = EnqueuedMessage {
        sequence: enqueued.sequence,
        enqueued_at: enqueued.message.enqueued_at,
        expires_at: enqueued.message.expires_at,
        waiting: enqueued.depth,
    };
    request.reply.send(response);
    drop(request.work);
    StoredMessage {
        sequence: enqueued.sequence,
        state: enqueued.message,
        content: request.draft.content,
    }
}
