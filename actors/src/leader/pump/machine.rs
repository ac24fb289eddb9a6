//! The rules of the delivery pump, which sends a device's queued messages to its session (the receiver). They form a
//! state machine without I/O or clocks.
//!
//! Every command, outcome and timer starts one round through the stages below. A stage either has nothing to do and
//! calls the next one, or returns an action whose result continues the round.
//!
//! ```text
//!  follow_receiver ─► expire_locks ─► deliver_outbox ─► lock_backlog ─► wait
//! ```

use std::collections::VecDeque;
use std::time::Duration;

use roost_model::QueuedMessage;
use roost_partition::Locked;
use tokio::time::Instant;

use super::held::HeldLocks;
use super::outbox::Outbox;
use super::protocol::{
    Load, LoadCause, Now, PumpAction, PumpCommand, PumpEvent, Receiver, StoredMessage, Wait,
};
use crate::wire::error::Refused;
use crate::wire::queue::ReceivedMessage;

/// The maximum number of messages locked for a session, so that a few unsettled ones do not block the rest. It must fit
/// a session's inbox, together with methods and notifications.
pub(super) const WINDOW: usize = 48;
/// Proposals in flight for one device; beyond this, commands wait.
pub(super) const PROPOSALS_IN_FLIGHT: usize = 64;
/// The polling interval while other receivers hold messages: the expiry of their locks is not announced.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Decides which messages of one device are locked and sent, and when.
#[derive(Debug)]
pub(super) struct DeliveryPump {
    receiver: Option<Receiver>,
    /// The receiver's locks.
    held: HeldLocks,
    /// The locked messages that the receiver's edge has not accepted yet.
    outbox: Outbox,
    /// Delivery is paused until all lockable messages are locked; then all held ones are sent, in order. Otherwise a
    /// message whose lock has expired would be overtaken.
    resyncing: bool,
    /// The queue may have messages to lock.
    backlog: bool,
    /// The number of window slots reserved by each proposal in flight, oldest first.
    reserved: VecDeque<usize>,
    /// A proposal to lock is in flight.
    locking: bool,
    /// When to try again to lock messages that other receivers hold.
    recheck_at: Option<Instant>,
}

impl DeliveryPump {
    pub(super) fn new() -> Self {
        Self {
            receiver: None,
            held: HeldLocks::default(),
            outbox: Outbox::default(),
            resyncing: false,
            backlog: true,
            reserved: VecDeque::new(),
            locking: false,
            recheck_at: None,
        }
    }

    /// Takes the result of the previous action, or `Tick` at the start, and returns the next action.
    pub(super) fn on<R>(&mut self, event: PumpEvent<R>, now: Now) -> PumpAction<R> {
        match event {
            PumpEvent::Tick => PumpAction::ReadReceiver,
            PumpEvent::Command(command) => self.on_command(command),
            PumpEvent::Receiver(receiver) => self.follow_receiver(receiver, now),
            PumpEvent::Loaded {
                cause,
                messages,
                error,
            } => {
                messages
                    .into_iter()
                    .for_each(|message| self.add_to_outbox(message));
                self.on_loaded(cause, error, now)
            }
            PumpEvent::EnqueueProposed { with_lock } => {
                self.reserved.push_back(usize::from(with_lock));
                PumpAction::ReadReceiver
            }
            PumpEvent::Enqueued(message) => {
                self.reserved.pop_front();
                if let Some(message) = message {
                    self.on_enqueued(*message);
                }
                PumpAction::ReadReceiver
            }
            PumpEvent::LockProposed { limit } => {
                self.reserved.push_back(limit);
                self.locking = true;
                // A message that is enqueued meanwhile sets `backlog` again.
                self.backlog = false;
                self.wait(now)
            }
            PumpEvent::QueueEmpty => {
                self.backlog = false;
                if self.resyncing {
                    self.reload_held(Vec::new(), LoadCause::EmptyQueue)
                } else {
                    self.wait(now)
                }
            }
            PumpEvent::Locked { locked, depth } => self.on_locked(locked, depth),
            PumpEvent::LockFailed(refused) => PumpAction::Stop(refused),
            PumpEvent::Delivered { count } => {
                self.outbox.remove_delivered(count);
                self.deliver_outbox(now)
            }
            PumpEvent::DeliveryFailed => {
                self.outbox.back_off(now.local);
                self.lock_backlog(now)
            }
        }
    }

    fn on_command<R>(&mut self, command: PumpCommand<R>) -> PumpAction<R> {
        match command {
            PumpCommand::Wake => self.backlog = true,
            PumpCommand::Settled { lock, is_requeued } => {
                self.held.remove(lock);
                self.outbox.remove(lock);
                self.backlog |= is_requeued;
            }
            PumpCommand::Enqueue(request) => {
                // A receiver that holds all earlier messages gets its lock in the same log entry.
                let is_caught_up = !self.backlog && self.may_lock();
                let receiver = self.receiver.filter(|_| is_caught_up);
                let lock_for = receiver.map(|receiver| receiver.epoch);
                return PumpAction::ProposeEnqueue { request, lock_for };
            }
        }
        PumpAction::ReadReceiver
    }

    fn on_enqueued(&mut self, mut message: StoredMessage) {
        if self.is_locked_for_receiver(&message.state) {
            // The message was locked in the entry that enqueued it, so this is its first delivery.
            message.state.was_delivered = false;
            self.add_to_outbox(message);
        } else {
            self.backlog = true;
        }
    }

    fn on_locked<R>(&mut self, outcome: Locked, depth: Option<u32>) -> PumpAction<R> {
        self.reserved.pop_front();
        self.locking = false;
        let mut locked = outcome.messages;
        let count = locked.len();
        locked.retain(|(_, state)| self.is_locked_for_receiver(state));
        self.backlog |= outcome.more || locked.len() < count;
        let cause = LoadCause::Locked { depth };
        if self.resyncing {
            self.reload_held(locked, cause)
        } else {
            PumpAction::Load(Load {
                held_by: None,
                locked,
                cause,
            })
        }
    }

    fn on_loaded<R>(
        &mut self,
        cause: LoadCause,
        error: Option<Refused>,
        now: Now,
    ) -> PumpAction<R> {
        match (cause, error) {
            (LoadCause::Locked { depth }, error) => {
                self.backlog |= error.is_some();
                if depth.is_some_and(|depth| depth as usize > self.held.len()) {
                    self.recheck_at = Some(now.local + RECHECK_INTERVAL);
                }
                PumpAction::ReadReceiver
            }
            (_, Some(error)) => PumpAction::Stop(error),
            (LoadCause::NewReceiver, None) => {
                self.resyncing = self.receiver.is_some();
                self.expire_locks(now)
            }
            (LoadCause::FullWindow, None) => self.deliver_outbox(now),
            (LoadCause::EmptyQueue, None) => self.wait(now),
        }
    }

    fn follow_receiver<R>(&mut self, receiver: Option<Receiver>, now: Now) -> PumpAction<R> {
        if receiver == self.receiver {
            return self.expire_locks(now);
        }
        self.receiver = receiver;
        self.backlog = true;
        self.reload_held(Vec::new(), LoadCause::NewReceiver)
    }

    fn expire_locks<R>(&mut self, now: Now) -> PumpAction<R> {
        if self.held.remove_expired(now.cluster) {
            self.backlog = true;
            self.resyncing |= !self.outbox.has_all_locks(&self.held);
        }
        self.backlog |= self.recheck_at.take_if(|at| *at <= now.local).is_some();
        if self.receiver.is_none() {
            self.recheck_at = None;
        }
        if self.resyncing && self.held.len() >= WINDOW {
            return self.reload_held(Vec::new(), LoadCause::FullWindow);
        }
        self.deliver_outbox(now)
    }

    fn deliver_outbox<R>(&self, now: Now) -> PumpAction<R> {
        match self.receiver {
            Some(to) if !self.resyncing && self.outbox.is_due(now.local) => PumpAction::Deliver {
                to,
                messages: self.outbox.next_batch(),
            },
            _ => self.lock_backlog(now),
        }
    }

    fn lock_backlog<R>(&self, now: Now) -> PumpAction<R> {
        match self.receiver {
            Some(Receiver { epoch, .. }) if self.backlog && self.may_lock() => {
                PumpAction::ProposeLock {
                    epoch,
                    limit: self.free_window(),
                }
            }
            _ => self.wait(now),
        }
    }

    fn wait<R>(&self, now: Now) -> PumpAction<R> {
        let expiry = self.held.until_first_expiry(now.cluster);
        let expiry = expiry.map(|after| now.local + after);
        let delivers = self.receiver.is_some() && !self.resyncing;
        let retry = self.outbox.retry_at().filter(|_| delivers);
        PumpAction::Wait(Wait {
            until: [expiry, retry, self.recheck_at].into_iter().flatten().min(),
            accepts_commands: self.reserved.len() < PROPOSALS_IN_FLIGHT,
            is_idle: self.held.is_empty() && self.reserved.is_empty() && self.recheck_at.is_none(),
        })
    }

    /// Ends a resync: clears the locks and the outbox, and reloads all messages that are locked for the receiver.
    fn reload_held<R>(
        &mut self,
        locked: Vec<(u64, QueuedMessage)>,
        cause: LoadCause,
    ) -> PumpAction<R> {
        self.resyncing = false;
        self.held.clear();
        self.outbox = Outbox::default();
        let held_by = self.receiver.map(|receiver| receiver.epoch);
        PumpAction::Load(Load {
            held_by,
            locked,
            cause,
        })
    }

    fn add_to_outbox(&mut self, message: StoredMessage) {
        let received = ReceivedMessage::new(message.sequence, &message.state, message.content);
        if let (Some(received), Some(lock)) = (received, message.state.lock) {
            self.held.add(lock.token, lock.until);
            self.outbox.push(received);
        }
    }

    fn is_locked_for_receiver(&self, state: &QueuedMessage) -> bool {
        let lock_and_receiver = state.lock.zip(self.receiver);
        lock_and_receiver.is_some_and(|(lock, receiver)| lock.receiver == receiver.epoch)
    }

    fn may_lock(&self) -> bool {
        !self.locking && self.free_window() > 0
    }

    fn free_window(&self) -> usize {
        WINDOW.saturating_sub(self.held.len() + self.reserved.iter().sum::<usize>())
    }
}
