//! Handles the client's `disposition` frame [2.7.6].
//!
//! Deliveries are removed from their table as they are handled, so repeating a range causes no further work.

use super::super::event::Event;
use super::super::id::DeliveryId;
use super::super::link::LinkEnd;
use super::super::session::{Events, Session};
use crate::codec::Role;
use crate::codec::delivery_state::DeliveryState;
use crate::codec::performative::Disposition;
use crate::engine::Engine;

impl Engine {
    pub(super) fn receive_disposition(&mut self, channel: u16, disposition: &Disposition) {
        let Some(session) = self.sessions.get_mut(&channel) else {
            return;
        };
        match disposition.role {
            Role::Receiver if disposition.settled => {
                report_settlements(session, disposition, &mut self.events);
            }
            Role::Receiver => {
                let outbound = &session.outbound;
                if outbound.without_outcome.overlaps(disposition)
                    || outbound.with_outcome.overlaps(disposition)
                {
                    report_outcomes(session, disposition, &mut self.events);
                } else if outbound.has_sent(disposition.last.unwrap_or(disposition.first)) {
                    // A client that settles second waits for our settlement, even of untracked deliveries.
                    let response = Disposition {
                        role: Role::Sender,
                        settled: true,
                        ..disposition.clone()
                    };
                    let _ = self.output.frame(channel, &response);
                }
            }
            Role::Sender if disposition.settled => {
                report_forgotten(session, disposition, &mut self.events);
            }
            // The hub has no use for a sender's unsettled state.
            Role::Sender => {}
        }
    }
}

/// Reports the client's unsettled outcomes to the host, which must settle them.
fn report_outcomes(session: &mut Session, disposition: &Disposition, events: &mut Events) {
    let Some(outcome) = bare_state(disposition).filter(DeliveryState::is_outcome) else {
        return;
    };
    while let Some((delivery, link, token)) = session.outbound.without_outcome.pop(disposition) {
        if session.is_attached(link) {
            session.outbound.with_outcome.insert(delivery, link, token);
            events.push_back(Event::Disposition {
                link,
                delivery: DeliveryId(delivery),
                token,
                state: Some(outcome.clone()),
                settled: false,
            });
        }
    }
}

/// Reports the outgoing deliveries that the client has settled.
fn report_settlements(session: &mut Session, disposition: &Disposition, events: &mut Events) {
    let state = bare_state(disposition);
    while let Some((delivery, link, token)) = session.outbound.pop(disposition) {
        let Some(entry) = session.link(link).filter(|entry| entry.is_attached()) else {
            continue;
        };
        events.push_back(Event::Disposition {
            link,
            delivery: DeliveryId(delivery),
            token,
            state: state.clone(),
            settled: true,
        });
        if let LinkEnd::Sending(sending) = &mut entry.end {
            sending.settled();
            if let Some(available) = sending.newly_available() {
                events.push_back(Event::Credit { link, available });
            }
        }
    }
}

/// Removes and reports the incoming deliveries that the client has settled.
fn report_forgotten(session: &mut Session, disposition: &Disposition, events: &mut Events) {
    while let Some((delivery, link, ())) = session.inbound.unsettled.pop(disposition) {
        if session.is_attached(link) {
            let delivery = DeliveryId(delivery);
            events.push_back(Event::Forgotten { link, delivery });
        }
    }
}

/// Returns the state without error or annotations, because it may be cloned for thousands of deliveries.
fn bare_state(disposition: &Disposition) -> Option<DeliveryState> {
    disposition.state.as_ref().map(DeliveryState::bare)
}
