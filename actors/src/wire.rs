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
//! tag (the next are 58 and 23) and may answer under `[0]`. [`crate::ask`] sends it only to nodes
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
use roost_model::telemetry::{FleetPage, MeasurementPreview, SensorRow};
use roost_model::{ETag, FeedbackBatch, Grant, Level, LockToken, SymmetricKeys, Timestamp};
use roost_partition::{
    DeadLetterView, EpochBlock, FileOutcome, Gaps, SessionBucket, WaitingMessage, operation,
};

use error::{ItemFailure, Refused};
use request::Retry::{Always, If, IfNotStarted};
use session::{CloseReason, EdgeResponse};

request::requests! {
    session {
        AttachSession [0] -> [1] session::Attached, AtDeviceActor, Always, Level::FIRST;
        DetachSession [1] -> [0] (), AtDeviceActor, Always, Level::FIRST;
        ConfirmSessions [2] -> [2] Vec<Option<CloseReason>>, AtPartitionActor, Always, Level::FIRST;
        SetSubscriptions [15] -> [14] Option<u64>, AtDeviceActor, Always, Level::FIRST;
        ProveCredential [22] -> [16] session::Proved, AtDeviceActor, Always, Level::FIRST;
        ConnectSession [29] -> [0] session::Attached, AtDeviceActor, Always, Level::DOCUMENTS;
        CompareSessions [33, 0] -> [0] BTreeSet<SessionBucket>, AtLeader, Always, Level::V0_4;
        ConfirmEpochs [33, 1] -> [0] Vec<EpochBlock>, AtLeader, Always, Level::V0_4;
        CompareDesired [33, 2] -> [0] BTreeSet<SessionBucket>, AtLeader, Always, Level::V0_4;
        CloseSessions [13] -> [0] Vec<bool>, AtNode, Always, Level::DOCUMENTS;
        CloseSession [1] -> [] EdgeResponse, AtNode, Always, Level::FIRST;
        PromptConfirmation [8] -> [0] (), AtNode, Always, Level::FIRST;
        CheckSessionsHeld [9] -> [19] Vec<bool>, AtNode, Always, Level::FIRST;
    }
    telemetry {
        SendEvents [3] -> [0] (), AtDeviceActor, IfNotStarted, Level::FIRST;
    }
    twin {
        ReadTwin [19, 0] -> [15, 0] twin::TwinRecord, AtDeviceActor, Always, Level::FIRST;
        ChangeTwin [19, 1] -> [15, 0] twin::TwinRecord, AtDeviceActor, IfNotStarted, Level::FIRST;
        FetchOwnTwin [19, 2] -> [15, 1] Option<Vec<u8>>, AtDeviceActor, Always, Level::FIRST;
        ReportProperties [19, 3]
            -> [15, 2] Vec<Result<u64, Refused>>, AtDeviceActor, IfNotStarted, Level::FIRST;
        ReadMissedDesired [19, 4] -> [15, 3] Vec<twin::MissedChanges>, AtLeader, Always, Level::FIRST;
        DeliverDesired [2] -> [] EdgeResponse, AtNode, Always, Level::FIRST;
    }
    queue {
        SendMessage [17, 0] -> [13, 0] queue::EnqueuedMessage, AtDeviceActor, IfNotStarted, Level::FIRST;
        ReceiveMessage [17, 0]
            -> [13, 1] Option<queue::ReceivedMessage>, AtDeviceActor, IfNotStarted, Level::FIRST;
        SettleReceived [17, 0] -> [0] (), AtDeviceActor, IfNotStarted, Level::FIRST;
        ResubmitMessage [17, 0] -> [13, 4] u64, AtDeviceActor, IfNotStarted, Level::FIRST;
        ListMessages [17, 1, 0] -> [13, 2] Vec<WaitingMessage>, AtDeviceActor, Always, Level::FIRST;
        ListDeadLetters [17, 1, 1] -> [13, 3] Vec<DeadLetterView>, AtDeviceActor, Always, Level::FIRST;
        RemoveDeadLetters [17, 1, 2] -> [13, 4] u64, AtDeviceActor, IfNotStarted, Level::FIRST;
        PurgeMessages [17, 1, 3] -> [13, 4] u64, AtDeviceActor, IfNotStarted, Level::FIRST;
        ReceiveFeedback [17, 1, 4]
            -> [13, 5] Option<(LockToken, FeedbackBatch)>, AtLeader, IfNotStarted, Level::FIRST;
        SettleFeedbackBatch [17, 1, 5] -> [0] (), AtLeader, IfNotStarted, Level::FIRST;
        DeliverMessages [2] -> [] EdgeResponse, AtNode, Always, Level::FIRST;
    }
    method {
        InvokeMethod [16] -> [0] (), AtDeviceActor, IfNotStarted, Level::FIRST;
        DeliverMethod [2] -> [] EdgeResponse, AtNode, IfNotStarted, Level::FIRST;
        ReturnMethodResult [3] -> [0] (), AtNode, Always, Level::FIRST;
        IsResultAwaited [10] -> [19, 1] bool, AtNode, Always, Level::FIRST;
    }
    registry {
        RegisterIdentity [4] -> [3] registry::IdentityView, AtDeviceActor, IfNotStarted, Level::FIRST;
        ChangeIdentity [5] -> [3] registry::IdentityView, AtDeviceActor, IfNotStarted, Level::FIRST;
        RemoveIdentity [6] -> [0] (), AtDeviceActor, IfNotStarted, Level::FIRST;
        ReadIdentity [7] -> [3] registry::IdentityView, AtLeader, Always, Level::FIRST;
        ListDevices [8] -> [4] Vec<registry::IdentityView>, AtLeader, Always, Level::FIRST;
        ListModules [9] -> [4] Vec<registry::IdentityView>, AtLeader, Always, Level::FIRST;
        ReadStatistics [10] -> [5] registry::RegistryStatistics, AtLeader, Always, Level::FIRST;
        ApplyBulk [18, 0] -> [8, 0] Vec<(u32, ItemFailure)>, AtLeader, If(Self::is_idempotent), Level::FIRST;
        ReplaceKeys [18, 1]
            -> [8, 1] Vec<Result<SymmetricKeys, ItemFailure>>, AtLeader, IfNotStarted, Level::FIRST;
        ReadConnection [18, 2] -> [8, 2] registry::ConnectionView, AtDeviceActor, Always, Level::FIRST;
        RestoreBulk [18, 3] -> [8, 0] Vec<(u32, ItemFailure)>, AtLeader, If(Self::is_idempotent), Level::V0_5;
        MergeBulk [18, 4] -> [8, 0] Vec<(u32, ItemFailure)>, AtLeader, If(Self::is_idempotent), Level::V0_5;
    }
    query {
        RunQuerySlice [20] -> [9] query::QueryAnswer, AtLeader, Always, Level::FIRST;
    }
    events {
        ReadPartitionInfo [11] -> [6] events::PartitionInfo, AtLeader, Always, Level::FIRST;
        ReadGaps [51] -> [0] Gaps, AtLeader, Always, Level::V0_7;
        ReadCheckpoint [12] -> [7] Option<events::Checkpoint>, AtLeader, Always, Level::FIRST;
        WriteCheckpoint [13] -> [7, 1] events::Checkpoint, AtLeader, Always, Level::FIRST;
        RemoveCheckpoint [14] -> [0] (), AtLeader, Always, Level::FIRST;
        ReadEvents [5] -> [17] events::EncodedPage, AtNode, Always, Level::FIRST;
        SelectEvents [22] -> [0] events::EncodedPage, AtNode, Always, Level::V0_5;
    }
    history {
        ScanEvents [21] -> [0] history::Scanned, AtNode, Always, Level::V0_4;
    }
    readers {
        AcquireLease [23, 0] -> [18, 0] readers::LeaseStamp, AtLeader, Always, Level::FIRST;
        RenewLeases [23, 1] -> [18, 1] Vec<Option<readers::LeaseDenial>>, AtLeader, Always, Level::FIRST;
        PromptLeaseRenewal [6] -> [0] (), AtNode, Always, Level::FIRST;
        EvictReaders [7] -> [0] (), AtNode, Always, Level::FIRST;
    }
    revocation {
        RevalidateSessions [21] -> [0] (), AtLeader, Always, Level::FIRST;
        AwaitRevision [4] -> [0] (), AtNode, Always, Level::FIRST;
    }
    routing {
        ReadRouteWorkers [24] -> [0] Vec<routing::LaneReport>, AtLeader, Always, Level::ROUTES;
        SkipEvent [25, 0] -> [0] (), AtLeader, Always, Level::DOCUMENTS;
        ListRouteDeadLetters [25, 1] -> [0] Vec<SetAside>, AtLeader, Always, Level::DOCUMENTS;
        ResendRouteDeadLetters [25, 2] -> [0] bool, AtLeader, Always, Level::DOCUMENTS;
        ConfirmAlertRound [25, 3] -> [0] Vec<bool>, AtLeader, Always, Level::V0_6;
    }
    files {
        ChangeFiles [27, 0] -> [0] FileOutcome, AtLeader, If(Self::is_idempotent), Level::DOCUMENTS;
        ReadUpload [27, 1] -> [0] Option<files::UploadView>, AtLeader, Always, Level::DOCUMENTS;
        FilterOpenUploads [27, 2] -> [0] Vec<UploadId>, AtLeader, Always, Level::DOCUMENTS;
        ReadFile [27, 3] -> [0] Option<StoredFile>, AtLeader, Always, Level::DOCUMENTS;
        ListFiles [27, 4] -> [0] Vec<StoredFile>, AtLeader, Always, Level::DOCUMENTS;
        ReadFileUsage [27, 5] -> [0] files::FileUsage, AtLeader, Always, Level::DOCUMENTS;
        ReadAppliedIndex [27, 6] -> [0] u64, AtLeader, Always, Level::DOCUMENTS;
        ListLostFiles [27, 7] -> [0] Vec<FileName>, AtLeader, Always, Level::V0_4;
        ListStagedUploads [27, 8] -> [0] StagedUploads, AtLeader, Always, Level::V0_4;
        ReadFileFootprint [27, 12] -> [0] (files::FileUsage, FileOverhead), AtLeader, Always, Level::V0_4;
        HasDroppedBlocks [27, 13] -> [0] bool, AtLeader, Always, Level::V0_5;
        CheckFileReplica [20, 0] -> [0] Option<files::MissingFiles>, AtNode, Always, Level::DOCUMENTS;
        HoldFiles [20, 1] -> [0] (), AtNode, Always, Level::DOCUMENTS;
    }
    credential {
        BindUpload [27, 20] -> [0] (), AtLeader, Always, Level::V0_4;
        ReadGrant [46] -> [0] Grant, AtLeader, Always, Level::V0_6;
    }
    device_stream {
        FindStreamSession [26, 0]
            -> [0] Option<device_stream::StreamSession>, AtDeviceActor, Always, Level::DOCUMENTS;
        VerifyStreamCredential [26, 1] -> [0] (), AtLeader, Always, Level::DOCUMENTS;
        StoreStreamEvent [26, 2] -> [0] (), AtLeader, IfNotStarted, Level::DOCUMENTS;
        CountStreams [12, 0] -> [0] device_stream::StreamCounts, AtNode, Always, Level::DOCUMENTS;
        OfferStream [12, 1] -> [0] device_stream::OfferResult, AtNode, IfNotStarted, Level::DOCUMENTS;
        ClaimStream [12, 2] -> [0] device_stream::Claimed, AtNode, IfNotStarted, Level::DOCUMENTS;
        ListStreams [12, 3] -> [0] Vec<StreamSummary>, AtNode, Always, Level::DOCUMENTS;
        CloseStream [12, 4] -> [0] bool, AtNode, Always, Level::DOCUMENTS;
        RevalidateStreams [12, 5] -> [0] (), AtNode, Always, Level::DOCUMENTS;
    }
    jobs {
        ChangeCatalog [28, 0] -> [0] jobs::CatalogResponse, AtLeader, Always, Level::DOCUMENTS;
        ReadJob [28, 1] -> [0] Option<jobs::JobView>, AtLeader, Always, Level::DOCUMENTS;
        ListJobs [28, 2] -> [0] Vec<jobs::JobView>, AtLeader, Always, Level::DOCUMENTS;
        ListTransfers [28, 3] -> [0] Vec<TransferJob>, AtLeader, Always, Level::DOCUMENTS;
        ListJobFiles [28, 4] -> [0] Vec<(FileName, JobId)>, AtLeader, Always, Level::DOCUMENTS;
        SyncShares [28, 5] -> [0] Vec<Option<ShareReport>>, AtLeader, Always, Level::DOCUMENTS;
        RemoveShare [28, 6] -> [0] (), AtLeader, Always, Level::DOCUMENTS;
        PreviewTargets [28, 7] -> [0] (jobs::Preview, Option<Vec<u8>>), AtLeader, Always, Level::DOCUMENTS;
        OpenLink [28, 8] -> [0] JobFile, AtLeader, Always, Level::DOCUMENTS;
        RenewLink [28, 9] -> [0] (LinkToken, JobFile), AtLeader, Always, Level::DOCUMENTS;
        CountConfigurations [28, 10] -> [0] Vec<(u64, ConfigurationCounts)>, AtLeader, Always, Level::DOCUMENTS;
        ReadAppliedConfigurations [28, 11]
            -> [0] (Vec<AppliedConfiguration>, Option<Vec<u8>>), AtLeader, Always, Level::DOCUMENTS;
        ListHaltedJobs [28, 13] -> [0] Vec<Job>, AtLeader, Always, Level::V0_4;
        CheckJobQuota [28, 14] -> [0] (), AtLeader, Always, Level::V0_4;
        RenewBoundLink [28, 20] -> [0] (LinkToken, JobFile), AtLeader, Always, Level::V0_4;
        PreviewWindow [28, 12] -> [0] (jobs::Preview, Option<Vec<u8>>), AtLeader, Always, Level::V0_4;
        CheckSoakEnd [28, 21] -> [0] bool, AtLeader, Always, Level::V0_5;
        ListLatestFailures [28, 22] -> [0] Vec<jobs::TargetFailure>, AtLeader, Always, Level::V0_5;
    }
    entries {
        ReadEntries [30, 0] -> [0] Vec<Option<Entry>>, AtLeader, Always, Level::DOCUMENTS;
        ListEntries [30, 1] -> [0] Vec<Entry>, AtLeader, Always, Level::DOCUMENTS;
        CountEntries [30, 2] -> [0] u64, AtLeader, Always, Level::DOCUMENTS;
        WriteEntries [30, 3] -> [0] ETag, AtLeader, IfNotStarted, Level::DOCUMENTS;
        ReadHistory [30, 4] -> [0] Vec<Connection>, AtLeader, Always, Level::DOCUMENTS;
        ReadLogin [30, 5] -> [0] entries::LoginView, AtLeader, Always, Level::DOCUMENTS;
        SetLogins [30, 6] -> [0] Vec<Option<ItemFailure>>, AtLeader, IfNotStarted, Level::DOCUMENTS;
        FindRetained [30, 7] -> [0] RetainedPage, AtLeader, Always, Level::V0_5;
        ReadEntryPage [30, 8] -> [0] Vec<Option<Entry>>, AtLeader, Always, Level::V0_5;
    }
    operation {
        RecordCloseCause [30, 3, 5] -> [0, 0] (), AtLeader, IfNotStarted, Level::V0_4;
        AcknowledgeAlarm [30, 3, 11] -> [0, 0] (), AtLeader, IfNotStarted, Level::V0_5;
        HandleAlarms [30, 28] -> [0] Vec<Option<AlarmRefusal>>, AtLeader, IfNotStarted, Level::V0_6;
        RecordRelays [30, 3, 12] -> [0, 0] (), AtLeader, IfNotStarted, Level::V0_5;
        RecordCertificate [47] -> [0] (), AtLeader, IfNotStarted, Level::V0_6;
        RevokeCertificates [48] -> [0] (), AtLeader, IfNotStarted, Level::V0_6;
    }
    alarms {
        CountAlarms [30, 20] -> [0] Vec<(Timestamp, AlarmCounts)>, AtLeader, Always, Level::V0_4;
        ReadLastMessages [30, 21] -> [0] Vec<Timestamp>, AtLeader, Always, Level::V0_4;
        ReadPastAlarms [30, 22] -> [0] Vec<(HistoryPosition, PastAlarm)>, AtLeader, Always, Level::V0_5;
        DryRunAlarmRule [30, 23] -> [0] DryRun, AtLeader, Always, Level::V0_5;
        InspectAlarmRule [30, 24] -> [0] (DryRun, DryRunFindings), AtLeader, Always, Level::V0_6;
        InspectMeasurementRule [54] -> [0] (DryRun, DryRunFindings), AtLeader, Always, Level::V0_7;
        SurveyAlarmRules [30, 25] -> [0] Vec<(ETag, CoverageCounts)>, AtLeader, Always, Level::V0_6;
        ListUnjudged [30, 26] -> [0] SortedPage<UnjudgedDevice>, AtLeader, Always, Level::V0_6;
        ListUrgentAlarmsByPrefix [55]
            -> [0] SortedPage<(AlarmRecord, Option<ValueCause>)>, AtLeader, Always, Level::V0_7;
        ReadPastAlarmsByPrefix [56] -> [0] Vec<(HistoryPosition, PastAlarm)>, AtLeader, Always, Level::V0_7;
        ListUrgentAlarms [30, 27]
            -> [0] SortedPage<(AlarmRecord, Option<ValueCause>)>, AtLeader, Always, Level::V0_6;
    }
    fleet {
        ReadFleet [30, 29] -> [0] FleetPage, AtLeader, Always, Level::V0_6;
        ReadSensors [52] -> [0] FleetPage<SensorRow>, AtLeader, Always, Level::V0_7;
        ListVaryingFields [57] -> [0] BTreeSet<String>, AtLeader, Always, Level::V0_7;
        PreviewMeasurement [53] -> [0] MeasurementPreview, AtLeader, Always, Level::V0_7;
    }
    kafka {
        CoordinateGroup [49]
            -> [0] Result<GroupResponse, GroupError>, AtLeader, If(Self::is_idempotent), Level::V0_6;
        ListKafkaGroups [50] -> [0] Vec<GroupSummary>, AtLeader, Always, Level::V0_6;
    }
    gateway {
        ReadGateway [31, 0] -> [0] Option<gateway::GatewayView>, AtLeader, Always, Level::DOCUMENTS;
        RevalidateChildren [31, 1] -> [0] (), AtLeader, Always, Level::DOCUMENTS;
        ListChildren [31, 2] -> [0] Vec<registry::IdentityView>, AtLeader, Always, Level::DOCUMENTS;
        CountChildren [31, 3] -> [0] u64, AtLeader, Always, Level::DOCUMENTS;
        ApplyContent [31, 4] -> [0] (), AtLeader, Always, Level::DOCUMENTS;
    }
    oidc {
        FindSigningKey [32] -> [0] u64, AtLeader, Always, Level::V0_4;
    }
    feed {
        ReadFeed [14, 0] -> [0] FeedPage, AtNode, Always, Level::DOCUMENTS;
    }
    report {
        ReadNodeReport [14, 1] -> [0] report::NodeReport, AtNode, Always, Level::DOCUMENTS;
        ReadHubSamples [14, 2] -> [0] Vec<report::HubSample>, AtNode, Always, Level::V0_4;
        ReadSubscriptions [14, 3] -> [0] Vec<Option<report::SubscriptionList>>, AtNode, Always, Level::V0_4;
    }
    throttle {
        ReportDemand [15] -> [0] (), AtNode, Always, Level::DOCUMENTS;
    }
    trouble {
        ReadTroubles [11] -> [20] Vec<trouble::Trouble>, AtNode, Always, Level::UPGRADES;
    }
}

#[cfg(test)]
mod tests;
