//! The sessions whose sockets this node holds.

mod inbox;
pub(crate) mod table;

use std::net::IpAddr;
use std::ops::Deref;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use roost_model::{
    AuthKind, AuthMethod, Channels, ConnectionEpoch, Gcra, Generation, Identity, PartitionId,
    Timestamp,
};
use tokio::sync::{Mutex, Notify};

use super::Delivery;
use super::twin::Reports;
use super::twin::desired::DesiredFeed;
use crate::wire::report::SubscriptionList;
use crate::wire::session::{Attached, CloseReason};
use inbox::Inbox;

/// The edge's state of one session.
#[derive(Debug)]
pub struct EdgeSession {
    /// The attached device or module.
    pub identity: Identity,
    /// The session's number. A later session of the same identity has a higher one.
    pub epoch: ConnectionEpoch,
    /// The identity's generation when it attached.
    pub generation: Generation,
    credential: parking_lot::Mutex<SessionCredential>,
    /// The device's partition.
    pub partition: PartitionId,
    /// The client's address, for the IP filter.
    pub(crate) address: Option<IpAddr>,
    /// The Plug and Play model that the device named.
    pub(crate) model_id: Option<Box<str>>,
    /// The last event's sequence number. Locked while an event is queued, so that events are stored in call order.
    pub(crate) sequence: Mutex<u64>,
    /// The subscriptions; locked during a change, so that changes keep their order.
    pub(crate) channels: Mutex<Channels>,
    /// Subscriptions that were resumed from an earlier connection.
    pub resumed: Option<Channels>,
    pub(crate) reports: Reports,
    pub(crate) inbox: Inbox,
    pub(crate) desired: parking_lot::Mutex<DesiredFeed>,

    pub(crate) telemetry_rate: Gcra,
    pub(crate) twin_rate: Gcra,
    pub(crate) has_will: bool,
    /// The topic filters that operators see. `None` unless this is a plain MQTT session.
    subscriptions: parking_lot::Mutex<Option<Box<SubscriptionList>>>,
    /// The number of records in flight to the partition.
    records_in_flight: AtomicU32,
    flushed: Notify,
    close_reason: OnceLock<CloseReason>,
    closed: Notify,
}

/// The session's most recent authentication.
#[derive(Debug, Clone, Copy)]
struct SessionCredential {
    /// The authentication method, which is recorded in the session's events.
    auth: AuthMethod,
    /// When the token, or any certificate in the chain, expires.
    expires_at: Option<Timestamp>,
}

/// A guard that counts one of a session's records as in flight until it is dropped.
#[derive(Debug)]
pub(crate) struct InFlightRecord(Arc<EdgeSession>);

impl EdgeSession {
    pub(crate) fn new(
        identity: Identity,
        partition: PartitionId,
        model_id: Option<String>,
        attached: Attached,
    ) -> EdgeSession {
        EdgeSession {
            identity,
            epoch: attached.epoch,
            generation: attached.generation,
            credential: parking_lot::Mutex::new(SessionCredential {
                auth: attached.auth,
                expires_at: attached.expires_at,
            }),
            partition,
            address: None,
            model_id: model_id.map(Into::into),
            sequence: Mutex::new(0),
            channels: Mutex::new(attached.resumed.unwrap_or_default()),
            resumed: attached.resumed,
            reports: Reports::default(),
            inbox: Inbox::default(),
            desired: parking_lot::Mutex::new(DesiredFeed::new(attached.desired_version)),

            telemetry_rate: Gcra::default(),
            twin_rate: Gcra::default(),
            has_will: false,
            subscriptions: parking_lot::Mutex::new(None),
            records_in_flight: AtomicU32::new(0),
            flushed: Notify::new(),
            close_reason: OnceLock::new(),
            closed: Notify::new(),
        }
    }

    /// Sets the topic filters that operators see for this session.
    pub fn show_subscriptions(&self, subscriptions: SubscriptionList) {
        *self.subscriptions.lock() = Some(Box::new(subscriptions));
    }

    /// Returns whether the connection has a will.
    pub fn has_will(&self) -> bool {
        self.has_will
    }

    /// Returns how the session authenticated.
    pub(crate) fn auth(&self) -> AuthMethod {
        self.credential.lock().auth
    }

    /// The expiry and the kind of the session's credential.
    fn expiry(&self) -> Option<(Timestamp, AuthKind)> {
        let SessionCredential { auth, expires_at } = *self.credential.lock();
        Some((expires_at?, auth.kind))
    }

    /// Replaces the session's credential.
    pub(crate) fn set_credential(&self, auth: AuthMethod, expires_at: Option<Timestamp>) {
        *self.credential.lock() = SessionCredential { auth, expires_at };
    }

    /// Closes the session. Only the first reason is kept.
    pub fn close(&self, reason: CloseReason) {
        if self.close_reason.set(reason).is_ok() {
            self.closed.notify_waiters();
            self.inbox.wake();
        }
    }

    /// Waits for the next delivery to the device. Cancel-safe. Supports one consumer at a time.
    pub async fn next_delivery(&self) -> Delivery {
        self.inbox.next().await
    }

    /// Polls for the end of the session or, if `can_deliver`, for its next delivery. Only the last caller is woken.
    ///
    /// Unlike [`EdgeSession::closed`] and [`EdgeSession::next_delivery`], this needs no clean-up when the caller stops
    /// waiting, which a connection does for every packet.
    pub fn poll_delivery(
        &self,
        can_deliver: bool,
        context: &mut Context<'_>,
    ) -> Poll<Result<Delivery, CloseReason>> {
        self.inbox.register(context.waker());
        if let Some(reason) = self.close_reason() {
            return Poll::Ready(Err(reason));
        }
        let delivery = can_deliver.then(|| self.inbox.take()).flatten();
        delivery.map_or(Poll::Pending, |delivery| Poll::Ready(Ok(delivery)))
    }

    /// Counts a record as in flight until the returned guard is dropped.
    pub(crate) fn track_record(self: &Arc<Self>) -> InFlightRecord {
        self.records_in_flight.fetch_add(1, Ordering::AcqRel);
        InFlightRecord(Arc::clone(self))
    }

    /// Waits until no record is in flight.
    pub(crate) async fn wait_until_flushed(&self) {
        while self.records_in_flight.load(Ordering::Acquire) > 0 {
            self.flushed.notified().await;
        }
        // Wake the next waiter, if there is one.
        self.flushed.notify_one();
    }

    /// Why the session ended, if it did.
    pub fn close_reason(&self) -> Option<CloseReason> {
        self.close_reason.get().copied()
    }

    /// Resolves when the hub ends the session.
    pub async fn closed(&self) -> CloseReason {
        loop {
            // Created first, so that it sees a close that follows the check.
            let closed = self.closed.notified();
            if let Some(reason) = self.close_reason() {
                return reason;
            }
            closed.await;
        }
    }
}

impl Drop for InFlightRecord {
    fn drop(&mut self) {
        if self.0.records_in_flight.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.flushed.notify_one();
        }
    }
}

impl Deref for InFlightRecord {
    type Target = EdgeSession;

    fn deref(&self) -> &EdgeSession {
        &self.0
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::future::poll_fn;

    use roost_model::{AuthScope, DeviceId};

    use super::*;

    /// A session of a device.
    pub(crate) fn new_session(device: &str, partition: u16, epoch: u64) -> Arc<EdgeSession> {
        let attached = Attached {
            epoch: ConnectionEpoch(epoch),
            generation: Generation(1),
            auth: AuthMethod::new(AuthScope::Device, AuthKind::Sas),
            expires_at: None,
            resumed: None,
            desired_version: None,
        };
        let identity = Identity::device(DeviceId::parse(device).unwrap());
        Arc::new(EdgeSession::new(
            identity,
            PartitionId(partition),
            None,
            attached,
        ))
    }

    #[tokio::test]
    async fn a_poll_is_woken_by_a_delivery_and_by_the_first_close() {
        let session = new_session("d", 0, 1);
        let deliver = || {
            let (version, patch) = (1, "{}".to_owned().into());
            let delivery = Delivery::Desired { version, patch };
            session.inbox.push(delivery).unwrap();
        };
        let wait = |can_deliver| {
            let session = Arc::clone(&session);
            tokio::spawn(poll_fn(move |context| {
                session.poll_delivery(can_deliver, context)
            }))
        };

        let waiting = wait(true);
        tokio::task::yield_now().await;
        deliver();
        assert!(waiting.await.unwrap().is_ok());

        deliver();
        let waiting = wait(false);
        tokio::task::yield_now().await;
        let mut closed = std::pin::pin!(session.closed());
        assert!(futures::poll!(&mut closed).is_pending());
        session.close(CloseReason::Superseded);
        session.close(CloseReason::Shutdown);
        assert_eq!(closed.await, CloseReason::Superseded);
        assert_eq!(waiting.await.unwrap().err(), Some(CloseReason::Superseded));

        // The close comes before the delivery that is still queued.
        assert!(wait(true).await.unwrap().is_err());
    }

    #[tokio::test]
    async fn a_flush_waits_for_the_last_record_in_flight() {
        let session = new_session("d", 0, 1);
        session.wait_until_flushed().await;
        let open = [session.track_record(), session.track_record()];
        let mut flush = std::pin::pin!(session.wait_until_flushed());
        for record in open {
            assert!(futures::poll!(&mut flush).is_pending());
            drop(record);
        }
        flush.await;
    }
}
