//! The receiver's side of the QoS 2 handshake: the client's publishes between PUBLISH and PUBCOMP. This module does no
//! I/O and reads no clock.
//!
//! ```text
//!  PUBLISH ─► store the event and its receipt ─► PUBREC ─► PUBREL ─► delete the receipt ─► PUBCOMP
//! ```
//!
//! Only a kept session has receipts. The caller waits until a publish is stored or refused before it passes on another
//! packet with the same identifier, so a receipt is never deleted before it is written.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU16;

use roost_model::plain::PublishDigest;

use crate::kept::ReceiptRow;

/// Maximum number of receipts that are deleted together.
const DELETE_BATCH: usize = 1024;
/// The number of waiting removals at which new publishes are refused. Only a client that reuses identifiers before
/// their PUBCOMP can reach it.
const MAX_REMOVALS: usize = 1 << 16;

#[derive(Debug, Default)]
pub(super) struct Unreleased {
    publishes: BTreeMap<NonZeroU16, Accepted>,
    removals: VecDeque<Removal>,
    /// The number of leading `removals` whose receipts have been deleted.
    deleted: usize,
    /// Receipts with a lower connection epoch are from before a forced failover.
    pub(super) fork_epoch: u64,
}

#[derive(Debug)]
struct Accepted {
    /// `None` if the stored receipt has none.
    digest: Option<PublishDigest>,
    receipt: Option<ReceiptRow>,
    is_released: bool,
}

/// The end of a publish that was released, replaced or refused.
#[derive(Debug)]
struct Removal {
    id: NonZeroU16,
    receipt: Option<ReceiptRow>,
    /// Whether a PUBCOMP follows the deletion.
    completes: bool,
}

/// What a PUBLISH is, given the unreleased one with its identifier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Arrival {
    New,
    Duplicate,
    /// A duplicate by its DUP flag, although its topic or payload differs.
    ChangedDuplicate,
}

impl Unreleased {
    pub(super) fn contains(&self, id: NonZeroU16) -> bool {
        self.publishes.contains_key(&id)
    }

    pub(super) fn is_full(&self) -> bool {
        self.removals.len() >= MAX_REMOVALS
    }

    /// Classifies a PUBLISH. Another message without DUP is new, because its client has lost its state, for example by
    /// a restart. So is the same message without DUP after a forced failover, which may have lost the PUBREL.
    pub(super) fn classify(&self, id: NonZeroU16, digest: PublishDigest, has_dup: bool) -> Arrival {
        let predates_fork = |receipt: ReceiptRow| receipt.epoch < self.fork_epoch;
        match self.publishes.get(&id) {
            Some(known) if !has_dup && known.receipt.is_some_and(predates_fork) => Arrival::New,
            Some(known) if known.digest.is_none_or(|known| known == digest) => Arrival::Duplicate,
            Some(_) if has_dup => Arrival::ChangedDuplicate,
            _ => Arrival::New,
        }
    }

    /// Records a new publish, in place of an earlier one with its identifier.
    pub(super) fn accept(
        &mut self,
        id: NonZeroU16,
        digest: Option<PublishDigest>,
        receipt: Option<ReceiptRow>,
    ) {
        self.forget(id);
        let accepted = Accepted {
            digest,
            receipt,
            is_released: false,
        };
        self.publishes.insert(id, accepted);
    }

    /// Records a stored receipt, unless it is known. Of several with one identifier, the last to be written counts.
    pub(super) fn restore(&mut self, receipt: ReceiptRow, digest: Option<PublishDigest>) {
        let id = receipt.packet_id;
        let known = self.publishes.get(&id).map(|known| known.receipt);
        let is_same = |other: Option<ReceiptRow>| other == Some(receipt);
        if is_same(known.flatten()) || self.removals.iter().any(|other| is_same(other.receipt)) {
            return;
        }
        // A publish without a receipt belongs to this connection, so it is the later one.
        if known.is_none_or(|known| known.is_some_and(|known| known.precedes(&receipt))) {
            self.accept(id, digest, Some(receipt));
        } else {
            self.push_removal(id, Some(receipt), false);
        }
    }

    /// Frees an identifier without a PUBCOMP, unless the client has released it.
    pub(super) fn forget(&mut self, id: NonZeroU16) {
        let Some(known) = self.publishes.get(&id).filter(|known| !known.is_released) else {
            return;
        };
        let receipt = known.receipt;
        self.publishes.remove(&id);
        if receipt.is_some() {
            self.push_removal(id, receipt, false);
        }
    }

    /// Handles a PUBREL. Returns `false` if the identifier is unknown, in which case no PUBCOMP follows.
    pub(super) fn release(&mut self, id: NonZeroU16) -> bool {
        let (receipt, is_released) = match self.publishes.get_mut(&id) {
            Some(known) => (
                known.receipt,
                std::mem::replace(&mut known.is_released, true),
            ),
            // The identifier is not free while a forgotten publish has its receipt.
            None => match self.removals.iter().rfind(|removal| removal.id == id) {
                Some(last) => (None, last.completes),
                None => return false,
            },
        };
        if !is_released {
            self.push_removal(id, receipt, true);
        }
        true
    }

    /// Returns the next receipts to delete, and the count to pass to [`Self::on_deleted`] afterwards. Only one deletion
    /// may run at a time.
    pub(super) fn next_deletion(&self) -> Option<(Vec<ReceiptRow>, usize)> {
        let batch = self.removals.range(self.deleted..).take(DELETE_BATCH);
        let count = batch.len();
        (count > 0).then(|| (batch.filter_map(|removal| removal.receipt).collect(), count))
    }

    pub(super) fn on_deleted(&mut self, count: usize) {
        self.deleted += count;
    }

    /// Returns the next PUBCOMP, if its receipt and all earlier ones have been deleted.
    pub(super) fn pop_completed(&mut self) -> Option<NonZeroU16> {
        loop {
            self.deleted = self.deleted.checked_sub(1)?;
            let removal = self.removals.pop_front()?;
            if !removal.completes {
                continue;
            }
            // The identifier may belong to a later publish by now.
            let known = self.publishes.get(&removal.id);
            if known.is_some_and(|known| known.is_released && known.receipt == removal.receipt) {
                self.publishes.remove(&removal.id);
            }
            return Some(removal.id);
        }
    }

    fn push_removal(&mut self, id: NonZeroU16, receipt: Option<ReceiptRow>, completes: bool) {
        if receipt.is_none() && self.deleted == self.removals.len() {
            self.deleted += 1;
        }
        self.removals.push_back(Removal {
            id,
            receipt,
            completes,
        });
    }
}
