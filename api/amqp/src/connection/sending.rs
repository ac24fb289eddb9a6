//! Sends deliveries within the client's credit, and grants credit to the client.

use std::collections::VecDeque;

use bytes::Bytes;
use roost_edge::Refusal;
use roost_model::ErrorCode;

use super::Connection;
use crate::address::DeviceNode;
use crate::backlog::DeliveryGuard;
use crate::codec::delivery_state::DeliveryState;
use crate::codec::performative::AmqpError;
use crate::engine::{LinkId, Outgoing, SendError};
use crate::link::{Kind, Link, Service};
use crate::request::ReplyTo;
use crate::{error, metrics};

/// Maximum number of responses that wait for a reply link.
const MAX_PENDING_RESPONSES: usize = 64;

impl Connection {
    /// Restores link credit for the deliveries that the hub has released.
    pub(super) fn refill_credit(&mut self) {
        let mut released = self.backlog.take_released();
        for (id, period) in &released {
            self.budget_share.release(*period);
            if let Some(link) = self.links.get_mut(id) {
                link.in_flight -= 1;
            }
        }
        released.dedup();
        for (id, _) in released {
            let Some(link) = self.links.get(&id) else {
                continue;
            };
            let window = link.kind.window();
            let credit = window.saturating_sub(link.in_flight);
            // Grant credit in batches.
            if credit.saturating_sub(self.engine.credit(id)) >= window / 4 {
                let _ = self.engine.grant(id, credit);
            }
        }
    }

    /// Resumes sending on a link that has received credit.
    pub(super) fn on_credit(&mut self, id: LinkId) {
        self.flush(id);
        self.poll_service_queue(id);
        self.pump(id);
    }

    /// Sends a delivery, or queues it until there is credit. `request` is released once the delivery is sent, which
    /// restores the credit for another request.
    pub(super) fn send(&mut self, id: LinkId, outgoing: Outgoing, request: Option<DeliveryGuard>) {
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
                    if link.sends_settled {
                        settled.push((token, DeliveryState::Accepted));
                    }
                }
                Err(SendError::NoCredit) => {
                    link.outbox.push_front((outgoing, request));
                    break;
                }
                // Reject only this message, as MQTT does when its properties do not fit into a topic.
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
                device.resume_delivery = None;
            }
        }
        for (token, state) in settled {
            self.on_disposition(id, token, Some(state), None);
        }
        if !fits {
            self.detach(id, too_large());
        }
    }

    /// Sends a response on the matching reply link.
    pub(super) fn reply(&mut self, service: Service, to: ReplyTo, response: Bytes) {
        match self
            .replies
            .find(service, to.session, to.address.as_deref())
        {
            Some(link) => self.send(link, Outgoing::new(response), Some(to.request)),
            // The reply link may not be attached yet.
            None if self.pending_responses.len() < MAX_PENDING_RESPONSES => {
                self.pending_responses.push((service, to, response))
            }
            None => {}
        }
    }
}

fn is_devicebound(link: &Link) -> bool {
    matches!(link.kind, Kind::Device(_, DeviceNode::DeviceBound, _))
}

/// Returns the error for a message that exceeds the link's `max-message-size`.
pub(super) fn too_large() -> AmqpError {
    let reason = "the next message is larger than the max-message-size of the link";
    error::error(&Refusal::new(ErrorCode::MessageTooLarge, reason))
}
