//! A committed log entry in the form in which it leaves the cluster.

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bytes::Bytes;
use roost_model::{Level, Timestamp, codec};
use serde::{Deserialize, Serialize};

use crate::digest::Digest;
use crate::position::{Payload, Position};
use crate::rules::ApplyRules;

/// A committed entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogEntry {
    pub position: Position,
    /// When the leader proposed the entry, if it has operations.
    pub at: Option<Timestamp>,
    /// An encoded [`OperationBatch`](crate::operation::OperationBatch). Empty for an entry that begins a term or
    /// changes the membership.
    pub command: Bytes,
}

/// Identifies an entry by its content. Indexes and terms repeat after a data folder is rolled back, but each batch
/// has the time of its proposal. Two logs with the same digest therefore have the same history up to that entry.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode, Serialize, Deserialize,
)]
pub struct EntryDigest {
    pub index: u64,
    /// The XXH64 of the encoded batch.
    pub hash: u64,
}

impl LogEntry {
    pub fn new(position: Position, at: Option<Timestamp>, command: Bytes) -> Self {
        Self {
            position,
            at,
            command,
        }
    }

    /// Returns `None` for an entry without operations, or of a level without digests.
    pub fn digest(&self) -> Option<EntryDigest> {
        let level = Level(codec::version(&self.command)?);
        ApplyRules::at(level).has_digest.then(|| EntryDigest {
            index: self.position.index,
            hash: Digest::of(&self.command),
        })
    }

    /// Converts the entry for [`Partition::apply_entries`](crate::Partition::apply_entries).
    pub fn into_payload(self) -> (Position, Payload) {
        if self.command.is_empty() {
            (self.position, Payload::Blank)
        } else {
            (self.position, Payload::Command(self.command))
        }
    }
}

impl bincode::Encode for LogEntry {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        bincode::Encode::encode(&(self.position, self.at, &self.command[..]), encoder)
    }
}

impl<C> bincode::Decode<C> for LogEntry {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (position, at, command): (Position, Option<Timestamp>, Vec<u8>) =
            bincode::Decode::decode(decoder)?;
        Ok(Self::new(position, at, command.into()))
    }
}

bincode::impl_borrow_decode!(LogEntry);
