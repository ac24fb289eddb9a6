//! A protocol's handle to one attached device.

mod batch;
mod notice;
mod receipt;
mod space;

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use roost_actors::{
    CloseReason, Credential, Delivery, DeviceClient, EdgeSession, HubError, SendFailure,
    TroubleKind,
};
use roost_model::feed::{Category, Operation, Severity};
use roost_model::limits::MAX_CONFIGURABLE_TWIN_BYTES;
use roost_model::plain::Publish;
use roost_model::{
    Channels, ConnectionEpoch, Event, Identity, Limits, LockToken, Settlement, Timestamp,
};
use tokio::runtime::Handle;
use tokio::sync::Mutex;

pub use self::batch::{EventBatch, Pushed};
pub use self::receipt::Receipt;
use crate::refusal::Refusal;
use crate::refusal::answer::{Answer, Place};
use crate::request::{Departure, Protocol};
use crate::scope::HubScope;

/// The delay before a request that found no leader is sent again.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// An attached session. Dropping it without [`Session::detach`] counts as a lost connection.
pub struct Session {
    slot: Arc<EdgeSession>,
    pub(crate) scope: Arc<HubScope>,
    protocol: Protocol,
    /// The alias with which the device addressed the hub, or `None` if it used the hub's name.
    alias: Option<Box<str>>,
    /// The message size limit of a plain MQTT session, fixed when it is advertised to the client; `None` for other
    /// sessions.
    plain_limit: Option<u32>,
    connected_at: Timestamp,
    detached: AtomicBool,
    close_cause: OnceLock<Box<str>>,
    /// Held while subscriptions change.
    subscribing: Arc<Mutex<()>>,
    /// Held while twin JSON is parsed or serialized, so that reports stay in order and a device uses at most one
    /// thread.
    pub(crate) twin_lock: Mutex<()>,
}

/// Checks the size of a plain MQTT message or will, not counting the properties that the hub has added. Returns the
/// event's size.
pub(crate) fn check_plain_size(event: &Event, limit: u32) -> Result<usize, Refusal> {
    let size = event.size();
    if size <= limit as usize {
        return Ok(size);
    }
    let sent = Publish::of_event(event.clone()).map_or(size, |publish| publish.size());
    if sent <= limit as usize {
        return Ok(size);
    }
    let refusal = Refusal::too_large(sent, limit as usize);
    Err(Refusal::new(
        refusal.code(),
        format!("{refusal} (mqtt.max_message_bytes)"),
    ))
}

// === impl Session ===

impl Session {
    pub(crate) fn new(
        slot: Arc<EdgeSession>,
        scope: Arc<HubScope>,
        protocol: Protocol,
        host: &str,
        is_plain: bool,
    ) -> Session {
        let name = host.split(':').next().unwrap_or_default();
        let alias = (!scope.name.matches(host)).then(|| name.into());
        scope.metrics.connected(protocol);
        let detached = AtomicBool::new(false);
        Session {
            connected_at: scope.devices.now(),
            plain_limit: is_plain.then(|| scope.client.mqtt_limits().max_message_bytes),
            slot,
            scope,
            protocol,
            alias,
            detached,
            close_cause: OnceLock::new(),
            subscribing: Arc::default(),
            twin_lock: Mutex::new(()),
        }
    }

    /// The attached device or module.
    pub fn identity(&self) -> &Identity {
        &self.slot.identity
    }

    /// The name of the session's hub, for the log field `hub`.
    pub fn hub_label(&self) -> &str {
        self.scope.name.as_str()
    }

    /// Returns the host name with which the device addressed the hub, without a port.
    pub fn host(&self) -> &str {
        self.alias.as_deref().unwrap_or(self.scope.name.as_str())
    }

    /// Returns the epoch, which orders the sessions of an identity.
    pub fn epoch(&self) -> ConnectionEpoch {
        self.slot.epoch
    }

    /// Checks the length of an incoming payload of any kind.
    ///
    /// # Errors
    /// 413001 if it exceeds every payload limit, in which case it need not be read.
    pub fn check_payload(&self, bytes: usize) -> Result<(), Refusal> {
        // No setting lowers the limit below this, so the usual case needs no lookup.
        if bytes <= MAX_CONFIGURABLE_TWIN_BYTES {
            return Ok(());
        }
        let limit = self.limits().max_payload_bytes();
        if bytes > limit {
            return Err(self.too_large(bytes, limit));
        }
        Ok(())
    }

    /// Queues an event after earlier ones. Waits while the queue is full or a rate limit is exceeded, which applies
    /// back-pressure to the protocol's socket.
    ///
    /// # Errors
    /// 413001 above the size limit; 429001, 429005 or 403002 for rates and quotas; the close reason once closed.
    pub async fn send(&self, event: Event) -> Result<Receipt, Refusal> {
        let size = self.check_size(&event)?;
        let receipt = self.scope.devices.send(&self.slot, event).await?;
        self.scope.metrics.event_received(self.protocol, size);
        Ok(Receipt(receipt))
    }

    /// Like [`Session::send`], but fails instead of waiting for a rate limit. Use it on connections that several
    /// devices share.
    ///
    /// # Errors
    /// As [`Session::send`].
    pub async fn try_send(&self, event: Event) -> Result<Receipt, Refusal> {
        let size = self.check_size(&event)?;
        let receipt = self.scope.devices.try_send(&self.slot, event).await?;
        self.scope.metrics.event_received(self.protocol, size);
        Ok(Receipt(receipt))
    }

    /// Applies the limits of [`Session::send`] to an event without sending it, for a caller that must perform other
    /// side effects before [`Session::send_admitted`].
    ///
    /// # Errors
    /// As [`Session::send`].
    pub async fn admit(&self, event: &Event) -> Result<(), Refusal> {
        self.check_size(event)?;
        Ok(self.scope.devices.admit_event(&self.slot).await?)
    }

    /// Checks that the device has room to retain a publish that grows by `extra_bytes`. Must run on the hub's runtime.
    ///
    /// # Errors
    /// 403002 if there is no room, 503001 without a leader.
    pub async fn check_retained(
        &self,
        publish: Publish,
        extra_bytes: usize,
    ) -> Result<(), Refusal> {
        if self
            .scope
            .devices
            .can_retain(&self.slot, publish, extra_bytes)
            .await?
        {
            return Ok(());
        }
        Err(SendFailure::RetainedLimit.into())
    }

    /// Queues an event that has passed [`Session::admit`].
    ///
    /// # Errors
    /// The close reason once closed.
    pub async fn send_admitted(&self, event: Event) -> Result<Receipt, Refusal> {
        let size = event.size();
        let receipt = self.scope.devices.send_admitted(&self.slot, event).await?;
        self.scope.metrics.event_received(self.protocol, size);
        Ok(Receipt(receipt))
    }

    /// Returns the size in bytes of the largest message that the session may send.
    pub fn max_message_bytes(&self) -> usize {
        match self.plain_limit {
            Some(limit) => limit as usize,
            None => self.limits().max_message_bytes,
        }
    }

    fn check_size(&self, event: &Event) -> Result<usize, Refusal> {
        if let Some(limit) = self.plain_limit {
            // The broker records the refusal, with the topic.
            return check_plain_size(event, limit);
        }
        match (event.size(), self.limits().max_message_bytes) {
            (size, limit) if size > limit => Err(self.too_large(size, limit)),
            (size, _) => Ok(size),
        }
    }

    fn too_large(&self, size: usize, limit: usize) -> Refusal {
        let refusal = Refusal::too_large(size, limit);
        self.note_refusal(TroubleKind::MessageRefused, &refusal);
        refusal
    }

    /// Records a refusal in the connection diagnostics and the feed. Plain MQTT clients are recorded under their
    /// device.
    pub fn note_refusal(&self, kind: TroubleKind, refusal: &Refusal) {
        self.scope.devices.note_refusal(
            &self.registered_identity(),
            kind,
            refusal.code(),
            &refusal.to_string(),
            None,
        );
    }

    /// Attaches the log's `tracking_id` to the identity's latest refusal with the same code.
    pub fn name_refusal(&self, refusal: &Refusal, tracking_id: &str) {
        self.scope
            .devices
            .name_refusal(&self.slot.identity, refusal.code(), tracking_id);
    }

    /// Returns the subscriptions resumed from the previous connection, or `None` if either connection requested a clean
    /// session (MQTT 3.1.1, 3.2.2.2).
    pub fn resumed(&self) -> Option<Channels> {
        self.slot.resumed
    }

    /// Updates the session's subscriptions and returns the new set. Updates apply in the order of their first poll.
    ///
    /// # Errors
    /// 400027 when the session is over, 503001 without a leader.
    pub async fn subscribe(
        &self,
        change: impl FnOnce(Channels) -> Channels + Send + 'static,
    ) -> Result<Channels, Refusal> {
        let (devices, slot) = self.task_handles();
        // Lock before spawning, because tasks may run in any order.
        let guard = Arc::clone(&self.subscribing).lock_owned().await;
        let changed = self.scope.runtime.spawn(async move {
            let _guard = guard;
            devices.subscribe(&slot, change).await
        });
        Ok(changed.await.map_err(|_| Refusal::stopping())??)
    }

    /// Like [`Session::subscribe`], but waits for a leader for as long as the session lasts.
    ///
    /// # Errors
    /// 400027 when the session is over.
    pub async fn subscribe_with_retry(
        &self,
        change: impl FnOnce(Channels) -> Channels + Copy + Send + 'static,
    ) -> Result<Channels, Refusal> {
        let _guard = self.subscribing.lock().await;
        self.retry_at_leader(
            move |devices, slot| async move { devices.subscribe(&slot, change).await },
        )
        .await
    }

    /// Runs an idempotent request on the hub's runtime, and repeats it while there is no leader and the session lasts.
    pub(crate) async fn retry_at_leader<T, F>(
        &self,
        request: impl FnOnce(DeviceClient, Arc<EdgeSession>) -> F + Copy,
    ) -> Result<T, Refusal>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, HubError>> + Send + 'static,
    {
        loop {
            let (devices, slot) = self.task_handles();
            let response = self.runtime().spawn(request(devices, slot)).await;
            let refusal = match response.map_err(|_| Refusal::stopping())? {
                Ok(response) => return Ok(response),
                Err(error) => Refusal::from(error),
            };
            if refusal.answer(Place::TwinRequest) != Answer::Wait
                || self.slot.close_reason().is_some()
            {
                return Err(refusal);
            }
            // The caller's thread need not have a tokio timer.
            let delay = async { tokio::time::sleep(RETRY_INTERVAL).await };
            let _ = self.runtime().spawn(delay).await;
        }
    }

    /// Waits for all [`Session::subscribe`] calls in progress to finish.
    pub async fn wait_for_subscriptions(&self) {
        drop(self.subscribing.lock().await);
    }

    /// Returns the current time on this node's clock.
    pub fn now(&self) -> Timestamp {
        self.scope.devices.now()
    }

    pub(crate) fn limits(&self) -> Limits {
        self.scope.devices.limits()
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.scope.runtime
    }

    /// Clones the handles that a spawned task needs.
    pub(crate) fn task_handles(&self) -> (DeviceClient, Arc<EdgeSession>) {
        (self.scope.devices.clone(), Arc::clone(&self.slot))
    }

    /// Waits for the next delivery to the device. Cancel-safe. Supports one consumer at a time.
    pub async fn next_delivery(&self) -> Delivery {
        self.slot.next_delivery().await
    }

    /// Polls for [`Session::closed`] and, if `can_deliver`, for [`Session::next_delivery`]. Only the last caller is woken.
    pub fn poll_delivery(
        &self,
        can_deliver: bool,
        context: &mut Context<'_>,
    ) -> Poll<Result<Delivery, CloseReason>> {
        self.slot.poll_delivery(can_deliver, context)
    }

    /// Settles a received message in the background.
    pub fn settle(&self, lock: LockToken, settlement: Settlement) {
        drop(self.settling(lock, settlement));
    }

    /// Like [`Session::settle`], but returns a future that resolves once the settlement is durable. Dropping the future
    /// does not cancel the settlement.
    ///
    /// # Errors
    /// 412002 if the lock is lost, 503001 if no leader was found in time.
    pub fn settling(
        &self,
        lock: LockToken,
        settlement: Settlement,
    ) -> impl Future<Output = Result<(), Refusal>> + use<> {
        let devices = self.scope.devices.clone();
        let slot = Arc::clone(&self.slot);
        let settling = self
            .scope
            .runtime
            .spawn(async move { devices.settle_for(&slot, lock, settlement).await });
        async move { Ok(settling.await.map_err(|_| Refusal::stopping())??) }
    }

    /// Replaces the session's credential and returns the new expiry.
    ///
    /// # Errors
    /// As [`Edge::connect`](crate::Edge::connect), in which case the session is unchanged; 400027 if it has ended.
    pub async fn renew(&self, credential: Credential) -> Result<Timestamp, Refusal> {
        let (devices, slot) = self.task_handles();
        let renewed = self
            .scope
            .runtime
            .spawn(async move { devices.renew(&slot, credential).await });
        Ok(renewed.await.map_err(|_| Refusal::stopping())??)
    }

    /// Resolves when the hub ends the session. Cancel-safe.
    pub async fn closed(&self) -> CloseReason {
        self.slot.closed().await
    }

    /// Returns why the hub has ended the session, if it has.
    pub fn close_reason(&self) -> Option<CloseReason> {
        self.slot.close_reason()
    }

    /// Returns the session's identity, or the device of a plain MQTT client.
    fn registered_identity(&self) -> Identity {
        let mut identity = self.slot.identity.clone();
        identity.module.take_if(|_| self.plain_limit.is_some());
        identity
    }

    /// Sets the topic filters that operators see for this session.
    pub fn show_subscriptions(&self, subscriptions: roost_actors::SubscriptionList) {
        self.slot.show_subscriptions(subscriptions);
    }

    /// Sets why the connection ends, for the feed and the connection history. Only the first cause is kept.
    ///
    /// Protocols call it before [`Session::detach`], unless the client has disconnected or closed its socket.
    pub fn set_close_cause(&self, cause: impl fmt::Display) {
        self.close_cause.get_or_init(|| cause.to_string().into());
    }

    /// Notifies the hub that the connection has ended.
    pub async fn detach(&self, departure: Departure) {
        if let Some(done) = self.start_detach(departure) {
            // The task runs to completion even if this future is dropped.
            let _ = done.await;
        }
    }

    fn start_detach(&self, departure: Departure) -> Option<tokio::task::JoinHandle<()>> {
        if self.detached.swap(true, Ordering::AcqRel) {
            return None;
        }
        self.scope.metrics.disconnected(self.protocol);
        let devices = self.scope.devices.clone();
        let slot = Arc::clone(&self.slot);
        let lost = departure == Departure::Lost;
        self.record_disconnect(lost);
        // A close with a cause, as by a stopping node, is not the device's. It stays clean only to discard a will.
        let lost = lost || self.close_cause.get().is_some() && !slot.has_will();
        Some(
            self.scope
                .runtime
                .spawn(async move { devices.detach(&slot, lost).await }),
        )
    }

    fn record_disconnect(&self, is_lost: bool) {
        let operation = Operation::new(Category::Connections, "deviceDisconnect");
        let mut operation = operation.of(self.identity()).via(self.protocol.name(), "");
        operation.duration_ms = Some(self.now().since(self.connected_at).as_millis() as u64);
        let store = |cause: &str| {
            self.scope
                .devices
                .record_close_cause(&self.slot, self.registered_identity(), cause);
        };
        self.scope
            .client
            .record(match (self.slot.close_reason(), self.close_cause.get()) {
                (Some(reason), _) => {
                    // The history already names takeovers, expiry and lost nodes.
                    if matches!(reason, CloseReason::Revoked(_)) {
                        store(&reason.to_string());
                    }
                    operation.code = Some(reason.code().number());
                    operation.because(Severity::Warning, &reason.to_string())
                }
                (None, Some(cause)) => {
                    store(cause);
                    let level = if is_lost {
                        Severity::Warning
                    } else {
                        operation.level
                    };
                    operation.because(level, cause)
                }
                (None, None) if is_lost => {
                    operation.because(Severity::Warning, "the connection was lost")
                }
                (None, None) => operation,
            });
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.start_detach(Departure::Lost);
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session")
            .field("identity", &self.slot.identity)
            .field("epoch", &self.slot.epoch)
            .field("protocol", &self.protocol)
            .finish_non_exhaustive()
    }
}
