//! The packets of a connection that are being handled, either by ntex-mqtt (the framework) or directly by the
//! middleware.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::num::NonZeroU16;

/// Maximum number of messages handled directly at a time. The framework's limit on bytes does not count them.
const MAX_DIRECT: usize = 128;
/// Maximum size in bytes of a packet that is handled directly.
const MAX_DIRECT_BYTES: u32 = 1024;

#[derive(Debug, Default)]
pub(super) struct InProgress {
    forwarded: Cell<usize>,
    /// The packet ids of directly handled messages, oldest first; `None` for QoS 0.
    direct: RefCell<VecDeque<Option<NonZeroU16>>>,
}

/// A guard that counts a packet as forwarded to the framework.
pub(super) struct Forwarded<'a>(&'a InProgress);

/// A guard that counts a message as handled directly.
pub(super) struct Direct<'a> {
    packets: &'a InProgress,
    id: Option<NonZeroU16>,
}

impl InProgress {
    /// Returns whether a directly handled message uses this packet id.
    pub(super) fn is_direct(&self, id: Option<NonZeroU16>) -> bool {
        id.is_some() && self.direct.borrow().contains(&id)
    }

    pub(super) fn begin_forwarded(&self) -> Forwarded<'_> {
        self.forwarded.set(self.forwarded.get() + 1);
        Forwarded(self)
    }

    /// Returns `None` if the message exceeds a limit, or could overtake a packet that the framework holds.
    pub(super) fn begin_direct(&self, id: Option<NonZeroU16>, bytes: u32) -> Option<Direct<'_>> {
        let mut direct = self.direct.borrow_mut();
        if self.forwarded.get() > 0 || direct.len() >= MAX_DIRECT || bytes > MAX_DIRECT_BYTES {
            return None;
        }
        direct.push_back(id);
        Some(Direct { packets: self, id })
    }
}

impl Drop for Forwarded<'_> {
    fn drop(&mut self) {
        self.0.forwarded.set(self.0.forwarded.get() - 1);
    }
}

impl Drop for Direct<'_> {
    fn drop(&mut self) {
        let mut direct = self.packets.direct.borrow_mut();
        if let Some(index) = direct.iter().position(|id| *id == self.id) {
            direct.remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_does_not_overtake_a_forwarded_packet() {
        let packets = InProgress::default();
        let forwarded = packets.begin_forwarded();
        assert!(packets.begin_direct(None, 1).is_none());
        drop(forwarded);
        assert!(packets.begin_direct(None, 1).is_some());
    }

    #[test]
    fn direct_messages_are_bounded_and_hold_their_ids_until_they_end() {
        let packets = InProgress::default();
        assert!(packets.begin_direct(None, MAX_DIRECT_BYTES + 1).is_none());
        let begin = |id| packets.begin_direct(NonZeroU16::new(id), MAX_DIRECT_BYTES);
        let mut begun = Vec::from_iter((0..1000).map_while(begin));
        assert_eq!(begun.len(), MAX_DIRECT);
        drop(begun.remove(7));
        let is_used = [0, 6, 7].map(|id| packets.is_direct(NonZeroU16::new(id)));
        assert_eq!(is_used, [false, true, false]);
    }
}
