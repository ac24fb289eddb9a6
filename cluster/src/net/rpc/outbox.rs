//! The bounded queue in front of one connection's writer.
//!
//! Calls, opens and data frames wait for capacity. Responses are bounded by the calls that they answer. Control frames
//! (pings, credit, resets) are small and triggered by the peer, which is disconnected if it does not read them.
//!
//! Urgent frames (Raft's, pings, credit) have separate capacity and are written first, so that the traffic of clients
//! delays them by one batch at most.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use super::frame::{Frame, FrameKind, HEAD};
use super::slots::Slot;

/// Maximum queued control frames.
const MAX_SIGNALS: usize = 64 * 1024;
/// A frame's cost besides its payload.
const OVERHEAD: usize = HEAD + 50;
/// A batch is closed once its non-urgent frames reach this size.
const BATCH_BYTES: usize = 256 << 10;

/// An idle connection keeps memory for no more frames than this.
pub(super) const KEPT_FRAMES: usize = 512;

/// A bounded queue of frames.
#[derive(Debug)]
pub(crate) struct Outbox {
    queue: Mutex<Queue>,
    filled: Notify,
    permits: Arc<Semaphore>,
    urgent_permits: Arc<Semaphore>,
    capacity: u32,
}

#[derive(Debug, Default)]
struct Queue {
    urgent: VecDeque<Outbound>,
    frames: VecDeque<Outbound>,
    signals: usize,
    closed: bool,
}

/// A queued frame and the capacity that it reserves.
#[derive(Debug)]
pub(crate) struct Outbound {
    pub(crate) frame: Frame,
    pub(crate) reservation: Reservation,
}

/// Reserved capacity, released when the writer has consumed the frame.
#[derive(Debug)]
pub(crate) enum Reservation {
    Signal,
    Capacity {
        _permit: OwnedSemaphorePermit,
        is_urgent: bool,
    },
    Response {
        _slot: Slot,
        is_urgent: bool,
    },
}

/// Why a frame was not queued.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PushError {
    /// The connection is gone.
    Closed,
    /// The peer does not read the responses that it triggers.
    NotReading,
}

// === impl Outbox ===

impl Outbox {
    pub(crate) fn new(capacity: u32) -> Outbox {
        let capacity = capacity.max(OVERHEAD as u32);
        Outbox {
            queue: Mutex::default(),
            filled: Notify::new(),
            permits: Arc::new(Semaphore::new(capacity as usize)),
            urgent_permits: Arc::new(Semaphore::new(capacity as usize)),
            capacity,
        }
    }

    /// Reserves capacity for a payload of this size, waiting in FIFO order.
    pub(crate) async fn reserve(
        &self,
        payload: usize,
        is_urgent: bool,
    ) -> Result<Reservation, PushError> {
        let permits = self.semaphore(is_urgent);
        let permit = permits.acquire_many_owned(self.cost(payload)).await;
        let _permit = permit.map_err(|_| PushError::Closed)?;
        Ok(Reservation::Capacity { _permit, is_urgent })
    }

    /// Reserves capacity without waiting. Returns `None` if the queue is full.
    pub(crate) fn try_reserve(&self, payload: usize, is_urgent: bool) -> Option<Reservation> {
        let permits = self.semaphore(is_urgent);
        let _permit = permits.try_acquire_many_owned(self.cost(payload)).ok()?;
        Some(Reservation::Capacity { _permit, is_urgent })
    }

    /// Returns the reserved capacity, in bytes.
    pub(crate) fn reserved_bytes(&self) -> usize {
        let free = self.permits.available_permits() + self.urgent_permits.available_permits();
        (2 * self.capacity as usize).saturating_sub(free)
    }

    fn semaphore(&self, is_urgent: bool) -> Arc<Semaphore> {
        if is_urgent {
            self.urgent_permits.clone()
        } else {
            self.permits.clone()
        }
    }

    /// Returns the capacity that a frame needs. One larger than the whole queue waits until the queue is empty.
    fn cost(&self, payload: usize) -> u32 {
        u32::try_from(payload + OVERHEAD)
            .unwrap_or(u32::MAX)
            .min(self.capacity)
    }

    pub(crate) fn push(&self, frame: Frame, reservation: Reservation) -> Result<(), PushError> {
        let mut queue = self.queue.lock();
        if queue.closed {
            return Err(PushError::Closed);
        }
        if matches!(reservation, Reservation::Signal) {
            if queue.signals == MAX_SIGNALS {
                return Err(PushError::NotReading);
            }
            queue.signals += 1;
        }
        let is_urgent = match reservation {
            Reservation::Signal => matches!(frame.kind, FrameKind::Ping | FrameKind::Credit),
            Reservation::Capacity { is_urgent, .. } | Reservation::Response { is_urgent, .. } => {
                is_urgent
            }
        };
        let was_empty = queue.urgent.is_empty() && queue.frames.is_empty();
        if is_urgent {
            queue.urgent.push_back(Outbound { frame, reservation })
        } else {
            queue.frames.push_back(Outbound { frame, reservation })
        }
        drop(queue);
        if was_empty {
            self.filled.notify_one();
        }
        Ok(())
    }

    /// Waits until a frame is queued. Cancel-safe; may wake spuriously.
    pub(crate) async fn filled(&self) {
        self.filled.notified().await;
    }

    /// Moves all urgent frames and one batch of others into the empty `batch`. Returns false if there were none.
    pub(crate) fn take(&self, batch: &mut VecDeque<Outbound>) -> bool {
        let mut queue = self.queue.lock();
        std::mem::swap(&mut queue.urgent, batch);
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(next) = queue.frames.pop_front()
        {
            bytes += OVERHEAD + next.frame.payload.len();
            batch.push_back(next);
        }
        if queue.frames.is_empty() {
            queue.frames.shrink_to(KEPT_FRAMES);
        }
        let is_signal = |queued: &&Outbound| matches!(queued.reservation, Reservation::Signal);
        queue.signals -= batch.iter().filter(is_signal).count();
        !batch.is_empty()
    }

    /// Drops the queued frames and rejects new ones.
    pub(crate) fn close(&self) {
        let dropped = {
            let mut queue = self.queue.lock();
            queue.closed = true;
            (
                std::mem::take(&mut queue.urgent),
                std::mem::take(&mut queue.frames),
            )
        };
        self.permits.close();
        self.urgent_permits.close();
        drop(dropped);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame() -> Frame {
        Frame::signal(FrameKind::Ping, 0)
    }

    #[tokio::test]
    async fn capacity_is_released_when_a_frame_is_written() {
        let outbox = Outbox::new(1000);
        let reservation = outbox.reserve(5000, false).await.unwrap();
        outbox.push(frame(), reservation).unwrap();
        assert!(outbox.try_reserve(0, false).is_none());
        let mut batch = VecDeque::new();
        assert!(outbox.take(&mut batch));
        assert!(outbox.try_reserve(0, false).is_none(), "not written yet");
        batch.clear();
        assert!(outbox.try_reserve(0, false).is_some());
    }

    #[test]
    fn urgent_frames_find_room_in_a_full_queue_and_are_written_first() {
        let outbox = Outbox::new(1 << 20);
        let push = |id, bytes: usize, is_urgent| {
            let reservation = outbox.try_reserve(bytes, is_urgent)?;
            let frame = Frame::new(FrameKind::Data, 0, id, vec![0; bytes].into());
            outbox.push(frame, reservation).ok()
        };
        let take = || {
            let mut batch = VecDeque::new();
            outbox.take(&mut batch);
            Vec::from_iter(batch.iter().map(|queued| queued.frame.id))
        };
        (1..=3).for_each(|id| push(id, BATCH_BYTES, false).unwrap());
        assert!(push(4, BATCH_BYTES, false).is_none());
        push(5, BATCH_BYTES, true).unwrap();
        assert_eq!(take(), [5, 1]);
        outbox.push(frame(), Reservation::Signal).unwrap();
        assert_eq!(take(), [0, 2]);
    }

    #[test]
    fn a_peer_that_does_not_read_is_noticed() {
        let outbox = Outbox::new(1000);
        for _ in 0..MAX_SIGNALS {
            outbox.push(frame(), Reservation::Signal).unwrap();
        }
        assert_eq!(
            outbox.push(frame(), Reservation::Signal),
            Err(PushError::NotReading)
        );
    }

    #[tokio::test]
    async fn closing_fails_pending_reservations() {
        let outbox = Arc::new(Outbox::new(1000));
        let reservation = outbox.reserve(1000, false).await.unwrap();
        let waiting = tokio::spawn({
            let outbox = outbox.clone();
            async move { outbox.reserve(1, false).await.map(|_| ()) }
        });
        tokio::task::yield_now().await;
        outbox.close();
        assert_eq!(waiting.await.unwrap(), Err(PushError::Closed));
        assert_eq!(outbox.push(frame(), reservation), Err(PushError::Closed));
    }
}
