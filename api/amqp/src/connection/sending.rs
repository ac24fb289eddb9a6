//! Deliveries to the client, as far as it gives credit; and credit for the client.

use std::collections::VecDeque;

use bytes::Bytes;
use roost_edge::Refusal;
use roost_model::ErrorCode;

use super::Connection;
use crate::address::DeviceNode;
use crate::backlog::Held;
use crate::codec::delivery_state::DeliveryState;
use crate::codec::performative::AmqpError;
use crate::engine::{LinkId, Outgoing, SendError};
use crate::link::{Kind, Link, Service};
use crate::request::ReplyTo;
use crate::{error, metrics};

/// Answers without a link to go to.
const MAX_ORPHANS: usize = 64;

impl Connection {
    /// Lets clients go on where the hub is done with what they sent.
    pub(super) fn refill(&mut self) {
        let mut done = self.backlog.done();
        for (id, period) in &done {
            self.share.release(*period);
            if let Some(link) = self.links.get_mut(id) {
                link.held -= 1;
            }
        }
        done.dedup();
        for (id, _) in done {
            let Some(link) = self.links.get(&id) else {
                continue;
            };
            let window = link.kind.window();
            let credit = window.saturating_sub(link.held);
            // Not for every single one.
            if credit.saturating_sub(self.engine.credit(id)) >= window / 4 {
                let _ = self.engine.grant(id, credit);
            }
        }
    }

    /// Sends what waits for credit on a link.
    pub(super) fn credit(&mut self, id: LinkId) {
        self.flush(id);
        self.poll_service_queue(id);
        self.pump(id);
    }

    /// Sends on a link, now or when the client gives credit. The client gets credit for another request
    /// when this is the answer to one and has gone out.
    pub(super) fn send(&mut self, id: LinkId, outgoing: Outgoing, request: Option<Held>) {
        if let Some(link) = self.links.get_mut(&id) {
            link.outbox.push_back((outgoing, request));
            self.flush(id);
        }
    }

    fn flush(&mut self, id: LinkId) {
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        // Outcomes of the deliveries that the client will not settle itself.
        let mut settled = Vec::new();
        let mut fits = true;
        while let Some((outgoing, request)) = link.outbox.pop_front() {
            let token = outgoing.token;
            match self.engine.send(id, outgoing.clone()) {
                Ok(()) => {
                    metrics::delivered(link.kind.label());
                    if link.takes_settled {
                        settled.push((token, DeliveryState::Accepted));
                    }
                }
                Err(SendError::NoCredit) => {
                    link.outbox.push_front((outgoing, request));
                    break;
                }
                // As over MQTT, where properties may not fit into a topic.
                Err(SendError::TooLarge) if is_devicebound(link) => {
                    settled.push((token, DeliveryState::rejected(too_large())));
                }
                Err(SendError::TooLarge) => {
                    fits = false;
                    break;
                }
                Err(SendError::Gone) => {}
            }
        }
        if link.outbox.is_empty() {
            link.outbox = VecDeque::new();
            if let Kind::Device(identity, ..) = &link.kind
                && let Some(device) = self.devices.get_mut(identity)
            {
                device.full = None;
            }
        }
        for (token, state) in settled {
            self.disposition(id, token, Some(state), None);
        }
        if !fits {
            self.detach(id, too_large());
        }
    }

    /// Sends an answer to the client's receiver for it.
    pub(super) fn reply(&mut self, service: Service, to: ReplyTo, answer: Bytes) {
        match self
            .replies
            .find(service, to.session, to.address.as_deref())
        {
            Some(link) => self.send(link, Outgoing::new(answer), Some(to.request)),
            // The receiver may be on its way.
            None if self.orphans.len() < MAX_ORPHANS => self.orphans.push((service, to, answer)),
            None => {}
        }
    }
}

fn is_devicebound(link: &Link) -> bool {
    matches!(link.kind, Kind::Device(_, DeviceNode::DeviceBound, _))
}

/// The client has said that it takes no message of this size.
pub(super) fn too_large() -> AmqpError {
    let reason = "the next message is larger than the max-message-size of the link";
    error::error(&Refusal::new(ErrorCode::MessageTooLarge, reason))
}
