//! Messages from the client: each goes to the handler of its link, and gets an outcome.

use std::fmt::Display;
use std::time::{Duration, Instant};

use roost_edge::Refusal;
use roost_model::{ErrorCode, Identity};

use super::Connection;
use crate::address::{DeviceNode, IdEncoding};
use crate::codec::Role;
use crate::codec::delivery_state::DeliveryState;
use crate::engine::{Delivery, DeliveryId, LinkId};
use crate::link::{Kind, MAX_METADATA_BYTES, Service};
use crate::{error, metrics};

/// The least time between two warnings about the size of a device's telemetry.
const SIZE_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The kind of delivery that a link receives. It is copied from the link, so that the link does not stay borrowed.
enum Incoming {
    Request(Service),
    Device(Identity, DeviceNode),
    Command(Option<IdEncoding>),
    /// The client does not send on this link.
    None,
}

impl Connection {
    pub(super) fn on_delivery(&mut self, delivery: &Delivery) {
        let Some(link) = self.links.get_mut(&delivery.link) else {
            return;
        };
        link.received
            .get_or_insert_with(|| metrics::Received::new(link.kind.label()))
            .count(delivery.payload.len());
        link.in_flight += 1;
        let guard = self.backlog.hold(
            delivery.link,
            delivery.payload.len(),
            self.budget_share.take(),
        );
        let incoming = match &link.kind {
            Kind::Requests(service) => Incoming::Request(*service),
            Kind::Device(identity, node, Role::Sender) => Incoming::Device(identity.clone(), *node),
            Kind::Commands(id_encoding) => Incoming::Command(*id_encoding),
            _ => Incoming::None,
        };
        if let Err(refusal) = self.check_delivery_size(delivery) {
            if let Incoming::Device(identity, _) = &incoming {
                self.edge.note_undelivered(identity, &refusal);
            }
            return self.send_outcome(delivery.link, delivery.delivery, Err(refusal));
        }
        match incoming {
            Incoming::Request(Service::Cbs) => self.on_put_token(delivery, guard),
            Incoming::Request(Service::Management) => self.on_management_request(delivery, guard),
            Incoming::Request(Service::Registration) => {
                self.on_registration_request(delivery, guard)
            }
            Incoming::Device(identity, node) => {
                self.on_device_message(&identity, node, delivery, guard);
            }
            Incoming::Command(id_encoding) => self.on_command(delivery, id_encoding, guard),
            Incoming::None => {}
        }
    }

    /// Refuses a delivery above its link's `max-message-size` before it is decoded.
    fn check_delivery_size(&self, delivery: &Delivery) -> Result<(), Refusal> {
        let size = delivery.payload.len();
        // The usual case needs no lookup of the limits.
        if size <= MAX_METADATA_BYTES {
            return Ok(());
        }
        let limit = match self.links.get(&delivery.link).map(|link| &link.kind) {
            // An oversized response to a method must fail its call, which would otherwise wait for its timeout.
            None | Some(Kind::Device(_, DeviceNode::Methods, _)) => return Ok(()),
            Some(kind) => kind.max_message_size(Role::Sender, &self.edge.limits()),
        };
        if size as u64 <= limit {
            return Ok(());
        }
        let limit = limit.saturating_sub(MAX_METADATA_BYTES as u64);
        let reason = format!("the message has {size} bytes; at most {limit} are allowed");
        Err(Refusal::new(ErrorCode::MessageTooLarge, reason))
    }

    /// Logs a refusal for size if `link` carries telemetry. A gateway repeats such a batch, and its later ones wait.
    pub(super) fn warn_of_oversized_telemetry(&mut self, link: LinkId, reason: impl Display) {
        if let Some(Kind::Device(id, DeviceNode::Events, _)) =
            self.links.get(&link).map(|link| &link.kind)
            && let Some(device) = self.devices.get_mut(id)
            && device
                .size_warned_at
                .is_none_or(|time| time.elapsed() >= SIZE_WARNING_INTERVAL)
        {
            device.size_warned_at = Some(Instant::now());
            let peer = &self.peer;
            tracing::warn!(hub = self.hub_label(), %peer, %id, "telemetry refused: {reason}; see limits.max_batch_bytes and limits.max_message_bytes");
        }
    }

    /// Settles a client's message as accepted or rejected.
    pub(super) fn send_outcome(
        &mut self,
        link: LinkId,
        delivery: DeliveryId,
        result: Result<(), Refusal>,
    ) {
        let state = match result {
            Ok(()) => DeliveryState::Accepted,
            Err(refusal) => {
                if refusal.code() == ErrorCode::MessageTooLarge {
                    self.warn_of_oversized_telemetry(link, &refusal);
                }
                let peer = &self.peer;
                tracing::debug!(%peer, code = %refusal.code(), "message refused: {refusal}");
                DeliveryState::rejected(error::adapted(&refusal, self.client.rejection(&refusal)))
            }
        };
        // Fails only if the link is gone.
        let _ = self.engine.settle(link, delivery, state);
    }
}
