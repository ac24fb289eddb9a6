//! The content of a log entry.

use bytes::Bytes;
use roost_model::file::FileContent;
use roost_model::{CodecError, Level, Timestamp, codec};

use super::Operation;
use crate::hub_events::HubEvents;
use crate::op::{AppendEvents, FileOperation};

/// One entry's operations, and the moment at which the leader proposed them.
#[derive(Debug, Clone, PartialEq, bincode::Encode, bincode::Decode)]
pub struct OperationBatch {
    /// The only source of time during apply.
    pub at: Timestamp,
    /// Applied in this order, all in one write.
    pub operations: Vec<Operation>,
    /// The events that the hub emits for these operations; `None` emits none.
    pub hub: Option<HubEvents>,
}

impl OperationBatch {
    /// Encodes the batch with `level` as its version. All replicas apply it by that level's rules, whatever release
    /// they run.
    pub fn encode_at(&self, level: Level) -> Bytes {
        let capacity = self.operations.iter().map(|operation| match operation {
            Operation::AppendEvents(_) => operation.size_hint(),
            _ => 0,
        });
        codec::encode_with_capacity(level.0, self, capacity.sum()).into()
    }

    /// Decodes a log entry.
    ///
    /// # Errors
    /// Fails on a newer version, truncation or trailing bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        Self::decode_up_to(Level::NEWEST, bytes)
    }

    /// Like [`Self::decode`], but refuses levels above `newest`, as an older release would.
    pub(crate) fn decode_up_to(newest: Level, bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode(newest.0, bytes).map(|(_, batch)| batch)
    }

    /// Like [`Self::decode_up_to`], but an entry that holds only telemetry shares its records with `bytes`.
    pub(crate) fn decode_shared(newest: Level, bytes: &Bytes) -> Result<Self, CodecError> {
        Self::decode_telemetry(newest, bytes).map_or_else(|| Self::decode_up_to(newest, bytes), Ok)
    }

    /// Returns the file contents that the operations commit, including those of refused commits.
    pub(crate) fn committed_files(&self) -> impl Iterator<Item = FileContent> {
        self.operations.iter().filter_map(|operation| {
            if let Operation::FileOperation(op) = operation
                && let FileOperation::Commit(commit) = &**op
            {
                Some(commit.content)
            } else {
                None
            }
        })
    }

    fn decode_telemetry(newest: Level, bytes: &Bytes) -> Option<Self> {
        /// The tag of [`AppendEvents`].
        const APPEND_EVENTS: u8 = 5;
        /// The encoding of a `hub` that is `None`.
        const NO_HUB: &[u8] = &[0];
        let ((at, operations, tag, count, length), rest) =
            codec::decode_prefix::<(Timestamp, u64, u8, u32, usize)>(newest.0, bytes)?;
        let (records, hub) = rest.split_at_checked(length)?;
        (operations == 1 && tag == APPEND_EVENTS && hub == NO_HUB).then(|| {
            let records = bytes.slice_ref(records);
            Self {
                at,
                operations: vec![AppendEvents { count, records }.into()],
                hub: None,
            }
        })
    }
}
