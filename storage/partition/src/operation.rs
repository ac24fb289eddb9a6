//! The operations in a partition's log.
//!
//! The table below has one row for each:
//!
//! ```text
//! Operation [its tags] -> the output of its `apply`, its variable size in bytes => the level that it needs;
//! ```
//!
//! Tags and the order of fields are the encoding, so neither changes, and no tag is used again. A new operation takes
//! one tag, above the highest first tag. `it` is the operation. The size is an estimate that limits the size of a log
//! entry; a small operation needs none. A row names a level only if it is above [`Level::FLOOR`].

mod batch;
mod macros;
#[cfg(test)]
mod tests;

use roost_model::alarm::AlarmRefusal;
use roost_model::queue::Fate;
use roost_model::{ETag, FeedbackBatch, Generation, IdentityRecord, Level, LockToken};

pub use self::batch::OperationBatch;
use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::op;
pub use crate::op::IdentityPut;
pub use crate::rejection::OperationError;
use crate::session::EndedSession;
use crate::table::checkpoint::Checkpoint;

/// The result of applying an [`Operation`].
pub type OperationResult = Result<Output, OperationError>;

/// An operation whose type determines the type of its output. Each row of the table implements this trait.
pub trait TypedOperation: Into<Operation> + Send + 'static {
    type Output: Send;

    /// Returns `None` for the output of another operation.
    fn extract_output(output: Output) -> Option<Self::Output>;
}

macros::operations! {
    |it|

    CreateIdentity [0] -> Box<IdentityRecord>;
    UpdateIdentity [1] -> Box<op::Updated>;
    DeleteIdentity [2] -> Box<op::Deleted>;
    RegenerateKeys [13] -> Box<op::Updated>;
    PutIdentity [14] -> IdentityPut, it.size_hint();
    SetLogin [24] -> Box<op::Updated>;
    IndexChildren [25, 3] -> ();
    RestoreIdentity [25, 8] -> IdentityPut, it.put.size_hint();
    MergeIdentity [25, 9] -> IdentityPut, it.size_hint();
    RecordCertificate [26] -> Option<Vec<EndedSession>>, it.transaction.size();
    RevokeCertificates [27] -> Vec<EndedSession>;
    DeleteWithCertificates [29] -> Box<op::Deleted>;

    Attach [3] -> op::Attached, it.size_hint();
    Detach [4] -> op::Detached;
    Subscribe [9] -> op::Subscribed;
    Renew [16] -> op::Renewed;
    Connect [23] -> (op::Attached, Generation), it.attach.size_hint();
    PublishDueWills [25, 4] -> ();
    RecordCloseCause [25, 5] -> (), it.cause.len();
    WriteSessions [30] -> ();

    AppendEvents [5] -> op::Appended, it.records.len();
    SetCheckpoint [6] -> Checkpoint;
    DeleteCheckpoint [7] -> ();
    TrimEvents [8] -> op::Trimmed;
    AnnounceStream [21] -> ();

    UpdateTwin [10] -> Box<op::TwinUpdated>, it.size_hint();
    ReportTwin [11] -> u64, it.patch.encoded_len();
    BuildIndex [15] -> op::IndexStep;

    EnqueueMessage [12, 0] -> op::Enqueued, it.content_len();
    LockMessages [12, 1] -> op::Locked;
    SettleMessage [12, 2] -> Fate;
    SweepQueues [12, 3] -> op::Swept;
    PurgeQueue [12, 4] -> op::Purged;
    DeleteDeadLetters [12, 5] -> u32;
    ResubmitDeadLetter [12, 6] -> u32;
    LockFeedback [12, 7] -> Option<(LockToken, Box<FeedbackBatch>)>;
    SettleFeedback [12, 8] -> ();

    SaveRouteWorker [17] -> (), it.size_hint();
    DeleteRouteWorker [18] -> ();
    SaveRouteDeadLetters [19] -> (), it.size_hint();
    SetRoutes [31] -> (), it.size_hint() => Level::V0_8;
    TrimRoutes [32] -> bool => Level::V0_8;

    FileOperation [20] -> op::FileOutcome, it.size_hint();
    JobOperation [22] -> op::JobOutcome, it.size_hint();

    CommitEntries [25, 0] -> ETag, it.0.size();
    RemoveRetained [25, 1] -> (), it.size_hint();
    SetRetainedLimits [25, 2] -> ();

    ChangeAlarms [25, 6] -> (), it.size_hint();
    EvaluateAlarms [25, 10] -> (), it.size_hint();
    EvaluateWindows [33] -> (), it.0.size_hint() => Level::V0_8;
    AcknowledgeAlarm [25, 11] -> (), it.by.len();
    HandleAlarms [28] -> Vec<Option<AlarmRefusal>>, it.size_hint();
    RecordRelays [25, 12] -> (), it.size_hint();

    ChangeSlot [25, 7] -> Result<(), op::SlotRefusal>, it.name.len();
    ChangeSite [25, 13] -> (), it.size_hint();
}

/// Allows operations of different types in one proposal.
impl TypedOperation for Operation {
    type Output = Output;

    fn extract_output(output: Output) -> Option<Output> {
        Some(output)
    }
}

impl Operation {
    /// Returns the approximate encoded size.
    pub fn size_hint(&self) -> usize {
        /// An estimate of the size of an operation's ids, keys and counters.
        const OVERHEAD: usize = 256;
        OVERHEAD + self.variable_size()
    }

    /// Returns whether the operation concerns the hub's data, rather than this site's log.
    pub fn changes_hub(&self) -> bool {
        !matches!(self, Self::ChangeSite(_) | Self::ChangeSlot(_))
    }

    /// Applies the operation. The outer error stops the replica.
    pub(crate) fn apply(
        self,
        context: &mut Context<'_>,
    ) -> Result<OperationResult, PartitionError> {
        match self.dispatch(context) {
            Ok(output) => Ok(Ok(output)),
            Err(Stop::Rejected(error)) => Ok(Err(error)),
            Err(Stop::Failed(error)) => Err(error),
        }
    }
}
