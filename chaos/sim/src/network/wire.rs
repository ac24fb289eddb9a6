//! One connection: two ends, and the data in flight between them.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::{Buf as _, Bytes};
use parking_lot::Mutex;
use roost_model::NodeId;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::Paths;

/// The maximum number of bytes in flight in one direction before the writer waits, like a socket's buffers.
const CAPACITY: usize = 64 * 1024;

/// A connection. End 0 belongs to the dialer, end 1 to the acceptor.
pub(super) struct Wire {
    nodes: [NodeId; 2],
    /// Indexed by the sending end.
    directions: Mutex<[Direction; 2]>,
}

/// One end of a connection. It sends on `directions[side]` and receives on the other direction.
pub(super) struct End {
    wire: Arc<Wire>,
    side: usize,
}

#[derive(Default)]
struct Direction {
    /// Segments written since the last delivery step.
    written: VecDeque<Segment>,
    /// Segments in transit, ordered by arrival time.
    scheduled: VecDeque<(u64, Segment)>,
    arrived: VecDeque<Bytes>,
    /// The total bytes in the three queues.
    in_flight: usize,
    ended: bool,
    /// Whether the receiving end has been dropped.
    receiver_dropped: bool,
    broken: bool,
    silent: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

enum Segment {
    Bytes(Bytes),
    /// No more bytes will come.
    End,
}

// === impl Wire ===

impl Wire {
    pub(super) fn new(dialer: NodeId, acceptor: NodeId) -> Wire {
        Wire {
            nodes: [dialer, acceptor],
            directions: Mutex::default(),
        }
    }

    pub(super) fn end(wire: &Arc<Wire>, side: usize) -> End {
        let wire = Arc::clone(wire);
        End { wire, side }
    }

    /// Returns whether `from` dialled this connection to `to`.
    pub(super) fn connects(&self, from: NodeId, to: NodeId) -> bool {
        self.nodes == [from, to]
    }

    pub(super) fn has_endpoint(&self, node: NodeId) -> bool {
        self.nodes.contains(&node)
    }

    /// Returns whether both ends have been dropped.
    pub(super) fn is_closed(wire: &Arc<Wire>) -> bool {
        Arc::strong_count(wire) == 1
    }

    /// Resets the connection, so that all later reads and writes fail.
    pub(super) fn reset_connection(&self) {
        for direction in &mut *self.directions.lock() {
            direction.broken = true;
            direction.wake();
        }
    }

    /// Stops all delivery in both directions, without reporting an error.
    pub(super) fn fall_silent(&self) {
        for direction in &mut *self.directions.lock() {
            direction.silent = true;
        }
    }

    pub(super) fn deliver(&self, now: u64, paths: &mut Paths) {
        for (side, direction) in self.directions.lock().iter_mut().enumerate() {
            let from = self.nodes[side];
            let to = self.nodes[1 - side];
            while let Some(segment) = direction.written.pop_front() {
                let due = now + paths.delay(from, to);
                let last = direction.scheduled.back().map_or(0, |(due, _)| *due);
                direction.scheduled.push_back((due.max(last), segment));
            }
            if !direction.silent && !paths.are_blocked(from, to) {
                direction.deliver_due(now);
            }
        }
    }
}

// === impl Direction ===

impl Direction {
    fn deliver_due(&mut self, now: u64) {
        let mut has_delivered = false;
        while self.scheduled.front().is_some_and(|(due, _)| *due <= now) {
            has_delivered = true;
            match self.scheduled.pop_front() {
                Some((_, Segment::Bytes(bytes))) => self.arrived.push_back(bytes),
                Some((_, Segment::End)) => self.ended = true,
                None => {}
            }
        }
        if has_delivered && let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }

    fn wake(&mut self) {
        let wakers = [self.reader.take(), self.writer.take()];
        wakers.into_iter().flatten().for_each(Waker::wake);
    }

    fn read(&mut self, cx: &Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.broken {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        let Some(first) = self.arrived.front_mut() else {
            if self.ended {
                return Poll::Ready(Ok(()));
            }
            self.reader = Some(cx.waker().clone());
            return Poll::Pending;
        };
        let count = first.len().min(into.remaining());
        into.put_slice(&first[..count]);
        first.advance(count);
        if first.is_empty() {
            self.arrived.pop_front();
        }
        self.in_flight -= count;
        if let Some(writer) = self.writer.take() {
            writer.wake();
        }
        Poll::Ready(Ok(()))
    }

    fn write(&mut self, cx: &Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.broken || self.receiver_dropped {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let room = CAPACITY.saturating_sub(self.in_flight);
        if room == 0 {
            self.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let count = bytes.len().min(room);
        let segment = Segment::Bytes(Bytes::copy_from_slice(&bytes[..count]));
        self.written.push_back(segment);
        self.in_flight += count;
        Poll::Ready(Ok(count))
    }
}

// === impl End ===

impl AsyncRead for End {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.wire.directions.lock()[1 - self.side].read(cx, into)
    }
}

impl AsyncWrite for End {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.wire.directions.lock()[self.side].write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.wire.directions.lock()[self.side]
            .written
            .push_back(Segment::End);
        Poll::Ready(Ok(()))
    }
}

impl Drop for End {
    fn drop(&mut self) {
        let mut directions = self.wire.directions.lock();
        directions[self.side].written.push_back(Segment::End);
        let incoming = &mut directions[1 - self.side];
        incoming.receiver_dropped = true;
        incoming.reader = None;
        if let Some(writer) = incoming.writer.take() {
            writer.wake();
        }
    }
}
