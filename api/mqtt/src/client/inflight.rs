//! The packet ids that await an acknowledgement.

use std::collections::VecDeque;

use super::ack::{AckKind, Waiter};

/// Packet ids run from 1 to 65535.
const PACKET_ID_COUNT: u64 = 65_535;

/// Unacknowledged packets, in send order.
///
/// Ids are consecutive, so an id's index is found by subtraction. A slot is freed only when all earlier packets are
/// acknowledged too, which keeps ids unique.
#[derive(Debug, Default)]
pub(super) struct Inflight {
    /// The sequence number of the packet at the front of `queue`.
    first: u64,
    queue: VecDeque<Slot>,
}

#[derive(Debug)]
struct Slot {
    waiter: Option<Waiter>,
    is_publish: bool,
}

/// The effect of an acknowledgement.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum AckEffect {
    /// This many publishes have left the front of the queue.
    Freed(usize),
    /// The id is not in flight, or expects another kind of acknowledgement.
    Unknown,
}

impl Inflight {
    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Returns the id for a new packet, or None while all ids are in use.
    pub(super) fn push(&mut self, waiter: Waiter) -> Option<u16> {
        if self.queue.len() as u64 >= PACKET_ID_COUNT {
            return None;
        }
        let number = self.first + self.queue.len() as u64;
        self.queue.push_back(Slot {
            is_publish: waiter.is_publish(),
            waiter: Some(waiter),
        });
        u16::try_from(number % PACKET_ID_COUNT + 1).ok()
    }

    /// Removes the last packet, which was not sent.
    pub(super) fn pop(&mut self) {
        let _ = self.queue.pop_back();
    }

    pub(super) fn complete(&mut self, id: u16, ack: AckKind) -> AckEffect {
        let Some(index) = self.index(id) else {
            return AckEffect::Unknown;
        };
        let waiter = self
            .queue
            .get_mut(index)
            .and_then(|slot| slot.waiter.take());
        if !waiter.is_some_and(|waiter| waiter.complete(ack)) {
            return AckEffect::Unknown;
        }
        let mut freed = 0;
        while self.queue.front().is_some_and(|slot| slot.waiter.is_none()) {
            freed += usize::from(self.queue.pop_front().is_some_and(|slot| slot.is_publish));
            self.first += 1;
        }
        AckEffect::Freed(freed)
    }

    fn index(&self, id: u16) -> Option<usize> {
        let number = u64::from(id.checked_sub(1)?);
        usize::try_from((number + PACKET_ID_COUNT - self.first % PACKET_ID_COUNT) % PACKET_ID_COUNT)
            .ok()
    }

    /// Drops every waiter, to signal that the connection has ended.
    pub(super) fn clear(&mut self) {
        self.first += self.queue.len() as u64;
        self.queue.clear();
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    fn publish() -> Waiter {
        Waiter::Publish(oneshot::channel().0)
    }

    #[test]
    fn acknowledgements_in_order_free_one_slot_each() {
        let mut inflight = Inflight::default();
        let ids: Vec<_> = (0..3).map(|_| inflight.push(publish()).unwrap()).collect();
        assert_eq!(ids, [1, 2, 3]);
        for id in ids {
            assert_eq!(inflight.complete(id, AckKind::Publish), AckEffect::Freed(1));
        }
        assert_eq!(inflight.len(), 0);
    }

    #[test]
    fn a_slot_is_freed_only_after_all_earlier_ones() {
        let mut inflight = Inflight::default();
        let (sender, mut receiver) = oneshot::channel();
        let first = inflight.push(publish()).unwrap();
        let second = inflight.push(Waiter::Publish(sender)).unwrap();
        assert_eq!(
            inflight.complete(second, AckKind::Publish),
            AckEffect::Freed(0)
        );
        assert_eq!(receiver.try_recv(), Ok(()));
        assert_eq!(
            inflight.complete(second, AckKind::Publish),
            AckEffect::Unknown
        );
        assert_eq!(
            inflight.complete(first, AckKind::Publish),
            AckEffect::Freed(2)
        );
    }

    #[test]
    fn ids_wrap_around_and_skip_zero() {
        let mut inflight = Inflight::default();
        for round in 0..200_000_u64 {
            let id = inflight.push(publish()).unwrap();
            assert_eq!(u64::from(id), round % PACKET_ID_COUNT + 1);
            assert_eq!(inflight.complete(id, AckKind::Publish), AckEffect::Freed(1));
        }
    }

    #[test]
    fn unexpected_acknowledgements_are_detected() {
        let mut inflight = Inflight::default();
        assert_eq!(inflight.complete(1, AckKind::Publish), AckEffect::Unknown);
        assert_eq!(inflight.complete(0, AckKind::Publish), AckEffect::Unknown);
        let id = inflight.push(publish()).unwrap();
        assert_eq!(
            inflight.complete(id, AckKind::Unsubscribe),
            AckEffect::Unknown
        );
    }

    #[test]
    fn an_id_in_use_is_not_reallocated() {
        let mut inflight = Inflight::default();
        for _ in 0..PACKET_ID_COUNT {
            assert!(inflight.push(publish()).is_some());
        }
        assert_eq!(inflight.push(publish()), None);
    }
}
