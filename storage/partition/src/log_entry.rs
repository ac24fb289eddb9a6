//! A committed log entry in the form in which it leaves the cluster.

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bytes::Bytes;
use roost_model::Timestamp;

use crate::position::{Payload, Position};

/// A committed entry.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogEntry {
    pub position: Position,
    /// When the leader proposed the entry, if it has commands.
    pub at: Option<Timestamp>,
    /// An encoded [`Envelope`](crate::Envelope). Empty for an entry that begins a term or changes the membership.
    pub command: Bytes,
}

impl LogEntry {
    pub fn new(position: Position, at: Option<Timestamp>, command: Bytes) -> Self {
        Self {
            position,
            at,
            command,
        }
    }

    /// Converts the entry for [`Partition::apply`](crate::Partition::apply).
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
