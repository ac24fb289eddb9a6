//! Typed proposals: each command has an associated outcome type. A proposal fails if the leader's term has ended.

use roost_model::queue::Fate;
use roost_model::{ETag, FeedbackBatch, Generation, IdentityRecord, LockToken};
use roost_partition::{
    AnnounceStream, Attach, BuildIndex, Command, Connect, CreateIdentity, DeleteCheckpoint,
    DeleteDeadLetters, DeleteIdentity, DeleteLane, Deleted, Detach, Detached, EnqueueMessage,
    Enqueued, EntryCommand, FileCommand, FileOutcome, IndexStep, JobCommand, JobOutcome,
    LockFeedback, LockMessages, Locked, Outcome, PurgeQueue, Purged, QueueOutcome, RegenerateKeys,
    Rejection, Renew, Renewed, ReportTwin, ResubmitDeadLetter, SaveLane, SaveLaneDeadLetters,
    SetCheckpoint, SetLogin, SettleFeedback, SettleMessage, Subscribe, Subscribed, SweepQueues,
    Swept, TrimEvents, Trimmed, TwinUpdated, UpdateIdentity, UpdateTwin, Updated,
};

use super::Leadership;
use crate::wire::error::Refused;

/// A command of the partition's log.
pub(super) trait Proposal: Into<Command> + Send + 'static {
    type Outcome: Send;

    /// Extracts this command's outcome, or returns `None` for any other variant.
    fn extract_outcome(outcome: Outcome) -> Option<Self::Outcome>;
}

/// The outcome of a committed command, or the rule by which `apply` rejected it.
pub(super) type Applied<P> = Result<<P as Proposal>::Outcome, Rejection>;

macro_rules! proposals {
    ($($command:ident -> $outcome:ty, $pattern:pat => $value:expr;)*) => {
        $(impl Proposal for $command {
            type Outcome = $outcome;

            fn extract_outcome(outcome: Outcome) -> Option<$outcome> {
                if let $pattern = outcome { Some($value) } else { None }
            }
        })*
    };
}

proposals! {
    CreateIdentity -> Box<IdentityRecord>, Outcome::Created(it) => it;
    UpdateIdentity -> Box<Updated>, Outcome::Updated(it) => it;
    RegenerateKeys -> Box<Updated>, Outcome::Updated(it) => it;
    DeleteIdentity -> Box<Deleted>, Outcome::Deleted(it) => it;
    Attach -> roost_partition::Attached, Outcome::Attached(it) => it;
    Connect -> (roost_partition::Attached, Generation), Outcome::Connected(it, generation) => (it, generation);
    SetLogin -> Box<Updated>, Outcome::Updated(it) => it;
    EntryCommand -> ETag, Outcome::EntriesWritten(it) => it;
    Detach -> Detached, Outcome::Detached(it) => it;
    Subscribe -> Subscribed, Outcome::Subscribed(it) => it;
    Renew -> Renewed, Outcome::Renewed(it) => it;
    SetCheckpoint -> roost_partition::Checkpoint, Outcome::Checkpointed(it) => it;
    DeleteCheckpoint -> (), Outcome::CheckpointDeleted => ();
    SaveLane -> (), Outcome::LaneSaved => ();
    SaveLaneDeadLetters -> (), Outcome::LaneSaved => ();
    DeleteLane -> (), Outcome::LaneSaved => ();
    FileCommand -> FileOutcome, Outcome::File(it) => it;
    JobCommand -> JobOutcome, Outcome::Job(it) => it;
    AnnounceStream -> (), Outcome::Announced => ();
    TrimEvents -> Trimmed, Outcome::Trimmed(it) => it;
    UpdateTwin -> Box<TwinUpdated>, Outcome::TwinUpdated(it) => it;
    ReportTwin -> u64, Outcome::TwinReported(it) => it;
    BuildIndex -> IndexStep, Outcome::IndexStep(it) => it;
    EnqueueMessage -> Enqueued, Outcome::Queue(QueueOutcome::Enqueued(it)) => it;
    LockMessages -> Locked, Outcome::Queue(QueueOutcome::Locked(it)) => it;
    SettleMessage -> Fate, Outcome::Queue(QueueOutcome::Settled(it)) => it;
    SweepQueues -> Swept, Outcome::Queue(QueueOutcome::Swept(it)) => it;
    PurgeQueue -> Purged, Outcome::Queue(QueueOutcome::Purged(it)) => it;
    DeleteDeadLetters -> u32, Outcome::Queue(QueueOutcome::DeadLetters(it)) => it;
    ResubmitDeadLetter -> u32, Outcome::Queue(QueueOutcome::DeadLetters(it)) => it;
    LockFeedback -> Option<(LockToken, Box<FeedbackBatch>)>,
        Outcome::Queue(QueueOutcome::FeedbackLocked(it)) => it;
    SettleFeedback -> (), Outcome::Queue(QueueOutcome::FeedbackSettled) => ();
}

impl Leadership {
    /// Proposes a command and returns its outcome once a majority has stored it. A rejection by `apply` is returned as
    /// an error.
    pub(super) async fn propose<P: Proposal>(&self, command: P) -> Result<P::Outcome, Refused> {
        Ok(self.try_propose(command).await??)
    }

    /// Like [`Leadership::propose`], but returns a rejection as the inner error.
    pub(super) async fn try_propose<P: Proposal>(&self, command: P) -> Result<Applied<P>, Refused> {
        typed_outcome::<P>(self.handle.propose(self.term, command.into()).await?)
    }

    /// Proposes at least one command, all in one entry. Each is applied or rejected by itself.
    pub(super) async fn propose_many<P: Proposal>(
        &self,
        commands: impl IntoIterator<Item = P>,
    ) -> Result<Vec<Applied<P>>, Refused> {
        let commands = commands.into_iter().map(Into::into).collect();
        let outcomes = self.handle.propose_many(self.term, commands).await?;
        outcomes.into_iter().map(typed_outcome::<P>).collect()
    }

    /// Queues a command in the order of calls, and returns the future of its outcome.
    pub(super) async fn submit<P: Proposal>(
        &self,
        command: P,
    ) -> Result<impl Future<Output = Result<P::Outcome, Refused>> + Send + use<P>, Refused> {
        let pending = self.handle.submit(self.term, command.into()).await?;
        Ok(async move {
            let outcome = pending.await.map_err(|_| Refused::Unknown)??;
            Ok(typed_outcome::<P>(outcome)??)
        })
    }
}

/// Converts an outcome to the command's type. The outcome of a duplicate entry ([`Outcome::Skipped`]) is unknown.
fn typed_outcome<P: Proposal>(outcome: Outcome) -> Result<Applied<P>, Refused> {
    match outcome {
        Outcome::Rejected(rejection) => Ok(Err(rejection)),
        outcome => P::extract_outcome(outcome).map(Ok).ok_or(Refused::Unknown),
    }
}
