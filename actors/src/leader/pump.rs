//! The delivery pump: sends a device's cloud-to-device messages to its session in order, with a limit (the window) on
//! unsettled messages.
//!
//! ```text
//!  enqueue ─► ┌──────┐  proposals, in order   ┌─────────┐
//!  settled ─► │ pump │ ─────────────────────► │ the log │
//!  wake    ─► │      │ ◄───────────────────── └─────────┘
//!             └──────┘  outcomes, in order
//!                 │ messages locked for the session
//!                 ▼
//!             outbox ─► edge ─► the session's inbox
//! ```
//!
//! The partition's tables are the source of truth for waiting messages and their locks. A new pump reads the
//! session's locked messages from them and sends these again; the edge drops duplicates. A device has a pump only
//! while its queue needs one.
//!
//! [`DeliveryPump`] holds the rules as a pure state machine. The task in this file performs its actions.

mod held;
mod machine;
mod outbox;
mod proposal;
pub(super) mod protocol;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use futures::{FutureExt as _, StreamExt as _};
use roost_model::{ConnectionEpoch, Identity};
use roost_partition::{EnqueueMessage, Hold, LockMessages};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;

use super::Leadership;
use super::activity::{Activity, ActivityGuard};
use super::connection::ConnectionState;
use crate::ask;
use crate::node::random;
use crate::wire::encoding::InnerTag;
use crate::wire::error::{Refused, storage_error};
use crate::wire::queue::{DeliverMessages, EnqueuedMessage, MessageDraft, ReceivedMessage};
use crate::wire::reply::ReplyPort;
use crate::wire::session::EdgeResponse;
use machine::{DeliveryPump, WINDOW};
use proposal::FinishedProposal;
use protocol::{Load, Now, PumpAction, PumpCommand, PumpEvent, Receiver, StoredMessage, Wait};

/// Capacity of a pump's command queue.
const QUEUED_COMMANDS: usize = 256;
/// Backoff before a failed pump is restarted.
const RESTART_DELAY: Duration = Duration::from_millis(500);

/// A running pump. Dropping it cancels the task, so that a device never has two.
#[derive(Debug)]
pub(super) struct Pump {
    pub(super) commands: PumpSender,
    _task: AbortOnDropHandle<()>,
}

/// The sending end of a pump's command queue. Each queued command keeps the device's actor running.
#[derive(Debug, Clone)]
pub(super) struct PumpSender {
    queue: mpsc::Sender<(Command, ActivityGuard)>,
    activity: Arc<Activity>,
}

type Command = PumpCommand<EnqueueRequest>;

/// A back end's request to store a message.
#[derive(Debug)]
pub(crate) struct EnqueueRequest {
    pub(crate) draft: MessageDraft,
    pub(crate) reply: ReplyPort<EnqueuedMessage>,
    /// Keeps the device's actor active until the request is answered.
    pub(crate) work: ActivityGuard,
}

#[derive(Debug)]
struct PumpTask {
    leadership: Leadership,
    identity: Identity,
    connection: Arc<ConnectionState>,
    activity: Arc<Activity>,
    commands: mpsc::Receiver<(Command, ActivityGuard)>,
    proposals: FuturesOrdered<BoxFuture<'static, FinishedProposal>>,
    /// Keeps the device's actor active: the pump ends with its actor.
    busy: Option<ActivityGuard>,
}

// === impl Pump ===

impl Pump {
    pub(super) fn start(
        leadership: Leadership,
        connection: Arc<ConnectionState>,
        activity: Arc<Activity>,
    ) -> Pump {
        let (queue, commands) = mpsc::channel(QUEUED_COMMANDS);
        let task = PumpTask {
            leadership,
            identity: connection.identity().clone(),
            connection,
            activity: Arc::clone(&activity),
            commands,
            proposals: FuturesOrdered::new(),
            busy: Some(ActivityGuard::begin(&activity)),
        };
        Pump {
            commands: PumpSender { queue, activity },
            _task: AbortOnDropHandle::new(tokio::spawn(task.run_and_restart())),
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.commands.queue.is_closed()
    }
}

// === impl PumpSender ===

impl PumpSender {
    #[expect(clippy::result_large_err, reason = "returns the command to its sender")]
    pub(super) fn try_send(&self, command: Command) -> Result<(), TrySendError<Command>> {
        match self.queue.try_reserve() {
            Ok(slot) => slot.send((command, ActivityGuard::begin(&self.activity))),
            Err(TrySendError::Full(())) => return Err(TrySendError::Full(command)),
            Err(TrySendError::Closed(())) => return Err(TrySendError::Closed(command)),
        }
        Ok(())
    }

    /// Waits for room in the queue. Returns `false` if the pump has ended.
    pub(super) async fn send(&self, command: Command) -> bool {
        let guard = ActivityGuard::begin(&self.activity);
        self.queue.send((command, guard)).await.is_ok()
    }
}

// === impl PumpTask ===

impl PumpTask {
    /// Runs the pump, and has the actor start a new one after a failure: a leader that has lost its quorum may still lead
    /// when the quorum returns.
    async fn run_and_restart(mut self) {
        let gauge_guard = self.leadership.context.pumps.join();
        let Err(refused) = self.run().await else {
            return;
        };
        let (leadership, identity) = (self.leadership.clone(), self.identity.clone());
        let _busy = ActivityGuard::begin(&self.activity);
        drop((self, gauge_guard));
        tracing::debug!(%identity, ?refused, "messages are not delivered by this leader");
        tokio::time::sleep(RESTART_DELAY).await;
        leadership.wake_device(identity);
    }

    /// Runs until all senders are dropped, or until this leader can no longer read or lock messages.
    async fn run(&mut self) -> Result<(), Refused> {
        // A deposed leader must not deliver from its stale tables.
        self.leadership.barrier().await?;
        let mut pump = DeliveryPump::new();
        let mut event = PumpEvent::Tick;
        loop {
            let now = Now {
                cluster: self.leadership.now(),
                local: Instant::now(),
            };
            event = match pump.on(event, now) {
                PumpAction::ReadReceiver => PumpEvent::Receiver(self.read_receiver()),
                PumpAction::Load(load) => {
                    let cause = load.cause;
                    let mut messages = Vec::new();
                    let error = self.load_messages(load, &mut messages).err();
                    PumpEvent::Loaded {
                        cause,
                        messages,
                        error,
                    }
                }
                PumpAction::ProposeEnqueue { request, lock_for } => {
                    self.propose_enqueue(request, lock_for).await
                }
                PumpAction::ProposeLock { epoch, limit } => self
                    .propose_lock(epoch, limit)
                    .await
                    .unwrap_or_else(PumpEvent::LockFailed),
                PumpAction::Deliver { to, messages } => self.deliver_batch(to, messages).await,
                PumpAction::Wait(wait) => match self.next_event(wait).await {
                    Some(event) => event,
                    None => return Ok(()),
                },
                PumpAction::Stop(refused) => return Err(refused),
            };
        }
    }

    /// Waits for an outcome, a command or the timer. Returns `None` when all senders are dropped.
    async fn next_event(&mut self, wait: Wait) -> Option<PumpEvent<EnqueueRequest>> {
        if wait.is_idle {
            self.busy = None;
        } else if self.busy.is_none() {
            self.busy = Some(ActivityGuard::begin(&self.activity));
        }
        let timer = async {
            sleep_until(wait.until?).await;
            Some(PumpEvent::Tick)
        };
        tokio::select! {
            biased;
            Some(applied) = self.proposals.next(), if !self.proposals.is_empty() => {
                let depth = || self.leadership.reader().queue_depth(&self.identity).ok();
                Some(applied.into_event(depth))
            }
            command = self.commands.recv(), if wait.accepts_commands => {
                let (command, guard) = command?;
                self.busy = Some(guard);
                Some(PumpEvent::Command(command))
            }
            tick = timer, if wait.until.is_some() => tick,
        }
    }

    fn read_receiver(&self) -> Option<Receiver> {
        let session = self.connection.message_receiver()?;
        Some(Receiver {
            epoch: session.epoch,
            node: session.node,
        })
    }

    /// Reads messages in the order of their queue. On an error, `loaded` holds the messages read so far.
    fn load_messages(&self, load: Load, loaded: &mut Vec<StoredMessage>) -> Result<(), Refused> {
        let reader = self.leadership.reader();
        let mut states = BTreeMap::new();
        if let Some(epoch) = load.held_by {
            let held = reader.held_by(&self.identity, epoch, self.leadership.now(), WINDOW);
            states.extend(held.map_err(storage_error)?);
        }
        states.extend(load.locked);
        for (sequence, state) in states {
            if let Some(content) = reader
                .message_content(&self.identity, sequence)
                .map_err(storage_error)?
            {
                loaded.push(StoredMessage {
                    sequence,
                    state,
                    content,
                });
            }
        }
        Ok(())
    }

    async fn propose_enqueue(
        &mut self,
        request: EnqueueRequest,
        lock_for: Option<ConnectionEpoch>,
    ) -> PumpEvent<EnqueueRequest> {
        let mut operation = EnqueueMessage::new(
            self.identity.clone(),
            &request.draft.content,
            request.draft.acknowledge,
            request.draft.expires_at,
            self.leadership.queue_limits(),
        );
        let leadership = &self.leadership;
        let submitted = async {
            operation.hold = lock_for
                .map(|epoch| new_hold(leadership, epoch))
                .transpose()?;
            leadership.submit(operation).await
        };
        match submitted.await {
            Ok(pending) => {
                let finished =
                    pending.map(|outcome| FinishedProposal::Enqueue(Box::new(request), outcome));
                self.proposals.push_back(finished.boxed());
                PumpEvent::EnqueueProposed {
                    with_lock: lock_for.is_some(),
                }
            }
            Err(refused) => {
                request.reply.refuse(refused);
                PumpEvent::Tick
            }
        }
    }

    async fn propose_lock(
        &mut self,
        epoch: ConnectionEpoch,
        limit: usize,
    ) -> Result<PumpEvent<EnqueueRequest>, Refused> {
        let leadership = &self.leadership;
        if leadership
            .reader()
            .queue_depth(&self.identity)
            .map_err(storage_error)?
            == 0
        {
            return Ok(PumpEvent::QueueEmpty);
        }
        let operation = LockMessages {
            identity: self.identity.clone(),
            hold: new_hold(leadership, epoch)?,
            most: u32::try_from(limit).unwrap_or(u32::MAX),
            limits: leadership.queue_limits(),
        };
        let pending = leadership.submit(operation).await?;
        self.proposals
            .push_back(pending.map(FinishedProposal::Lock).boxed());
        Ok(PumpEvent::LockProposed { limit })
    }

    async fn deliver_batch(
        &mut self,
        to: Receiver,
        messages: Vec<ReceivedMessage>,
    ) -> PumpEvent<EnqueueRequest> {
        let context = &self.leadership.context;
        let count = messages.len();
        let request = DeliverMessages {
            identity: self.identity.clone(),
            epoch: to.epoch,
            tag: InnerTag,
            messages,
        };
        match ask::node(context, to.node, request, ask::NODE_REQUEST_TIMEOUT).await {
            Ok(EdgeResponse::Accepted) => PumpEvent::Delivered { count },
            Ok(EdgeResponse::NoSession | EdgeResponse::Full) | Err(_) => PumpEvent::DeliveryFailed,
        }
    }
}

/// Refuses the messages that were not proposed yet, in the way that makes their senders retry.
impl Drop for PumpTask {
    fn drop(&mut self) {
        self.commands.close();
        while let Ok((command, _)) = self.commands.try_recv() {
            if let PumpCommand::Enqueue(request) = command {
                request.reply.refuse(Refused::NotLeader(None));
            }
        }
    }
}

/// Returns the parameters of a new message lock for a session.
fn new_hold(leadership: &Leadership, receiver: ConnectionEpoch) -> Result<Hold, Refused> {
    let seconds = leadership.context.limits().devicebound_lock_seconds;
    Ok(Hold {
        receiver,
        duration: Duration::from_secs(seconds.into()),
        seed: random::next_u64()?,
    })
}
