//! The messages between nodes: requests, responses, streams, and the types in them.
//!
//! The table below has one row for each request:
//!
//! ```text
//! Request [its tags] -> [the answer's tags] Answer, server, retry rule;
//! ```
//!
//! Tags and the order of fields are the encoding, so neither changes, and no tag is used again.
//! Requests to leaders and requests to nodes are numbered separately. A new request takes one free
//! tag (the next are 61 and 24) and may answer under `[0]`. The leaders' tags `[0]`, `[28, 9]`,
//! `[30, 23]` and `[30, 29]` are reserved. No message names its hub: the cluster layer carries that.
//!
//! A request that the previous release does not know names its level after the retry rule.
//! [`crate::ask`] then sends it only to nodes whose release supports that level.

#![expect(
    private_interfaces,
    reason = "other crates send requests, but only this one serves a `Call`"
)]

pub mod alarms;
pub mod credential;
pub(crate) mod device_stream;
pub(crate) mod encoding;
pub mod entries;
pub mod error;
pub(crate) mod events;
pub(crate) mod export;
pub(crate) mod feed;
pub mod files;
pub mod fleet;
pub(crate) mod gateway;
pub mod history;
pub mod jobs;
pub mod kafka;
pub(crate) mod method;
pub(crate) mod oidc;
pub(crate) mod query;
pub(crate) mod queue;
pub(crate) mod readers;
pub mod registry;
pub(crate) mod reply;
pub mod report;
pub mod request;
pub(crate) mod revocation;
pub mod routing;
pub(crate) mod session;
pub mod site;
pub(crate) mod stream;
pub(crate) mod telemetry;
pub(crate) mod throttle;
pub mod trouble;
pub mod twin;

use std::collections::BTreeSet;

use roost_groups::{GroupError, GroupResponse, GroupSummary};
use roost_model::alarm::{
    AlarmCounts, AlarmRecord, AlarmRefusal, CoverageCounts, DryRun, DryRunFindings,
    HistoryPosition, PastAlarm, UnjudgedDevice, ValueCause,
};
use roost_model::customer::OwnDevices;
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
use roost_model::telemetry::{DecoderPreview, FleetPage, MeasurementPreview, Report, SensorRow};
use roost_model::{ETag, FeedbackBatch, Grant, LockToken, SymmetricKeys, Timestamp};
use roost_partition::{
    DeadLetterView, EpochBlock, FileOutcome, Gaps, SessionBucket, WaitingMessage, operation,
};

use error::{ItemFailure, Refused};
use request::Retry::{Always, If, IfNotStarted};
use session::{CloseReason, EdgeResponse};

request::requests! {
    session {
        DetachSession [1] -> [0] (), AtDeviceActor, Always;
        ConfirmSessions [2] -> [2] Vec<Option<CloseReason>>, AtPartitionActor, Always;
        SetSubscriptions [15] -> [14] Option<u64>, AtDeviceActor, Always;
        ProveCredential [22] -> [16] session::Proved, AtDeviceActor, Always;
        ConnectSession [29] -> [0] session::Attached, AtDeviceActor, Always;
        CompareSessions [33, 0] -> [0] BTreeSet<SessionBucket>, AtLeader, Always;
        ConfirmEpochs [33, 1] -> [0] Vec<EpochBlock>, AtLeader, Always;
        CompareDesired [33, 2] -> [0] BTreeSet<SessionBucket>, AtLeader, Always;
        CloseSessions [13] -> [0] Vec<bool>, AtNode, Always;
        CloseSession [1] -> [] EdgeResponse, AtNode, Always;
        PromptConfirmation [8] -> [0] (), AtNode, Always;
        CheckSessionsHeld [9] -> [19] Vec<bool>, AtNode, Always;
    }
    telemetry {
        SendEvents [3] -> [0] (), AtDeviceActor, IfNotStarted;
    }
    twin {
        ReadTwin [19, 0] -> [15, 0] twin::TwinRecord, AtDeviceActor, Always;
        ChangeTwin [19, 1] -> [15, 0] twin::TwinRecord, AtDeviceActor, IfNotStarted;
        FetchOwnTwin [19, 2] -> [15, 1] Option<Vec<u8>>, AtDeviceActor, Always;
        ReportProperties [19, 3] -> [15, 2] Vec<Result<u64, Refused>>, AtDeviceActor, IfNotStarted;
        ReadMissedDesired [19, 4] -> [15, 3] Vec<twin::MissedChanges>, AtLeader, Always;
        DeliverDesired [2] -> [] EdgeResponse, AtNode, Always;
    }
    queue {
        SendMessage [17, 0] -> [13, 0] queue::EnqueuedMessage, AtDeviceActor, IfNotStarted;
        ReceiveMessage [17, 0] -> [13, 1] Option<queue::ReceivedMessage>, AtDeviceActor, IfNotStarted;
        SettleReceived [17, 0] -> [0] (), AtDeviceActor, IfNotStarted;
        ResubmitMessage [17, 0] -> [13, 4] u64, AtDeviceActor, IfNotStarted;
        ListMessages [17, 1, 0] -> [13, 2] Vec<WaitingMessage>, AtDeviceActor, Always;
        ListDeadLetters [17, 1, 1] -> [13, 3] Vec<DeadLetterView>, AtDeviceActor, Always;
        RemoveDeadLetters [17, 1, 2] -> [13, 4] u64, AtDeviceActor, IfNotStarted;
        PurgeMessages [17, 1, 3] -> [13, 4] u64, AtDeviceActor, IfNotStarted;
        ReceiveFeedback [17, 1, 4] -> [13, 5] Option<(LockToken, FeedbackBatch)>, AtLeader, IfNotStarted;
        SettleFeedbackBatch [17, 1, 5] -> [0] (), AtLeader, IfNotStarted;
        DeliverMessages [2] -> [] EdgeResponse, AtNode, Always;
    }
    method {
        InvokeMethod [16] -> [0] (), AtDeviceActor, IfNotStarted;
        DeliverMethod [2] -> [] EdgeResponse, AtNode, IfNotStarted;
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
        ReplaceKeys [18, 1] -> [8, 1] Vec<Result<SymmetricKeys, ItemFailure>>, AtLeader, IfNotStarted;
        ReadConnection [18, 2] -> [8, 2] registry::ConnectionView, AtDeviceActor, Always;
        RestoreBulk [18, 3] -> [8, 0] Vec<(u32, ItemFailure)>, AtLeader, If(Self::is_idempotent);
        MergeBulk [18, 4] -> [8, 0] Vec<(u32, ItemFailure)>, AtLeader, If(Self::is_idempotent);
    }
    query {
        RunQuerySlice [20] -> [9] query::QueryAnswer, AtLeader, Always;
    }
    events {
        ReadPartitionInfo [11] -> [6] events::PartitionInfo, AtLeader, Always;
        ReadGaps [51] -> [0] Gaps, AtLeader, Always;
        ReadCheckpoint [12] -> [7] Option<events::Checkpoint>, AtLeader, Always;
        WriteCheckpoint [13] -> [7, 1] events::Checkpoint, AtLeader, Always;
        RemoveCheckpoint [14] -> [0] (), AtLeader, Always;
        ReadEvents [5] -> [17] events::EncodedPage, AtNode, Always;
        SelectEvents [22] -> [0] events::EncodedPage, AtNode, Always;
    }
    history {
        ScanEvents [21] -> [0] history::Scanned, AtNode, Always;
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
        ReadRouteWorkers [24] -> [0] Vec<routing::RouteWorkerReport>, AtLeader, Always;
        SkipEvent [25, 0] -> [0] (), AtLeader, Always;
        ListRouteDeadLetters [25, 1] -> [0] Vec<SetAside>, AtLeader, Always;
        CountRouteDeadLetters [61] -> [0] (u64, roost_model::SequenceNumber), AtLeader, Always, roost_model::Level::V0_8;
        ResendRouteDeadLetters [25, 2] -> [0] bool, AtLeader, Always;
        ConfirmAlertRound [25, 3] -> [0] Vec<bool>, AtLeader, Always;
    }
    files {
        ChangeFiles [27, 0] -> [0] FileOutcome, AtLeader, If(Self::is_idempotent);
        ReadUpload [27, 1] -> [0] Option<files::UploadView>, AtLeader, Always;
        FilterOpenUploads [27, 2] -> [0] Vec<UploadId>, AtLeader, Always;
        ReadFile [27, 3] -> [0] Option<StoredFile>, AtLeader, Always;
        ListFiles [27, 4] -> [0] Vec<StoredFile>, AtLeader, Always;
        ReadFileUsage [27, 5] -> [0] files::FileUsage, AtLeader, Always;
        ReadAppliedIndex [27, 6] -> [0] u64, AtLeader, Always;
        ListLostFiles [27, 7] -> [0] Vec<FileName>, AtLeader, Always;
        ListStagedUploads [27, 8] -> [0] StagedUploads, AtLeader, Always;
        ReadFileFootprint [27, 12] -> [0] (files::FileUsage, FileOverhead), AtLeader, Always;
        HasDroppedBlocks [27, 13] -> [0] bool, AtLeader, Always;
        CheckFileReplica [20, 0] -> [0] Option<files::MissingFiles>, AtNode, Always;
        HoldFiles [20, 1] -> [0] (), AtNode, Always;
    }
    credential {
        BindUpload [27, 20] -> [0] (), AtLeader, Always;
        ReadGrant [46] -> [0] Grant, AtLeader, Always;
    }
    device_stream {
        FindStreamSession [26, 0] -> [0] Option<device_stream::StreamSession>, AtDeviceActor, Always;
        VerifyStreamCredential [26, 1] -> [0] (), AtLeader, Always;
        StoreStreamEvent [26, 2] -> [0] (), AtLeader, IfNotStarted;
        CountStreams [12, 0] -> [0] device_stream::StreamCounts, AtNode, Always;
        OfferStream [12, 1] -> [0] device_stream::OfferResult, AtNode, IfNotStarted;
        ClaimStream [12, 2] -> [0] device_stream::Claimed, AtNode, IfNotStarted;
        ListStreams [12, 3] -> [0] Vec<StreamSummary>, AtNode, Always;
        CloseStream [12, 4] -> [0] bool, AtNode, Always;
        RevalidateStreams [12, 5] -> [0] (), AtNode, Always;
    }
    jobs {
        ChangeCatalog [28, 0] -> [0] jobs::CatalogResponse, AtLeader, Always;
        ReadJob [28, 1] -> [0] Option<jobs::JobView>, AtLeader, Always;
        ListJobs [28, 2] -> [0] Vec<jobs::JobView>, AtLeader, Always;
        ListTransfers [28, 3] -> [0] Vec<TransferJob>, AtLeader, Always;
        ListJobFiles [28, 4] -> [0] Vec<(FileName, JobId)>, AtLeader, Always;
        SyncShares [28, 5] -> [0] Vec<Option<ShareReport>>, AtLeader, Always;
        RemoveShare [28, 6] -> [0] (), AtLeader, Always;
        PreviewTargets [28, 7] -> [0] (jobs::Preview, Option<Vec<u8>>), AtLeader, Always;
        OpenLink [28, 8] -> [0] JobFile, AtLeader, Always;
        CountConfigurations [28, 10] -> [0] Vec<(u64, ConfigurationCounts)>, AtLeader, Always;
        ReadAppliedConfigurations [28, 11]
            -> [0] (Vec<AppliedConfiguration>, Option<Vec<u8>>), AtLeader, Always;
        ListHaltedJobs [28, 13] -> [0] Vec<Job>, AtLeader, Always;
        CheckJobQuota [28, 14] -> [0] (), AtLeader, Always;
        RenewBoundLink [28, 20] -> [0] (LinkToken, JobFile), AtLeader, Always;
        PreviewWindow [28, 12] -> [0] (jobs::Preview, Option<Vec<u8>>), AtLeader, Always;
        CheckSoakEnd [28, 21] -> [0] bool, AtLeader, Always;
        ListLatestFailures [28, 22] -> [0] Vec<jobs::TargetFailure>, AtLeader, Always;
    }
    entries {
        ReadEntries [30, 0] -> [0] Vec<Option<Entry>>, AtLeader, Always;
        ListEntries [30, 1] -> [0] Vec<Entry>, AtLeader, Always;
        CountEntries [30, 2] -> [0] u64, AtLeader, Always;
        WriteEntries [30, 3] -> [0] ETag, AtLeader, IfNotStarted;
        ReadHistory [30, 4] -> [0] Vec<Connection>, AtLeader, Always;
        ReadLogin [30, 5] -> [0] entries::LoginView, AtLeader, Always;
        SetLogins [30, 6] -> [0] Vec<Option<ItemFailure>>, AtLeader, IfNotStarted;
        FindRetained [30, 7] -> [0] RetainedPage, AtLeader, Always;
        ReadEntryPage [30, 8] -> [0] Vec<Option<Entry>>, AtLeader, Always;
    }
    operation {
        RecordCloseCause [30, 3, 5] -> [0, 0] (), AtLeader, IfNotStarted;
        AcknowledgeAlarm [30, 3, 11] -> [0, 0] (), AtLeader, IfNotStarted;
        HandleAlarms [30, 28] -> [0] Vec<Option<AlarmRefusal>>, AtLeader, IfNotStarted;
        RecordRelays [30, 3, 12] -> [0, 0] (), AtLeader, IfNotStarted;
        RecordCertificate [47] -> [0] (), AtLeader, IfNotStarted;
        RevokeCertificates [48] -> [0] (), AtLeader, IfNotStarted;
    }
    alarms {
        CountAlarms [30, 20] -> [0] Vec<(Timestamp, AlarmCounts)>, AtLeader, Always;
        ReadLastMessages [30, 21] -> [0] Vec<Timestamp>, AtLeader, Always;
        ReadPastAlarms [30, 22] -> [0] Vec<(HistoryPosition, PastAlarm)>, AtLeader, Always;
        InspectAlarmRule [30, 24] -> [0] (DryRun, DryRunFindings), AtLeader, Always;
        InspectMeasurementRule [54] -> [0] (DryRun, DryRunFindings), AtLeader, Always;
        SurveyAlarmRules [30, 25] -> [0] Vec<(ETag, CoverageCounts)>, AtLeader, Always;
        ListUnjudged [30, 26] -> [0] SortedPage<UnjudgedDevice>, AtLeader, Always;
        ListUrgentAlarmsByPrefix [55] -> [0] SortedPage<(AlarmRecord, Option<ValueCause>)>, AtLeader, Always;
        ReadPastAlarmsByPrefix [56] -> [0] Vec<(HistoryPosition, PastAlarm)>, AtLeader, Always;
        ListUrgentAlarms [30, 27] -> [0] SortedPage<(AlarmRecord, Option<ValueCause>)>, AtLeader, Always;
    }
    fleet {
        ReadSensors [52] -> [0] FleetPage<SensorRow>, AtLeader, Always;
        ListVaryingFields [57] -> [0] BTreeSet<String>, AtLeader, Always;
        PreviewMeasurement [53] -> [0] MeasurementPreview, AtLeader, Always;
        PreviewDecoder [58] -> [0] DecoderPreview, AtLeader, Always, roost_model::Level::V0_8;
        ComputeReport [59] -> [0] Report, AtLeader, Always, roost_model::Level::V0_8;
        MergeSummaries [62] -> [0] (), AtLeader, Always, roost_model::Level::V0_8;
        ReadSummaryStatus [63] -> [0] roost_partition::SummaryStatus, AtLeader, Always, roost_model::Level::V0_8;
        ForgetSummaries [64] -> [0] u64, AtLeader, Always, roost_model::Level::V0_8;
        ReadOwnDevices [60] -> [0] OwnDevices, AtLeader, Always, roost_model::Level::V0_8;
    }
    kafka {
        CoordinateGroup [49] -> [0] Result<GroupResponse, GroupError>, AtLeader, If(Self::is_idempotent);
        ListKafkaGroups [50] -> [0] Vec<GroupSummary>, AtLeader, Always;
    }
    gateway {
        ReadGateway [31, 0] -> [0] Option<gateway::GatewayView>, AtLeader, Always;
        RevalidateChildren [31, 1] -> [0] (), AtLeader, Always;
        ListChildren [31, 2] -> [0] Vec<registry::IdentityView>, AtLeader, Always;
        CountChildren [31, 3] -> [0] u64, AtLeader, Always;
        ApplyContent [31, 4] -> [0] (), AtLeader, Always;
    }
    oidc {
        FindSigningKey [32] -> [0] u64, AtLeader, Always;
    }
    feed {
        ReadFeed [14, 0] -> [0] FeedPage, AtNode, Always;
    }
    report {
        ReadNodeReport [14, 1] -> [0] report::NodeReport, AtNode, Always;
        ReadHubSamples [14, 2] -> [0] Vec<report::HubSample>, AtNode, Always;
        ReadSubscriptions [14, 3] -> [0] Vec<Option<report::SubscriptionList>>, AtNode, Always;
    }
    site {
        IsPrimaryConfirmed [23] -> [0] bool, AtNode, Always, roost_model::Level::V0_8;
    }
    throttle {
        ReportDemand [15] -> [0] (), AtNode, Always;
    }
    trouble {
        ReadTroubles [11] -> [20] Vec<trouble::Trouble>, AtNode, Always;
    }
}

#[cfg(test)]
mod tests;
