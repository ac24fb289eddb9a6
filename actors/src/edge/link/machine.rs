//! The rules of a link, as a state machine without I/O or clocks.
//!
//! Each event produces immediate effects and one action, whose result is the next event:
//!
//! ```text
//!  (Idle) ─► FindLeader ─► Reattach ─► OpenPipe ─► Exchange ─► Exchange …
//!     ▲                                               │
//!     └─── Disconnect ◄──── a failure at any step ◄───┘
//! ```

use std::collections::vec_deque::Iter;
use std::time::Duration;
use std::vec::Drain;

use roost_cluster::Exceptions;
use roost_model::NodeId;
use roost_partition::AppendRejection;
use tokio::time::Instant;

use super::frames::{AnsweredFrame, Frames, LinkRecord};
use crate::node::link::LinkMessage;

/// Limit on unanswered frames. A higher one would only make batches smaller.
pub(super) const FRAMES_IN_FLIGHT: usize = 8;
/// The first timeout of `ConfirmSessions`. It doubles with each expiry: on a congested path an answer takes seconds.
const FIRST_ATTACH_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_ATTACH_TIMEOUT: Duration = Duration::from_secs(16);

#[derive(Debug)]
pub(super) enum LinkEvent<R> {
    /// The link has no pipe and may connect. This is the first event.
    Ready {
        has_sessions: bool,
    },
    /// A message has reached the idle link.
    Woken(LinkMessage<R>),
    /// The presumed leader.
    LeaderFound(NodeId),
    LeaderUnreachable,
    /// This site is not the hub's primary, so no leader here will answer.
    NotPrimary,
    Reattached(NodeId),
    AttachFailed(AttachFailure),
    PipeOpened,
    Queued(Vec<LinkMessage<R>>),
    /// The leader's answer to the oldest frame.
    Answered(Exceptions),
    PipeEnded,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AttachFailure {
    /// The node has refused, cannot be reached or was replaced as leader.
    NotLeader,
    TimedOut,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkAction {
    /// Wait for a message. Produces `Woken`.
    Idle,
    /// Look up the route. Produces `LeaderFound`, `LeaderUnreachable` or `NotPrimary`.
    FindLeader,
    /// Send `ConfirmSessions`. Produces `Reattached` or `AttachFailed`.
    Reattach { leader: NodeId, timeout: Duration },
    /// Connect to the leader. Produces `PipeOpened` or `LeaderUnreachable`.
    OpenPipe(NodeId),
    /// Send the frames from index `send_from`, then wait. Produces `Answered`, `PipeEnded` or, if `has_capacity`,
    /// `Queued`.
    Exchange {
        send_from: usize,
        has_capacity: bool,
    },
    /// Drop the pipe and back off. Produces `Ready`.
    Disconnect,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum LinkEffect<R> {
    /// Resolve the receipts of a frame.
    Complete(AnsweredFrame<R>),
    /// Fail the receipt of a record whose session is closed.
    Cancel(R),
    CountRetry,
    ReportOutOfOrder,
    /// An outage has ended, with `unanswered` frames left.
    ReportRecovery {
        elapsed: Duration,
        unanswered: usize,
    },
}

/// Decides when a link connects, and which frames it sends and resends.
#[derive(Debug)]
pub(super) struct LinkMachine<R> {
    unanswered: Frames<R>,
    /// The start of the current outage.
    outage_since: Option<Instant>,
    attach_timeout: Duration,
    /// A buffer that is reused, so that effects need no allocation.
    effects: Vec<LinkEffect<R>>,
}

impl<R: LinkRecord> LinkMachine<R> {
    pub(super) fn new() -> Self {
        Self {
            unanswered: Frames::new(),
            outage_since: None,
            attach_timeout: FIRST_ATTACH_TIMEOUT,
            effects: Vec::new(),
        }
    }

    /// Takes the result of the previous action; returns the effects to apply and the action to perform after them.
    pub(super) fn on(
        &mut self,
        event: LinkEvent<R>,
        now: Instant,
    ) -> (Drain<'_, LinkEffect<R>>, LinkAction) {
        debug_assert!(self.effects.is_empty(), "effects would be applied late");
        let action = match event {
            LinkEvent::Ready { has_sessions } if !has_sessions && self.unanswered.is_empty() => {
                LinkAction::Idle
            }
            LinkEvent::Ready { .. } => LinkAction::FindLeader,
            LinkEvent::Woken(message) => {
                self.pack_messages([message]);
                // Idle time does not count as an outage.
                self.outage_since = None;
                LinkAction::FindLeader
            }
            LinkEvent::LeaderFound(leader) => LinkAction::Reattach {
                leader,
                timeout: self.attach_timeout,
            },
            LinkEvent::LeaderUnreachable => self.retry_connect(),
            LinkEvent::NotPrimary => {
                let cancel = |record| self.effects.push(LinkEffect::Cancel(record));
                self.unanswered.remove_closed(cancel);
                LinkAction::Disconnect
            }
            LinkEvent::Reattached(leader) => {
                self.attach_timeout = FIRST_ATTACH_TIMEOUT;
                LinkAction::OpenPipe(leader)
            }
            LinkEvent::AttachFailed(failure) => {
                if failure == AttachFailure::TimedOut {
                    self.attach_timeout = (2 * self.attach_timeout).min(MAX_ATTACH_TIMEOUT);
                }
                self.retry_connect()
            }
            LinkEvent::PipeOpened => self.resend_unanswered(now),
            LinkEvent::Queued(messages) => self.on_queued(messages, now),
            LinkEvent::Answered(exceptions) => self.on_answered(exceptions, now),
            LinkEvent::PipeEnded => self.begin_outage(now),
        };
        (self.effects.drain(..), action)
    }

    /// The frames that [`LinkAction::Exchange`] refers to.
    pub(super) fn frames_from(&self, index: usize) -> Iter<'_, Vec<R>> {
        self.unanswered.starting_at(index)
    }

    fn resend_unanswered(&mut self, now: Instant) -> LinkAction {
        let cancel = |record| self.effects.push(LinkEffect::Cancel(record));
        self.unanswered.remove_closed(cancel);
        // With frames to resend, only an answer ends the outage: a leader that is handing over accepts
        // sessions, but no records.
        if self.unanswered.is_empty() {
            self.end_outage(now);
        }
        self.exchange_from(0)
    }

    fn on_queued(&mut self, messages: Vec<LinkMessage<R>>, now: Instant) -> LinkAction {
        let sent = self.unanswered.len();
        let must_reattach = messages
            .iter()
            .any(|message| matches!(message, LinkMessage::Confirm));
        self.pack_messages(messages);
        if must_reattach {
            self.begin_outage(now)
        } else {
            self.exchange_from(sent)
        }
    }

    fn on_answered(&mut self, exceptions: Exceptions, now: Instant) -> LinkAction {
        let mut rejections = exceptions.iter().map(|(_, rejection)| rejection);
        if rejections.any(|rejection| matches!(rejection, AppendRejection::OutOfOrder { .. })) {
            // An earlier frame was lost with a deposed leader; all frames are resent in order.
            self.effects.push(LinkEffect::ReportOutOfOrder);
            return self.begin_outage(now);
        }
        let Some(frame) = self.unanswered.pop_answered(exceptions) else {
            return self.begin_outage(now);
        };
        self.effects.push(LinkEffect::Complete(frame));
        self.end_outage(now);
        self.exchange_from(self.unanswered.len())
    }

    fn pack_messages(&mut self, messages: impl IntoIterator<Item = LinkMessage<R>>) {
        let records = messages.into_iter().filter_map(|message| match message {
            LinkMessage::Append(record) => Some(record),
            LinkMessage::Attached | LinkMessage::Confirm => None,
        });
        let cancel = |record| self.effects.push(LinkEffect::Cancel(record));
        self.unanswered.pack(records, cancel);
    }

    fn exchange_from(&self, send_from: usize) -> LinkAction {
        debug_assert!(send_from <= self.unanswered.len());
        let has_capacity = self.unanswered.len() < FRAMES_IN_FLIGHT;
        LinkAction::Exchange {
            send_from,
            has_capacity,
        }
    }

    fn retry_connect(&mut self) -> LinkAction {
        self.effects.push(LinkEffect::CountRetry);
        LinkAction::Disconnect
    }

    fn begin_outage(&mut self, now: Instant) -> LinkAction {
        self.outage_since.get_or_insert(now);
        LinkAction::Disconnect
    }

    fn end_outage(&mut self, now: Instant) {
        if let Some(since) = self.outage_since.take() {
            let elapsed = now - since;
            let unanswered = self.unanswered.len();
            self.effects.push(LinkEffect::ReportRecovery {
                elapsed,
                unanswered,
            });
        }
    }
}
