//! Committed log entries in the form in which continuous backups receive and store them.

use bytes::Bytes;
use roost_model::file::FileContent;
use roost_model::{CodecError, Timestamp, codec};

use crate::log_entry::LogEntry;
use crate::operation::{Operation, OperationBatch};
use crate::position::Position;

const VERSION: u8 = 1;

/// Consecutive entries of one partition's log.
#[derive(Debug, Clone, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct LogPage {
    pub entries: Vec<LogEntry>,
    /// The file contents that the entries commit, including those of refused commits.
    pub files: Vec<FileContent>,
    /// Every write acknowledged before this time is in this page or an earlier one. `None` if more entries are ready.
    pub replicated_at: Option<Timestamp>,
    /// A counter that increases whenever the hub's record in the meta group may have changed.
    pub revision: u64,
}

impl LogPage {
    /// Appends an entry, and lists the files that it commits.
    ///
    /// # Errors
    /// Fails if `command` is neither empty nor a batch of operations.
    pub fn push(&mut self, position: Position, command: Bytes) -> Result<(), CodecError> {
        let mut at = None;
        if !command.is_empty() {
            let batch = OperationBatch::decode(&command)?;
            at = Some(batch.at);
            self.files.extend(batch.committed_files());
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
    /// Returns whether the entry changes nothing but the slots that track continuous backups.
    pub fn is_bookkeeping(&self) -> bool {
        let is_slot_change = |operation: &Operation| matches!(operation, Operation::ChangeSlot(_));
        self.command.is_empty()
            || OperationBatch::decode(&self.command)
                .is_ok_and(|batch| batch.operations.iter().all(is_slot_change))
    }
}
