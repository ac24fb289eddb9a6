//! The results that applying commands returns to their proposer.

use roost_model::{ETag, Generation, IdentityRecord};

use crate::op::{
    Appended, Attached, Deleted, Detached, FileOutcome, IndexStep, JobOutcome, QueueOutcome,
    Renewed, Subscribed, Trimmed, TwinUpdated, Updated,
};
use crate::rejection::Rejection;
use crate::table::checkpoint::Checkpoint;

/// The outcomes of one entry's commands, in order. None for an entry without commands; the one
/// outcome [`Outcome::Skipped`] for an entry that was applied before.
pub type Answer = Vec<Outcome>;

/// The result of a command.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    /// Of `CreateIdentity`, and of a `PutIdentity` of a new identity.
    Created(Box<IdentityRecord>),
    /// Of `UpdateIdentity`, `RegenerateKeys`, and of a `PutIdentity` of an existing identity.
    Updated(Box<Updated>),
    /// Of `DeleteIdentity`.
    Deleted(Box<Deleted>),
    /// Of `Attach`.
    Attached(Attached),
    /// Of `Detach`.
    Detached(Detached),
    /// Of `AppendEvents`.
    Appended(Appended),
    /// Of `SetCheckpoint`.
    Checkpointed(Checkpoint),
    /// Of `DeleteCheckpoint`: there is none any more.
    CheckpointDeleted,
    /// Of `TrimEvents`.
    Trimmed(Trimmed),
    /// Of `Subscribe`.
    Subscribed(Subscribed),
    /// Of `UpdateTwin`.
    TwinUpdated(Box<TwinUpdated>),
    /// Of `ReportTwin`: `$version` of the reported properties.
    TwinReported(u64),
    /// Of `Queue`.
    Queue(QueueOutcome),
    /// Of `BuildIndex`.
    IndexStep(IndexStep),
    /// Of `Renew`.
    Renewed(Renewed),
    /// Of `SaveLane`, `SaveLaneDeadLetters` and `DeleteLane`.
    LaneSaved,
    /// Of `FileCommand`.
    File(FileOutcome),
    /// Of `JobCommand`.
    Job(JobOutcome),
    /// Of `AnnounceStream`.
    Announced,
    /// Of `Connect`, with the generation of the attached identity.
    Connected(Attached, Generation),
    /// Of `EntryCommand`.
    EntriesWritten(ETag),
    /// The command was refused and changed nothing.
    Rejected(Rejection),
    /// The entry had been applied before.
    Skipped,
}
