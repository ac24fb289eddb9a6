//! A device's cloud-to-device queue: storing, receiving and settling messages.

use std::sync::Arc;
use std::time::Duration;

use roost_model::feed::{Category, Operation, Severity};
use roost_model::queue::{DeadLetterReason, Fate};
use roost_model::{ConnectionEpoch, ErrorCode};
use roost_partition::{Hold, LockMessages, ResubmitDeadLetter, SettleMessage};
use tokio::sync::mpsc::error::TrySendError;

use super::Device;
use crate::leader::Leadership;
use crate::leader::activity::ActivityGuard;
use crate::leader::admission::admit_to_endpoint;
use crate::leader::login::check_has_topic;
use crate::leader::pump::protocol::PumpCommand;
use crate::leader::pump::{EnqueueRequest, Pump};
use crate::node::random;
use crate::wire::error::{Refused, storage_error};
use crate::wire::queue::{
    EnqueuedMessage, ReceiveMessage, ReceivedMessage, ResubmitMessage, SendMessage, SettleReceived,
    SettledBy,
};
use crate::wire::reply::ReplyPort;
use crate::wire::request::Answer;

impl Device {
    /// Passes a message to the pump, which stores messages in the order of their arrival.
    pub(super) fn enqueue(&mut self, request: SendMessage, reply: ReplyPort<EnqueuedMessage>) {
        let SendMessage {
            identity, draft, ..
        } = request;
        if let Err(refused) = check_has_topic(&self.leadership, &identity, &draft.content) {
            return reply.refuse(refused);
        }
        let work = ActivityGuard::begin(&self.myself.activity);
        let command = PumpCommand::Enqueue(EnqueueRequest { draft, reply, work });
        let command = match &self.pump {
            None => command,
            Some(pump) => match pump.commands.try_send(command) {
                Ok(()) => return,
                Err(TrySendError::Full(command)) => return refuse_as_busy(command),
                Err(TrySendError::Closed(command)) => command,
            },
        };
        if let Err(error) = self.start_pump().commands.try_send(command) {
            refuse_as_busy(error.into_inner());
        }
    }

    /// Settles a message, and tells the pump that its lock is released.
    pub(super) fn settle(&mut self, request: SettleReceived, reply: ReplyPort<()>) {
        // A pump that started while the settlement is in flight would find the lock in the tables,
        // miss its release, and count it against the session's window until it expires.
        if self.pump.as_ref().is_none_or(Pump::has_ended) {
            self.wake_pump();
        }
        let leadership = self.leadership.clone();
        let lock = request.lock;
        let pump = self.pump.as_ref().map(|pump| pump.commands.clone());
        let myself = self.myself.clone();
        self.spawn(async move {
            let is_requeued = match settle_message(&leadership, request).await {
                Ok(outcome) => outcome == Fate::Requeued,
                Err(refused) => return reply.refuse(refused),
            };
            reply.send(());
            let is_notified = match pump {
                Some(pump) => pump.send(PumpCommand::Settled { lock, is_requeued }).await,
                None => false,
            };
            // The next pump finds the settlement in the tables.
            if !is_notified {
                myself.wake_pump();
            }
        });
    }

    /// Moves dead letters back into the queue.
    pub(super) fn resubmit(&self, request: ResubmitMessage, reply: ReplyPort<u64>) {
        let leadership = self.leadership.clone();
        let myself = self.myself.clone();
        let operation = ResubmitDeadLetter {
            identity: request.identity,
            sequence: request.sequence,
            limits: leadership.queue_limits(),
        };
        self.respond(reply, async move {
            let count = leadership.propose(operation).await;
            myself.wake_pump();
            count.map(u64::from)
        });
    }

    /// Wakes the pump, or starts one if the device is subscribed and has queued messages.
    pub(super) fn wake_pump(&mut self) {
        if let Some(pump) = &self.pump
            && !matches!(
                pump.commands.try_send(PumpCommand::Wake),
                Err(TrySendError::Closed(_))
            )
        {
            return;
        }
        let depth = || {
            self.leadership
                .reader()
                .queue_depth(self.connection.identity())
        };
        if self.connection.message_receiver().is_some() && depth().is_ok_and(|depth| depth > 0) {
            self.start_pump();
        }
    }

    fn start_pump(&mut self) -> &Pump {
        self.pump.insert(Pump::start(
            self.leadership.clone(),
            Arc::clone(&self.connection),
            Arc::clone(&self.myself.activity),
        ))
    }
}

/// Locks and returns the next message. Writes no log entry if the queue is empty.
pub(super) async fn lock_next_message(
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
    let operation = LockMessages {
        identity: identity.clone(),
        hold: Hold {
            receiver: ConnectionEpoch(0),
            duration: hold.unwrap_or(Duration::from_secs(default_seconds.into())),
            seed: random::next_u64()?,
        },
        most: 1,
        limits: leadership.queue_limits(),
    };
    let locked = leadership.propose(operation).await?;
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
    let operation = SettleMessage {
        identity: request.identity.clone(),
        token: request.lock,
        how: request.how,
        limits: leadership.queue_limits(),
    };
    let outcome = leadership.propose(operation).await?;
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
