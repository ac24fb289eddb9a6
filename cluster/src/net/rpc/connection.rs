//! The shared state of an established connection.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use roost_model::memory::Buffer;
use roost_model::{Incarnation, NodeId};
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};
use tokio::task::unconstrained;
use tokio_util::sync::CancellationToken;

use super::call::{CallError, Refused};
use super::frame::{Frame, FrameKind};
use super::hello::{Hello, Lane};
use super::metrics::Traffic;
use super::options::NetworkOptions;
use super::outbox::{Outbox, PushError, Reservation};
use super::slots::{Slot, Slots, call_cost};
use super::stream_state::StreamState;
use super::violation::Violation;

type Response = Result<Bytes, Refused>;

/// A connection with one peer on one lane (control, bulk or tunnel). The node that dialed it makes the calls and opens
/// the streams; the other node handles them.
pub(crate) struct Connection {
    peer: NodeId,
    incarnation: Incarnation,
    /// The cluster id that the peer had at the handshake.
    cluster: Option<u128>,
    lane: Lane,
    outbox: Outbox,
    calls: Mutex<Table<oneshot::Sender<Response>>>,
    streams: Mutex<Table<Arc<StreamState>>>,
    next_call: AtomicU64,
    /// Limits the total size of the calls that await a response.
    unanswered: Semaphore,
    urgent_unanswered: Semaphore,
    call_window: u32,
    pub(super) slots: Arc<Slots>,
    pub(super) urgent_slots: Arc<Slots>,
    receive_window: u32,
    send_window: u32,
    max_streams: usize,
    pub(super) traffic: Traffic,
    closed: CancellationToken,
}

/// The calls and streams in flight, by id.
#[derive(Debug)]
struct Table<T> {
    entries: HashMap<u64, T>,
    /// Highest id so far.
    last: u64,
    closed: bool,
}

// === impl Table ===

impl<T> Table<T> {
    fn new() -> Mutex<Table<T>> {
        Mutex::new(Table {
            entries: HashMap::new(),
            last: 0,
            closed: false,
        })
    }
}

// === impl Connection ===

impl Connection {
    /// Creates a connection from the peer's `hello`.
    pub(crate) fn new(
        hello: &Hello,
        options: &NetworkOptions,
        receive_window: u32,
    ) -> Arc<Connection> {
        let call_window = options.call_window.max(1);
        let connection = Arc::new(Connection {
            peer: hello.node,
            incarnation: hello.incarnation,
            cluster: hello.identity.cluster,
            lane: hello.lane,
            outbox: Outbox::new(options.queue_bytes),
            calls: Table::new(),
            streams: Table::new(),
            next_call: AtomicU64::new(1),
            unanswered: Semaphore::new(call_window as usize),
            urgent_unanswered: Semaphore::new(call_window as usize),
            call_window,
            slots: Slots::new(call_window as usize * 2),
            urgent_slots: Slots::new(call_window as usize * 2),
            receive_window,
            send_window: hello.window,
            max_streams: options.max_streams,
            traffic: Traffic::new(hello.lane),
            closed: CancellationToken::new(),
        });
        Buffer::RpcQueues.track(&connection, |this| this.outbox.reserved_bytes());
        Buffer::RpcCalls.track(&connection, |this| {
            this.slots.used() + this.urgent_slots.used()
        });
        connection
    }

    pub(crate) fn peer(&self) -> NodeId {
        self.peer
    }

    pub(crate) fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    pub(crate) fn cluster(&self) -> Option<u128> {
        self.cluster
    }

    pub(crate) fn lane(&self) -> Lane {
        self.lane
    }

    pub(crate) fn outbox(&self) -> &Outbox {
        &self.outbox
    }

    /// Cancelled once the connection is closed.
    pub(crate) fn closed(&self) -> &CancellationToken {
        &self.closed
    }

    /// Calls the peer. The caller must have checked the payload's size.
    pub(crate) async fn call(
        &self,
        kind: u8,
        payload: Bytes,
        is_urgent: bool,
    ) -> Result<Bytes, CallError> {
        // Both waits are first come first served. tokio's cooperative budget would break that:
        // it suspends futures that need not wait, and wakes them in reverse.
        let (pending, response) = unconstrained(self.queue_call(kind, payload, is_urgent)).await?;
        let response = response.await;
        drop(pending);
        Ok(response.map_err(|_| CallError::Closed)??)
    }

    async fn queue_call(
        &self,
        kind: u8,
        payload: Bytes,
        is_urgent: bool,
    ) -> Result<(Pending<'_>, oneshot::Receiver<Response>), CallError> {
        let cost = call_cost(payload.len(), self.call_window);
        let window = if is_urgent {
            &self.urgent_unanswered
        } else {
            &self.unanswered
        };
        let credit = window.acquire_many(cost).await;
        let credit = credit.map_err(|_| CallError::Unreachable)?;
        let reservation = self
            .outbox
            .reserve(payload.len(), is_urgent)
            .await
            .map_err(|_| CallError::Unreachable)?;
        let id = self.next_call.fetch_add(1, Ordering::Relaxed);
        let (pending, response) = self
            .register_call(id, credit)
            .ok_or(CallError::Unreachable)?;
        let frame = Frame::new(FrameKind::Call, kind, id, payload);
        self.outbox
            .push(frame, reservation)
            .map_err(|_| CallError::Unreachable)?;
        Ok((pending, response))
    }

    fn register_call<'a>(
        &'a self,
        id: u64,
        credit: SemaphorePermit<'a>,
    ) -> Option<(Pending<'a>, oneshot::Receiver<Response>)> {
        let (sender, receiver) = oneshot::channel();
        let mut calls = self.calls.lock();
        if calls.closed {
            return None;
        }
        calls.entries.insert(id, sender);
        Some((
            Pending {
                connection: self,
                id,
                _credit: credit,
            },
            receiver,
        ))
    }

    /// Delivers a response to its caller, if it is still waiting.
    pub(super) fn complete_call(&self, id: u64, response: Response) {
        let waiting = self.calls.lock().entries.remove(&id);
        if let Some(waiting) = waiting {
            let _ = waiting.send(response);
        }
    }

    /// Responds to a call of the peer.
    pub(super) fn reply(&self, id: u64, response: Response, mut slot: Slot) {
        let frame = match response {
            Ok(payload) => Frame::new(FrameKind::Reply, 0, id, payload),
            Err(refused) => Frame::new(FrameKind::Reply, 1, id, refused.encode()),
        };
        slot.grow(frame.payload.len());
        let is_urgent = slot.belongs_to(&self.urgent_slots);
        self.queue(
            frame,
            Reservation::Response {
                _slot: slot,
                is_urgent,
            },
        );
    }

    /// Opens a stream. The caller must have checked the header's size. `Open` frames are always urgent, so that stream
    /// ids are sent in increasing order and no message overtakes the frame that opens its stream.
    pub(crate) async fn open(
        &self,
        kind: u8,
        header: Bytes,
    ) -> Result<Arc<StreamState>, CallError> {
        let reservation = self
            .outbox
            .reserve(header.len(), true)
            .await
            .map_err(|_| CallError::Unreachable)?;
        let mut streams = self.streams.lock();
        if streams.closed {
            return Err(CallError::Unreachable);
        }
        if streams.entries.len() >= self.max_streams {
            return Err(Refused::new(Refused::OVERLOADED, "too many open streams").into());
        }
        // Push under the lock, because ids must be sent in increasing order.
        let id = streams.last + 1;
        let frame = Frame::new(FrameKind::Open, kind, id, header);
        self.outbox
            .push(frame, reservation)
            .map_err(|_| CallError::Unreachable)?;
        Ok(self.insert_stream(&mut streams, id))
    }

    /// Registers a stream that the peer opened. Returns `None` if the connection is closed or at its stream limit.
    pub(super) fn opened(&self, id: u64) -> Result<Option<Arc<StreamState>>, Violation> {
        let mut streams = self.streams.lock();
        if id <= streams.last {
            return Err(Violation::NotIncreasing(id));
        }
        if streams.closed || streams.entries.len() >= self.max_streams {
            streams.last = id;
            return Ok(None);
        }
        Ok(Some(self.insert_stream(&mut streams, id)))
    }

    fn insert_stream(&self, table: &mut Table<Arc<StreamState>>, id: u64) -> Arc<StreamState> {
        let state = Arc::new(StreamState::new(id, self.receive_window, self.send_window));
        table.last = id;
        table.entries.insert(id, state.clone());
        state
    }

    /// Looks up a stream. Returns `None` if it has ended.
    pub(super) fn stream(&self, id: u64) -> Result<Option<Arc<StreamState>>, Violation> {
        let streams = self.streams.lock();
        match streams.entries.get(&id) {
            Some(stream) => Ok(Some(stream.clone())),
            None if id <= streams.last => Ok(None),
            None => Err(Violation::NeverOpened(id)),
        }
    }

    /// Removes a stream after both directions have ended.
    pub(super) fn forget(&self, id: u64) {
        self.streams.lock().entries.remove(&id);
    }

    /// Queues a small control frame without waiting for capacity.
    pub(super) fn signal(&self, frame: Frame) {
        self.queue(frame, Reservation::Signal);
    }

    fn queue(&self, frame: Frame, reservation: Reservation) {
        match self.outbox.push(frame, reservation) {
            Ok(()) | Err(PushError::Closed) => {}
            Err(PushError::NotReading) => {
                tracing::warn!(peer = %self.peer, "{}; closing the link", Violation::NotReading);
                self.close();
            }
        }
    }

    /// Fails all calls and streams in flight and stops the reader and writer. Idempotent.
    pub(crate) fn close(&self) {
        let calls = {
            let mut table = self.calls.lock();
            table.closed = true;
            std::mem::take(&mut table.entries)
        };
        let streams = {
            let mut table = self.streams.lock();
            table.closed = true;
            std::mem::take(&mut table.entries)
        };
        self.unanswered.close();
        self.urgent_unanswered.close();
        self.outbox.close();
        drop(calls);
        streams.values().for_each(|stream| stream.close());
        self.closed.cancel();
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("peer", &self.peer)
            .field("lane", &self.lane)
            .finish_non_exhaustive()
    }
}

/// A call in flight. Dropping it unregisters the call and releases its credit.
struct Pending<'a> {
    connection: &'a Connection,
    id: u64,
    _credit: SemaphorePermit<'a>,
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        self.connection.calls.lock().entries.remove(&self.id);
    }
}
