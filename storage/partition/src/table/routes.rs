//! The entries by which an event is routed as of its arrival. Stored from level 11.
//!
//! ```text
//! keyspace       key                                    value
//! Partition      "routes"                               RoutesHead
//! Routes         first event u64 BE                     Routes
//! PastTwin       identity key, 255, next event u64 BE   the twin that applied before that event
//! PastTwinIndex  next event u64 BE, identity key        the key suffix of that past twin
//! ```
//!
//! A past twin is stored only if the routes may see the change, so most hubs have none.

use bincode::{Decode, Encode};
use roost_model::kv::{Key, Keyspace};
use roost_model::routing::TwinUse;
use roost_model::{ETag, SequenceNumber};

use super::event;

/// No identity key has this byte.
const SEPARATOR: u8 = u8::MAX;

/// What writes need to know about the stored routes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct RoutesHead {
    /// The newest version of the hub's routing that the partition has seen.
    pub(crate) etag: ETag,
    /// The most that any stored routes read.
    pub(crate) twin_use: TwinUse,
}

impl RoutesHead {
    pub(crate) fn key() -> Key {
        Key::new(Keyspace::Partition, "routes")
    }
}

pub(crate) fn key(first: SequenceNumber) -> Key {
    Key::new(Keyspace::Routes, event::suffix(first))
}

pub(crate) fn past_twin_key(identity: &[u8], next: SequenceNumber) -> Key {
    let bytes = [identity, &[SEPARATOR], &event::suffix(next)].concat();
    Key::new(Keyspace::PastTwin, bytes)
}

pub(crate) fn index_key(next: SequenceNumber, identity: &[u8]) -> Key {
    Key::new(
        Keyspace::PastTwinIndex,
        [&event::suffix(next), identity].concat(),
    )
}

/// Returns the sequence number with which the key suffix of routes or of a past twin ends.
pub(crate) fn sequence_of(suffix: &[u8]) -> SequenceNumber {
    SequenceNumber(suffix.last_chunk().copied().map_or(0, u64::from_be_bytes))
}
