//! Device sessions, which start with a device's first link and end with its last.

use std::sync::Arc;

use roost_edge::{
    CloseReason, ConnectOptions, ConnectRequest, Credential, Departure, Refusal, Session,
};
use roost_model::{Channels, ConnectionEpoch, ErrorCode, Identity, PartitionId, partition_of};
use tokio::sync::oneshot;

use super::attach::address_of;
use super::{Connection, Done};
use crate::address::{DeviceNode, device_node};
use crate::codec::{Role, Value};
use crate::engine::{Attaching, LinkId};
use crate::error;
use crate::link::Kind;
use crate::link::device::Device;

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
        // Refuse before the registry is read, so that clients without credentials cannot probe for ids.
        // A policy's token takes time to verify, so that is deferred until the device leaves the connect queue.
        if !self.grants.has_policies()
            && !self.has_endpoint_token(&identity, node)
            && matches!(
                self.grants.credential(&self.edge, &identity).0,
                Credential::None
            )
        {
            return Err(no_credential());
        }
        self.bind_by_address(address_of(&attaching).unwrap_or_default());
        self.pending_links.insert(attaching.link, identity.clone());
        let partition = partition_of(&identity.device, self.edge.client().partition_count());
        let device = Device {
            queue_position: Some((
                partition,
                self.connect_queue.push(partition, identity.clone()),
            )),
            waiting: vec![attaching],
            ..Device::default()
        };
        self.devices.insert(identity, device);
        self.connect_next(partition);
        Ok(())
    }

    /// Connects the partition's next queued device if a slot is free, using that device's newest credential.
    fn connect_next(&mut self, partition: PartitionId) {
        let Some(identity) = self.connect_queue.start_next(partition) else {
            return;
        };
        let mut options = ConnectOptions::default().multiplexed(self.devices.len() > 1);
        let Some(device) = self.devices.get_mut(&identity) else {
            return self.connect_queue.finish(partition);
        };
        let edge = self.edge.clone();
        let (mut credential, policy_token) = self.grants.credential(&edge, &identity);
        let endpoints = &self.grants.endpoints;
        let has_token = |attaching: &Attaching| {
            let node = address_of(attaching).and_then(device_node);
            node.is_some_and(|node| endpoints.get(&identity, node, edge.now()).is_some())
        };
        if !matches!(credential, Credential::Sas(_))
            && let Some(longest_lived) = endpoints.longest_lived(&identity)
            && device.waiting.iter().any(has_token)
        {
            credential = longest_lived.credential();
            device.link_signer = Some(longest_lived.signer.clone());
        }
        device.queue_position = None;
        device.policy_token = policy_token;
        let link_property = |name| {
            device
                .waiting
                .iter()
                .find_map(|attaching| string_property(attaching, name))
        };
        if let Some(chain) = link_property("com.microsoft:auth-chain") {
            options = options.auth_chain(chain);
        }
        let request = ConnectRequest {
            credential,
            identity: identity.clone(),
            // Device stream URLs use the host name that the client connected to.
            host: if edge.is_hub(&self.host) {
                self.host.clone()
            } else {
                edge.hub().to_string()
            },
            protocol: self.protocol,
            peer: self.peer.to_string(),
            model_id: link_property("com.microsoft:model-id"),
            clean_session: true,
            will: None,
        };
        self.start_work(async move {
            let result = match request.credential {
                Credential::None => Err(no_credential()),
                _ => edge.connect_with(request, options).await,
            };
            Done::Connected {
                identity,
                partition,
                result,
            }
        });
    }

    pub(super) fn on_connected(
        &mut self,
        identity: Identity,
        partition: PartitionId,
        result: Result<Session, Refusal>,
    ) {
        self.connect_queue.finish(partition);
        self.connect_next(partition);
        let Some(device) = self.devices.get_mut(&identity) else {
            return;
        };
        let waiting = std::mem::take(&mut device.waiting);
        for attaching in &waiting {
            self.pending_links.remove(&attaching.link);
        }
        match result {
            Ok(session) => {
                let session = Arc::new(session);
                device.session = Some(Arc::clone(&session));
                if let Some(token) = device.policy_token.clone() {
                    self.register_for_renewal(Arc::clone(&session), &token);
                }
                self.unauthenticated_since = None;
                let peer = &self.peer;
                let id = &identity;
                tracing::debug!(%peer, %id, "session attached");
                self.watch_session(identity.clone(), session, None);
                for attaching in waiting {
                    self.subscribe(&identity, attaching);
                }
                self.detach_if_idle(&identity);
            }
            Err(refusal) => {
                self.devices.remove(&identity);
                for attaching in waiting {
                    self.refuse(&attaching, &refusal);
                }
            }
        }
    }

    /// Waits in the background for `room` and then the session's next delivery, or for the session to end.
    pub(super) fn watch_session(
        &self,
        identity: Identity,
        session: Arc<Session>,
        room: Option<oneshot::Receiver<()>>,
    ) {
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
    fn subscribe(&mut self, identity: &Identity, attaching: Attaching) {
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
        let Some(channel) = node.channel(attaching.role) else {
            self.accept_device(identity, node, attaching);
            return;
        };
        let Some(session) = device.session.clone() else {
            return;
        };
        // Count the link now, because the device's other links may detach meanwhile. It counts until the hub responds,
        // even if the client detaches it, which bounds the subscriptions in flight.
        device.waiting.push(attaching.clone());
        let identity = identity.clone();
        self.start_work(async move {
            let result = session
                .subscribe(move |channels| channels.with(channel))
                .await;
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
        let kind = Kind::Device(identity.clone(), node, role);
        if self.accept(attaching, kind, None)
            && let Some(device) = self.devices.get_mut(identity)
        {
            device.links.insert((node, role), id);
            for delivery in std::mem::take(&mut device.early_deliveries) {
                self.deliver_to_device(identity, delivery);
            }
        }
    }

    fn has_endpoint_token(&self, identity: &Identity, node: DeviceNode) -> bool {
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
                    ended.push(*link);
                }
            }
        }
        for link in ended {
            self.end_link(link, &no_link_token());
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
    fn detach_if_idle(&mut self, identity: &Identity) {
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
        let current = |device: &Device| {
            let session = device.session.as_ref();
            session.is_some_and(|session| session.epoch() == epoch)
        };
        if !self.devices.get(identity).is_some_and(current) {
            return;
        }
        let Some(device) = self.remove_device(identity) else {
            return;
        };
        let peer = &self.peer;
        let id = identity;
        tracing::info!(hub = self.hub_label(), %peer, %id, "session ended: {reason}");
        let amqp_error = error::error(&Refusal::new(reason.code(), reason.to_string()));
        for link in device.links.values() {
            let _ = self.engine.detach(*link, Some(amqp_error.clone()));
            self.links.remove(link);
        }
        for attaching in &device.waiting {
            let _ = self.engine.refuse(attaching.link, amqp_error.clone());
        }
        if let Some(session) = device.session {
            self.start_work(async move {
                session.detach(Departure::Lost).await;
                Done::Nothing
            });
        }
    }
}

fn no_credential() -> Refusal {
    Refusal::new(
        ErrorCode::IotHubUnauthorized,
        "no token for this identity was put on $cbs, and no certificate was presented",
    )
}

fn no_link_token() -> Refusal {
    Refusal::new(
        ErrorCode::IotHubUnauthorized,
        "no valid token on this connection covers the link's address",
    )
}

/// Returns a link property as a string. An empty one counts as absent.
fn string_property(attaching: &Attaching, name: &str) -> Option<String> {
    let text = attaching.properties.as_ref()?.get(name)?.as_text()?;
    (!text.is_empty()).then(|| text.to_owned())
}

/// Returns a link property as an integer.
pub(super) fn integer_property(attaching: &Attaching, name: &str) -> Option<i64> {
    let value: &Value = attaching.properties.as_ref()?.get(name)?;
    i64::try_from(value.as_integer()?).ok()
}
