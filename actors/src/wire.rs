//! The messages between nodes: requests, answers, streams, and the types in them.
//!
//! The table below has one row for each request:
//!
//! ```text
//! Request [its tags] -> [the answer's tags] Answer, server, retry rule;
//! ```
//!
//! Tags and the order of fields are the encoding, so neither changes, and no tag is used again.
//! Requests to leaders and requests to nodes are numbered separately. A new request takes one free
//! tag (the next are 25 and 12) and may answer under `[0]`; it is sent only to nodes whose level
//! knows it. No message names its hub: the cluster layer carries that.

pub(crate) mod credential;
pub(crate) mod encoding;
pub(crate) mod error;
pub(crate) mod events;
pub(crate) mod export;
pub(crate) mod method;
pub(crate) mod query;
pub(crate) mod queue;
pub(crate) mod readers;
pub(crate) mod registry;
pub(crate) mod reply;
pub(crate) mod request;
pub(crate) mod revocation;
pub(crate) mod routing;
pub(crate) mod session;
pub(crate) mod stream;
pub(crate) mod telemetry;
pub(crate) mod trouble;
pub(crate) mod twin;

use roost_model::{FeedbackBatch, LockToken, SymmetricKeys};
use roost_partition::{DeadLetterView, WaitingMessage};

use error::{ItemFailure, Refused};
use request::Retry::{Always, If, IfNotStarted};
use session::{CloseReason, EdgeAnswer};

request::requests! {
    session {
        AttachSession [0] -> [1] session::Attached, AtDeviceActor, Always;
        DetachSession [1] -> [0] (), AtDeviceActor, Always;
        ConfirmSessions [2] -> [2] Vec<Option<CloseReason>>, AtPartitionActor, Always;
        SetSubscriptions [15] -> [14] Option<u64>, AtDeviceActor, Always;
        ProveCredential [22] -> [16] session::Proved, AtDeviceActor, Always;
        CloseSession [1] -> [] EdgeAnswer, AtNode, Always;
        PromptConfirmation [8] -> [0] (), AtNode, Always;
        CheckSessionsHeld [9] -> [19] Vec<bool>, AtNode, Always;
    }
    telemetry {
        SendEvents [3] -> [0] (), AtDeviceActor, IfNotStarted;
    }
    twin {
        ReadTwin [19, 0] -> [15, 0] twin::TwinRecord, AtLeader, Always;
        ChangeTwin [19, 1] -> [15, 0] twin::TwinRecord, AtLeader, IfNotStarted;
        FetchOwnTwin [19, 2] -> [15, 1] Option<Vec<u8>>, AtLeader, Always;
        ReportProperties [19, 3] -> [15, 2] Vec<Result<u64, Refused>>, AtLeader, IfNotStarted;
        ReadMissedDesired [19, 4] -> [15, 3] Vec<twin::MissedChanges>, AtLeader, Always;
        DeliverDesired [2] -> [] EdgeAnswer, AtNode, Always;
    }
    queue {
        SendMessage [17, 0] -> [13, 0] queue::EnqueuedMessage, AtDeviceActor, IfNotStarted;
        ReceiveMessage [17, 0]
            -> [13, 1] Option<queue::ReceivedMessage>, AtDeviceActor, IfNotStarted;
        SettleReceived [17, 0] -> [0] (), AtDeviceActor, IfNotStarted;
        ResubmitMessage [17, 0] -> [13, 4] u64, AtDeviceActor, IfNotStarted;
        ListMessages [17, 1, 0] -> [13, 2] Vec<WaitingMessage>, AtLeader, Always;
        ListDeadLetters [17, 1, 1] -> [13, 3] Vec<DeadLetterView>, AtLeader, Always;
        RemoveDeadLetters [17, 1, 2] -> [13, 4] u64, AtLeader, IfNotStarted;
        PurgeMessages [17, 1, 3] -> [13, 4] u64, AtLeader, IfNotStarted;
        ReceiveFeedback [17, 1, 4]
            -> [13, 5] Option<(LockToken, FeedbackBatch)>, AtLeader, IfNotStarted;
        SettleFeedbackBatch [17, 1, 5] -> [0] (), AtLeader, IfNotStarted;
        DeliverMessages [2] -> [] EdgeAnswer, AtNode, Always;
    }
    method {
        InvokeMethod [16] -> [0] (), AtDeviceActor, IfNotStarted;
        DeliverMethod [2] -> [] EdgeAnswer, AtNode, IfNotStarted;
        ReturnMethodResult [3] -> [0] (), AtNode, Always;
        IsResultAwaited [10] -> [19, 1] bool, AtNode, Always;
    }
    registry {
        RegisterIdentity [4] -> [3] registry::IdentityView, AtDeviceActor, IfNotStarted;
        ChangeIdentity [5] -> [3] registry::IdentityView, AtDeviceActor, IfNotStarted;
        RemoveIdentity [6] -> [0] (), AtDeviceActor, IfNotStarted;
        ReadIdentity [7] -> [3] registry::IdentityView, AtLeader, Always;
        ListDevices [8] -> [4] Vec<registry::IdentityView>, AtLeader, Always;
        ListModules [9] -> [4] Vec<registry::IdentityView>, AtLeader, Always;
        ReadStatistics [10] -> [5] registry::RegistryStatistics, AtLeader, Always;
        ApplyBulk [18, 0] -> [8, 0] Vec<(u32, ItemFailure)>, AtLeader, If(Self::is_idempotent);
        ReplaceKeys [18, 1]
            -> [8, 1] Vec<Result<SymmetricKeys, ItemFailure>>, AtLeader, IfNotStarted;
        ReadConnection [18, 2] -> [8, 2] registry::ConnectionView, AtLeader, Always;
    }
    query {
        RunQuerySlice [20] -> [9] query::QueryAnswer, AtLeader, Always;
    }
    events {
        ReadPartitionInfo [11] -> [6] events::PartitionInfo, AtLeader, Always;
        ReadCheckpoint [12] -> [7] Option<events::Checkpoint>, AtLeader, Always;
        WriteCheckpoint [13] -> [7, 1] events::Checkpoint, AtLeader, Always;
        RemoveCheckpoint [14] -> [0] (), AtLeader, Always;
        ReadEvents [5] -> [17] events::EncodedPage, AtNode, Always;
    }
    readers {
        AcquireLease [23, 0] -> [18, 0] readers::LeaseStamp, AtLeader, Always;
        RenewLeases [23, 1] -> [18, 1] Vec<Option<readers::LeaseDenial>>, AtLeader, Always;
        PromptLeaseRenewal [6] -> [0] (), AtNode, Always;
        EvictReaders [7] -> [0] (), AtNode, Always;
    }
    revocation {
        RevalidateSessions [21] -> [0] (), AtLeader, Always;
        AwaitRevision [4] -> [0] (), AtNode, Always;
    }
    routing {
        ReadLanes [24] -> [0] Vec<routing::LaneReport>, AtLeader, Always;
    }
    trouble {
        ReadTroubles [11] -> [20] Vec<trouble::Trouble>, AtNode, Always;
    }
}

#[cfg(test)]
mod tests;
