//! Receives and settles cloud-to-device messages for devices without a session, such as HTTPS devices.

use std::time::Duration;

use roost_actors::Credential;
use roost_actors::client::ReceivedMessage;
use roost_model::{ErrorCode, Identity, LockToken, Settlement};

use super::Edge;
use crate::refusal::Refusal;
use crate::request::Protocol;

/// A request to receive or settle a message, from a device without a session.
#[derive(Debug, Clone)]
pub struct QueueRequest<W> {
    /// The identity that the client claims.
    pub identity: Identity,
    /// The hub's host name as sent by the device.
    pub host: String,
    /// The credential for that claim.
    pub credential: Credential,
    /// The operation.
    pub what: W,
}

/// A request for the next message, with an optional lock duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Receive(pub Option<Duration>);

/// The settlement of a message that the device holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settle {
    /// The message's lock token.
    pub lock: LockToken,
    /// Complete, abandon or reject.
    pub how: Settlement,
}

// === impl Edge ===

impl Edge {
    /// Locks and returns the next message for a device without a session, or `None` if none is available.
    ///
    /// # Errors
    /// As [`Edge::connect`].
    pub async fn receive(
        &self,
        request: QueueRequest<Receive>,
    ) -> Result<Option<ReceivedMessage>, Refusal> {
        let edge = self.for_device(&request.host, Protocol::Https)?;
        edge.count_refusal(Protocol::Https, edge.try_receive(request).await)
    }

    async fn try_receive(
        &self,
        request: QueueRequest<Receive>,
    ) -> Result<Option<ReceivedMessage>, Refusal> {
        self.check_credential(&request.host, &request.credential)?;
        let devices = self.scope.devices.clone();
        // Runs to completion even if the client disconnects; the unused lock then expires.
        let receiving = self.scope.runtime.spawn(async move {
            let Receive(lock_duration) = request.what;
            devices
                .receive(&request.identity, request.credential, lock_duration)
                .await
        });
        Ok(receiving.await.map_err(|_| Refusal::stopping())??)
    }

    /// Settles a message for a device without a session.
    ///
    /// # Errors
    /// As [`Edge::connect`], and 412002 if the device does not hold the lock.
    pub async fn settle(&self, request: QueueRequest<Settle>) -> Result<(), Refusal> {
        let edge = self.for_device(&request.host, Protocol::Https)?;
        match edge.try_settle(request).await {
            // An expired lock is normal, and does not count as a refused device.
            Err(refusal) if refusal.code() == ErrorCode::DeviceMessageLockLost => Err(refusal),
            settled => edge.count_refusal(Protocol::Https, settled),
        }
    }

    async fn try_settle(&self, request: QueueRequest<Settle>) -> Result<(), Refusal> {
        self.check_credential(&request.host, &request.credential)?;
        let devices = self.scope.devices.clone();
        let settling = self.scope.runtime.spawn(async move {
            let Settle { lock, how } = request.what;
            devices
                .settle(&request.identity, request.credential, lock, how)
                .await
        });
        Ok(settling.await.map_err(|_| Refusal::stopping())??)
    }
}
