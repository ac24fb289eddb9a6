//! The loop of an accepted connection: it reads packets, acknowledges in order, and writes messages.

mod publish;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::io::ErrorKind;
use std::num::NonZeroU16;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use ntex::io::{IoBoxed, IoRef, RecvError};
use ntex_mqtt::v5::codec::DisconnectReasonCode as Code;
use roost_broker::{Connection, Handshake, SubscriptionOptions};
use roost_edge::{Departure, Refusal};
use roost_model::ErrorCode;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use self::publish::{Pending, poll_oldest};
use super::decode::{Codec, Connect, Incoming};
use super::ending::Ending;
use crate::connection::{Worker, WorkerConnection, release_write_pages};

/// Maximum number of publishes, of any QoS, that wait to be stored.
const MAX_PENDING: usize = 2048;
/// The total size of pending publishes, in bytes, at which reading pauses.
const MAX_PENDING_BYTES: usize = 1 << 20;
/// Maximum number of messages that are written before the socket is read again.
const WRITE_BATCH: usize = 64;

/// How long writes may stay blocked before the client is disconnected.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// An accepted connection.
pub(super) struct Link {
    worker: Rc<Worker>,
    peer: Rc<str>,
    io: IoBoxed,
    codec: Codec,
    connection: Box<Connection>,
    handle: Rc<Handle>,
    idle_timeout: Duration,
    last_received: Instant,
    /// The client's publishes that are not yet acknowledged, in order.
    pending: VecDeque<Pending>,
    /// The number of entries in `pending` that have a packet id.
    unacknowledged: usize,
    pending_bytes: usize,
    aliases: BTreeMap<NonZeroU16, String>,
    /// Whether CONNECT has asked for a session that outlives the connection.
    wants_session: bool,
}

/// The worker's view of the connection.
struct Handle {
    io: IoRef,
    stop: Notify,
    is_active: Cell<bool>,
}

enum Step {
    Stored(Result<(), Refusal>),
    Received(Incoming),
    IdleTimeout,
    Woken,
}

impl WorkerConnection for Handle {
    fn stop(&self) {
        self.stop.notify_one();
    }

    fn release_if_idle(&self) {
        if !self.is_active.replace(false) {
            release_write_pages(&self.io);
        }
    }
}

impl Link {
    pub(super) fn new(
        worker: Rc<Worker>,
        peer: Rc<str>,
        io: IoBoxed,
        codec: Codec,
        mut connection: Box<Connection>,
        connect: &Connect,
    ) -> Box<Self> {
        let keep_alive = NonZeroU16::new(connect.keep_alive).unwrap_or(NonZeroU16::MAX);
        connection.set_receive_maximum(connect.receive_max);
        Box::new(Self {
            handle: Rc::new(Handle {
                io: io.get_ref(),
                stop: Notify::new(),
                is_active: Cell::new(true),
            }),
            worker,
            peer,
            io,
            codec,
            connection,
            idle_timeout: Duration::from_millis(1500) * u32::from(keep_alive.get()),
            last_received: Instant::now(),
            pending: VecDeque::new(),
            unacknowledged: 0,
            pending_bytes: 0,
            aliases: BTreeMap::new(),
            wants_session: connect.wants_session,
        })
    }

    pub(super) async fn run(mut self: Box<Self>) {
        let number = self.worker.add(&self.handle);
        let Err(ending) = self.serve().await;
        let worker = Rc::clone(&self.worker);
        Box::pin(self.finish(ending)).await;
        worker.remove(number);
    }

    async fn serve(&mut self) -> Result<std::convert::Infallible, Ending> {
        let mut idle = pin!(sleep_until(self.last_received + self.idle_timeout));
        let mut write_deadline = None;
        let mut unread = 0;
        loop {
            if !self.io.is_wr_backpressure() {
                write_deadline = None;
            }
            self.write_handshakes();
            self.write_messages()?;
            if write_deadline.is_none() && self.io.is_wr_backpressure() {
                let deadline = Instant::now() + WRITE_TIMEOUT;
                write_deadline = Some(deadline);
                unread = 0;
                idle.as_mut()
                    .reset(deadline.min(self.last_received + self.idle_timeout));
            }
            let can_write = self.can_send();
            // With the window full the socket is not read, and the client slows down.
            let can_read = self.unacknowledged < usize::from(self.worker.max_receive)
                && self.pending.len() < MAX_PENDING
                && self.pending_bytes < MAX_PENDING_BYTES;
            let io = &self.io;
            let codec = &self.codec;
            let pending = &mut self.pending;
            let step = tokio::select! {
                biased;
                stored = poll_fn(|context| poll_oldest(pending, context)) => Step::Stored(stored),
                () = self.handle.stop.notified() => return Err(Ending::Stopping),
                received = poll_fn(|context| poll_socket(io, codec, &mut unread, context)), if can_read => Step::Received(received?),
                woken = self.connection.wait(can_write) => woken.map(|()| Step::Woken)?,
                () = &mut idle, if can_read => Step::IdleTimeout,
            };
            match step {
                Step::Stored(stored) => self.acknowledge_oldest(stored)?,
                Step::Received(packet) => {
                    self.last_received = Instant::now();
                    self.handle.is_active.set(true);
                    match packet {
                        Incoming::Subscribe(id, filters) => {
                            Box::pin(self.on_pipelined(id, filters)).await?;
                        }
                        packet => self.on_packet(packet).await?,
                    }
                }
                Step::IdleTimeout => idle.as_mut().reset(self.next_deadline(write_deadline)?),
                Step::Woken => {}
            }
        }
    }

    /// Returns the earlier of the keep-alive deadline and that of a blocked write, or fails if one has passed.
    fn next_deadline(&mut self, write_deadline: Option<Instant>) -> Result<Instant, Ending> {
        let now = Instant::now();
        if write_deadline.is_some() && self.io.is_rd_backpressure() {
            // The read buffer is full, so silence cannot be detected.
            self.last_received = now;
        }
        let keep_alive = self.last_received + self.idle_timeout;
        match write_deadline {
            _ if keep_alive <= now => Err(Ending::KeepAlive),
            Some(deadline) if deadline <= now => Err(Ending::WriteTimeout),
            Some(deadline) => Ok(deadline.min(keep_alive)),
            None => Ok(keep_alive),
        }
    }

    async fn on_packet(&mut self, packet: Incoming) -> Result<(), Ending> {
        match packet {
            Incoming::Publish(inbound) => return self.on_publish(inbound).await,
            Incoming::Subscribe(id, filters) => {
                return Box::pin(self.on_subscribe(vec![(id, filters.len())], filters)).await;
            }
            Incoming::Unsubscribe(id, filters) => {
                return Box::pin(self.on_unsubscribe(id, filters)).await;
            }
            Incoming::Progress => {}
            Incoming::PublishAck(id) => self.connection.acknowledge_packet(id),
            Incoming::PublishReceived(id) => self.connection.mark_received(id),
            Incoming::PublishRelease(id) => return self.on_release(id).await,
            Incoming::Ping => {
                self.pending.shrink_to_fit();
                self.codec.pong(&self.io);
            }
            Incoming::Connect(_) => return Err(Ending::protocol_error("a second CONNECT packet")),
            Incoming::Disconnect {
                publishes_will,
                session_expiry,
            } => {
                if let Some(expiry) = session_expiry {
                    if !self.wants_session && !expiry.is_zero() {
                        let reason =
                            "DISCONNECT cannot set a session expiry if that of CONNECT was 0";
                        return Err(Ending::protocol_error(reason));
                    }
                    self.connection.set_session_expiry(expiry);
                }
                return Err(Ending::Disconnected { publishes_will });
            }
        }
        Ok(())
    }

    /// Handles a SUBSCRIBE together with those that follow it in the read buffer, and then the next packet.
    async fn on_pipelined(
        &mut self,
        id: NonZeroU16,
        mut filters: Vec<(String, SubscriptionOptions)>,
    ) -> Result<(), Ending> {
        let mut packets = vec![(id, filters.len())];
        let mut seen: BTreeSet<String> = filters.iter().map(|(text, _)| text.clone()).collect();
        let next = loop {
            match self.handle.io.decode(&self.codec) {
                // A repeated filter ends the batch, because it gets its retained messages again.
                Ok(Some(Incoming::Subscribe(id, more)))
                    if more.iter().all(|(text, _)| !seen.contains(text)) =>
                {
                    seen.extend(more.iter().map(|(text, _)| text.clone()));
                    packets.push((id, more.len()));
                    filters.extend(more);
                }
                other => break other,
            }
        };
        self.on_subscribe(packets, filters).await?;
        match next? {
            Some(packet) => self.on_packet(packet).await,
            None => Ok(()),
        }
    }

    /// Applies a batch of SUBSCRIBE packets, reading the partitions' end offsets and saving the session only once.
    /// `packets` has the id and the number of filters of each SUBSCRIBE.
    async fn on_subscribe(
        &mut self,
        packets: Vec<(NonZeroU16, usize)>,
        filters: Vec<(String, SubscriptionOptions)>,
    ) -> Result<(), Ending> {
        // Finish earlier publishes first, so that the subscription sees their retained messages.
        self.acknowledge_all().await?;
        let results = self
            .connection
            .subscribe(filters)
            .await
            .map_err(filter_ending)?;
        self.worker
            .metrics
            .filters_refused(results.iter().filter(|result| result.is_err()).count());
        let mut start = 0;
        for (id, count) in packets {
            self.codec
                .subscribed(&self.io, id, &results[start..start + count]);
            start += count;
        }
        Ok(())
    }

    async fn on_unsubscribe(&mut self, id: NonZeroU16, filters: Vec<String>) -> Result<(), Ending> {
        let existed = self
            .connection
            .unsubscribe(filters)
            .await
            .map_err(filter_ending)?;
        self.codec.unsubscribed(&self.io, id, &existed);
        Ok(())
    }

    fn can_send(&self) -> bool {
        self.io.is_active() && !self.io.is_wr_backpressure()
    }

    fn write_handshakes(&mut self) {
        while let Some(handshake) = self.connection.next_handshake() {
            match handshake {
                Handshake::Release(id) => self.codec.release(&self.io, id),
                Handshake::Complete(id) => self.codec.complete(&self.io, id, true),
                _ => {}
            }
        }
    }

    fn write_messages(&mut self) -> Result<(), Ending> {
        for written in 0..WRITE_BATCH {
            if !self.can_send() {
                break;
            }
            let next = self.connection.try_next();
            let Some(outgoing) =
                next.inspect_err(|refusal| self.connection.note_refused_request(refusal))?
            else {
                break;
            };
            if written == 0 {
                self.connection.check()?;
                self.handle.is_active.set(true);
            }
            if let Err(error) = self
                .codec
                .publish(&self.io, &outgoing, || self.connection.now())
            {
                // The message counts as sent (MQTT 5.0, 3.1.2.11.4).
                let topic: String = outgoing.publish().topic.chars().take(200).collect();
                let reason = format!(
                    "a message on {topic:?} does not fit into a packet for this client: {error}"
                );
                self.connection
                    .note_refused_request(&Refusal::new(ErrorCode::MessageTooLarge, reason));
                self.connection.reject(outgoing.acknowledgement);
                continue;
            }
            self.worker.metrics.delivered(outgoing.qos > 0);
            if outgoing.qos == 0 {
                self.connection.acknowledge(outgoing.acknowledgement);
            }
        }
        Ok(())
    }

    async fn finish(mut self: Box<Self>, ending: Ending) {
        if let Ending::Violation(_, reason) = &ending {
            self.connection
                .note_refused_request(&Refusal::new(ErrorCode::ArgumentInvalid, reason.as_str()));
        }
        if !matches!(
            ending,
            Ending::Disconnected {
                publishes_will: false
            } | Ending::PeerGone
        ) {
            self.connection.set_close_cause(&ending);
        }
        self.worker.metrics.ended(ending.label());
        let hub = self.connection.hub_label();
        let peer = &self.peer;
        let id = self.connection.identity();
        match &ending {
            Ending::Disconnected { .. } | Ending::Stopping => {
                tracing::debug!(hub, %peer, %id, "session ended: {ending}")
            }
            _ => tracing::info!(hub, %peer, %id, "session ended: {ending}"),
        }
        if matches!(ending, Ending::Stopping) {
            self.connection.cancel_will_delay();
        }
        let departure = match ending {
            Ending::Disconnected {
                publishes_will: false,
            } => Departure::Clean,
            _ => Departure::Lost,
        };
        self.codec.disconnect(&self.io, &ending);
        let Self { io, connection, .. } = *self;
        if departure == Departure::Clean && !connection.session_expiry().is_zero() {
            // Save the session first, so that it is stored by the time the client sees the socket close.
            connection.close(departure).await;
            let _ = io.shutdown().await;
        } else {
            let (_, ()) = tokio::join!(io.shutdown(), connection.close(departure));
        }
    }
}

/// Polls for the next packet. Decoding pauses under write back-pressure. The end of back-pressure is reported as
/// progress, and so is input beyond the `unread` bytes, which shows that the client is alive.
fn poll_socket(
    io: &IoBoxed,
    codec: &Codec,
    unread: &mut usize,
    context: &mut Context<'_>,
) -> Poll<Result<Incoming, Ending>> {
    Poll::Ready(match ready!(io.poll_recv(codec, context)) {
        Ok(packet) => Ok(packet),
        Err(RecvError::WriteBackpressure) if io.read_dst_size() > *unread => {
            *unread = io.read_dst_size();
            Ok(Incoming::Progress)
        }
        Err(RecvError::WriteBackpressure) => match ready!(io.poll_flush(context, false)) {
            Ok(()) => Ok(Incoming::Progress),
            Err(_) => Err(Ending::PeerGone),
        },
        Err(RecvError::Decoder(ending)) => Err(ending),
        Err(RecvError::Timeout) => Err(Ending::KeepAlive),
        Err(RecvError::PeerGone(Some(error))) if error.kind() == ErrorKind::InvalidData => {
            Err(Ending::Violation(Code::MalformedPacket, error.to_string()))
        }
        Err(RecvError::PeerGone(_)) => Err(Ending::PeerGone),
    })
}

fn filter_ending(refusal: Refusal) -> Ending {
    match refusal.code() {
        ErrorCode::ArgumentInvalid => {
            Ending::Violation(Code::TopicFilterInvalid, refusal.to_string())
        }
        _ => Ending::Hub(refusal),
    }
}
