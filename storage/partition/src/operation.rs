//! The operations in a partition's log.
//!
//! The table below has one row for each:
//!
//! ```text
//! Operation [its tags] -> the output of its `apply`, the level that it needs, its variable size in bytes;
//! ```
//!
//! Tags and the order of fields are the encoding, so neither changes, and no tag is used again. A new operation takes
//! one tag, above the highest first tag. `it` is the operation. The size is an estimate that limits the size of a log
//! entry; a small operation needs none.

mod batch;
mod macros;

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

    CreateIdentity [0] -> Box<IdentityRecord>, Level::FIRST;
    UpdateIdentity [1] -> Box<op::Updated>, Level::FIRST;
    DeleteIdentity [2] -> Box<op::Deleted>, Level::FIRST;
    RegenerateKeys [13] -> Box<op::Updated>, Level::FIRST;
    PutIdentity [14] -> IdentityPut, Level::FIRST, it.size_hint();
    SetLogin [24] -> Box<op::Updated>, Level::DOCUMENTS;
    IndexChildren [25, 3] -> (), Level::DOCUMENTS;
    RestoreIdentity [25, 8] -> IdentityPut, Level::V0_5, it.put.size_hint();
    MergeIdentity [25, 9] -> IdentityPut, Level::V0_5, it.size_hint();
    RecordCertificate [26] -> Option<Vec<EndedSession>>, Level::V0_6, it.transaction.size();
    RevokeCertificates [27] -> Vec<EndedSession>, Level::V0_6;
    DeleteWithCertificates [29] -> Box<op::Deleted>, Level::V0_7;

    Attach [3] -> op::Attached, Level::FIRST, it.size_hint();
    Detach [4] -> op::Detached, Level::FIRST;
    Subscribe [9] -> op::Subscribed, Level::FIRST;
    Renew [16] -> op::Renewed, Level::FIRST;
    Connect [23] -> (op::Attached, Generation), Level::DOCUMENTS, it.attach.size_hint();
    PublishDueWills [25, 4] -> (), Level::V0_4;
    RecordCloseCause [25, 5] -> (), Level::V0_4, it.cause.len();
    WriteSessions [30] -> (), Level::V0_7;

    AppendEvents [5] -> op::Appended, Level::FIRST, it.records.len();
    SetCheckpoint [6] -> Checkpoint, Level::FIRST;
    DeleteCheckpoint [7] -> (), Level::FIRST;
    TrimEvents [8] -> op::Trimmed, Level::FIRST;
    AnnounceStream [21] -> (), Level::DOCUMENTS;

    UpdateTwin [10] -> Box<op::TwinUpdated>, Level::FIRST, it.size_hint();
    ReportTwin [11] -> u64, Level::FIRST, it.patch.encoded_len();
    BuildIndex [15] -> op::IndexStep, Level::FIRST;

    EnqueueMessage [12, 0] -> op::Enqueued, Level::FIRST, it.content_len();
    LockMessages [12, 1] -> op::Locked, Level::FIRST;
    SettleMessage [12, 2] -> Fate, Level::FIRST;
    SweepQueues [12, 3] -> op::Swept, Level::FIRST;
    PurgeQueue [12, 4] -> op::Purged, Level::FIRST;
    DeleteDeadLetters [12, 5] -> u32, Level::FIRST;
    ResubmitDeadLetter [12, 6] -> u32, Level::FIRST;
    LockFeedback [12, 7] -> Option<(LockToken, Box<FeedbackBatch>)>, Level::FIRST;
    SettleFeedback [12, 8] -> (), Level::FIRST;

    SaveLane [17] -> (), Level::ROUTES, it.size_hint();
    DeleteLane [18] -> (), Level::ROUTES;
    SaveLaneDeadLetters [19] -> (), Level::DOCUMENTS, it.size_hint();

    FileCommand [20] -> op::FileOutcome, it.level(), it.size_hint();
    JobCommand [22] -> op::JobOutcome, it.level(), it.size_hint();

    CommitEntries [25, 0] -> ETag, it.0.level(), it.0.size();
    RemoveRetained [25, 1] -> (), Level::DOCUMENTS, it.size_hint();
    SetRetainedLimits [25, 2] -> (), Level::DOCUMENTS;

    ChangeAlarms [25, 6] -> (), it.level(), it.size_hint();
    EvaluateAlarms [25, 10] -> (), it.level(), it.size_hint();
    AcknowledgeAlarm [25, 11] -> (), Level::V0_5, it.by.len();
    HandleAlarms [28] -> Vec<Option<AlarmRefusal>>, Level::V0_6, it.size_hint();
    RecordRelays [25, 12] -> (), Level::V0_5, it.size_hint();

    ChangeSlot [25, 7] -> Result<(), op::SlotRefusal>, Level::V0_4, it.name.len();
    SiteCommand [25, 13] -> (), Level::V0_5, it.size_hint();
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
