//! Opens a device's session when its first link attaches.

use std::sync::Arc;
use std::time::{Duration, Instant};

use roost_edge::{Answer, Cause, ConnectRequest, Credential, Place, Refusal};
use roost_model::{ErrorCode, Identity, PartitionId, partition_of};

use super::attach::{address_of, string_property};
use super::done::ConnectAttempt;
use super::outage::{LEADER_TIMEOUT, MIN_DELAY, RETRY_INTERVAL, within_leader_timeout};
use super::{Connection, Done};
use crate::address::{DeviceNode, device_node};
use crate::engine::Attaching;
use crate::link::device::{Connecting, Device};

impl Connection {
    /// Queues the device of a first link for connecting.
    pub(super) fn queue_device(
        &mut self,
        identity: Identity,
        node: DeviceNode,
        attaching: Attaching,
    ) -> Result<(), Refusal> {
        let mut token = None;
        // Refuse before the registry is read, so that clients without credentials cannot probe for ids.
        // A policy's token takes time to verify, so that is deferred until the device leaves the connect queue.
        if !self.grants.has_policies() && !self.has_endpoint_token(&identity, node) {
            match self.grants.credential(&self.edge, &identity).0 {
                Credential::None => return Err(no_credential()),
                Credential::Sas(text) => token = Some(text),
                Credential::Certificate(_) => {}
            }
        }
        self.bind_by_address(address_of(&attaching).unwrap_or_default());
        self.pending_links.insert(attaching.link, identity.clone());
        let partition = partition_of(&identity.device, self.edge.client().partition_count());
        let device = Device {
            queue_position: Some((
                partition,
                self.connect_queue.push(partition, identity.clone()),
            )),
            connecting: Some(Box::new(Connecting {
                since: Instant::now(),
                token,
            })),
            leader_wait: self.token_waits.take(&identity),
            waiting: vec![attaching],
            ..Device::default()
        };
        self.devices.insert(identity, device);
        self.connect_next(partition);
        Ok(())
    }

    /// Connects the partition's next queued device if a slot is free.
    fn connect_next(&mut self, partition: PartitionId) {
        if let Some(identity) = self.connect_queue.start_next(partition) {
            self.connect(identity, partition);
        }
    }

    /// Makes an attempt with the device's newest credential. The device holds a slot of the connect queue.
    pub(super) fn connect(&mut self, identity: Identity, partition: PartitionId) {
        let Some((request, waited)) = self.prepare_connect(&identity) else {
            // The client has withdrawn the device's links.
            self.devices.remove(&identity);
            self.connect_queue.finish(partition);
            return self.connect_next(partition);
        };
        let edge = self.edge.clone();
        let is_queued = self.is_queued_beside_others(&identity);
        let needs_answer = self.client.retries_only_tokens();
        self.start_work(async move {
            let started_at = Instant::now();
            let result = match request.credential {
                Credential::None => Err(no_credential()),
                // A first attempt may queue behind other connections for longer, which is no outage.
                _ if waited.is_zero() && !needs_answer => edge.connect(request).await,
                _ => {
                    let connecting = Box::pin(edge.connect(request));
                    let is_queued =
                        || is_queued() || waited.is_zero() && edge.is_admitting(&identity);
                    within_leader_timeout(waited, is_queued, connecting).await
                }
            };
            Done::Connected(Box::new(ConnectAttempt {
                identity,
                partition,
                started_at,
                result,
            }))
        });
    }

    /// Returns the request for a device that has waiting links, and how long the device has waited for a leader.
    fn prepare_connect(&mut self, identity: &Identity) -> Option<(ConnectRequest, Duration)> {
        let is_multiplexed = self.devices.len() > 1;
        let device = self.devices.get_mut(identity)?;
        device.waiting.first()?;
        let edge = &self.edge;
        let (mut credential, policy_token) = self.grants.credential(edge, identity);
        let endpoints = &self.grants.endpoints;
        let has_token = |attaching: &Attaching| {
            let node = address_of(attaching).and_then(device_node);
            node.is_some_and(|node| endpoints.get(identity, node, edge.now()).is_some())
        };
        device.link_signer = None;
        if !matches!(credential, Credential::Sas(_))
            && let Some(longest_lived) = endpoints.longest_lived(identity)
            && device.waiting.iter().any(has_token)
        {
            credential = longest_lived.credential();
            device.link_signer = Some(longest_lived.signer.clone());
        }
        if let (Credential::Sas(token), Some(connecting)) = (&credential, &mut device.connecting) {
            connecting.token = Some(token.clone());
        }
        device.queue_position = None;
        device.policy_token = policy_token;
        let link_property = |name| {
            let mut links = device.waiting.iter();
            links.find_map(|attaching| string_property(attaching, name).map(str::to_owned))
        };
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
            auth_chain: link_property("com.microsoft:auth-chain"),
            is_multiplexed,
        };
        Some((request, device.leader_wait))
    }

    pub(super) fn on_connected(&mut self, attempt: ConnectAttempt) {
        let ConnectAttempt {
            identity,
            partition,
            started_at,
            result,
        } = attempt;
        let result = result.map_err(|refusal| self.explain_refusal(&identity, refusal));
        if let Err(refusal) = &result
            && self.may_wait(&identity, refusal, started_at)
        {
            return self.start_work(async move {
                tokio::time::sleep(RETRY_INTERVAL).await;
                Done::RetryConnect(identity, partition)
            });
        }
        self.connect_queue.finish(partition);
        self.connect_next(partition);
        let Some(device) = self.devices.get_mut(&identity) else {
            return;
        };
        device.connecting = None;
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

    /// Refines a refusal by the device's token, which may be its gateway's or may have expired during the wait.
    fn explain_refusal(&self, identity: &Identity, refusal: Refusal) -> Refusal {
        let device = self.devices.get(identity);
        let Some(Connecting {
            since,
            token: Some(token),
        }) = device.and_then(|device| device.connecting.as_deref())
        else {
            return refusal;
        };
        // The leader's clock may be slightly ahead.
        let soon = self.edge.now().saturating_add(MIN_DELAY);
        if refusal.cause() == Cause::Unauthorized
            && since.elapsed() >= MIN_DELAY
            && self.expiry_of(token).is_some_and(|expiry| expiry <= soon)
        {
            return Refusal::expired_while_waiting();
        }
        refusal.for_token(token, identity)
    }

    /// Accounts for a refused attempt, and returns whether the device waits for another one.
    fn may_wait(&mut self, identity: &Identity, refusal: &Refusal, started_at: Instant) -> bool {
        let needs_answer = self.client.retries_only_tokens();
        // The token was a policy's, or another device has taken the last place since it was accepted.
        let waits_for_place = needs_answer && refusal.cause() == Cause::ConnectionLimit;
        if !waits_for_place && refusal.answer(Place::DeviceAttach) != Answer::Wait {
            return false;
        }
        // The wait for a limit ends only if the client would give up for good, and the drop disconnects nobody.
        let is_limited = waits_for_place || refusal.cause() == Cause::Throttled;
        let is_timed = !is_limited
            || needs_answer && self.devices.values().all(|device| device.session.is_none());
        let is_queued = self.is_queued_beside_others(identity);
        let Some(device) = self.devices.get_mut(identity) else {
            return false;
        };
        if !is_timed {
            return true;
        }
        device.leader_wait += started_at.elapsed() + RETRY_INTERVAL;
        device.leader_wait < LEADER_TIMEOUT || !is_limited && is_queued()
    }
}

fn no_credential() -> Refusal {
    Refusal::new(
        ErrorCode::IotHubUnauthorized,
        "no token for this identity was put on $cbs, and no certificate was presented",
    )
}
