//! Cloud-to-device messages, for devices.

use std::sync::Arc;
use std::time::Duration;

use roost_model::{Identity, LockToken, Settlement};
use tokio::time::Instant;

use super::DeviceClient;
use crate::ask;
use crate::node::auth::stranger::conceal_identity;
use crate::node::session::EdgeSession;
use crate::node::{Context, Delivery, ServeAtNode};
use crate::wire::credential::Credential;
use crate::wire::encoding::InnerTag;
use crate::wire::error::HubError;
use crate::wire::queue::{
    DeliverMessages, HoldTime, ReceiveMessage, ReceivedMessage, SettleReceived, SettledBy,
};
use crate::wire::reply::ReplyPort;
use crate::wire::session::EdgeResponse;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a settlement is retried while the leader changes; by then the lock has expired.
const SETTLE_RETRY_WINDOW: Duration = Duration::from_secs(60);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

impl DeviceClient {
    /// Receives the next message for a device without a session, or `None` if none is available.
    ///
    /// # Errors
    /// As [`DeviceClient::attach`].
    pub async fn receive(
        &self,
        identity: &Identity,
        credential: Credential,
        hold: HoldTime,
    ) -> Result<Option<ReceivedMessage>, HubError> {
        let request = ReceiveMessage {
            identity: identity.clone(),
            tag: InnerTag,
            credential: credential.clone(),
            hold,
        };
        let partition = self.context.try_partition_of(identity)?;
        let response = ask::leader(&self.context, partition, request, REQUEST_TIMEOUT).await;
        let refused = |error| conceal_identity(&self.context, identity, &credential, error);
        response.map_err(refused)
    }

    /// Settles a message that a device received without a session.
    ///
    /// # Errors
    /// As [`DeviceClient::attach`], and 412002 if the device does not hold the lock.
    pub async fn settle(
        &self,
        identity: &Identity,
        credential: Credential,
        lock: LockToken,
        how: Settlement,
    ) -> Result<(), HubError> {
        let by = SettledBy::Credential(credential.clone());
        let request = SettleReceived {
            identity: identity.clone(),
            tag: InnerTag,
            by,
            lock,
            how,
        };
        let partition = self.context.try_partition_of(identity)?;
        let response = ask::leader(&self.context, partition, request, REQUEST_TIMEOUT).await;
        let refused = |error| conceal_identity(&self.context, identity, &credential, error);
        response.map_err(refused)
    }

    /// Settles a message that a session received, retrying across leader changes.
    ///
    /// # Errors
    /// 412002 if the lock is lost: the message was already settled or will be redelivered. A transient code if no
    /// leader was found in time.
    pub async fn settle_for(
        &self,
        session: &EdgeSession,
        lock: LockToken,
        how: Settlement,
    ) -> Result<(), HubError> {
        let deadline = Instant::now() + SETTLE_RETRY_WINDOW;
        loop {
            let request = SettleReceived {
                identity: session.identity.clone(),
                tag: InnerTag,
                by: SettledBy::Session,
                lock,
                how,
            };
            match ask::leader(&self.context, session.partition, request, REQUEST_TIMEOUT).await {
                Err(error) if error.is_transient() && Instant::now() < deadline => {
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
                Err(error) => {
                    let identity = &session.identity;
                    tracing::debug!(%identity, %lock, %error, "a message was not settled");
                    return Err(error);
                }
                Ok(()) => return Ok(()),
            }
        }
    }
}

/// If the inbox cannot hold all messages, the leader resends all of them, and the protocol skips the duplicates.
impl ServeAtNode for DeliverMessages {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let Some(session) = context.session(&self.identity, self.epoch) else {
            return reply.send(EdgeResponse::NoSession);
        };
        let mut deliveries = self
            .messages
            .into_iter()
            .map(Box::new)
            .map(Delivery::Message);
        let is_queued = deliveries.all(|delivery| session.inbox.push(delivery).is_ok());
        reply.send(if is_queued {
            EdgeResponse::Accepted
        } else {
            EdgeResponse::Full
        });
    }
}
