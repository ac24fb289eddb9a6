//! Committed log entries in the form in which continuous backups receive and store them.

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bytes::Bytes;
use roost_model::file::FileContent;
use roost_model::{CodecError, Timestamp, codec};

use crate::command::{Command, Envelope};
use crate::op::{EntryCommand, FileCommand};
use crate::position::{Payload, Position};

const VERSION: u8 = 1;

/// Consecutive entries of one partition's log.
#[derive(Debug, Clone, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
#[non_exhaustive]
pub struct LogPage {
    pub entries: Vec<LogEntry>,
    /// The file contents that the entries commit, including those of refused commits.
    pub files: Vec<FileContent>,
    /// Every write acknowledged before this time is in this page or an earlier one. `None` if more entries are ready.
    pub replicated_at: Option<Timestamp>,
    /// A counter that increases whenever the hub's record in the meta group may have changed.
    pub revision: u64,
}

/// A committed entry.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogEntry {
    pub position: Position,
    /// When the leader proposed the entry, if it has commands.
    pub at: Option<Timestamp>,
    /// An encoded [`Envelope`]. Empty for an entry that begins a term or changes the membership.
    pub command: Bytes,
}

impl LogPage {
    /// Appends an entry, and lists the files that it commits.
    ///
    /// # Errors
    /// Fails if `command` is neither empty nor an envelope.
    pub fn push(&mut self, position: Position, command: Bytes) -> Result<(), CodecError> {
        let mut at = None;
        if !command.is_empty() {
            let envelope = Envelope::decode(&command)?;
            at = Some(envelope.at);
            for operation in &envelope.commands {
                if let Command::FileCommand(file) = operation
                    && let FileCommand::Commit(commit) = &**file
                {
                    self.files.push(commit.content);
                }
            }
        }
        self.entries.push(LogEntry::new(position, at, command));
        Ok(())
    }

    pub fn encode(&self) -> Bytes {
        codec::encode(VERSION, self).into()
    }

    /// # Errors
    /// Fails on a newer version, truncation or trailing bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode(VERSION, bytes).map(|(_, page)| page)
    }
}

impl LogEntry {
    pub fn new(position: Position, at: Option<Timestamp>, command: Bytes) -> Self {
        Self {
            position,
            at,
            command,
        }
    }

    /// Returns whether the entry changes nothing but the slots that track continuous backups.
    pub fn is_bookkeeping(&self) -> bool {
        let is_slot_change = |command: &Command| match command {
            Command::EntryCommand(op) => matches!(**op, EntryCommand::ChangeSlot { .. }),
            _ => false,
        };
        self.command.is_empty()
            || Envelope::decode(&self.command)
                .is_ok_and(|envelope| envelope.commands.iter().all(is_slot_change))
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
