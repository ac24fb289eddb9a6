//! openraft's snapshot data: a view to send, or a stream that was received.

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_partition::HeldEvents;

use super::machine::{Export, Import};
use crate::net::message_kinds;
use crate::net::peer_call::PeerCall;

/// Asks which events of a group a snapshot can leave out. `None` stands for none of them.
#[derive(Debug, Encode, Decode)]
pub(crate) struct HeldEventsRequest(pub(crate) u32);

impl PeerCall for HeldEventsRequest {
    const KIND: u8 = message_kinds::HELD_EVENTS;
    const TIMEOUT: Duration = Duration::from_secs(30);
    type Response = Option<HeldEvents>;
}

/// The data of a snapshot; never the whole of it in memory.
#[derive(Debug)]
pub(crate) enum SnapshotData {
    /// Read from a consistent view while it is sent.
    Outgoing(Export),
    /// Staged on disk, ready to be adopted.
    Received(Import),
    /// Only in the local tables, which are flushed up to the snapshot.
    Flushed,
}
