//! The events and actions exchanged between the state machine that delivers a device's messages (the pump) and its
//! task.
//!
//! They alternate: each event produces one action, and the result of that action is the next event. `R` is an enqueue
//! request with its reply port, opaque to the state machine.

use roost_model::{ConnectionEpoch, Event, LockToken, NodeId, QueuedMessage, Timestamp};
use roost_partition::Locked;
use tokio::time::Instant;

use crate::wire::error::Refused;
use crate::wire::queue::ReceivedMessage;

/// A command from the device's actor.
#[derive(Debug)]
pub(crate) enum PumpCommand<R> {
    /// A back end sends a message.
    Enqueue(R),
    /// A message was settled, which frees a slot in the window. `is_requeued` means that it is back in the queue.
    Settled { lock: LockToken, is_requeued: bool },
    /// The session, its subscriptions or the queue may have changed.
    Wake,
}

#[derive(Debug)]
pub(super) enum PumpEvent<R> {
    /// Only time has passed.
    Tick,
    Command(PumpCommand<R>),
    /// The device's session, if it is subscribed to messages.
    Receiver(Option<Receiver>),
    /// The messages that were read, up to the first error.
    Loaded {
        cause: LoadCause,
        messages: Vec<StoredMessage>,
        error: Option<Refused>,
    },
    EnqueueProposed {
        with_lock: bool,
    },
    /// The oldest proposal has stored this message, or was refused. Its sender has been answered.
    Enqueued(Option<Box<StoredMessage>>),
    LockProposed {
        limit: usize,
    },
    /// No lock was proposed, because the queue is empty.
    QueueEmpty,
    /// The oldest proposal has locked messages. `depth` is the queue depth, set only when no more can be locked.
    Locked {
        locked: Locked,
        depth: Option<u32>,
    },
    LockFailed(Refused),
    /// The edge has accepted the first `count` messages of the outbox.
    Delivered {
        count: usize,
    },
    /// The edge has refused the batch, or has not answered.
    DeliveryFailed,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum PumpAction<R> {
    /// Look up the device's session. Produces `Receiver`.
    ReadReceiver,
    /// Read messages with their content. Produces `Loaded`.
    Load(Load),
    /// Propose a message, locked for the session `lock_for` in the same entry. Produces `EnqueueProposed`, or `Tick`
    /// after refusing the request.
    ProposeEnqueue {
        request: R,
        lock_for: Option<ConnectionEpoch>,
    },
    /// Propose to lock queued messages. Produces `LockProposed`, `QueueEmpty` or `LockFailed`.
    ProposeLock {
        epoch: ConnectionEpoch,
        limit: usize,
    },
    /// Send a batch to the edge. Produces `Delivered` or `DeliveryFailed`.
    Deliver {
        to: Receiver,
        messages: Vec<ReceivedMessage>,
    },
    /// Wait for the outcome of the oldest proposal, a command or the timer.
    Wait(Wait),
    /// End the pump; a new one starts from the tables.
    Stop(Refused),
}

/// The time of an event on both clocks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Now {
    /// Locks expire by the cluster's time.
    pub(super) cluster: Timestamp,
    /// Timers run on the monotonic clock.
    pub(super) local: Instant,
}

/// A session that is subscribed to messages, and the node that has its socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Receiver {
    pub(super) epoch: ConnectionEpoch,
    pub(super) node: NodeId,
}

#[derive(Debug)]
pub(super) struct StoredMessage {
    pub(super) sequence: u64,
    pub(super) state: QueuedMessage,
    pub(super) content: Event,
}

/// The messages to read: the union of two sets.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Load {
    /// All messages that this session holds according to the tables.
    pub(super) held_by: Option<ConnectionEpoch>,
    /// Messages that were just locked. Their state overrides the stored state, which marks every locked message as
    /// already delivered.
    pub(super) locked: Vec<(u64, QueuedMessage)>,
    pub(super) cause: LoadCause,
}

/// The reason for a [`Load`]. It is returned with the result and determines where the pump continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LoadCause {
    NewReceiver,
    FullWindow,
    EmptyQueue,
    Locked { depth: Option<u32> },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Wait {
    pub(super) until: Option<Instant>,
    /// If `false`, commands stay in their queue, which applies back-pressure.
    pub(super) accepts_commands: bool,
    /// The pump has no work, so the device's actor may be deactivated.
    pub(super) is_idle: bool,
}
