//! The messages between nodes: requests, responses, streams, and the types in them.
//!
//! The table below has one row for each request:
//!
//! ```text
//! Request [its tags] -> [the answer's tags] Answer, server, retry rule, level;
//! ```
//!
//! Tags and the order of fields are the encoding, so neither changes, and no tag is used again.
//! Requests to leaders and requests to nodes are numbered separately. A new request takes one free
//! tag (the next are 51 and 23) and may answer under `[0]`. [`crate::ask`] sends it only to nodes
//! whose release supports its level. No message names its hub: the cluster layer carries that.

pub(crate) mod alarms;
pub(crate) mod credential;
pub(crate) mod device_stream;
pub(crate) mod encoding;
pub(crate) mod entries;
pub(crate) mod error;
pub(crate) mod events;
pub(crate) mod export;
pub(crate) mod feed;
pub(crate) mod files;
pub(crate) mod fleet;
pub(crate) mod gateway;
pub(crate) mod history;
pub(crate) mod jobs;
pub(crate) mod kafka;
pub(crate) mod method;
pub(crate) mod oidc;
pub(crate) mod query;
pub(crate) mod queue;
pub(crate) mod readers;
pub(crate) mod registry;
pub(crate) mod reply;
pub(crate) mod report;
pub(crate) mod request;
pub(crate) mod revocation;
pub(crate) mod routing;
pub(crate) mod session;
pub(crate) mod site;
pub(crate) mod stream;
pub(crate) mod telemetry;
pub(crate) mod throttle;
pub(crate) mod trouble;
pub(crate) mod twin;

use std::collections::BTreeSet;

use roost_groups::{GroupError, GroupResponse, GroupSummary};
use roost_model::alarm::{
    AlarmCounts, AlarmRecord, AlarmRefusal, CoverageCounts, DryRun, DryRunFindings,
    HistoryPosition, PastAlarm, UnjudgedDevice, ValueCause,
};
use roost_model::device_stream::StreamSummary;
use roost_model::document::{AppliedConfiguration, ConfigurationCounts};
use roost_model::feed::FeedPage;
use roost_model::file::{FileName, FileOverhead, StagedUploads, StoredFile, UploadId};
use roost_model::history::Connection;
use roost_model::job::{Job, JobFile, JobId, LinkToken, ShareReport, TransferJob};
use roost_model::kv::Entry;
use roost_model::page::SortedPage;
use roost_model::plain::RetainedPage;
use roost_model::routing::SetAside;
use roost_model::telemetry::FleetPage;
use roost_model::{ETag, FeedbackBatch, Grant, LockToken, SymmetricKeys, Timestamp};
use roost_partition::{
    DeadLetterView, EpochBlock, FileOutcome, SessionBucket, WaitingMessage, operation,
};

use error::{ItemFailure, Refused};
use request::Retry::{Always, If, IfNotStarted};
use session::{CloseReason, EdgeResponse};

request::requests! {
    session {
        AttachSession [0] -> [1] session::Attached, AtDeviceActor, Always, 1;
        DetachSession [1] -> [0] (), AtDeviceActor, Always, 1;
        ConfirmSessions [2] -> [2] Vec<Option<CloseReason>>, AtPartitionActor, Always, 1;
        SetSubscriptions [15] -> [14] Option<u64>, AtDeviceActor, Always, 1;
        ProveCredential [22] -> [16] session::Proved, AtDeviceActor, Always, 1;
        ConnectSession [29] -> [0] session::Attached, AtDeviceActor, Always, 6;
        CompareSessions [33, 0] -> [0] BTreeSet<SessionBucket>, AtLeader, Always, 7;
        ConfirmEpochs [33, 1] -> [0] Vec<EpochBlock>, AtLeader, Always, 7;
        CompareDesired [33, 2] -> [0] BTreeSet<SessionBucket>, AtLeader, Always, 7;
        CloseSessions [13] -> [0] Vec<bool>, AtNode, Always, 6;
        CloseSession [1] -> [] EdgeResponse, AtNode, Always, 1;
        PromptConfirmation [8] -> [0] (), AtNode, Always, 1;
        CheckSessionsHeld [9] -> [19] Vec<bool>, AtNode, Always, 1;
    }
    telemetry {
        SendEvents [3] -> [0] (), AtDeviceActor, IfNotStarted, 1;
    }
    twin {
        ReadTwin [19, 0] -> [15, 0] twin::TwinRecord, AtDeviceActor, Always, 1;
        ChangeTwin [19, 1] -> [15, 0] twin::TwinRecord, AtDeviceActor, IfNotStarted, 1;
        FetchOwnTwin [19, 2] -> [15, 1] Option<Vec<u8>>, AtDeviceActor, Always, 1;
        ReportProperties [19, 3]
            -> [15, 2] Vec<Result<u64, Refused>>, AtDeviceActor, IfNotStarted, 1;
        ReadMissedDesired [19, 4] -> [15, 3] Vec<twin::MissedChanges>, AtLeader, Always, 1;
        DeliverDesired [2] -> [] EdgeResponse, AtNode, Always, 1;
    }
    queue {
        SendMessage [17, 0] -> [13, 0] queue::EnqueuedMessage, AtDeviceActor, IfNotStarted, 1;
        ReceiveMessage [17, 0]
            -> [13, 1] Option<queue::ReceivedMessage>, AtDeviceActor, IfNotStarted, 1;
        SettleReceived [17, 0] -> [0] (), AtDeviceActor, IfNotStarted, 1;
        ResubmitMessage [17, 0] -> [13, 4] u64, AtDeviceActor, IfNotStarted, 1;
        ListMessages [17, 1, 0] -> [13, 2] Vec<WaitingMessage>, AtDeviceActor, Always, 1;
        ListDeadLetters [17, 1, 1] -> [13, 3] Vec<DeadLetterView>, AtDeviceActor, Always, 1;
        RemoveDeadLetters [17, 1, 2] -> [13, 4] u64, AtDeviceActor, IfNotStarted, 1;
        PurgeMessages [17, 1, 3] -> [13, 4] u64, AtDeviceActor, IfNotStarted, 1;
        ReceiveFeedback [17, 1, 4]
            -> [13, 5] Option<(LockToken, FeedbackBatch)>, AtLeader, IfNotStarted, 1;
        SettleFeedbackBatch [17, 1, 5] -> [0] (), AtLeader, IfNotStarted, 1;
        DeliverMessages [2] -> [] EdgeResponse, AtNode, Always, 1;
    }
    method {
        InvokeMethod [16] -> [0] (), AtDeviceActor, IfNotStarted, 1;
        DeliverMethod [2] -> [] EdgeResponse, AtNode, IfNotStarted, 1;
        ReturnMethodResult [3] -> [0] (), AtNode, Always, 1;
        IsResultAwaited [10] -> [19, 1] bool, AtNode, Always, 1;
    }
    registry {
        RegisterIdentity [4] -> [3] registry::IdentityView, AtDeviceActor, IfNotStarted, 1;
        ChangeIdentity [5] -> [3] registry::IdentityView, AtDeviceActor, IfNotStarted, 1;
        RemoveIdentity [6] -> [0] (), AtDeviceActor, IfNotStarted, 1;
        ReadIdentity [7] -> [3] registry::IdentityView, AtLeader, Always, 1;
        ListDevices [8] -> [4] Vec<registry::IdentityView>, AtLeader, Always, 1;
        ListModules [9] -> [4] Vec<registry::IdentityView>, AtLeader, Always, 1;
        ReadStatistics [10] -> [5] registry::RegistryStatistics, AtLeader, Always, 1;
        ApplyBulk [18, 0] -> [8, 0] Vec<(u32, ItemFailure)>, AtLeader, If(Self::is_idempotent), 1;
        ReplaceKeys [18, 1]
            -> [8, 1] Vec<Result<SymmetricKeys, ItemFailure>>, AtLeader, IfNotStarted, 1;
        ReadConnection [18, 2] -> [8, 2] registry::ConnectionView, AtDeviceActor, Always, 1;
        RestoreBulk [18, 3] -> [8, 0] Vec<(u32, ItemFailure)>, AtLeader, If(Self::is_idempotent), 8;
        MergeBulk [18, 4] -> [8, 0] Vec<(u32, ItemFailure)>, AtLeader, If(Self::is_idempotent), 8;
    }
    query {
        RunQuerySlice [20] -> [9] query::QueryAnswer, AtLeader, Always, 1;
    }
    events {
        ReadPartitionInfo [11] -> [6] events::PartitionInfo, AtLeader, Always, 1;
        ReadCheckpoint [12] -> [7] Option<events::Checkpoint>, AtLeader, Always, 1;
        WriteCheckpoint [13] -> [7, 1] events::Checkpoint, AtLeader, Always, 1;
        RemoveCheckpoint [14] -> [0] (), AtLeader, Always, 1;
        ReadEvents [5] -> [17] events::EncodedPage, AtNode, Always, 1;
        SelectEvents [22] -> [0] events::EncodedPage, AtNode, Always, 8;
    }
    history {
        ScanEvents [21] -> [0] history::Scanned, AtNode, Always, 7;
    }
    readers {
        AcquireLease [23, 0] -> [18, 0] readers::LeaseStamp, AtLeader, Always, 1;
        RenewLeases [23, 1] -> [18, 1] Vec<Option<readers::LeaseDenial>>, AtLeader, Always, 1;
        PromptLeaseRenewal [6] -> [0] (), AtNode, Always, 1;
        EvictReaders [7] -> [0] (), AtNode, Always, 1;
    }
    revocation {
        RevalidateSessions [21] -> [0] (), AtLeader, Always, 1;
        AwaitRevision [4] -> [0] (), AtNode, Always, 1;
    }
    routing {
        ReadRouteWorkers [24] -> [0] Vec<routing::LaneReport>, AtLeader, Always, 5;
        SkipEvent [25, 0] -> [0] (), AtLeader, Always, 6;
        ListRouteDeadLetters [25, 1] -> [0] Vec<SetAside>, AtLeader, Always, 6;
        ResendRouteDeadLetters [25, 2] -> [0] bool, AtLeader, Always, 6;
        ConfirmAlertRound [25, 3] -> [0] Vec<bool>, AtLeader, Always, 9;
    }
    files {
        ChangeFiles [27, 0] -> [0] FileOutcome, AtLeader, If(Self::is_idempotent), 6;
        ReadUpload [27, 1] -> [0] Option<files::UploadView>, AtLeader, Always, 6;
        FilterOpenUploads [27, 2] -> [0] Vec<UploadId>, AtLeader, Always, 6;
        ReadFile [27, 3] -> [0] Option<StoredFile>, AtLeader, Always, 6;
        ListFiles [27, 4] -> [0] Vec<StoredFile>, AtLeader, Always, 6;
        ReadFileUsage [27, 5] -> [0] files::FileUsage, AtLeader, Always, 6;
        ReadAppliedIndex [27, 6] -> [0] u64, AtLeader, Always, 6;
        ListLostFiles [27, 7] -> [0] Vec<FileName>, AtLeader, Always, 7;
        ListStagedUploads [27, 8] -> [0] StagedUploads, AtLeader, Always, 7;
        ReadFileFootprint [27, 12] -> [0] (files::FileUsage, FileOverhead), AtLeader, Always, 7;
        HasDroppedBlocks [27, 13] -> [0] bool, AtLeader, Always, 8;
        CheckFileReplica [20, 0] -> [0] Option<files::MissingFiles>, AtNode, Always, 6;
        HoldFiles [20, 1] -> [0] (), AtNode, Always, 6;
    }
    credential {
        BindUpload [27, 20] -> [0] (), AtLeader, Always, 7;
        ReadGrant [46] -> [0] Grant, AtLeader, Always, 9;
    }
    device_stream {
        FindStreamSession [26, 0]
            -> [0] Option<device_stream::StreamSession>, AtDeviceActor, Always, 6;
        VerifyStreamCredential [26, 1] -> [0] (), AtLeader, Always, 6;
        StoreStreamEvent [26, 2] -> [0] (), AtLeader, IfNotStarted, 6;
        CountStreams [12, 0] -> [0] device_stream::StreamCounts, AtNode, Always, 6;
        OfferStream [12, 1] -> [0] device_stream::OfferResult, AtNode, IfNotStarted, 6;
        ClaimStream [12, 2] -> [0] device_stream::Claimed, AtNode, IfNotStarted, 6;
        ListStreams [12, 3] -> [0] Vec<StreamSummary>, AtNode, Always, 6;
        CloseStream [12, 4] -> [0] bool, AtNode, Always, 6;
        RevalidateStreams [12, 5] -> [0] (), AtNode, Always, 6;
    }
    jobs {
        ChangeCatalog [28, 0] -> [0] jobs::CatalogResponse, AtLeader, Always, 6;
        ReadJob [28, 1] -> [0] Option<jobs::JobView>, AtLeader, Always, 6;
        ListJobs [28, 2] -> [0] Vec<jobs::JobView>, AtLeader, Always, 6;
        ListTransfers [28, 3] -> [0] Vec<TransferJob>, AtLeader, Always, 6;
        ListJobFiles [28, 4] -> [0] Vec<(FileName, JobId)>, AtLeader, Always, 6;
        SyncShares [28, 5] -> [0] Vec<Option<ShareReport>>, AtLeader, Always, 6;
        RemoveShare [28, 6] -> [0] (), AtLeader, Always, 6;
        PreviewTargets [28, 7] -> [0] (jobs::Preview, Option<Vec<u8>>), AtLeader, Always, 6;
        OpenLink [28, 8] -> [0] JobFile, AtLeader, Always, 6;
        RenewLink [28, 9] -> [0] (LinkToken, JobFile), AtLeader, Always, 6;
        CountConfigurations [28, 10] -> [0] Vec<(u64, ConfigurationCounts)>, AtLeader, Always, 6;
        ReadAppliedConfigurations [28, 11]
            -> [0] (Vec<AppliedConfiguration>, Option<Vec<u8>>), AtLeader, Always, 6;
        ListHaltedJobs [28, 13] -> [0] Vec<Job>, AtLeader, Always, 7;
        CheckJobQuota [28, 14] -> [0] (), AtLeader, Always, 7;
        RenewBoundLink [28, 20] -> [0] (LinkToken, JobFile), AtLeader, Always, 7;
        PreviewWindow [28, 12] -> [0] (jobs::Preview, Option<Vec<u8>>), AtLeader, Always, 7;
        CheckSoakEnd [28, 21] -> [0] bool, AtLeader, Always, 8;
        ListLatestFailures [28, 22] -> [0] Vec<jobs::TargetFailure>, AtLeader, Always, 8;
    }
    entries {
        ReadEntries [30, 0] -> [0] Vec<Option<Entry>>, AtLeader, Always, 6;
        ListEntries [30, 1] -> [0] Vec<Entry>, AtLeader, Always, 6;
        CountEntries [30, 2] -> [0] u64, AtLeader, Always, 6;
        WriteEntries [30, 3] -> [0] ETag, AtLeader, IfNotStarted, 6;
        ReadHistory [30, 4] -> [0] Vec<Connection>, AtLeader, Always, 6;
        ReadLogin [30, 5] -> [0] entries::LoginView, AtLeader, Always, 6;
        SetLogins [30, 6] -> [0] Vec<Option<ItemFailure>>, AtLeader, IfNotStarted, 6;
        FindRetained [30, 7] -> [0] RetainedPage, AtLeader, Always, 8;
        ReadEntryPage [30, 8] -> [0] Vec<Option<Entry>>, AtLeader, Always, 8;
    }
    operation {
        RecordCloseCause [30, 3, 5] -> [0, 0] (), AtLeader, IfNotStarted, 7;
        AcknowledgeAlarm [30, 3, 11] -> [0, 0] (), AtLeader, IfNotStarted, 8;
        HandleAlarms [30, 28] -> [0] Vec<Option<AlarmRefusal>>, AtLeader, IfNotStarted, 9;
        RecordRelays [30, 3, 12] -> [0, 0] (), AtLeader, IfNotStarted, 8;
        RecordCertificate [47] -> [0] (), AtLeader, IfNotStarted, 9;
        RevokeCertificates [48] -> [0] (), AtLeader, IfNotStarted, 9;
    }
    alarms {
        CountAlarms [30, 20] -> [0] Vec<(Timestamp, AlarmCounts)>, AtLeader, Always, 7;
        ReadLastMessages [30, 21] -> [0] Vec<Timestamp>, AtLeader, Always, 7;
        ReadPastAlarms [30, 22] -> [0] Vec<(HistoryPosition, PastAlarm)>, AtLeader, Always, 8;
        DryRunAlarmRule [30, 23] -> [0] DryRun, AtLeader, Always, 8;
        InspectAlarmRule [30, 24] -> [0] (DryRun, DryRunFindings), AtLeader, Always, 9;
        ReadCoverage [30, 25] -> [0] Vec<(ETag, CoverageCounts)>, AtLeader, Always, 9;
        ListUnjudged [30, 26] -> [0] SortedPage<UnjudgedDevice>, AtLeader, Always, 9;
        ListUrgentAlarms [30, 27]
            -> [0] SortedPage<(AlarmRecord, Option<ValueCause>)>, AtLeader, Always, 9;
    }
    fleet {
        ReadFleet [30, 29] -> [0] FleetPage, AtLeader, Always, 9;
    }
    kafka {
        CoordinateGroup [49]
            -> [0] Result<GroupResponse, GroupError>, AtLeader, If(Self::is_idempotent), 9;
        ListKafkaGroups [50] -> [0] Vec<GroupSummary>, AtLeader, Always, 9;
    }
    gateway {
        ReadGateway [31, 0] -> [0] Option<gateway::GatewayView>, AtLeader, Always, 6;
        RevalidateChildren [31, 1] -> [0] (), AtLeader, Always, 6;
        ListChildren [31, 2] -> [0] Vec<registry::IdentityView>, AtLeader, Always, 6;
        CountChildren [31, 3] -> [0] u64, AtLeader, Always, 6;
        ApplyContent [31, 4] -> [0] (), AtLeader, Always, 6;
    }
    oidc {
        FindSigningKey [32] -> [0] u64, AtLeader, Always, 7;
    }
    feed {
        ReadFeed [14, 0] -> [0] FeedPage, AtNode, Always, 6;
    }
    report {
        ReadNodeReport [14, 1] -> [0] report::NodeReport, AtNode, Always, 6;
        ReadHubSamples [14, 2] -> [0] Vec<report::HubSample>, AtNode, Always, 7;
        ReadSubscriptions [14, 3] -> [0] Vec<Option<report::SubscriptionList>>, AtNode, Always, 7;
    }
    throttle {
        ReportDemand [15] -> [0] (), AtNode, Always, 6;
    }
    trouble {
        ReadTroubles [11] -> [20] Vec<trouble::Trouble>, AtNode, Always, 2;
    }
}

#[cfg(test)]
mod tests;
