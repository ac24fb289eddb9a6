//! The task that serves one connection: its socket, engine and links.
//!
//! ```text
//!            bytes            events                 work (futures)
//!   socket ─────────► engine ────────► handlers ───────────────────► hub
//!      ▲                 ▲                                            │
//!      └── transmit ─────┴────── settle, send, accept ◄──── Done ─────┘
//! ```
//!
//! Everything happens in one task, so nothing here is locked. Each asynchronous operation is a future in `work`, and
//! its result is a [`Done`]. Handlers never block, so a partition without a leader exhausts only the credit of the
//! links that send to it.

mod admission;
mod attach;
mod cbs;
mod commands;
mod connect;
mod deliver;
mod devices;
mod disabled;
mod done;
mod dropping;
mod feature;
mod finish;
mod hub;
mod management;
mod outage;
mod proof;
mod provisioning;
mod reading;
mod receiving;
mod renewal;
mod revalidation;
mod sending;
mod service_queue;
mod settling;
mod signing_key;

use std::collections::HashMap;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf as _, Bytes, BytesMut};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use roost_edge::client_exceptions::amqp::AmqpClient;
use roost_edge::client_exceptions::readers::ReaderClient;
use roost_edge::{Edge, Protocol, Session, TimeSlice, TlsSuite};
use roost_model::{CertificateChain, ErrorCode, Identity, shorten};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::oneshot;
use tokio::task::coop::unconstrained;
use tokio_util::sync::CancellationToken;

use crate::backlog::Backlog;
use crate::budget::Share;
use crate::codec::Value;
use crate::context::Context;
use crate::engine::{Engine, Event, LinkId, Progress};
use crate::grants::{Grants, Renewals};
use crate::link::device::Device;
use crate::link::replies::ReplyLinks;
use crate::link::{Link, Service};
use crate::request::ReplyTo;
use crate::{error, limits, metrics};
pub(crate) use done::{Done, Work};

/// Buffered output, in bytes, at which event handling pauses.
const HIGH_WATER: usize = 256 * 1024;
/// Minimum buffer space for a socket read, in bytes.
const MIN_READ_BYTES: usize = 4 * 1024;
/// Buffered input, in bytes, at which reading pauses. Input accumulates while output exceeds [`HIGH_WATER`].
const MAX_INPUT: usize = 256 * 1024;
/// Total size of in-flight deliveries, in bytes, at which reading pauses.
const MAX_IN_FLIGHT_BYTES: usize = 32 * 1024 * 1024;
/// Maximum number of results handled between two writes.
const MAX_RESULTS_PER_WRITE: usize = 128;
/// How long a client may take to read the last bytes of a dropped connection. Its devices are detached afterwards.
const FINAL_WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// The time between revalidations of service links.
const REVALIDATION_INTERVAL: Duration = Duration::from_secs(1);

/// Transport-level information about a client.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) address: Arc<str>,
    pub(crate) protocol: Protocol,
    /// The client certificates of the TLS handshake.
    pub(crate) certificates: Option<CertificateChain>,
    pub(crate) tls_suite: Option<TlsSuite>,
}

/// A connection.
pub(crate) struct Connection {
    context: Arc<Context>,
    engine: Engine,
    peer: Arc<str>,
    protocol: Protocol,
    /// The edge handle for the connection's hub. The hub may change until `is_bound` is set.
    edge: Edge,
    is_bound: bool,
    /// The hostname of the client's `sasl-init` or `open`; may be empty.
    host: String,
    /// The client's SDK, if it reads events.
    reader_client: ReaderClient,
    /// The client's SDK, as far as its tokens and links show it.
    client: AmqpClient,
    grants: Grants,
    renewals: Renewals<Arc<Session>>,
    /// The time since which the connection has been unauthenticated, if it is.
    unauthenticated_since: Option<Instant>,
    /// Whether the client authenticated with a SASL password. If so, the connection closes when the password expires.
    used_password: bool,
    links: HashMap<LinkId, Link>,
    /// An index of the links that carry responses.
    replies: ReplyLinks,
    /// The device of each link that waits for its session.
    pending_links: HashMap<LinkId, Identity>,
    /// The readers that wait for their lease. Dropping a sender cancels the wait.
    pending_readers: HashMap<LinkId, oneshot::Sender<()>>,
    disabled_links: Option<Box<disabled::DisabledLinks>>,
    devices: HashMap<Identity, Device>,
    connect_queue: admission::ConnectQueue,
    /// The device, if the connection is for provisioning.
    registrant: Option<Box<provisioning::Registrant>>,
    /// Responses whose reply link is not attached yet.
    pending_responses: Vec<(Service, ReplyTo, Bytes)>,
    work: FuturesUnordered<Work>,
    backlog: Backlog,
    budget_share: Share,
    /// Readers with events that the socket had no room for.
    blocked_readers: Vec<LinkId>,
    /// Bytes of engine output not yet written to the socket.
    unwritten: usize,
    open_gauge: Option<metrics::GaugeGuard>,
    last_revalidation: Instant,
    /// The revision of the hub's settings against which the service links were last checked.
    revalidated_revision: Option<u64>,
    token_waits: outage::TokenWaits,
    /// Set if the connection is to end without a closing handshake.
    pending_drop: Option<dropping::PendingDrop>,
    /// Whether the client closed the connection without an error.
    is_clean: bool,
}

/// Serves a connection until it closes. `linger` ends the socket instead, if the client must not get a reset.
pub(crate) async fn serve<S, F>(
    mut socket: S,
    linger: impl FnOnce(S) -> F,
    context: Arc<Context>,
    peer: Peer,
    shutdown: CancellationToken,
) where
    S: AsyncRead + AsyncWrite + Unpin,
    F: Future<Output = io::Result<()>>,
{
    let mut connection = Connection::new(context, peer);
    connection.run(&mut socket, shutdown).await;
    // A reset would discard the answers to attaches that the client has not read yet.
    if connection.pending_drop.is_some() && connection.client.retries_only_tokens() {
        let lingering = Box::pin(tokio::time::timeout(FINAL_WRITE_TIMEOUT, linger(socket)));
        let _ = futures::future::join(lingering, connection.finish()).await;
    } else {
        drop(socket);
        connection.finish().await;
    }
}

impl Connection {
    fn new(context: Arc<Context>, peer: Peer) -> Connection {
        let now = Instant::now();
        Connection {
            engine: Engine::new(Arc::clone(&context.engine), now).with_deferred_sessions(),
            edge: context
                .edge
                .pinned()
                .over_tls(peer.tls_suite)
                .for_peer(roost_model::network::peer_address(&peer.address)),
            budget_share: Share::new(Arc::clone(&context.budget), now),
            context,
            peer: peer.address,
            protocol: peer.protocol,
            is_bound: false,
            host: String::new(),
            reader_client: ReaderClient::default(),
            client: AmqpClient::default(),
            grants: Grants::new(peer.certificates),
            renewals: Renewals::new(),
            unauthenticated_since: Some(now),
            used_password: false,
            links: HashMap::new(),
            replies: ReplyLinks::default(),
            pending_links: HashMap::new(),
            pending_readers: HashMap::new(),
            disabled_links: None,
            devices: HashMap::new(),
            connect_queue: admission::ConnectQueue::default(),
            registrant: None,
            pending_responses: Vec::new(),
            work: FuturesUnordered::new(),
            backlog: Backlog::default(),
            blocked_readers: Vec::new(),
            unwritten: 0,
            open_gauge: None,
            last_revalidation: now,
            revalidated_revision: None,
            token_waits: outage::TokenWaits::default(),
            pending_drop: None,
            is_clean: false,
        }
    }

    async fn run<S>(&mut self, socket: S, shutdown: CancellationToken)
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let (mut reader, mut writer) = tokio::io::split(socket);
        let mut input = BytesMut::new();
        let mut output = BytesMut::new();
        // Whether TLS may hold bytes that the socket had no room for.
        let mut unflushed = false;
        let mut slice = TimeSlice::default();
        let edge = self.edge.clone();
        let mut stopping = pin!(async move {
            shutdown.cancelled().await;
            tokio::time::sleep(edge.drain_delay()).await;
        });
        loop {
            self.unwritten = output.len();
            self.revalidate_if_revised(&mut slice).await;
            self.revalidate_if_due(&mut slice).await;
            self.handle_events(&mut input, &mut slice).await;
            self.answer_attaches_before_drop();
            self.refill_credit();
            let more = self.engine.transmit(Instant::now());
            if output.is_empty() {
                output = more;
            } else {
                output.extend_from_slice(&more);
            }
            self.unwritten = output.len();
            if self.engine.is_finished() {
                return close(reader, writer, &output, self.protocol).await;
            }
            let drop_time = self.drop_time();
            if drop_time.is_some_and(|time| time <= Instant::now()) {
                return flush(writer, &output).await;
            }
            let budget_deadline = self.budget_share.update(Instant::now());
            let deadline = budget_deadline
                .into_iter()
                .chain(drop_time)
                .fold(self.deadline(), Instant::min);
            let may_read = input.len() < MAX_INPUT
                && output.len() < HIGH_WATER
                && self.backlog.bytes() < MAX_IN_FLIGHT_BYTES
                && !self.budget_share.is_exceeded();
            tokio::select! {
                written = write(&mut writer, &output), if unflushed || !output.is_empty() => match written {
                    Err(_) => return,
                    Ok(0) => unflushed = false,
                    Ok(count) => {
                        unflushed = true;
                        output.advance(count);
                        if output.is_empty() {
                            output = BytesMut::new();
                        }
                    }
                },
                read = read(&mut reader, &mut input), if may_read => match read {
                    Err(error) if error.kind() == io::ErrorKind::InvalidData => return self.on_invalid_tls(&error),
                    Ok(0) | Err(_) => return,
                    Ok(_) => self.postpone_drop(),
                },
                // Once Tokio's cooperative budget is spent, ready futures would be polled without progress. The time
                // slice yields instead.
                Some(done) = unconstrained(self.work.next()), if !self.work.is_empty() => {
                    // A link must not deliver data that was read after the link's access was revoked.
                    self.revalidate_if_revised(&mut slice).await;
                    self.handle_done(done, &mut slice).await;
                }
                () = tokio::time::sleep_until(deadline.into()) => self.on_deadline(),
                () = &mut stopping, if drop_time.is_none() => self.drop_connection("the node is stopping"),
            }
        }
    }

    /// Handles `first` and any other results that are ready, so that their frames are sent in one write.
    async fn handle_done(&mut self, first: Done, slice: &mut TimeSlice) {
        let started = Instant::now();
        self.on_done(first);
        for _ in 1..MAX_RESULTS_PER_WRITE {
            match unconstrained(self.work.next()).now_or_never() {
                Some(Some(done)) => self.on_done(done),
                _ => break,
            }
        }
        slice.spend(started.elapsed()).await;
    }

    /// Processes input until it is exhausted or the output reaches [`HIGH_WATER`].
    async fn handle_events(&mut self, input: &mut BytesMut, slice: &mut TimeSlice) {
        let mut is_blocked = false;
        let mut burst_guard = None;
        while !is_blocked && self.engine.buffered() + self.unwritten < HIGH_WATER {
            let started = Instant::now();
            self.pump_readers();
            match self.engine.poll_frame(started, input) {
                Progress::Event(event) => self.on_event(event),
                Progress::Silent => {}
                Progress::Blocked => is_blocked = true,
            }
            slice.spend(started.elapsed()).await;
            if self.connect_queue.take_overflow() && burst_guard.is_none() {
                burst_guard = Some(Arc::clone(&self.context.attach_burst).lock_owned().await);
                // Without this yield, the runtime would run each successive lock holder ahead of all other tasks.
                tokio::task::yield_now().await;
            }
        }
        if input.is_empty() {
            // An idle connection keeps no buffer.
            *input = BytesMut::new();
        }
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Authenticate {
                credentials,
                hostname,
            } => {
                self.set_host(hostname.unwrap_or_default());
                self.authenticate(credentials);
            }
            Event::Opened(opened) => {
                let peer = &self.peer;
                let container = shorten(&opened.container_id, 128);
                tracing::debug!(%peer, container, "connection open");
                self.open_gauge = Some(metrics::opened(self.protocol.name()));
                let product = opened
                    .properties
                    .as_ref()
                    .and_then(|all| all.get("product"));
                self.reader_client = ReaderClient::of(product.and_then(Value::as_text));
                self.set_host_from_open(opened.hostname.unwrap_or_default());
            }
            Event::SessionBegun(_) => self.on_session_begun(),
            Event::Ended { session, error } => self.log_session_fault(session, error),
            Event::Attaching(attaching) => self.on_attaching(*attaching),
            Event::Delivery(delivery) => self.on_delivery(&delivery),
            Event::Disposition {
                link,
                delivery,
                token,
                state,
                settled,
            } => self.on_disposition(link, token, state, (!settled).then_some(delivery)),
            Event::Forgotten { .. } | Event::Drained { .. } => {}
            Event::Credit { link, .. } => self.on_credit(link),
            Event::Drain { link } => {
                self.on_credit(link);
                let _ = self.engine.drained(link);
            }
            Event::Detached { link, error, .. } => {
                if let Some(error) = error {
                    self.note_link_error(link, &error);
                    let peer = Arc::clone(&self.peer);
                    let condition = &error.condition;
                    if self.engine.is_detaching(link) {
                        let reason = error.description.as_deref().unwrap_or_default();
                        if *condition == error::condition_of(ErrorCode::MessageTooLarge) {
                            self.warn_of_oversized_telemetry(link, reason);
                        }
                        tracing::info!(hub = self.hub_label(), %peer, %condition, "link detached by the hub: {reason}");
                    } else {
                        tracing::info!(hub = self.hub_label(), %peer, %condition, "link detached by the client");
                    }
                }
                self.on_detached(link);
            }
            Event::Closed { by, error } => self.on_closed(by, error),
        }
    }
}

/// Writes part of `output` and returns the byte count. If `output` is empty, flushes and returns 0. Cancel safe.
async fn write(writer: &mut (impl AsyncWrite + Unpin), output: &[u8]) -> io::Result<usize> {
    if output.is_empty() {
        return writer.flush().await.map(|()| 0);
    }
    match writer.write(output).await? {
        0 => Err(io::ErrorKind::WriteZero.into()),
        count => Ok(count),
    }
}

/// Writes the remaining output and shuts down TLS, which the client may wait for. Ignores errors and the timeout,
/// because the client may be gone.
async fn close(
    mut reader: impl AsyncRead + Unpin,
    mut writer: impl AsyncWrite + Unpin,
    output: &[u8],
    protocol: Protocol,
) {
    let closing = async {
        writer.write_all(output).await?;
        writer.shutdown().await?;
        if protocol == Protocol::AmqpWebSocket {
            // The HTTPS listener makes the closing handshake only while this socket is half open.
            tokio::io::copy(&mut reader, &mut tokio::io::sink()).await?;
        }
        io::Result::Ok(())
    };
    let _ = tokio::time::timeout(limits::CLOSE_TIMEOUT, closing).await;
}

/// Writes the remaining output of a dropped connection. TLS is not shut down, because Proton-J, on which all Java
/// clients are built, does not notice a `close_notify` without a `close` frame.
async fn flush(mut writer: impl AsyncWrite + Unpin, output: &[u8]) {
    let flushing = async {
        writer.write_all(output).await?;
        writer.flush().await
    };
    let _ = tokio::time::timeout(FINAL_WRITE_TIMEOUT, flushing).await;
}

async fn read(reader: &mut (impl AsyncRead + Unpin), input: &mut BytesMut) -> io::Result<usize> {
    input.reserve(MIN_READ_BYTES);
    reader.read_buf(input).await
}
