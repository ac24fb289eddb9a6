//! The outgoing half of a session.

use super::unsettled::Unsettled;
use crate::codec::SequenceNo;
use crate::codec::performative::{Disposition, Flow};
use crate::engine::id::LinkId;
use crate::engine::link::Sending;
use crate::engine::output::Output;

/// The first transfer id. The value is arbitrary.
const FIRST_OUTGOING_ID: SequenceNo = SequenceNo(0);

/// The client's window, and our unsettled deliveries.
#[derive(Debug)]
pub(in crate::engine) struct Outbound {
    next_outgoing_id: SequenceNo,
    remote_window: u32,
    /// The id of the next delivery. Clients rely on these ids being consecutive.
    next_delivery_id: SequenceNo,
    /// Deliveries without an outcome, with the host's tokens.
    pub(in crate::engine) without_outcome: Unsettled<u64>,
    /// Deliveries whose outcome is final and was reported to the host.
    pub(in crate::engine) with_outcome: Unsettled<u64>,
}

impl Outbound {
    pub(super) fn new(remote_window: u32) -> Outbound {
        Outbound {
            next_outgoing_id: FIRST_OUTGOING_ID,
            remote_window,
            next_delivery_id: SequenceNo(0),
            without_outcome: Unsettled::default(),
            with_outcome: Unsettled::default(),
        }
    }

    pub(super) fn next_outgoing_id(&self) -> SequenceNo {
        self.next_outgoing_id
    }

    /// Returns `true` if `delivery` precedes the next id in serial number order.
    pub(in crate::engine) fn has_sent(&self, delivery: SequenceNo) -> bool {
        self.next_delivery_id.since(delivery) > 0
    }

    /// Removes a delivery. Returns `false` if it is unknown.
    pub(in crate::engine) fn remove(&mut self, delivery: SequenceNo) -> bool {
        self.without_outcome.remove(delivery) || self.with_outcome.remove(delivery)
    }

    /// Removes one of the deliveries that a disposition names, and returns its id, link and token.
    pub(in crate::engine) fn pop(
        &mut self,
        disposition: &Disposition,
    ) -> Option<(SequenceNo, LinkId, u64)> {
        let with_outcome = self.with_outcome.pop(disposition);
        with_outcome.or_else(|| self.without_outcome.pop(disposition))
    }

    /// Recomputes the remote window from the client's flow [2.5.6].
    pub(in crate::engine) fn update(&mut self, flow: &Flow) {
        let from = flow.next_incoming_id.unwrap_or(FIRST_OUTGOING_ID);
        let in_flight = self.next_outgoing_id.ahead_of(from);
        self.remote_window = flow.incoming_window.saturating_sub(in_flight);
    }

    /// Returns `true` if the client's window is closed.
    pub(super) fn is_window_closed(&self) -> bool {
        self.remote_window == 0
    }

    /// Writes a link's queued deliveries, as far as window and credit allow.
    pub(super) fn write(&mut self, link: LinkId, sending: &mut Sending, output: &mut Output) {
        while self.remote_window > 0 {
            let Some(delivery) = sending.next_delivery(self.next_delivery_id) else {
                return;
            };
            if delivery.is_new() {
                self.next_delivery_id = self.next_delivery_id.plus(1);
                if delivery.tracked {
                    self.without_outcome
                        .insert(delivery.id, link, delivery.token);
                }
            }
            let done = delivery.write(link, output);
            self.next_outgoing_id = self.next_outgoing_id.plus(1);
            self.remote_window -= 1;
            if done {
                sending.waiting.pop_front();
            }
        }
    }
}
