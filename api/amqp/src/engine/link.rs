//! One link [2.6].
//!
//! ```text
//!   attach from the client ──► Pending ──accept──► Attached ──detach from the client──► gone
//!                                 │                   │
//!                              refuse              detach, fault
//!                                 └──────► Detaching ◄┘
//!                                              └──detach from the client──► gone
//! ```

mod outgoing;
mod receiving;
mod sending;

pub use self::outgoing::Outgoing;
pub(super) use self::receiving::{Partial, Receiving};
pub(super) use self::sending::Sending;

use std::collections::VecDeque;

use super::id::LinkId;
use super::output::Output;
use crate::codec::performative::{AmqpError, Attach, Flow};
use crate::codec::{ReceiverSettleMode, Role, SenderSettleMode};

/// The state of a link. To save memory, it holds only the fields needed after the attach.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) id: LinkId,
    pub(super) state: LinkState,
    pub(super) end: LinkEnd,
}

#[derive(Debug)]
pub(super) enum LinkState {
    /// Waiting for the host to accept or refuse the link.
    Pending(Box<PendingAttach>),
    Attached,
    /// We have sent a refusing attach. Our detach will carry this error.
    Refused(Box<AmqpError>),
    /// We have sent a detach. Frames still in flight are ignored.
    Detaching,
}

/// The fields of the client's attach frame that our response echoes.
#[derive(Debug)]
pub(super) struct PendingAttach {
    pub(super) name: String,
    pub(super) snd_settle_mode: SenderSettleMode,
    pub(super) rcv_settle_mode: ReceiverSettleMode,
}

/// Our end of a link.
#[derive(Debug)]
pub(super) enum LinkEnd {
    Receiving(Receiving),
    Sending(Sending),
}

impl Link {
    /// Creates our end of the link that the client attaches.
    pub(super) fn pending(id: LinkId, attach: &Attach, max_unsettled: usize) -> Link {
        let (end, rcv_settle_mode) = match attach.role {
            // Always settle first: in mode `second`, each side would wait for the other.
            Role::Sender => {
                let count = attach.initial_delivery_count.unwrap_or_default();
                (
                    LinkEnd::Receiving(Receiving::new(count)),
                    ReceiverSettleMode::First,
                )
            }
            Role::Receiver => {
                let sending = Sending::new(
                    attach.snd_settle_mode,
                    attach.max_message_size,
                    max_unsettled,
                );
                (LinkEnd::Sending(sending), attach.rcv_settle_mode)
            }
        };
        let pending = PendingAttach {
            name: attach.name.clone(),
            snd_settle_mode: attach.snd_settle_mode,
            rcv_settle_mode,
        };
        let state = LinkState::Pending(Box::new(pending));
        Link { id, state, end }
    }

    pub(super) fn role(&self) -> Role {
        match self.end {
            LinkEnd::Receiving(_) => Role::Receiver,
            LinkEnd::Sending(_) => Role::Sender,
        }
    }

    pub(super) fn is_attached(&self) -> bool {
        matches!(self.state, LinkState::Attached)
    }

    /// Writes a refusing attach (no source or target) for a pending link, because an attach must precede the detach.
    pub(super) fn refuse_if_pending(&self, output: &mut Output) {
        if let LinkState::Pending(pending) = &self.state {
            let _ = output.frame(self.id.channel, &self.attach(pending));
        }
    }

    /// Returns the error for the detach of a refused link.
    pub(super) fn refusal(&self) -> Option<AmqpError> {
        match &self.state {
            LinkState::Refused(error) => Some(AmqpError::clone(error)),
            _ => None,
        }
    }

    /// Frees the link's buffers after our detach. The handle stays in use until the client detaches too.
    pub(super) fn release_state(&mut self) {
        self.state = LinkState::Detaching;
        match &mut self.end {
            LinkEnd::Receiving(receiving) => receiving.partial = None,
            LinkEnd::Sending(sending) => sending.waiting = VecDeque::new(),
        }
    }

    /// Puts the state of the link into a flow.
    pub(super) fn fill_flow(&self, flow: &mut Flow) {
        flow.handle = Some(self.id.handle);
        match &self.end {
            LinkEnd::Receiving(receiving) => receiving.fill_flow(flow),
            LinkEnd::Sending(sending) => sending.fill_flow(flow),
        }
    }

    /// Builds our attach frame. It refuses the link unless the caller sets a source and a target.
    pub(super) fn attach(&self, pending: &PendingAttach) -> Attach {
        let delivery_count = match &self.end {
            LinkEnd::Sending(sending) => Some(sending.delivery_count()),
            LinkEnd::Receiving(_) => None,
        };
        Attach {
            name: pending.name.clone(),
            handle: self.id.handle,
            role: self.role(),
            snd_settle_mode: pending.snd_settle_mode,
            rcv_settle_mode: pending.rcv_settle_mode,
            source: None,
            target: None,
            unsettled: None,
            incomplete_unsettled: false,
            initial_delivery_count: delivery_count,
            max_message_size: None,
            offered_capabilities: Default::default(),
            desired_capabilities: Default::default(),
            properties: None,
        }
    }

    /// Returns the size of the partially received delivery, in bytes.
    pub(super) fn partial_bytes(&self) -> usize {
        match &self.end {
            LinkEnd::Receiving(receiving) => receiving.partial_bytes(),
            LinkEnd::Sending(_) => 0,
        }
    }
}
