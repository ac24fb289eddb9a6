//! Ids of sessions, links and deliveries within a connection.

use crate::codec::SequenceNo;

/// A session id. It differs between sessions that reuse a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId {
    pub(super) channel: u16,
    pub(super) serial: u32,
}

#[cfg(test)]
impl SessionId {
    /// A session on this channel.
    pub(crate) fn for_test(channel: u16) -> SessionId {
        SessionId { channel, serial: 1 }
    }
}

/// A link id. It differs between links that reuse a handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId {
    pub(super) channel: u16,
    pub(super) handle: u32,
    pub(super) serial: u32,
}

#[cfg(test)]
impl LinkId {
    /// A link with this handle.
    pub(crate) fn for_test(handle: u32) -> LinkId {
        LinkId {
            channel: 0,
            handle,
            serial: 1,
        }
    }
}

/// A delivery id, scoped to a session and direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeliveryId(pub(super) SequenceNo);
