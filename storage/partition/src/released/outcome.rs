//! The released form of [`OperationResult`].

use roost_model::queue::Fate;
use roost_model::{ETag, FeedbackBatch, Generation, IdentityRecord, LockToken};

use crate::op::{
    Appended, Attached, Deleted, Detached, Enqueued, FileOutcome, IdentityPut, IndexStep,
    JobOutcome, Locked, Purged, Renewed, Subscribed, Swept, Trimmed, TwinUpdated, Updated,
};
use crate::operation::{OperationResult, Output};
use crate::rejection::{OperationError, Rejection};
use crate::table::checkpoint::Checkpoint;

/// The outcomes of an entry's commands, in order. Empty if it has none; a single [`Outcome::Skipped`] if it was already
/// applied.
pub type Answer = Vec<Outcome>;

/// The result of a command.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    /// From `CreateIdentity`, or `PutIdentity` for a new identity.
    Created(Box<IdentityRecord>),
    /// From `UpdateIdentity`, `RegenerateKeys`, `SetLogin`, or `PutIdentity` for an existing identity.
    Updated(Box<Updated>),
    Deleted(Box<Deleted>),
    Attached(Attached),
    Detached(Detached),
    Appended(Appended),
    Checkpointed(Checkpoint),
    CheckpointDeleted,
    Trimmed(Trimmed),
    Subscribed(Subscribed),
    TwinUpdated(Box<TwinUpdated>),
    /// The new `$version` of the reported properties.
    TwinReported(u64),
    Queue(QueueOutcome),
    IndexStep(IndexStep),
    Renewed(Renewed),
    /// From `SaveLane`, `SaveLaneDeadLetters` or `DeleteLane`.
    LaneSaved,
    File(FileOutcome),
    Job(JobOutcome),
    /// From `AnnounceStream`.
    Announced,
    /// From `Connect`, with the generation of the attached identity.
    Connected(Attached, Generation),
    /// From `EntryCommand`.
    EntriesWritten(ETag),
    /// The command was refused and changed nothing.
    Rejected(Rejection),
    /// The entry had been applied before, or the partition accepts no writes because its site is not the primary.
    Skipped,
}

/// The result of a [`QueueCommand`](crate::QueueCommand).
#[derive(Debug, Clone, PartialEq)]
pub enum QueueOutcome {
    Enqueued(Enqueued),
    Locked(Locked),
    Settled(Fate),
    Swept(Swept),
    Purged(Purged),
    /// The number of dead letters deleted or resubmitted.
    DeadLetters(u32),
    /// The locked batch and its token, if one was available.
    FeedbackLocked(Option<(LockToken, Box<FeedbackBatch>)>),
    FeedbackSettled,
}

impl From<OperationResult> for Outcome {
    fn from(result: OperationResult) -> Self {
        let output = match result {
            Err(OperationError::Skipped) => return Self::Skipped,
            Err(error) => return Self::Rejected(error.to_rejection()),
            Ok(Output::ChangeSlot(Err(_))) => return Self::Rejected(Rejection::PreconditionFailed),
            Ok(output) => output,
        };
        match output {
            Output::CreateIdentity(it) => Self::Created(it),
            Output::UpdateIdentity(it) | Output::RegenerateKeys(it) | Output::SetLogin(it) => {
                Self::Updated(it)
            }
            Output::PutIdentity(put)
            | Output::RestoreIdentity(put)
            | Output::MergeIdentity(put) => match put {
                IdentityPut::Created(it) => Self::Created(it),
                IdentityPut::Updated(it) => Self::Updated(it),
            },
            Output::DeleteIdentity(it) => Self::Deleted(it),
            Output::Attach(it) => Self::Attached(it),
            Output::Connect((attached, generation)) => Self::Connected(attached, generation),
            Output::Detach(it) => Self::Detached(it),
            Output::Subscribe(it) => Self::Subscribed(it),
            Output::Renew(it) => Self::Renewed(it),
            Output::AppendEvents(it) => Self::Appended(it),
            Output::SetCheckpoint(it) => Self::Checkpointed(it),
            Output::DeleteCheckpoint(()) => Self::CheckpointDeleted,
            Output::TrimEvents(it) => Self::Trimmed(it),
            Output::AnnounceStream(()) => Self::Announced,
            Output::UpdateTwin(it) => Self::TwinUpdated(it),
            Output::ReportTwin(it) => Self::TwinReported(it),
            Output::BuildIndex(it) => Self::IndexStep(it),
            Output::EnqueueMessage(it) => Self::Queue(QueueOutcome::Enqueued(it)),
            Output::LockMessages(it) => Self::Queue(QueueOutcome::Locked(it)),
            Output::SettleMessage(it) => Self::Queue(QueueOutcome::Settled(it)),
            Output::SweepQueues(it) => Self::Queue(QueueOutcome::Swept(it)),
            Output::PurgeQueue(it) => Self::Queue(QueueOutcome::Purged(it)),
            Output::DeleteDeadLetters(it) | Output::ResubmitDeadLetter(it) => {
                Self::Queue(QueueOutcome::DeadLetters(it))
            }
            Output::LockFeedback(it) => Self::Queue(QueueOutcome::FeedbackLocked(it)),
            Output::SettleFeedback(()) => Self::Queue(QueueOutcome::FeedbackSettled),
            Output::SaveLane(()) | Output::DeleteLane(()) | Output::SaveLaneDeadLetters(()) => {
                Self::LaneSaved
            }
            Output::FileCommand(it) => Self::File(it),
            Output::JobCommand(it) => Self::Job(it),
            Output::CommitEntries(etag) => Self::EntriesWritten(etag),
            // Every other operation converts to an `EntryCommand`.
            _ => Self::EntriesWritten(ETag::default()),
        }
    }
}
