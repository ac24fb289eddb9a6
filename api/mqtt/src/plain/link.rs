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
use roost_broker::{Acknowledgement, Connection, SubscriptionOptions};
use roost_edge::{Departure, Refusal};
use roost_model::ErrorCode;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use self::publish::{Pending, poll_oldest};
use super::decode::{Codec, Connect, Incoming};
use super::ending::Ending;
use crate::connection::{Served, Worker, release_write_pages};

/// Maximum number of unacknowledged QoS 1 messages, unless the client sets a lower limit.
const MAX_IN_FLIGHT: u16 = 256;
/// Maximum number of publishes, of any QoS, that wait to be stored.
const MAX_PENDING: usize = 2048;
/// Messages that are written before the socket is read again.
const WRITE_BATCH: usize = 64;
/// Maximum number of filters per packet. They are checked on a thread that serves other devices.
const MAX_FILTERS: usize = 512;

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
    heard_at: Instant,
    /// The client's publishes that are not answered yet, in order.
    pending: VecDeque<Pending>,
    /// How many of them have a packet id.
    unanswered: usize,
    /// The packet ids of QoS 2 that wait for PUBREL.
    unreleased: BTreeSet<NonZeroU16>,
    aliases: BTreeMap<NonZeroU16, String>,
    in_flight: VecDeque<(NonZeroU16, Acknowledgement)>,
    max_in_flight: usize,
    last_packet_id: NonZeroU16,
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

impl Served for Handle {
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
        connection: Box<Connection>,
        connect: &Connect,
    ) -> Box<Self> {
        let keep_alive = NonZeroU16::new(connect.keep_alive).unwrap_or(NonZeroU16::MAX);
        let receive_max = connect.receive_max.map_or(MAX_IN_FLIGHT, NonZeroU16::get);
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
            heard_at: Instant::now(),
            pending: VecDeque::new(),
            unanswered: 0,
            unreleased: BTreeSet::new(),
            aliases: BTreeMap::new(),
            in_flight: VecDeque::new(),
            max_in_flight: receive_max.min(MAX_IN_FLIGHT).into(),
            last_packet_id: NonZeroU16::MAX,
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
        let mut idle = pin!(sleep_until(self.heard_at + self.idle_timeout));
        let mut is_blocked = false;
        loop {
            self.write_messages()?;
            let was_blocked = std::mem::replace(&mut is_blocked, self.io.is_wr_backpressure());
            if is_blocked && !was_blocked {
                idle.as_mut().reset(Instant::now() + WRITE_TIMEOUT);
            }
            let accepts = self.can_send();
            // With the window full the socket is not read, and the client slows down.
            let reads = self.unanswered < usize::from(self.worker.max_receive)
                && self.pending.len() < MAX_PENDING;
            let io = &self.io;
            let codec = &self.codec;
            let pending = &mut self.pending;
            let step = tokio::select! {
                biased;
                stored = poll_fn(|context| poll_oldest(pending, context)) => Step::Stored(stored),
                () = self.handle.stop.notified() => return Err(Ending::Stopping),
                received = poll_fn(|context| poll_socket(io, codec, context)), if reads => Step::Received(received?),
                woken = self.connection.wait(accepts) => woken.map(|()| Step::Woken)?,
                () = &mut idle, if reads => Step::IdleTimeout,
            };
            match step {
                Step::Stored(stored) => self.answer_oldest(stored)?,
                Step::Received(packet) => {
                    self.heard_at = Instant::now();
                    if std::mem::take(&mut is_blocked) {
                        idle.as_mut().reset(self.heard_at + self.idle_timeout);
                    }
                    self.handle.is_active.set(true);
                    self.on_packet(packet).await?;
                }
                Step::IdleTimeout if self.io.is_wr_backpressure() => {
                    return Err(Ending::WriteTimeout);
                }
                Step::IdleTimeout if self.heard_at.elapsed() >= self.idle_timeout => {
                    return Err(Ending::KeepAlive);
                }
                Step::IdleTimeout => idle.as_mut().reset(self.heard_at + self.idle_timeout),
                Step::Woken => {}
            }
        }
    }

    async fn on_packet(&mut self, packet: Incoming) -> Result<(), Ending> {
        match packet {
            Incoming::Publish(inbound) => return self.on_publish(inbound).await,
            Incoming::Subscribe(id, filters) => {
                return Box::pin(self.on_subscribe(id, filters)).await;
            }
            Incoming::Unsubscribe(id, filters) => {
                return Box::pin(self.on_unsubscribe(id, filters)).await;
            }
            Incoming::Progress => {}
            Incoming::PublishAck(id) => {
                let index = self.in_flight.iter().position(|(sent, _)| *sent == id);
                if let Some((_, acknowledgement)) =
                    index.and_then(|index| self.in_flight.remove(index))
                {
                    self.connection.acknowledge(acknowledgement);
                }
            }
            Incoming::PublishRelease(id) => {
                self.codec
                    .complete(&self.io, id, self.unreleased.remove(&id))
            }
            Incoming::Ping => {
                self.pending.shrink_to_fit();
                self.in_flight.shrink_to_fit();
                self.codec.pong(&self.io);
            }
            Incoming::Connect(_) => return Err(Ending::protocol_error("a second CONNECT packet")),
            Incoming::Disconnect {
                publishes_will,
                session_expiry,
            } => {
                if let Some(expiry) = session_expiry {
                    self.connection.set_session_expiry(expiry);
                }
                return Err(Ending::Disconnected { publishes_will });
            }
        }
        Ok(())
    }

    async fn on_subscribe(
        &mut self,
        id: NonZeroU16,
        filters: Vec<(String, SubscriptionOptions)>,
    ) -> Result<(), Ending> {
        check_filter_count(filters.len())?;
        // Finish earlier publishes first, so that the subscription sees their retained messages.
        self.answer_all().await?;
        let results = self
            .connection
            .subscribe(filters)
            .await
            .map_err(filter_ending)?;
        self.worker
            .metrics
            .filters_refused(results.iter().filter(|result| result.is_err()).count());
        self.codec.subscribed(&self.io, id, &results);
        Ok(())
    }

    async fn on_unsubscribe(&mut self, id: NonZeroU16, filters: Vec<String>) -> Result<(), Ending> {
        check_filter_count(filters.len())?;
        let existed = self
            .connection
            .unsubscribe(filters)
            .await
            .map_err(filter_ending)?;
        self.codec.unsubscribed(&self.io, id, &existed);
        Ok(())
    }

    fn can_send(&self) -> bool {
        self.in_flight.len() < self.max_in_flight
            && self.io.is_active()
            && !self.io.is_wr_backpressure()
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
            let packet_id = (outgoing.qos > 0).then(|| self.next_packet_id());
            if let Err(error) = self
                .codec
                .publish(&self.io, &outgoing, packet_id, || self.connection.now())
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
            self.worker.metrics.delivered(packet_id.is_some());
            match packet_id {
                Some(id) => self.in_flight.push_back((id, outgoing.acknowledgement)),
                None => self.connection.acknowledge(outgoing.acknowledgement),
            }
        }
        Ok(())
    }

    fn next_packet_id(&mut self) -> NonZeroU16 {
        loop {
            let id = self
                .last_packet_id
                .checked_add(1)
                .unwrap_or(NonZeroU16::MIN);
            self.last_packet_id = id;
            if self.in_flight.iter().all(|(sent, _)| *sent != id) {
                return id;
            }
        }
    }

    async fn finish(mut self: Box<Self>, ending: Ending) {
        if let Ending::Violation(_, reason) = &ending {
            self.connection
                .note_refused_request(&Refusal::new(ErrorCode::ArgumentInvalid, reason.as_str()));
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
        let (_, ()) = tokio::join!(io.shutdown(), connection.close(departure));
    }
}

/// Polls for the next packet. Reading pauses under write back-pressure, whose end is reported as progress.
fn poll_socket(
    io: &IoBoxed,
    codec: &Codec,
    context: &mut Context<'_>,
) -> Poll<Result<Incoming, Ending>> {
    Poll::Ready(match ready!(io.poll_recv(codec, context)) {
        Ok(packet) => Ok(packet),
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

fn check_filter_count(count: usize) -> Result<(), Ending> {
    if count <= MAX_FILTERS {
        return Ok(());
    }
    let reason = format!("a packet has {count} filters; at most {MAX_FILTERS} are allowed");
    Err(Ending::Violation(Code::QuotaExceeded, reason))
}

fn filter_ending(refusal: Refusal) -> Ending {
    match refusal.code() {
        ErrorCode::ArgumentInvalid => {
            Ending::Violation(Code::TopicFilterInvalid, refusal.to_string())
        }
        _ => Ending::Hub(refusal),
    }
}
