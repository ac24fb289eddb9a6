//! A session: its windows, its links, and the deliveries that are not settled [2.5].

mod inbound;
mod outbound;
mod unsettled;
mod write_queue;

use std::collections::{BTreeMap, VecDeque};

use self::inbound::Inbound;
use self::outbound::Outbound;
use self::unsettled::Unsettled;
use self::write_queue::WriteQueue;
use super::event::Event;
use super::id::{LinkId, SessionId};
use super::link::{Link, LinkEnd};
use super::output::Output;
use crate::codec::SequenceNo;
use crate::codec::performative::{Begin, Flow};
use crate::limits;

/// Events that the host has not polled yet.
pub(super) type Events = VecDeque<Event>;

/// Both directions of a session. Its channel is the same in both, since only clients begin sessions.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) id: SessionId,
    /// Whether we have sent an end. Frames still in flight are then ignored.
    pub(super) ending: bool,
    /// Links by handle, which is the same in both directions, since only clients attach.
    pub(super) links: BTreeMap<u32, Box<Link>>,
    /// Highest handle that the client accepts.
    pub(super) peer_handle_max: u32,
    pub(super) inbound: Inbound,
    pub(super) outbound: Outbound,
    /// Links that wait for the session window, in round-robin order.
    waiting: WriteQueue,
}

/// The fields of the client's `begin` that a session needs.
#[derive(Debug, Clone, Copy)]
pub(super) struct PeerBegin {
    pub(super) next_outgoing_id: SequenceNo,
    pub(super) incoming_window: u32,
    pub(super) handle_max: u32,
}

impl Session {
    pub(super) fn new(id: SessionId, begin: PeerBegin, window: u32) -> Session {
        Session {
            id,
            ending: false,
            links: BTreeMap::new(),
            peer_handle_max: begin.handle_max,
            inbound: Inbound::new(begin.next_outgoing_id, window),
            outbound: Outbound::new(begin.incoming_window),
            waiting: WriteQueue::default(),
        }
    }

    /// Builds our begin frame.
    pub(super) fn begin(&self, handle_max: u32) -> Begin {
        Begin {
            remote_channel: Some(self.id.channel),
            next_outgoing_id: self.outbound.next_outgoing_id(),
            incoming_window: self.inbound.window(),
            outgoing_window: limits::OUTGOING_WINDOW,
            handle_max,
            offered_capabilities: Default::default(),
            desired_capabilities: Default::default(),
            properties: None,
        }
    }

    /// Builds a flow frame without link state.
    pub(super) fn flow(&self) -> Flow {
        Flow::session(
            self.inbound.next_incoming_id(),
            self.inbound.window(),
            self.outbound.next_outgoing_id(),
            limits::OUTGOING_WINDOW,
        )
    }

    /// Sends the flow state of the session and, if `handle` is given, of that link.
    pub(super) fn send_flow(&self, handle: Option<u32>, output: &mut Output) {
        let mut flow = self.flow();
        if let Some(link) = handle.and_then(|handle| self.links.get(&handle)) {
            link.fill_flow(&mut flow);
        }
        // A flow always fits in the minimum frame size.
        let _ = output.frame(self.id.channel, &flow);
    }

    /// Returns the link with `id`, if it still exists.
    pub(super) fn link(&mut self, id: LinkId) -> Option<&mut Link> {
        self.links
            .get_mut(&id.handle)
            .filter(|link| link.id == id)
            .map(|link| &mut **link)
    }

    /// Returns whether neither side has detached the link.
    pub(super) fn is_attached(&self, id: LinkId) -> bool {
        is_attached(&self.links, id)
    }

    /// Forgets the deliveries of a link that was detached.
    pub(super) fn forget_deliveries(&mut self, handle: u32) {
        let is_attached = |id| is_attached(&self.links, id);
        self.inbound.unsettled.sweep(is_attached);
        self.outbound.without_outcome.sweep(is_attached);
        self.outbound.with_outcome.sweep(is_attached);
        self.waiting.remove(handle);
    }

    /// Frees the session's state after we have sent `end`. The channel stays in use until the client ends it too.
    pub(super) fn release_state(&mut self) {
        self.ending = true;
        self.links = BTreeMap::new();
        self.inbound.unsettled = Unsettled::default();
        self.outbound.without_outcome = Unsettled::default();
        self.outbound.with_outcome = Unsettled::default();
        self.waiting = WriteQueue::default();
    }

    /// Queues a link until the session window opens.
    pub(super) fn queue_for_window(&mut self, handle: u32) {
        self.waiting.push_back(handle);
    }

    /// Writes queued deliveries round-robin, as far as window and credit allow.
    pub(super) fn write_waiting(&mut self, output: &mut Output, events: &mut Events) {
        for _ in 0..self.waiting.len() {
            if self.outbound.is_window_closed() {
                return;
            }
            let Some(handle) = self.waiting.pop_front() else {
                return;
            };
            if self.write_link(handle, output, events) {
                self.waiting.push_back(handle);
            }
        }
    }

    /// Writes a link's queued deliveries. Returns `true` if some still wait for the session window.
    pub(super) fn write_link(
        &mut self,
        handle: u32,
        output: &mut Output,
        events: &mut Events,
    ) -> bool {
        let Some(link) = self.links.get_mut(&handle) else {
            return false;
        };
        let id = link.id;
        let attached = link.is_attached();
        let LinkEnd::Sending(sending) = &mut link.end else {
            return false;
        };
        if !attached {
            return false;
        }
        self.outbound.write(id, sending, output);
        if let Some(available) = sending.newly_available() {
            events.push_back(Event::Credit {
                link: id,
                available,
            });
        }
        let is_blocked = sending.waits_for_window();
        if sending.finish_drain() {
            self.send_flow(Some(handle), output);
        }
        is_blocked
    }
}

fn is_attached(links: &BTreeMap<u32, Box<Link>>, id: LinkId) -> bool {
    let link = links.get(&id.handle);
    link.is_some_and(|link| link.id == id && link.is_attached())
}
