//! Cloud-to-device requests that involve the pump (the task that delivers a device's messages), and so go through the
//! device's actor.

mod admin;
mod feedback;
pub(super) mod resume;
pub(super) mod sweep;

use std::time::Duration;

use roost_model::feed::{Category, Operation, Severity};
use roost_model::queue::{DeadLetterReason, Fate};
use roost_model::{ConnectionEpoch, ErrorCode, Identity};
use roost_partition::{Hold, LockMessages, ResubmitDeadLetter, SettleMessage};
use tokio::sync::mpsc::error::TrySendError;

use super::Leadership;
use super::activity::ActivityGuard;
use super::admission::admit_to_endpoint;
use super::device::{Device, ServeAtDevice};
use super::login::check_has_topic;
use super::pump::EnqueueRequest;
use super::pump::protocol::PumpCommand;
use crate::node::random;
use crate::wire::error::{Refused, storage_error};
use crate::wire::queue::{
    ReceiveMessage, ReceivedMessage, ResubmitMessage, SendMessage, SettleReceived, SettledBy,
};
use crate::wire::reply::ReplyPort;
use crate::wire::request::Answer;

/// Messages go through the pump, which preserves their order.
impl ServeAtDevice for SendMessage {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn serve(self, device: &mut Device, reply: ReplyPort<Self::Answer>) {
        if let Err(refused) =
            check_has_topic(&device.leadership, &self.identity, &self.draft.content)
        {
            return reply.refuse(refused);
        }
        let draft = self.draft;
        let work = ActivityGuard::begin(&device.myself.activity);
        let command = PumpCommand::Enqueue(EnqueueRequest { draft, reply, work });
        let command = match &device.pump {
            None => command,
            Some(pump) => match pump.0.try_send(command) {
                Ok(()) => return,
                Err(TrySendError::Full(command)) => return refuse_as_busy(command),
                Err(TrySendError::Closed(command)) => command,
            },
        };
        if let Err(TrySendError::Full(command) | TrySendError::Closed(command)) =
            device.start_pump().0.try_send(command)
        {
            refuse_as_busy(command);
        }
    }
}

impl ServeAtDevice for ReceiveMessage {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn serve(self, device: &mut Device, reply: ReplyPort<Self::Answer>) {
        device.respond_with(reply, lock_next_message(device.leadership.clone(), self));
    }
}

impl ServeAtDevice for SettleReceived {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn serve(self, device: &mut Device, reply: ReplyPort<Self::Answer>) {
        // A pump that started while the settlement is in flight would find the lock in the tables,
        // miss its release, and count it against the session's window until it expires.
        if device.pump.as_ref().is_none_or(|pump| pump.0.is_closed()) {
            device.wake_pump();
        }
        let leadership = device.leadership.clone();
        let lock = self.lock;
        let pump = device.pump.clone();
        let myself = device.myself.clone();
        device.spawn(async move {
            let is_requeued = match settle_message(&leadership, self).await {
                Ok(outcome) => outcome == Fate::Requeued,
                Err(refused) => return reply.refuse(refused),
            };
            reply.send(());
            let settled = PumpCommand::Settled { lock, is_requeued };
            let is_notified = match pump {
                Some(pump) => pump.0.send(settled).await.is_ok(),
                None => false,
            };
            // The next pump finds the settlement in the tables.
            if !is_notified {
                myself.wake();
            }
        });
    }
}

impl ServeAtDevice for ResubmitMessage {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn serve(self, device: &mut Device, reply: ReplyPort<Self::Answer>) {
        let leadership = device.leadership.clone();
        let myself = device.myself.clone();
        let command = ResubmitDeadLetter {
            identity: self.identity,
            sequence: self.sequence,
            limits: leadership.queue_limits(),
        };
        device.respond_with(reply, async move {
            let count = leadership.propose(command).await;
            myself.wake();
            count.map(u64::from)
        });
    }
}

/// Locks and returns the next message. Writes no log entry if the queue is empty.
async fn lock_next_message(
    leadership: Leadership,
    request: ReceiveMessage,
) -> Answer<ReceiveMessage> {
    let identity = request.identity;
    let hold = request.hold;
    admit_to_endpoint(&leadership, &identity, &request.credential).await?;
    leadership.barrier().await?;
    let reader = leadership.reader();
    if reader.queue_depth(&identity).map_err(storage_error)? == 0 {
        return Ok(None);
    }
    let default_seconds = leadership.context.limits().devicebound_lock_seconds;
    let command = LockMessages {
        identity: identity.clone(),
        hold: Hold {
            receiver: ConnectionEpoch(0),
            duration: hold.unwrap_or(Duration::from_secs(default_seconds.into())),
            seed: random::next_u64()?,
        },
        most: 1,
        limits: leadership.queue_limits(),
    };
    let locked = leadership.propose(command).await?;
    let Some((sequence, message)) = locked.messages.into_iter().next() else {
        return Ok(None);
    };
    let content = reader
        .message_content(&identity, sequence)
        .map_err(storage_error)?;
    Ok(content.and_then(|content| ReceivedMessage::new(sequence, &message, content)))
}

async fn settle_message(leadership: &Leadership, request: SettleReceived) -> Result<Fate, Refused> {
    if let SettledBy::Credential(credential) = &request.by {
        admit_to_endpoint(leadership, &request.identity, credential).await?;
    }
    let command = SettleMessage {
        identity: request.identity.clone(),
        token: request.lock,
        how: request.how,
        limits: leadership.queue_limits(),
    };
    let outcome = leadership.propose(command).await?;
    if let Fate::DeadLettered(reason) = &outcome {
        let (name, description) = match reason {
            DeadLetterReason::Rejected => ("messageRejected", "was rejected"),
            DeadLetterReason::Expired => ("messageExpired", "expired"),
            DeadLetterReason::DeliveryCountExceeded => {
                ("messageAbandoned", "was abandoned too often")
            }
        };
        let operation = Operation::new(Category::C2DCommands, name).of(&request.identity);
        let reason = format!("a message for the device {description}, and is a dead letter");
        leadership
            .context
            .record(operation.because(Severity::Warning, &reason));
    }
    Ok(outcome)
}

/// Refuses a message because the pump's command queue is full.
fn refuse_as_busy(command: PumpCommand<EnqueueRequest>) {
    if let PumpCommand::Enqueue(EnqueueRequest { reply, .. }) = command {
        let reason = "too many messages for this device are in flight";
        reply.refuse(Refused::rejected(ErrorCode::ServerBusy, reason));
    }
}
