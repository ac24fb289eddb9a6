//! Messages from the client: each goes to the handler of its link, and gets an outcome.

use roost_edge::Refusal;
use roost_model::Identity;

use super::Connection;
use crate::address::{DeviceNode, Ids};
use crate::codec::Role;
use crate::codec::delivery_state::DeliveryState;
use crate::engine::{Delivery, DeliveryId, LinkId};
use crate::link::{Kind, Service};
use crate::{error, metrics};

/// The kind of delivery that a link receives. It is copied from the link, so that the link does not stay borrowed.
enum Incoming {
    Request(Service),
    Device(Identity, DeviceNode),
    Command(Option<Ids>),
    /// The client does not send on this link.
    None,
}

impl Connection {
    pub(super) fn delivered(&mut self, delivery: &Delivery) {
        let Some(link) = self.links.get_mut(&delivery.link) else {
            return;
        };
        metrics::received(link.kind.label(), delivery.payload.len());
        link.held += 1;
        let held = self
            .backlog
            .hold(delivery.link, delivery.payload.len(), self.share.take());
        let incoming = match &link.kind {
            Kind::Requests(service) => Incoming::Request(*service),
            Kind::Device(identity, node, Role::Sender) => Incoming::Device(identity.clone(), *node),
            Kind::Commands(ids) => Incoming::Command(*ids),
            _ => Incoming::None,
        };
        match incoming {
            Incoming::Request(Service::Cbs) => self.on_put_token(delivery, held),
            Incoming::Request(Service::Management) => self.on_management_request(delivery, held),
            Incoming::Request(Service::Registration) => {
                self.on_registration_request(delivery, held)
            }
            Incoming::Device(identity, node) => {
                self.on_device_message(&identity, node, delivery, held);
            }
            Incoming::Command(ids) => self.command(delivery, ids, held),
            Incoming::None => {}
        }
    }

    /// Settles a client's message as accepted or rejected.
    pub(super) fn outcome(
        &mut self,
        link: LinkId,
        delivery: DeliveryId,
        result: Result<(), Refusal>,
    ) {
        let state = match result {
            Ok(()) => DeliveryState::Accepted,
            Err(refusal) => {
                let peer = &self.peer;
                tracing::debug!(%peer, code = %refusal.code(), "message refused: {refusal}");
                DeliveryState::rejected(error::error(&refusal))
            }
        };
        // Fails only if the link is gone.
        let _ = self.engine.settle(link, delivery, state);
    }
}
