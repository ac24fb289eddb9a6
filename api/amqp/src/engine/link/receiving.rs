//! The receiving end of a link.

use bytes::{Bytes, BytesMut};

use crate::codec::SequenceNo;
use crate::codec::performative::{Flow, Transfer};

/// The client's credit and its partial delivery, if any.
#[derive(Debug)]
pub(in crate::engine) struct Receiving {
    /// The client's delivery count, which advances with each credit that it uses.
    delivery_count: SequenceNo,
    credit: u32,
    draining: bool,
    /// The size in bytes above which a delivery ends the link.
    pub(in crate::engine) max_message_size: u64,
    pub(in crate::engine) partial: Option<Box<Partial>>,
}

/// A partially received delivery.
#[derive(Debug)]
pub(in crate::engine) struct Partial {
    pub(in crate::engine) delivery_id: SequenceNo,
    pub(in crate::engine) tag: Bytes,
    pub(in crate::engine) message_format: u32,
    pub(in crate::engine) settled: bool,
    /// The bytes received so far. They are copied, because a slice would keep the whole read buffer alive.
    pub(in crate::engine) payload: BytesMut,
}

impl Partial {
    /// Returns `true` if `transfer` continues this delivery: its id and tag match or are absent.
    pub(in crate::engine) fn is_continued_by(&self, transfer: &Transfer) -> bool {
        transfer.delivery_id.is_none_or(|id| id == self.delivery_id)
            && transfer
                .delivery_tag
                .as_ref()
                .is_none_or(|tag| *tag == self.tag)
    }
}

impl Receiving {
    pub(super) fn new(delivery_count: SequenceNo) -> Receiving {
        Receiving {
            delivery_count,
            credit: 0,
            draining: false,
            max_message_size: 0,
            partial: None,
        }
    }

    /// Consumes one credit. Returns `false` if there is none.
    pub(in crate::engine) fn use_credit(&mut self) -> bool {
        let Some(credit) = self.credit.checked_sub(1) else {
            return false;
        };
        self.credit = credit;
        self.delivery_count = self.delivery_count.plus(1);
        true
    }

    /// Raises the credit to `credit` deliveries. It never falls: the client may be using it already.
    pub(in crate::engine) fn grant(&mut self, credit: u32) {
        self.credit = self.credit.max(credit);
        self.draining = false;
    }

    /// Starts a drain. Returns `false` if there is no credit to drain.
    pub(in crate::engine) fn drain(&mut self) -> bool {
        self.draining = self.credit > 0;
        self.draining
    }

    /// Applies the client's delivery count. Returns `true` if this completes a drain.
    pub(in crate::engine) fn update(&mut self, flow: &Flow) -> bool {
        if let Some(count) = flow.delivery_count {
            // A sender can return credit but cannot create it.
            let returned = count.ahead_of(self.delivery_count).min(self.credit);
            self.credit -= returned;
            self.delivery_count = self.delivery_count.plus(returned);
        }
        self.credit == 0 && std::mem::take(&mut self.draining)
    }

    pub(in crate::engine) fn credit(&self) -> u32 {
        self.credit
    }

    pub(super) fn fill_flow(&self, flow: &mut Flow) {
        flow.delivery_count = Some(self.delivery_count);
        flow.link_credit = Some(self.credit);
        flow.drain = self.draining;
    }

    pub(super) fn partial_bytes(&self) -> usize {
        self.partial
            .as_ref()
            .map_or(0, |partial| partial.payload.len())
    }
}
