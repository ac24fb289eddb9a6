//! Dispatches a command to its operation, and wraps the result as an outcome.

use super::Command;
use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::op::{EntryOutcome, IdentityPut};
use crate::outcome::Outcome;

impl Command {
    /// Applies the command. A rejection is returned as an outcome, not an error.
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Outcome, PartitionError> {
        let outcome = match self {
            Self::CreateIdentity(op) => op
                .apply(context)
                .map(|record| Outcome::Created(Box::new(record))),
            Self::UpdateIdentity(op) => op
                .apply(context)
                .map(|updated| Outcome::Updated(Box::new(updated))),
            Self::DeleteIdentity(op) => op
                .apply(context)
                .map(|deleted| Outcome::Deleted(Box::new(deleted))),
            Self::Attach(op) => op.apply(context).map(Outcome::Attached),
            Self::Detach(op) => op.apply(context).map(Outcome::Detached),
            Self::AppendEvents(op) => op.apply(context).map(Outcome::Appended),
            Self::SetCheckpoint(op) => op.apply(context).map(Outcome::Checkpointed),
            Self::DeleteCheckpoint(op) => op.apply(context).map(|()| Outcome::CheckpointDeleted),
            Self::TrimEvents(op) => op.apply(context).map(Outcome::Trimmed),
            Self::Subscribe(op) => op.apply(context).map(Outcome::Subscribed),
            Self::UpdateTwin(op) => op
                .apply(context)
                .map(|updated| Outcome::TwinUpdated(Box::new(updated))),
            Self::ReportTwin(op) => op.apply(context).map(Outcome::TwinReported),
            Self::Queue(op) => op.apply(context).map(Outcome::Queue),
            Self::PutIdentity(op) => op.apply(context).map(put_outcome),
            Self::RegenerateKeys(op) => op
                .apply(context)
                .map(|updated| Outcome::Updated(Box::new(updated))),
            Self::Renew(op) => op.apply(context).map(Outcome::Renewed),
            Self::SaveLane(op) => op.apply(context).map(|()| Outcome::LaneSaved),
            Self::SaveLaneDeadLetters(op) => op.apply(context).map(|()| Outcome::LaneSaved),
            Self::DeleteLane(op) => op.apply(context).map(|()| Outcome::LaneSaved),
            Self::FileCommand(op) => op.apply(context).map(Outcome::File),
            Self::JobCommand(op) => op.apply(context).map(Outcome::Job),
            Self::AnnounceStream(op) => op.apply(context).map(|()| Outcome::Announced),
            Self::Connect(op) => op
                .apply(context)
                .map(|(attached, generation)| Outcome::Connected(attached, generation)),
            Self::SetLogin(op) => op
                .apply(context)
                .map(|updated| Outcome::Updated(Box::new(updated))),
            Self::EntryCommand(op) => op.apply(context).map(|outcome| match outcome {
                EntryOutcome::Written(etag) => Outcome::EntriesWritten(etag),
                EntryOutcome::Identity(put) => put_outcome(put),
            }),
            Self::BuildIndex(op) => op.apply(context).map(Outcome::IndexStep),
        };
        match outcome {
            Ok(outcome) => Ok(outcome),
            Err(Stop::Rejected(rejection)) => Ok(Outcome::Rejected(rejection)),
            Err(Stop::Failed(error)) => Err(error),
        }
    }
}

fn put_outcome(put: IdentityPut) -> Outcome {
    match put {
        IdentityPut::Created(record) => Outcome::Created(record),
        IdentityPut::Updated(updated) => Outcome::Updated(updated),
    }
}
