//! Device sessions, which start with a device's first link and end with its last.

use std::sync::Arc;
use std::time::Duration;

use roost_actors::client::HubClient;
use roost_edge::{CloseReason, Departure, Refusal, Session};
use roost_model::{Channel, Channels, ConnectionEpoch, ErrorCode, Identity};
use tokio::sync::oneshot;

use super::attach::{address_of, string_property};
use super::outage::within_leader_timeout;
use super::{Connection, Done};
use crate::address::{DeviceNode, device_node};
use crate::codec::{Role, SenderSettleMode, Value};
use crate::engine::{Attaching, LinkId};
use crate::error;
use crate::link::Kind;
use crate::link::device::Device;

/// The first API version in which a device subscribes to desired properties with a request. Before it, attaching the
/// twin's receiver subscribes. Source: azure-iot-sdk-csharp, commit `6337046ac`.
const EXPLICIT_SUBSCRIPTION_VERSION: &str = "2019-10-01";

/// Maximum number of links per device that are waiting for a session or a subscription. An SDK attaches at most one
/// link of each of the seven kinds.
const MAX_WAITING_LINKS: usize = 16;

impl Connection {
    /// Handles the attach of a device link, connecting the device first if necessary.
    pub(super) fn attach_device(
        &mut self,
        identity: Identity,
        node: DeviceNode,
        attaching: Attaching,
    ) -> Result<(), Refusal> {
        if !node.allows_link(attaching.role, identity.is_module()) {
            return Err(Refusal::new(
                ErrorCode::OperationNotAvailableInCurrentTier,
                "a device has no such link in this direction",
            ));
        }
        if let Some(device) = self.devices.get_mut(&identity) {
            if device.waiting.len() >= MAX_WAITING_LINKS {
                let reason =
                    format!("{MAX_WAITING_LINKS} links of this device are already being attached");
                return Err(Refusal::new(ErrorCode::IotHubQuotaExceeded, reason));
            }
            if device.session.is_some() {
                self.subscribe(&identity, attaching);
            } else {
                self.pending_links.insert(attaching.link, identity);
                device.waiting.push(attaching);
            }
            return Ok(());
        }
        self.queue_device(identity, node, attaching)
    }

    /// Waits in the background for `room` and then the session's next delivery, or for the session to end.
    pub(super) fn watch_session(
        &self,
        identity: Identity,
        session: Arc<Session>,
        room: Option<oneshot::Receiver<()>>,
    ) {
        let hub = self.edge.client().clone();
        self.start_work(async move {
            let next = async {
                if let Some(room) = room {
                    // Dropping the sender also signals free capacity.
                    let _ = room.await;
                }
                session.next_delivery().await
            };
            tokio::select! {
                biased;
                reason = session.closed() => {
                    let epoch = session.epoch();
                    let reason = Box::pin(confirm_takeover(&hub, &identity, reason)).await;
                    Done::Ended { identity, epoch, reason }
                }
                delivery = next => {
                    let session = Arc::clone(&session);
                    Done::ForDevice { identity, session, delivery }
                }
            }
        });
    }

    /// Subscribes to the link's channel, if it has one, then accepts the link.
    pub(super) fn subscribe(&mut self, identity: &Identity, attaching: Attaching) {
        if self
            .devices
            .get(identity)
            .is_some_and(|device| device.link_signer.is_some())
            && let Some(node) = address_of(&attaching).and_then(device_node)
            && !self.has_endpoint_token(identity, node)
        {
            return self.refuse(&attaching, &no_link_token());
        }
        let Some((node, device)) = self.node_of(identity, &attaching) else {
            return;
        };
        let Some(channel) = channel_of(node, &attaching) else {
            self.accept_device(identity, node, attaching);
            return;
        };
        let Some(session) = device.session.clone() else {
            return;
        };
        if channel == Channel::DesiredProperties {
            device
                .desired
                .on_attach(!subscribes_by_attaching(&attaching));
        }
        // Count the link now, because the device's other links may detach meanwhile. It counts until the hub responds,
        // even if the client detaches it, which bounds the subscriptions in flight.
        device.waiting.push(attaching.clone());
        let waited = device.leader_wait;
        let is_queued = self.is_queued_beside_others(identity);
        let identity = identity.clone();
        self.start_work(async move {
            let subscribing = session.subscribe_with_retry(move |channels| channels.with(channel));
            let result = within_leader_timeout(waited, is_queued, subscribing).await;
            Done::Subscribed {
                identity,
                attaching: Box::new(attaching),
                result,
            }
        });
    }

    pub(super) fn on_subscribed(
        &mut self,
        identity: &Identity,
        attaching: Attaching,
        result: Result<Channels, Refusal>,
    ) {
        let Some((node, device)) = self.node_of(identity, &attaching) else {
            return;
        };
        device
            .waiting
            .retain(|pending| pending.link != attaching.link);
        if device.session.is_none() {
            return;
        }
        match result {
            Ok(_) => self.accept_device(identity, node, attaching),
            Err(refusal) => self.refuse(&attaching, &refusal),
        }
        self.detach_if_idle(identity);
    }

    fn accept_device(&mut self, identity: &Identity, node: DeviceNode, attaching: Attaching) {
        let id = attaching.link;
        let role = attaching.role;
        let previous = self
            .devices
            .get_mut(identity)
            .and_then(|device| device.links.remove(&(node, role)));
        if let Some(previous) = previous {
            let stolen = Refusal::new(
                ErrorCode::LinkCreationConflict,
                "the link was replaced by a newer one",
            );
            let _ = self.engine.detach(previous, Some(error::error(&stolen)));
            self.links.remove(&previous);
        }
        self.note_opening();
        self.postpone_drop();
        let kind = Kind::Device(identity.clone(), node, role);
        if self.accept(attaching, kind, None)
            && let Some(device) = self.devices.get_mut(identity)
        {
            device.links.insert((node, role), id);
            if device.waiting.is_empty() {
                device.leader_wait = Duration::ZERO;
            }
            for delivery in std::mem::take(&mut device.early_deliveries) {
                self.deliver_to_device(identity, delivery);
            }
        }
    }

    pub(super) fn has_endpoint_token(&self, identity: &Identity, node: DeviceNode) -> bool {
        self.grants
            .endpoints
            .get(identity, node, self.edge.now())
            .is_some()
    }

    /// Detaches the links whose endpoint-scoped token has expired.
    pub(super) fn revalidate_link_tokens(&mut self) {
        let mut ended = Vec::new();
        for (identity, device) in self
            .devices
            .iter()
            .filter(|(_, device)| device.link_signer.is_some())
        {
            for ((node, _), link) in &device.links {
                if !self.has_endpoint_token(identity, *node) {
                    ended.push((*link, self.is_renewal_delayed(identity, device)));
                }
            }
        }
        for (link, is_delayed) in ended {
            let refusal = if is_delayed {
                Refusal::expired_while_waiting()
            } else {
                no_link_token()
            };
            if !self.drops_instead_of_detaching(&refusal) {
                self.detach(link, error::device_detach(&refusal));
            }
        }
    }

    /// Returns the node of a device's link, and the device if it is still on this connection.
    fn node_of(
        &mut self,
        identity: &Identity,
        attaching: &Attaching,
    ) -> Option<(DeviceNode, &mut Device)> {
        let node = device_node(address_of(attaching)?)?;
        Some((node, self.devices.get_mut(identity)?))
    }

    /// Unsubscribes a detached link, and ends the session if it was the device's last.
    pub(super) fn on_device_link_detached(
        &mut self,
        identity: &Identity,
        node: DeviceNode,
        role: Role,
        id: LinkId,
    ) {
        let Some(device) = self.devices.get_mut(identity) else {
            return;
        };
        if device.links.get(&(node, role)) == Some(&id) {
            device.remove_link(node, role);
            if let (Some(channel), Some(session)) = (node.channel(role), device.session.clone())
                && !device.links.is_empty()
            {
                self.start_work(async move {
                    let unsubscribed = session.subscribe(move |all| all.without(channel)).await;
                    if let Err(refusal) = unsubscribed {
                        tracing::debug!(id = %session.identity(), "cannot unsubscribe: {refusal}");
                    }
                    Done::Nothing
                });
            }
        }
        self.detach_if_idle(identity);
    }

    /// Removes a link that detached while it waited for its device's session.
    pub(super) fn on_pending_link_detached(&mut self, id: LinkId) {
        if let Some(identity) = self.pending_links.remove(&id)
            && let Some(device) = self.devices.get_mut(&identity)
        {
            device.waiting.retain(|pending| pending.link != id);
            if let Some((partition, number)) =
                device.queue_position.filter(|_| device.waiting.is_empty())
            {
                self.connect_queue.remove(partition, number);
                self.devices.remove(&identity);
            }
        }
    }

    fn remove_device(&mut self, identity: &Identity) -> Option<Device> {
        self.unregister_from_renewal(identity);
        self.devices.remove(identity)
    }

    /// Ends the device's session if it has no links left.
    pub(super) fn detach_if_idle(&mut self, identity: &Identity) {
        let idle = |device: &Device| device.session.is_some() && device.is_idle();
        if self.devices.get(identity).is_some_and(idle)
            && let Some(device) = self.remove_device(identity)
            && let Some(session) = device.session
        {
            self.start_work(async move {
                if let Some(queued) = device.events_queued {
                    // Wait until the device's last events are queued before ending the session.
                    let _ = queued.await;
                }
                session.detach(Departure::Clean).await;
                Done::Nothing
            });
        }
    }

    /// Detaches the links of a device whose session the hub has ended. The connection stays open.
    pub(super) fn on_session_ended(
        &mut self,
        identity: &Identity,
        epoch: ConnectionEpoch,
        reason: CloseReason,
    ) {
        let is_current = |device: &&Device| {
            let session = device.session.as_ref();
            session.is_some_and(|session| session.epoch() == epoch)
        };
        let Some(device) = self.devices.get(identity).filter(is_current) else {
            return;
        };
        let refusal = match reason {
            CloseReason::TokenExpired if self.is_renewal_delayed(identity, device) => {
                Refusal::expired_while_waiting()
            }
            _ => Refusal::from(reason),
        };
        if self.drops_instead_of_detaching(&refusal) {
            return;
        }
        let Some(device) = self.remove_device(identity) else {
            return;
        };
        let peer = &self.peer;
        let id = identity;
        tracing::info!(hub = self.hub_label(), %peer, %id, "session ended: {refusal}");
        let amqp_error = error::device_detach(&refusal);
        for link in device.links.values() {
            let _ = self.engine.detach(*link, Some(amqp_error.clone()));
            self.links.remove(link);
        }
        for attaching in &device.waiting {
            self.refuse(attaching, &refusal);
        }
        if self.client.needs_end_with_detach() {
            for link in device.links.values() {
                self.engine.end_if_unused(*link);
            }
        }
        if let Some(session) = device.session {
            self.start_work(async move {
                session.detach(Departure::Lost).await;
                Done::Nothing
            });
        }
    }
}

/// Returns why a session has really ended. The log refuses the writes of any ended session as superseded, also if it
/// gave up on an unreachable node, and some SDKs do not reconnect after a takeover.
async fn confirm_takeover(
    hub: &HubClient,
    identity: &Identity,
    reason: CloseReason,
) -> CloseReason {
    if reason == CloseReason::Superseded
        && hub
            .identity(identity)
            .await
            .is_ok_and(|view| !view.connected)
    {
        return CloseReason::Unreachable;
    }
    reason
}

/// Returns the channel to which attaching a link subscribes its device.
fn channel_of(node: DeviceNode, attaching: &Attaching) -> Option<Channel> {
    let is_settled = attaching.snd_settle_mode == SenderSettleMode::Settled;
    if node == DeviceNode::Twin
        && attaching.role == Role::Receiver
        && (is_settled || subscribes_by_attaching(attaching))
    {
        return Some(Channel::DesiredProperties);
    }
    node.channel(attaching.role)
}

/// Returns whether the client of a twin link expects changes without a `PUT`.
fn subscribes_by_attaching(attaching: &Attaching) -> bool {
    let version = string_property(attaching, "com.microsoft:api-version");
    version.is_some_and(|version| ("2015"..EXPLICIT_SUBSCRIPTION_VERSION).contains(&version))
}

fn no_link_token() -> Refusal {
    Refusal::new(
        ErrorCode::IotHubUnauthorized,
        "no valid token on this connection covers the link's address",
    )
}

/// Returns a link property as an integer.
pub(super) fn integer_property(attaching: &Attaching, name: &str) -> Option<i64> {
    let value: &Value = attaching.properties.as_ref()?.get(name)?;
    i64::try_from(value.as_integer()?).ok()
}
