//! Requests for reading the event stream and managing checkpoints.

use std::sync::Arc;

use bincode::{Decode, Encode};
use roost_model::plain::EventSelection;
use roost_model::{ErrorCode, PartitionId, SequenceNumber, Timestamp};
use roost_partition::EventBounds;

use super::error::HubError;

/// Reads the bounds of a partition's stream.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadPartitionInfo;

/// Reads the ranges of a partition's sequence numbers that have never been events.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadGaps;

/// Reads a consumer group's checkpoint.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadCheckpoint {
    pub(crate) group: String,
}

/// Stores a consumer group's checkpoint.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct WriteCheckpoint {
    pub(crate) group: String,
    pub(crate) sequence: SequenceNumber,
}

/// Deletes a consumer group's checkpoint.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct RemoveCheckpoint {
    pub(crate) group: String,
}

/// Reads events at any replica.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadEvents {
    pub(crate) partition: PartitionId,
    pub(crate) range: EventRange,
}

/// Like [`ReadEvents`], but the replica may skip events.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct SelectEvents {
    pub(crate) read: ReadEvents,
    pub(crate) selected: Selected,
}

/// Allows a replica to skip the events before `end` that are not in `selection`.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct Selected {
    pub(crate) selection: Arc<EventSelection>,
    pub(crate) end: SequenceNumber,
}

/// A replica's response to a reader on another node.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct EncodedPage {
    /// Stored batches, of which the first is cut to the reader's position.
    pub(crate) batches: Vec<Vec<u8>>,
    pub(crate) next: SequenceNumber,
    pub(crate) info: PartitionInfo,
}

/// The events that a reader asks a replica for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct EventRange {
    /// The start position. It is never [`ReadFrom::Latest`], which only a leader can resolve.
    pub(crate) from: ReadFrom,
    pub(crate) max_events: u32,
    /// How long to wait for the first event when there is none.
    pub(crate) wait_ms: u32,
    /// A replica answers only once it has applied all events before this one.
    pub(crate) applied: SequenceNumber,
    /// Whether a replica that has no contact with a leader may serve the read.
    pub(crate) lenient: bool,
}

/// Bounds of one partition of the event stream.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct PartitionInfo {
    /// The oldest event that is kept.
    pub begin_sequence: SequenceNumber,
    /// The sequence number of the next event.
    pub next_sequence: SequenceNumber,
    /// When the last event was stored; none if there never was one.
    pub last_enqueued_at: Option<Timestamp>,
}

/// The position at which reading starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum ReadFrom {
    /// The oldest event that is kept.
    Earliest,
    /// Only events that are stored from now on.
    Latest,
    /// This event and all later ones.
    Sequence(SequenceNumber),
    /// The events after this one.
    After(SequenceNumber),
    /// The events that were stored after this time.
    EnqueuedAfter(Timestamp),
}

/// How far a consumer group has read a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Checkpoint {
    /// The sequence number of the last processed event.
    pub sequence: SequenceNumber,
    /// When the checkpoint was stored.
    pub updated_at: Timestamp,
}

impl PartitionInfo {
    /// Whether no event is kept.
    pub fn is_empty(&self) -> bool {
        self.begin_sequence == self.next_sequence
    }
}

impl From<EventBounds> for PartitionInfo {
    fn from(bounds: EventBounds) -> PartitionInfo {
        let last = bounds.last_enqueued_at;
        PartitionInfo {
            begin_sequence: bounds.begin,
            next_sequence: bounds.next,
            last_enqueued_at: (!last.is_never()).then_some(last),
        }
    }
}

impl ReadFrom {
    /// Resolves the position to a sequence number in a stream with these bounds.
    ///
    /// # Errors
    /// For `EnqueuedAfter`, the first matching millisecond, which the caller must look up in the tables.
    pub(crate) fn resolve(self, bounds: &PartitionInfo) -> Result<SequenceNumber, Timestamp> {
        let begin = bounds.begin_sequence;
        match self {
            ReadFrom::Earliest => Ok(begin),
            ReadFrom::Latest => Ok(bounds.next_sequence),
            ReadFrom::Sequence(sequence) => Ok(sequence.max(begin)),
            ReadFrom::After(sequence) => Ok(sequence.next().max(begin)),
            ReadFrom::EnqueuedAfter(at) => Err(Timestamp(at.0.saturating_add(1))),
        }
    }

    /// Refuses a position past the end of the stream. `bounds` must come from the leader, because a follower may lag.
    /// The next event to be stored is a valid position, and so is one that retention has dropped.
    ///
    /// # Errors
    /// 400004 with the last offset.
    pub(crate) fn check(
        self,
        partition: PartitionId,
        bounds: &PartitionInfo,
    ) -> Result<(), HubError> {
        let end = bounds.next_sequence;
        let missing = match self {
            ReadFrom::Sequence(sequence) if sequence > end => sequence,
            ReadFrom::After(sequence) if sequence >= end => sequence,
            _ => return Ok(()),
        };
        let last = match end.get().checked_sub(1) {
            Some(last) => format!("whose last offset is {last}"),
            None => "which has never had any events".to_owned(),
        };
        let reason = format!(
            "there is no event {missing} in partition {partition}, {last}: begin at the earliest event if the \
             offset came from a different or deleted hub"
        );
        Err(HubError::new(ErrorCode::ArgumentInvalid, reason))
    }
}

impl From<roost_partition::Checkpoint> for Checkpoint {
    fn from(stored: roost_partition::Checkpoint) -> Checkpoint {
        Checkpoint {
            sequence: stored.sequence,
            updated_at: stored.updated_at,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(from: ReadFrom, begin: u64, end: u64) -> Option<String> {
        let bounds = PartitionInfo {
            begin_sequence: SequenceNumber(begin),
            next_sequence: SequenceNumber(end),
            last_enqueued_at: None,
        };
        let refused = from.check(PartitionId(3), &bounds).err()?;
        assert_eq!(refused.code(), ErrorCode::ArgumentInvalid);
        Some(refused.to_string())
    }

    #[test]
    fn start_positions_up_to_the_next_sequence_number_are_accepted() {
        let at = |number| ReadFrom::Sequence(SequenceNumber(number));
        let after = |number| ReadFrom::After(SequenceNumber(number));
        let dropped = [at(0), after(0), at(4), after(4)];
        let kept = [at(5), after(5), at(9), after(8)];
        let end = [at(10), after(9)];
        for from in [dropped.as_slice(), &kept, &end].concat() {
            assert_eq!(refusal(from, 5, 10), None, "{from:?}");
        }
        let open = [
            ReadFrom::Earliest,
            ReadFrom::Latest,
            ReadFrom::EnqueuedAfter(Timestamp(u64::MAX)),
            at(0),
        ];
        for from in open {
            assert_eq!(refusal(from, 0, 0), None, "{from:?}");
        }
    }

    #[test]
    fn a_position_past_the_end_is_refused_with_the_last_offset() {
        for from in [
            ReadFrom::Sequence(SequenceNumber(11)),
            ReadFrom::After(SequenceNumber(10)),
            ReadFrom::After(SequenceNumber(u64::MAX)),
        ] {
            let reason = refusal(from, 5, 10).unwrap();
            assert!(reason.contains("whose last offset is 9"), "{reason}");
        }
        let reason = refusal(ReadFrom::After(SequenceNumber(0)), 0, 0).unwrap();
        assert!(
            reason.contains("no event 0 in partition 3, which has never had any events"),
            "{reason}"
        );
    }
}
