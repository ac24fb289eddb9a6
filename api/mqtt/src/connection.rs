//! The loop that serves an accepted connection of either dialect.
//!
//! The loop owns the order of acknowledgements, flow control, the deadlines and the shutdown. A [`Dialect`] maps packets
//! to requests for the hub, and the hub's events to packets.
//!
//! ```text
//!  socket ──► Reader ──► Dialect::on_packet ──┬──► Publishes ──► PUBACK or PUBREC, oldest first
//!               ▲                             │
//!   deadlines, stop                           └──► Requests ───┐ in any order
//!                                                              ▼
//!  hub ──► Dialect::wait ──────────────────────────► Dialect::on_event ──► PUBLISH, SUBACK
//! ```
//!
//! [`Link::publishes`] and [`Link::requests`] together are the *window*. While it is full, or while the client is not
//! reading, no packet is read, so that the client slows down instead of exhausting the node's memory.
//!
//! One task runs all of it, so nothing is locked or shared. Packets are only appended to the write buffer, which is
//! flushed when the task yields: the acknowledgements of a batch share one write.
//!
//! Any handler ends the connection by returning an [`Ending`]. Requests that were read still get a few seconds to reach
//! the hub. Then the socket closes, and the session is detached.

mod deadlines;
mod link;
mod publishes;
mod reader;
mod requests;
mod worker;

use std::convert::Infallible;
use std::time::Duration;

use roost_edge::Refusal;
use roost_model::Identity;
use tokio::time::{Instant, sleep_until};

pub(crate) use self::deadlines::WRITE_TIMEOUT;
pub(crate) use self::link::Link;
pub(crate) use self::publishes::{Outcome, Pending};
pub(crate) use self::requests::RequestKind;
pub(crate) use self::worker::Worker;
use crate::codec::Incoming;
use crate::drain::Drain;
use crate::ending::Ending;

/// How long the messages of an ending connection may still wait for the hub. After DISCONNECT they get twice as long.
const MESSAGE_LINGER: Duration = Duration::from_secs(5);
/// How long its other requests may still run, so that they finish unless the hub has no leader.
const REQUEST_LINGER: Duration = Duration::from_millis(250);

/// What differs between IoT Hub's topics and plain MQTT.
pub(crate) trait Dialect: Sized {
    const RULES: Rules;
    /// Resolves when a publish is stored.
    type Receipt: Future<Output = Result<(), Refusal>> + Unpin;
    /// Something that the hub sends, or the result of a request.
    type Event: 'static;

    /// Returns the hub's name and the client's identity, for the log.
    fn names(&self) -> (&str, &Identity);

    /// Handles a packet. The loop does nothing else until this resolves, so work that must not hold up the connection
    /// belongs in [`Link::start`].
    async fn on_packet(&mut self, link: &mut Link<Self>, packet: Incoming) -> Result<(), Ending>;

    /// Handles the refusal of the oldest publish. If this succeeds, the publish is acknowledged with the refusal.
    fn on_refused(
        &mut self,
        link: &Link<Self>,
        publish: &Pending<Self::Receipt>,
        refusal: &Refusal,
    ) -> Result<(), Ending>;

    /// Waits for the hub to end the session or, if `can_send`, to have something for the client. Must be cancel-safe.
    async fn wait(&mut self, can_send: bool) -> Result<Self::Event, Ending>;

    /// Handles the result of [`Self::wait`] or of a request.
    fn on_event(&mut self, link: &mut Link<Self>, event: Self::Event) -> Result<(), Ending>;

    /// Writes the packets that have become due. Called before each wait.
    fn write(&mut self, link: &mut Link<Self>) -> Result<(), Ending>;

    /// Writes the last packets of a connection that is ending.
    fn before_close(&mut self, _link: &Link<Self>) {}

    /// Records an ending on the device, and returns it as the log and the client should see it.
    fn on_ending(&mut self, ending: Ending) -> Ending;

    /// Returns whether the socket must stay open until [`Self::detach`] has finished.
    fn detaches_first(&self, _ending: &Ending) -> bool {
        false
    }

    /// Ends the session at the hub.
    async fn detach(self, ending: &Ending);
}

/// The limits and timeouts in which dialects differ.
pub(crate) struct Rules {
    /// The number of unfinished publishes, of any QoS, at which reading pauses. `mqtt.max_receive` applies too.
    pub(crate) max_pending: usize,
    /// The total size of unfinished publishes, in bytes, at which reading pauses.
    pub(crate) max_pending_bytes: usize,
    /// Whether a minimum rate replaces the keep-alive while a packet is arriving.
    pub(crate) has_min_read_rate: bool,
    /// Whether the keep-alive also applies while the client is not reading.
    pub(crate) has_keep_alive_while_blocked: bool,
    /// Whether the socket is buffered while the window is full, and its packets are handled even if it closes meanwhile.
    pub(crate) outlives_socket: bool,
    /// Whether buffered packets are handled before a node shutdown. Handlers that wait could postpone it without end.
    pub(crate) reads_before_stop: bool,
}

/// An accepted connection.
pub(crate) struct Connection<D: Dialect> {
    link: Link<D>,
    dialect: D,
}

impl<D: Dialect> Connection<D> {
    /// Boxes the connection, because a future would hold a copy of it for each call that it is moved through.
    pub(crate) fn new(link: Link<D>, dialect: D) -> Box<Self> {
        Box::new(Self { link, dialect })
    }

    /// Serves the connection until it is closed and its session is detached.
    pub(crate) async fn run(mut self: Box<Self>) {
        let worker = self.link.worker.clone();
        let number = worker.add(&self.link.reader.handle);
        let Err(ending) = self.serve().await;
        // Boxed, so that it does not enlarge the future of an idle connection.
        Box::pin(self.finish(ending)).await;
        worker.remove(number);
    }

    async fn serve(&mut self) -> Result<Infallible, Ending> {
        let Self { link, dialect } = self;
        loop {
            link.reader.handle.mark_active();
            dialect.write(link)?;
            let can_read = link.has_room();
            let can_send = link.packets.can_send();
            tokio::select! {
                biased;
                stored = link.publishes.oldest() => link.acknowledge_oldest(dialect, stored)?,
                packet = link.reader.next(&link.packets, &D::RULES, can_read, can_send) => {
                    dialect.on_packet(link, packet?).await?;
                }
                event = link.requests.next() => dialect.on_event(link, event)?,
                event = dialect.wait(can_send) => dialect.on_event(link, event?)?,
            }
        }
    }

    async fn finish(mut self: Box<Self>, ending: Ending) {
        self.dialect.before_close(&self.link);
        if matches!(ending, Ending::Stopping | Ending::Closed(_)) && !self.link.requests.is_empty()
        {
            // The client should reconnect without waiting for its requests.
            self.link.packets.io.close();
        }
        self.linger(&ending).await;
        let ending = self.dialect.on_ending(ending);
        self.log(&ending);
        self.link.packets.disconnect(&ending);

        let Self { link, dialect } = *self;
        let io = &link.packets.io;
        let close = async {
            io.close();
            Drain::release(io);
            let _ = io.shutdown().await;
        };
        if dialect.detaches_first(&ending) {
            dialect.detach(&ending).await;
            close.await;
        } else {
            tokio::join!(close, dialect.detach(&ending));
        }
    }

    /// Lets the running requests finish, and acknowledges what is stored meanwhile. A further reason to end is ignored.
    async fn linger(&mut self, ending: &Ending) {
        let Self { link, dialect } = self;
        let start = Instant::now();
        let mut may_acknowledge = true;
        while !link.requests.is_empty() {
            let limit = match (link.requests.has_message(), ending) {
                (true, Ending::Disconnected { .. }) => 2 * MESSAGE_LINGER,
                (false, _) | (_, Ending::DisksFull) => REQUEST_LINGER,
                (true, _) => MESSAGE_LINGER,
            };
            tokio::select! {
                biased;
                stored = link.publishes.oldest(), if may_acknowledge => {
                    may_acknowledge = link.acknowledge_oldest(dialect, stored).is_ok();
                }
                event = link.requests.next() => drop(dialect.on_event(link, event)),
                () = sleep_until(start + limit) => return,
            }
        }
    }

    fn log(&self, ending: &Ending) {
        self.link.worker.metrics.ended(ending.label());
        let peer = &self.link.peer;
        let (hub, id) = self.dialect.names();
        match ending {
            Ending::Disconnected { .. } | Ending::Stopping => {
                tracing::debug!(hub, %peer, %id, "session ended: {ending}");
            }
            Ending::PeerGone(Some(error)) => {
                tracing::info!(hub, %peer, %id, "session ended: {ending}: {error}");
            }
            _ => tracing::info!(hub, %peer, %id, "session ended: {ending}"),
        }
    }
}
