//! The sending end of a link.

use std::collections::VecDeque;

use super::outgoing::{Outgoing, Waiting};
use crate::codec::performative::Flow;
use crate::codec::{SenderSettleMode, SequenceNo};
use crate::limits;

/// The `max-message-size` that the Event Hubs SDK for Python announces but does not enforce. Applications cannot change
/// it, so honouring it would stop their readers permanently at the first larger event.
const UNENFORCED_MESSAGE_SIZE: u64 = 1 << 20;

/// Credit that the client has given, and deliveries that are waiting for the session window to open.
#[derive(Debug)]
pub(in crate::engine) struct Sending {
    delivery_count: SequenceNo,
    credit: u32,
    drain: Drain,
    settle_mode: SenderSettleMode,
    /// The client's size limit in bytes, if any.
    max_message_size: Option<u64>,
    pub(in crate::engine) waiting: VecDeque<Waiting>,
    /// The number of written or queued deliveries that the client has yet to settle.
    unsettled: usize,
    max_unsettled: usize,
    /// Whether deliveries are sent without tracking their outcomes.
    pub(in crate::engine) ignores_outcomes: bool,
    /// Whether the host has been notified that it can send.
    host_notified: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Drain {
    No,
    /// The client requested a drain.
    Requested,
    /// The host has nothing more to send. Queued deliveries are written first.
    Done,
    /// The credit was returned. Our flows keep the drain flag until the client clears it.
    Finished,
}

impl Sending {
    pub(super) fn new(
        settle_mode: SenderSettleMode,
        max_message_size: Option<u64>,
        max_unsettled: usize,
    ) -> Sending {
        Sending {
            delivery_count: SequenceNo(0),
            credit: 0,
            drain: Drain::No,
            settle_mode,
            max_message_size: max_message_size
                .filter(|size| ![0, UNENFORCED_MESSAGE_SIZE].contains(size)),
            waiting: VecDeque::new(),
            unsettled: 0,
            max_unsettled,
            ignores_outcomes: false,
            host_notified: false,
        }
    }

    pub(super) fn delivery_count(&self) -> SequenceNo {
        self.delivery_count
    }

    /// Returns the number of deliveries that the host can send now.
    pub(in crate::engine) fn available(&self) -> u32 {
        let queued = self
            .waiting
            .iter()
            .filter(|delivery| !delivery.started)
            .count();
        let credit = (self.credit as usize).saturating_sub(queued);
        let unsettled_room = self.max_unsettled.saturating_sub(self.unsettled);
        let room = limits::MAX_WAITING.saturating_sub(self.waiting.len());
        let available = credit.min(unsettled_room);
        // A delivery that is written at once needs no room in the queue.
        let available = if room == 0 { 0 } else { available };
        u32::try_from(available).unwrap_or(u32::MAX)
    }

    /// Returns the number of deliveries that can be sent, if it has risen from zero since the last call.
    pub(in crate::engine) fn newly_available(&mut self) -> Option<u32> {
        let available = self.available();
        let was_notified = std::mem::replace(&mut self.host_notified, available > 0);
        (available > 0 && !was_notified).then_some(available)
    }

    /// Returns whether the client accepts a message of this size.
    pub(in crate::engine) fn accepts_size(&self, size: usize) -> bool {
        self.max_message_size
            .is_none_or(|max_size| size as u64 <= max_size)
    }

    /// Queues a delivery.
    pub(in crate::engine) fn push(&mut self, outgoing: Outgoing, tag: [u8; 16]) {
        let settled = match self.settle_mode {
            SenderSettleMode::Settled => true,
            SenderSettleMode::Unsettled => false,
            SenderSettleMode::Mixed => outgoing.settled,
        };
        let tracked = !settled && !self.ignores_outcomes;
        self.unsettled += usize::from(tracked);
        self.waiting
            .push_back(Waiting::new(outgoing, tag, settled, tracked));
    }

    /// Returns the next delivery to write. A new one is assigned `id` and consumes one credit.
    pub(in crate::engine) fn next_delivery(&mut self, id: SequenceNo) -> Option<&mut Waiting> {
        let front = self.waiting.front_mut()?;
        if !front.started {
            self.credit = self.credit.checked_sub(1)?;
            self.delivery_count = self.delivery_count.plus(1);
            front.started = true;
            front.id = id;
        }
        Some(front)
    }

    /// Returns `true` if only the session window blocks the link. A link without credit leaves the write queue until a
    /// flow grants more.
    pub(in crate::engine) fn waits_for_window(&self) -> bool {
        self.waiting
            .front()
            .is_some_and(|front| front.started || self.credit > 0)
    }

    /// Records that a delivery was settled.
    pub(in crate::engine) fn settled(&mut self) {
        self.unsettled = self.unsettled.saturating_sub(1);
    }

    /// Applies the client's link credit [2.6.7]. Returns `true` if the host must be notified of a drain request.
    pub(in crate::engine) fn update(&mut self, flow: &Flow) -> bool {
        if let Some(credit) = flow.link_credit {
            // A missing count means that the client has not seen our attach yet. The count in that attach was zero.
            let peer_count = flow.delivery_count.unwrap_or_default();
            let in_flight = self.delivery_count.ahead_of(peer_count);
            self.credit = credit.saturating_sub(in_flight);
        }
        self.drain = match (flow.drain, self.drain) {
            (false, _) => Drain::No,
            (true, in_progress @ (Drain::Requested | Drain::Done)) => in_progress,
            // Without credit the host could send nothing, so it is not notified.
            (true, _) if self.credit == 0 => Drain::Done,
            (true, _) => {
                self.drain = Drain::Requested;
                return true;
            }
        };
        false
    }

    pub(in crate::engine) fn is_drain_requested(&self) -> bool {
        self.drain == Drain::Requested
    }

    /// Records that the host has nothing more to send for the current drain.
    pub(in crate::engine) fn drained(&mut self) {
        if self.drain == Drain::Requested {
            self.drain = Drain::Done;
        }
    }

    /// Completes a drain once the queue is empty. Returns `true` if a flow must be sent.
    pub(in crate::engine) fn finish_drain(&mut self) -> bool {
        if self.drain != Drain::Done || !self.waiting.is_empty() {
            return false;
        }
        self.delivery_count = self.delivery_count.plus(self.credit);
        self.credit = 0;
        self.host_notified = false;
        self.drain = Drain::Finished;
        true
    }

    pub(super) fn fill_flow(&self, flow: &mut Flow) {
        flow.delivery_count = Some(self.delivery_count);
        flow.link_credit = Some(self.credit);
        flow.available = Some(u32::try_from(self.waiting.len()).unwrap_or(u32::MAX));
        flow.drain = self.drain != Drain::No;
    }
}
