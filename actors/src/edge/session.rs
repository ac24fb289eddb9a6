//! Sessions at their edge: attaching, subscribing, and closing at the leader's request.

mod detach;
mod prove;

use std::sync::Arc;
use std::time::Duration;

use roost_cluster::SpawnBoxed as _;
use roost_model::document::AccessSettings;
use roost_model::network::peer_address;
use roost_model::{Channel, Channels, Event, Identity};

use super::telemetry::with_model_id;
use super::twin::desired::deliver_ready;
use super::{DeviceClient, close_if_superseded};
use crate::ask;
use crate::node::access::close_if_excluded;
use crate::node::admission::Turn;
use crate::node::auth::stranger::conceal_identity;
use crate::node::link::LinkHandle;
use crate::node::session::EdgeSession;
use crate::node::throttle::Demand;
use crate::node::{Context, ServeAtNode};
use crate::wire::credential::Credential;
use crate::wire::error::HubError;
use crate::wire::reply::ReplyPort;
use crate::wire::session::{
    ATTACH_TIMEOUT, AttachSession, CheckSessionsHeld, Claim, CloseSession, CloseSessions,
    ConnectSession, EdgeResponse, PromptConfirmation, SetSubscriptions,
};
use crate::wire::trouble::TroubleKind;

/// How long a connection may wait for the hub's connect rate limit.
pub(super) const THROTTLE_TIMEOUT: Duration = Duration::from_secs(5);
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(8);
/// A will above this size is also checked against the daily quota at CONNECT, because a session takeover publishes it
/// without a check.
const SMALL_WILL_BYTES: usize = 1024;

/// The parameters of a device's connection.
#[derive(Debug, Clone)]
pub struct AttachOptions {
    /// The identity that the client claims.
    pub identity: Identity,
    pub credential: Credential,
    /// The protocol's numeric code, recorded for operators.
    pub protocol: u8,
    /// Whether the client requests a clean session.
    pub clean: bool,
    /// The Plug and Play model that the client announced.
    pub model_id: Option<String>,
    /// The event to store when the connection is lost.
    pub will: Option<Event>,
}

impl DeviceClient {
    /// Returns the hub's `access` settings.
    pub fn access(&self) -> Arc<AccessSettings> {
        self.context.access()
    }

    /// Checks the credential at the device's leader and attaches the device here.
    ///
    /// # Errors
    /// 401003 for an invalid credential, whatever the identity's state. With a valid one, 403012 if the identity is
    /// disabled, and 404001 or 404010 if a policy's token names an unknown identity. A transient code if the partition
    /// has no leader.
    pub async fn attach(&self, options: AttachOptions) -> Result<Arc<EdgeSession>, HubError> {
        let turn = self.wait_for_turn(&options.identity).await?;
        self.connect(turn, options, "", Claim::Credential { auth_chain: None })
            .await
    }

    /// Returns a permit to connect if one is available without waiting.
    pub fn free_turn(&self, identity: &Identity) -> Option<Turn> {
        let partition = self
            .context
            .partition_of(identity)
            .filter(|_| !self.context.is_throttling());
        self.context.try_connect_permit(partition?)
    }

    /// Returns whether the device's leader has admitted any device of this node in the last few seconds. If so, a long
    /// wait is caused by load and not by an outage.
    pub fn is_admitting(&self, identity: &Identity) -> bool {
        let partition = self.context.partition_of(identity);
        partition.is_some_and(|partition| self.context.admission.is_admitting(partition))
    }

    /// Waits until the hub's limits and the leader's load let a device connect. Cancelling the wait costs nothing.
    ///
    /// # Errors
    /// 429001 if a rate limit or quota is exceeded, 503001 when the leader is busy.
    pub async fn wait_for_turn(&self, identity: &Identity) -> Result<Turn, HubError> {
        self.throttle_connect(identity).await?;
        self.context
            .connect_permit(self.context.try_partition_of(identity)?)
            .await
    }

    /// Like [`DeviceClient::wait_for_turn`], for a device on a multiplexed connection. A busy leader is not an error.
    ///
    /// # Errors
    /// 429001 if a rate limit or quota is exceeded.
    pub async fn wait_for_multiplexed_turn(&self, identity: &Identity) -> Result<Turn, HubError> {
        self.throttle_connect(identity).await?;
        let partition = self.context.try_partition_of(identity)?;
        Ok(self.context.multiplexed_permit(partition).await)
    }

    /// Like [`DeviceClient::wait_for_turn`], for a password login that [`DeviceClient::authenticate`] has counted
    /// against the rate already.
    ///
    /// # Errors
    /// As [`DeviceClient::wait_for_turn`].
    pub async fn wait_for_login_turn(&self, identity: &Identity) -> Result<Turn, HubError> {
        self.context.check_quota(&Demand::connect(identity))?;
        self.context
            .connect_permit(self.context.try_partition_of(identity)?)
            .await
    }

    /// Returns whether the daily quota allows a will. If not, records that the will is dropped.
    fn admits_will(&self, identity: &Identity) -> bool {
        if self.context.is_throttling()
            && let Err(throttled) = self.context.check_quota(&Demand::will(identity))
        {
            let error = HubError::from(throttled);
            let error = HubError::new(error.code(), format!("the will is dropped: {error}"));
            self.refused(identity, TroubleKind::MessageRefused, &error);
            return false;
        }
        true
    }

    async fn throttle_connect(&self, identity: &Identity) -> Result<(), HubError> {
        let demand = Demand::connect(identity);
        Ok(self.context.throttle(demand, THROTTLE_TIMEOUT).await?)
    }

    /// Like [`DeviceClient::attach`], with the permit already acquired. `peer` is recorded in the identity's connection
    /// history. Not cancel-safe.
    ///
    /// # Errors
    /// As [`DeviceClient::attach`].
    pub async fn connect(
        &self,
        _permit: Turn,
        options: AttachOptions,
        peer: &str,
        claim: Claim,
    ) -> Result<Arc<EdgeSession>, HubError> {
        let context = &self.context;
        let identity = options.identity.clone();
        let partition = context.try_partition_of(&identity)?;
        let model_id = options.model_id.as_deref();
        let will = options
            .will
            .filter(|will| will.size() <= SMALL_WILL_BYTES || self.admits_will(&identity))
            .map(|will| with_model_id(will, model_id).into());
        let has_will = will.is_some();
        let credential = options.credential.clone();
        let attach = AttachSession {
            identity: options.identity,
            credential: options.credential,
            node: context.cluster.me(),
            incarnation: context.cluster.incarnation(),
            protocol: options.protocol,
            clean: options.clean,
            model_id: options.model_id.clone(),
            will,
        };
        let is_credential = matches!(claim, Claim::Credential { .. });
        let request = ConnectSession {
            attach,
            peer: format!("{peer:.64}"),
            claim,
        };
        let response = ask::leader(context, partition, request, ATTACH_TIMEOUT).await;
        let refused = |error| {
            context.refund_connect();
            self.refused(&identity, TroubleKind::ConnectionRefused, &error);
            if is_credential {
                conceal_identity(context, &identity, &credential, error)
            } else {
                error
            }
        };
        let attached = response.map_err(refused)?;
        context.admission.record_admission(partition);
        let mut session = EdgeSession::new(identity, partition, options.model_id, attached);
        session.address = peer_address(peer);
        session.has_will = has_will;
        let session = Arc::new(session);
        context.sessions.insert(Arc::clone(&session));
        // Deleting the hub or changing its IP filter closes only the sessions already in the table, so check both now.
        close_if_excluded(&session, &context.access().device_networks);
        context.check_not_deleted()?;
        LinkHandle::of(context, partition).connect();
        Ok(session)
    }

    /// Changes a session's subscriptions, and returns all of them. Deliveries begin when this
    /// returns, or a little earlier.
    ///
    /// # Errors
    /// The close reason if the session has ended; a transient code when the partition has no leader.
    pub async fn subscribe(
        &self,
        session: &Arc<EdgeSession>,
        change: impl FnOnce(Channels) -> Channels + Send,
    ) -> Result<Channels, HubError> {
        let mut current = session.channels.lock().await;
        let channels = change(*current);
        if channels == *current {
            return Ok(channels);
        }
        let was_subscribed = current.contains(Channel::DesiredProperties);
        if !was_subscribed {
            // Discard changes that arrived after the previous subscription ended.
            session.desired.lock().unsubscribed();
        }
        let request = SetSubscriptions {
            identity: session.identity.clone(),
            epoch: session.epoch,
            channels,
        };
        let _permit = self.context.session_permit(session.partition).await;
        let response =
            ask::leader(&self.context, session.partition, request, SUBSCRIBE_TIMEOUT).await;
        let version = response.inspect_err(|error| close_if_superseded(session, error))?;
        self.context.admission.record_admission(session.partition);
        *current = channels;
        match version {
            Some(version) if !was_subscribed => {
                session.desired.lock().subscribed(version);
                deliver_ready(&self.context, session);
            }
            Some(_) => {}
            None => session.desired.lock().unsubscribed(),
        }
        Ok(channels)
    }
}

impl ServeAtNode for CloseSession {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let is_closed = context
            .partition_of(&self.identity)
            .is_some_and(|partition| {
                context
                    .sessions
                    .close(partition, &self.identity, self.epoch, self.reason)
            });
        reply.send(if is_closed {
            EdgeResponse::Accepted
        } else {
            EdgeResponse::NoSession
        });
    }
}

impl ServeAtNode for CloseSessions {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let close = |(identity, epoch): &(Identity, _)| {
            context
                .sessions
                .close(self.partition, identity, *epoch, self.reason)
        };
        reply.send(self.sessions.iter().map(close).collect());
    }
}

impl ServeAtNode for PromptConfirmation {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let link = LinkHandle::of(context, self.partition);
        context.runtime.spawn_boxed(async move {
            link.confirm().await;
            reply.send(());
        });
    }
}

impl ServeAtNode for CheckSessionsHeld {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        reply.send(context.sessions.are_open(self.partition, &self.sessions));
    }
}
