//! The results that applying commands returns to their proposer.

use roost_model::{ETag, Generation, IdentityRecord};

use crate::op::{
    Appended, Attached, Deleted, Detached, FileOutcome, IndexStep, JobOutcome, QueueOutcome,
    Renewed, Subscribed, Trimmed, TwinUpdated, Updated,
};
use crate::rejection::Rejection;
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
