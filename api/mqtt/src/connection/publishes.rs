//! A client's unfinished publishes, which are acknowledged in the order of their arrival (MQTT 3.1.1, 4.6).

use std::collections::VecDeque;
use std::future::poll_fn;
use std::num::NonZeroU16;
use std::pin::Pin;
use std::task::Poll;

use roost_edge::Refusal;

/// A queue with more capacity than this is freed as soon as it is empty.
const KEPT_CAPACITY: usize = 16;

/// A queue of publishes that wait for receipts of type `R`.
pub(crate) struct Publishes<R> {
    queue: VecDeque<Pending<R>>,
    /// The number of entries that have a packet id.
    pub(super) unacknowledged: usize,
    pub(super) bytes: usize,
}

/// An unfinished publish.
pub(crate) struct Pending<R> {
    pub(crate) packet_id: Option<NonZeroU16>,
    pub(crate) qos: u8,
    size: usize,
    pub(super) outcome: Outcome<R>,
}

/// What has become of a publish so far.
pub(crate) enum Outcome<R> {
    /// Its request is still running.
    Requested,
    /// The hub has queued a message with this many bytes of payload.
    Queued(R, usize),
    /// A message with this many bytes of payload is in the batch of the previous publish, and shares its outcome.
    Joined(usize),
    Refused(Refusal),
    /// Nothing has to be stored.
    Done,
}

impl<R: Future<Output = Result<(), Refusal>> + Unpin> Publishes<R> {
    pub(super) fn new() -> Self {
        Self {
            queue: VecDeque::new(),
            unacknowledged: 0,
            bytes: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(crate) fn contains(&self, id: NonZeroU16) -> bool {
        self.queue.iter().any(|entry| entry.packet_id == Some(id))
    }

    /// Returns the index of the first publish that has nothing to store, and waits behind a running request.
    pub(super) fn first_delayed(&self) -> Option<usize> {
        let outcomes = self.queue.iter().map(|entry| &entry.outcome).enumerate();
        outcomes
            .skip_while(|(_, outcome)| !matches!(outcome, Outcome::Requested))
            .find_map(|(index, outcome)| matches!(outcome, Outcome::Done).then_some(index))
    }

    /// Removes the publish that [`Self::first_delayed`] finds.
    pub(super) fn pop_delayed(&mut self) -> Option<Pending<R>> {
        self.remove(self.first_delayed()?)
    }

    /// Removes a publish whose request has ended, without acknowledging it.
    pub(crate) fn discard(&mut self, id: NonZeroU16) {
        if let Some(index) = self
            .queue
            .iter()
            .rposition(|entry| entry.packet_id == Some(id))
        {
            self.remove(index);
        }
    }

    fn remove(&mut self, index: usize) -> Option<Pending<R>> {
        let removed = self.queue.remove(index)?;
        self.unacknowledged -= usize::from(removed.packet_id.is_some());
        self.bytes -= removed.size;
        Some(removed)
    }

    /// Appends a publish whose topic, payload and properties have `size` bytes.
    pub(crate) fn push(
        &mut self,
        packet_id: Option<NonZeroU16>,
        qos: u8,
        size: usize,
        outcome: Outcome<R>,
    ) {
        self.unacknowledged += usize::from(packet_id.is_some());
        self.bytes += size;
        self.queue.push_back(Pending {
            packet_id,
            qos,
            size,
            outcome,
        });
    }

    /// Replaces [`Outcome::Requested`] with the result of the request.
    pub(crate) fn resolve(&mut self, id: NonZeroU16, outcome: Outcome<R>) {
        let mut entries = self.queue.iter_mut();
        if let Some(entry) = entries.rfind(|entry| entry.packet_id == Some(id)) {
            entry.outcome = outcome;
        }
    }

    /// Waits until the oldest publish is stored or refused. It must then be removed with [`Self::pop`]. Cancel-safe.
    pub(super) fn oldest(&mut self) -> impl Future<Output = Result<(), Refusal>> {
        poll_fn(
            |context| match self.queue.front_mut().map(|oldest| &mut oldest.outcome) {
                None | Some(Outcome::Requested) => Poll::Pending,
                Some(Outcome::Queued(receipt, _)) => Pin::new(receipt).poll(context),
                Some(Outcome::Refused(refusal)) => Poll::Ready(Err(refusal.clone())),
                Some(Outcome::Joined(_) | Outcome::Done) => Poll::Ready(Ok(())),
            },
        )
    }

    /// Removes the oldest publish. `stored` is the result of [`Self::oldest`].
    pub(super) fn pop(&mut self, stored: &Result<(), Refusal>) -> Option<Pending<R>> {
        let oldest = self.queue.pop_front()?;
        if let (Err(refusal), Some(next)) = (stored, self.queue.front_mut())
            && matches!(next.outcome, Outcome::Joined(_))
        {
            next.outcome = Outcome::Refused(refusal.clone());
        }
        self.unacknowledged -= usize::from(oldest.packet_id.is_some());
        self.bytes -= oldest.size;
        if self.queue.is_empty() && self.queue.capacity() > KEPT_CAPACITY {
            self.shrink();
        }
        Some(oldest)
    }

    pub(super) fn shrink(&mut self) {
        self.queue.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use roost_model::ErrorCode;

    use super::*;

    #[tokio::test]
    async fn the_publishes_of_a_batch_share_the_outcome_of_the_first() {
        let refusal = Refusal::new(ErrorCode::ServiceUnavailable, "refused");
        let mut publishes = Publishes::new();
        for stored in [Ok(()), Err(refusal), Ok(())] {
            publishes.push(None, 1, 1, Outcome::Queued(ready(stored), 1));
            publishes.push(None, 1, 1, Outcome::Joined(1));
            publishes.push(None, 1, 1, Outcome::Joined(1));
        }
        for is_stored in [[true; 3], [false; 3], [true; 3]].concat() {
            let stored = publishes.oldest().await;
            assert_eq!(stored.is_ok(), is_stored);
            publishes.pop(&stored).unwrap();
        }
        assert_eq!((publishes.len(), publishes.bytes), (0, 0));
    }
}
