//! The part of a connection that a dialect's handlers work with.

use std::num::NonZeroU16;
use std::rc::Rc;
use std::time::Duration;

use roost_edge::Refusal;

use super::Dialect;
use super::publishes::{Outcome, Publishes};
use super::reader::Reader;
use super::requests::{RequestKind, Requests};
use super::worker::Worker;
use crate::codec::{Inbound, PacketIo};
use crate::ending::Ending;

/// A connection's socket and its window.
pub(crate) struct Link<D: Dialect> {
    pub(crate) worker: Rc<Worker>,
    pub(crate) peer: Rc<str>,
    pub(crate) packets: PacketIo,
    pub(crate) publishes: Publishes<D::Receipt>,
    pub(super) requests: Requests<D::Event>,
    pub(super) reader: Reader,
}

impl<D: Dialect> Link<D> {
    /// Creates the link of a client that is disconnected after `idle_timeout` without a packet.
    pub(crate) fn new(
        worker: Rc<Worker>,
        peer: Rc<str>,
        packets: PacketIo,
        idle_timeout: Duration,
    ) -> Self {
        Self {
            reader: Reader::new(packets.io.get_ref(), idle_timeout),
            worker,
            peer,
            packets,
            publishes: Publishes::new(),
            requests: Requests::new(),
        }
    }

    /// Returns whether the window has room for another packet.
    pub(super) fn has_room(&self) -> bool {
        self.has_room_after(0, 0)
    }

    /// Returns whether the window would still have room with more publishes of `bytes` in all.
    pub(crate) fn has_room_after(&self, publishes: usize, bytes: usize) -> bool {
        let (requests, request_bytes) = self.requests.load();
        self.publishes.unacknowledged + requests + publishes < usize::from(self.worker.max_receive)
            && self.publishes.len() + publishes < D::RULES.max_pending
            && self.publishes.bytes + request_bytes + bytes < D::RULES.max_pending_bytes
    }

    /// Returns whether running requests keep packets from being read, or a finished one from being acknowledged.
    pub(crate) fn is_blocked(&self) -> bool {
        !self.has_room() || self.publishes.first_delayed().is_some()
    }

    /// Acknowledges finished requests ahead of the running ones.
    pub(crate) fn acknowledge_delayed(&mut self) {
        while let Some(publish) = self.publishes.pop_delayed() {
            if let Some(id) = publish.packet_id {
                self.packets.acknowledge(id, publish.qos, None);
            }
        }
    }

    /// Returns the next packet if it is a QoS 1 PUBLISH that has arrived in full, and the window has room for it. Call it
    /// only while handling a PUBLISH, which has restarted the keep-alive.
    pub(crate) fn take_buffered_publish(&self) -> Result<Option<Inbound>, Ending> {
        let PacketIo { io, codec } = &self.packets;
        if io.read_dst_size() == 0 || !self.has_room() {
            return Ok(None);
        }
        io.with_read_dst(|source| codec.decode_whole_publish(source))
    }

    /// Starts the request of a packet of `size` bytes, and passes its result to [`Dialect::on_event`]: at once if it
    /// does not have to wait, and otherwise from the loop, which goes on meanwhile.
    ///
    /// `publish_id` reserves a place in the order of acknowledgements, which [`Publishes::resolve`] must fill.
    pub(crate) fn start(
        &mut self,
        dialect: &mut D,
        publish_id: Option<NonZeroU16>,
        size: usize,
        kind: RequestKind,
        request: impl Future<Output = D::Event> + Send + 'static,
    ) -> Result<(), Ending> {
        if publish_id.is_some() {
            self.publishes.push(publish_id, 1, size, Outcome::Requested);
        }
        let own_size = publish_id.is_none().then_some(size);
        let result = self.requests.start(own_size, kind, request);
        result.map_or(Ok(()), |event| dialect.on_event(self, event))
    }

    /// As [`Self::start`], for a packet other than PUBLISH. Its size does not count against the window.
    pub(crate) fn start_control(
        &mut self,
        dialect: &mut D,
        request: impl Future<Output = D::Event> + Send + 'static,
    ) -> Result<(), Ending> {
        self.start(dialect, None, 0, RequestKind::Control, request)
    }

    /// Sends a PINGRESP. A client pings when it has nothing else to send, so the window's memory is released too.
    pub(crate) fn pong(&mut self) {
        self.publishes.shrink();
        self.requests.shrink();
        self.packets.pong();
    }

    pub(super) fn acknowledge_oldest(
        &mut self,
        dialect: &mut D,
        stored: Result<(), Refusal>,
    ) -> Result<(), Ending> {
        let Some(publish) = self.publishes.pop(&stored) else {
            return Ok(());
        };
        match (&stored, &publish.outcome) {
            (Ok(()), Outcome::Queued(_, bytes) | Outcome::Joined(bytes)) => {
                self.worker.metrics.accepted(publish.qos > 0, *bytes);
            }
            (Ok(()), _) => {}
            (Err(refusal), _) => dialect.on_refused(self, &publish, refusal)?,
        }
        if let Some(id) = publish.packet_id {
            self.packets
                .acknowledge(id, publish.qos, stored.as_ref().err());
        }
        Ok(())
    }

    /// Waits for all publishes, and acknowledges them. None of them may be [`Outcome::Requested`].
    pub(crate) async fn acknowledge_all(&mut self, dialect: &mut D) -> Result<(), Ending> {
        while self.publishes.len() > 0 {
            let stored = self.publishes.oldest().await;
            self.acknowledge_oldest(dialect, stored)?;
        }
        Ok(())
    }
}
