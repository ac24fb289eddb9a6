//! The state and teardown of an attached session.

pub(crate) mod feature;
mod in_progress;
pub(crate) mod middleware;
mod pipelining;
mod worker;

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::rc::Rc;

use ntex::io::IoRef;
use ntex::time::{Millis, timeout};
use ntex::util::{BytePages, Bytes};
use ntex_mqtt::error::EncodeError;
use ntex_mqtt::v3::MqttSink;
use ntex_mqtt::v3::codec::{Codec, Encoded, Publish};
use ntex_mqtt::{Control, Reason, v3};
use roost_edge::{Departure, Refusal, Session, TroubleKind};
use roost_model::{ErrorCode, Identity};
use tokio::sync::Mutex;

use crate::drain::Drain;
use crate::error::{Ending, PacketError};
use crate::subscriptions::Subscriptions;
use crate::username::is_node_sdk;
use feature::FeatureState;
use in_progress::InProgress;
use pipelining::PendingSubscribes;
pub(crate) use worker::{Worker, WorkerConnection};

/// When a session ends, messages that were read get 50 × 100 ms at most to enter the hub's queue.
const QUEUE_WAIT_TRIES: u32 = 50;
const QUEUE_WAIT_STEP: Millis = Millis(100);

/// The state of a session, which ntex-mqtt passes to every packet handler.
pub(crate) struct Connection {
    pub worker: Rc<Worker>,
    pub session: Session,
    pub peer: Rc<str>,
    pub sink: MqttSink,
    /// The client's subscriptions.
    pub subscriptions: Subscriptions,
    subscribes: PendingSubscribes,
    in_progress: InProgress,
    features: FeatureState,
    /// Whether the user name identifies the Node.js SDK.
    is_node_sdk: bool,
    /// Held from the arrival of a message until the hub's queue has it. Handlers take it in the order of arrival, so a
    /// payload that arrives in chunks cannot be overtaken by the next message.
    order_lock: Mutex<()>,
    /// Whether the holder of `order_lock` is waiting for the rest of a payload.
    is_reading_payload: Cell<bool>,
    ending: RefCell<Option<Ending>>,
    io: IoRef,
    /// Whether there was traffic since the worker's last idle check.
    active: Cell<bool>,
}

impl Connection {
    pub(crate) fn new<State>(
        worker: Rc<Worker>,
        session: Session,
        peer: Rc<str>,
        connect: &v3::Connect<State>,
    ) -> Self {
        let subscriptions = Subscriptions::new(session.resumed().unwrap_or_default());
        let username = connect.packet().username.as_deref().unwrap_or_default();
        let io = connect.io().get_ref();
        Drain::enable(&io);
        Self {
            worker,
            session,
            peer,
            sink: connect.sink(),
            io,
            active: Cell::new(true),
            subscriptions,
            subscribes: PendingSubscribes::default(),
            in_progress: InProgress::default(),
            features: FeatureState::default(),
            is_node_sdk: is_node_sdk(username),
            order_lock: Mutex::new(()),
            is_reading_payload: Cell::new(false),
            ending: RefCell::new(None),
        }
    }

    pub(crate) fn identity(&self) -> &Identity {
        self.session.identity()
    }

    /// Records why the session ends. Only the first reason is kept.
    pub(crate) fn set_ending(&self, ending: Ending) {
        self.ending.borrow_mut().get_or_insert(ending);
    }

    /// Marks the connection as active.
    pub(crate) fn touch(&self) {
        self.active.set(true);
    }

    /// Sends a PUBLISH whose acknowledgement the caller tracks. ntex-mqtt accepts acknowledgements only in order, and a
    /// client that omits some would fill its window permanently.
    pub(crate) fn send(&self, packet: Publish, payload: Bytes) -> Result<(), EncodeError> {
        let packet = Encoded::Publish(packet, Some(payload));
        self.io.encode(packet, &Codec::new())
    }

    /// Reads a payload for the holder of `order_lock`. The result keeps a page of ntex's read buffer alive, but only
    /// until the hub copies it into its record.
    async fn read_payload(&self, packet: v3::Publish) -> Result<bytes::Bytes, PacketError> {
        self.is_reading_payload.set(true);
        let payload = packet.read_all().await;
        self.is_reading_payload.set(false);
        Ok(bytes::Bytes::from_owner(payload?))
    }

    /// Closes the socket from this side.
    pub(crate) fn close(&self, ending: Ending) {
        self.set_ending(ending);
        self.sink.close();
        Drain::release(&self.io);
    }

    /// Waits until the messages that were read are in the hub's queue.
    pub(crate) async fn await_queued(&self) {
        for _ in 0..QUEUE_WAIT_TRIES {
            let queued = timeout(QUEUE_WAIT_STEP, self.order_lock.lock())
                .await
                .is_ok();
            // The connection has ended, so an incomplete payload will never be completed.
            if queued || self.is_reading_payload.get() {
                return;
            }
        }
    }

    /// Detaches the session from the hub. Runs once, before the socket is torn down.
    async fn finish(&self) {
        self.await_queued().await;
        let ending = self
            .ending
            .borrow_mut()
            .take()
            .unwrap_or(Ending::PeerGone(None));
        let departure = if ending.is_clean() {
            Departure::Clean
        } else {
            Departure::Lost
        };
        if !matches!(ending, Ending::Disconnected | Ending::PeerGone(_)) {
            self.session.set_close_cause(&ending);
        }
        if ending.is_refused_message() {
            let refusal = Refusal::new(ErrorCode::ArgumentInvalid, ending.to_string());
            self.session
                .note_refusal(TroubleKind::MessageRefused, &refusal);
        }
        self.worker.metrics.ended(ending.label());
        let peer = &self.peer;
        let id = self.identity();
        let hub = self.session.hub_label();
        match &ending {
            Ending::Disconnected | Ending::Stopping => {
                tracing::debug!(hub, %peer, %id, "session ended: {ending}");
            }
            Ending::PeerGone(Some(error)) => {
                tracing::info!(hub, %peer, %id, "session ended: {ending}: {error}");
            }
            ending => tracing::info!(hub, %peer, %id, "session ended: {ending}"),
        }
        // Close first, so that the client does not wait for the detach.
        self.sink.close();
        Drain::release(&self.io);
        self.session.detach(departure).await;
    }
}

impl WorkerConnection for Connection {
    fn stop(&self) {
        self.close(Ending::Stopping);
    }

    fn release_if_idle(&self) {
        if !self.active.replace(false) {
            release_write_pages(&self.io);
        }
    }
}

/// Frees empty write buffers. ntex otherwise keeps a 4 KiB page each for plaintext and ciphertext after the first
/// write.
pub(crate) fn release_write_pages(io: &IoRef) {
    // This fails only if the connection is closing.
    let _ = io.with_write_src(release);
    io.with_write_dst(release);
}

fn release(pages: &mut BytePages) {
    if pages.is_empty() {
        *pages = BytePages::new(pages.page_size());
    }
}

/// The ntex-mqtt control service, which is notified exactly once when a connection ends.
pub(crate) async fn control(
    session: &v3::Session<Rc<Connection>>,
    message: Control<PacketError>,
) -> Result<Option<v3::codec::Encoded>, Infallible> {
    if let Control::Stop(reason) = message {
        session.set_ending(match reason {
            Reason::Error(error) => Ending::Packet(error.into()),
            Reason::Protocol(error) => error.into().into(),
            Reason::PeerGone(gone) => Ending::of_socket(gone.into()),
        });
        session.finish().await;
    }
    Ok(None)
}
