//! The replicated state machine of one partition: registry, sessions, event stream, checkpoints, the
//! queues of cloud-to-device messages, and the names of files.
//!
//! [`Partition::apply_entries`] applies committed log entries in order and returns the result of each operation. It is
//! synchronous and deterministic: no clock, randomness or hash map order. Time comes from the entry, keys and
//! limits from the operations. Replicas at the same position therefore hold the same rows, whether they applied the log,
//! replayed it after a crash or installed a snapshot.
//!
//! ```text
//!  operation   the table of operations: tags, outputs and sizes
//!  op/*        one operation each: inputs, rules, output
//!  context     the state during apply: pending writes, counters, sessions
//!  rules       what `apply` does differently for entries of earlier levels
//!  partition   open, apply, adopt, destroy
//!  reader      all reads, from any thread
//!  query       execution of twin queries; index: which paths have an index
//!  export ─► chunks ─► import     snapshot transfer between replicas
//!  backup      export to and restore from a file; fork: continuing in a new cluster
//!  site        following another site's log, and failing over to or from that site
//!  repartition a backup's rows, divided among more partitions
//!  scrub       checksums of slices of the rows, to compare replicas while they serve
//!  table/*     one kind of row each; the registry of keys
//!  pack        batches of events, compressed together; page: events as copies and backups carry them
//!  hub         the data of a whole hub: its shard of the events, its removal
//!  invariant   consistency checks
//! ```
//!
//! Writes are not synced: the log is. [`Flusher::flush`] returns the watermark up to which the log may be
//! purged.

mod alarm_monitor;
mod announcement;
mod backup;
mod change_feed;
mod chunk;
pub mod compression;
mod context;
mod desired_change;
mod desired_change_buffer;
mod digest;
mod error;
mod event_copy;
mod export;
mod file_rows;
mod fleet;
mod flusher;
mod fork;
mod history;
mod hub;
mod hub_events;
mod import;
mod index;
mod index_waiters;
pub mod invariant;
mod log_entry;
mod log_page;
pub mod metrics;
mod op;
pub mod operation;
mod pack;
pub mod page;
mod partition;
mod position;
mod query;
mod queue_limits;
mod read_view;
mod reader;
mod reclaim;
mod rejection;
mod repair;
mod repartition;
mod report;
pub mod retention;
mod rules;
mod salvage;
mod scrub;
mod session;
mod session_summary;
mod sessions;
mod settings;
mod shared;
mod site;
mod staging;
mod summary;
mod table;
mod transaction;
mod value_monitor;
mod will;
mod zstd_contexts;

#[cfg(test)]
mod tests;

pub use alarm_monitor::AlarmMonitor;
pub use backup::{BackupCounts, BackupFiles, BackupRow, PartitionBackup, suspend_jobs};
pub use change_feed::ChangeFeed;
pub use desired_change::DesiredChange;
pub use error::{PartitionError, SnapshotError};
pub use event_copy::{CopySize, HeldEvents};
pub use export::Export;
pub use fleet::FleetTable;
pub use flusher::Flusher;
pub use fork::{
    begin_following, begin_stream_at, first_event_at, fork, fork_twin, raise as raise_counter,
    save_last_messages, schedule_wills,
};
pub use hub::{destroy_hub, stored_hubs};
pub use hub_events::HubEvents;
pub use import::{Import, ImportProgress};
pub use index::IndexPath;
pub use log_entry::{EntryDigest, LogEntry};
pub use log_page::LogPage;
pub use op::{
    AcknowledgeAlarm, AddTargets, AlarmChange, AlarmEvaluation, AnnounceStream, AppendEvents,
    Appended, Attach, Attached, BuildIndex, CatalogOperation, ChangeSite, CommitFile, Connect,
    CreateIdentity, DeleteCheckpoint, DeleteDeadLetters, DeleteFile, DeleteIdentity,
    DeleteRouteWorker, Deleted, DeployModules, Detach, Detached, DirectShare, DropShare, EdgeKeys,
    EnqueueMessage, Enqueued, ExpireUploads, FileOperation, FileOutcome, FinishUpload, Hold,
    ImportedTwin, IndexStep, JobOperation, JobOutcome, JobRequest, LockFeedback,
    LockFileNotification, LockMessages, Locked, MarkFileCopied, MergeIdentity, NewIdentity,
    NotificationLimits, OmittedFields, PurgeQueue, Purged, PutIdentity, PutMode, ReconcileTwins,
    ReconciledTwin, RegenerateKeys, RegistryLimits, Renew, Renewed, ReportTwin, RestoreIdentity,
    ResubmitDeadLetter, SaveRouteDeadLetters, SaveRouteWorker, SetCheckpoint, SetLogin, SetRoutes,
    SettleFeedback, SettleFileNotification, SettleMessage, SlotChange, SlotRefusal, StartUpload,
    StepAction, StepTargets, Subscribe, Subscribed, SweepQueues, Swept, TargetStep, TrimEvents,
    TrimRoutes, Trimmed, TwinUpdated, UpdateIdentity, UpdateTwin, Updated, WhichKey,
    WritableFields, WriteSessions,
};
pub use partition::Partition;
pub use position::{Applied, Payload, Position};
pub use query::{
    GroupRow, QueryFailure, QueryPart, QueryPlan, QueryRow, QueryRun, QuerySlice, SortPlace,
    TwinRow,
};
pub use queue_limits::QueueLimits;
pub use reader::usage::{EventUsage, SummaryUsage};
pub use reader::{
    DeadLetterView, EventBounds, FileMarks, QueueStatistics, Reader, RegistryRow, RegistryView,
    Statistics, TargetPage, WaitingMessage,
};
pub use reclaim::TrimmedRange;
pub use rejection::{AppendRejection, Rejection};
pub use repair::{EventRepair, check_events};
pub use repartition::Repartition;
pub use report::{ReportError, ReportRun};
pub use roost_model::DetachReason;
pub use salvage::LostEvents;
pub use salvage::removed_files::recover_removed_events;
pub use scrub::{PendingView, RowCursor, SliceChecksum};
pub use session::{EndedSession, SessionState};
pub use session_summary::{BucketDigests, EpochBlock, EpochSet, SessionBucket, SessionSummary};
pub use settings::{AppendHook, Cadence, HubLabel, PartitionSettings};
pub use site::FileWrite;
pub use summary::{SummaryBatch, SummaryPass, SummaryProgress, SummaryStatus, SummarySweep};
pub use table::checkpoint::Checkpoint;
pub use table::enable_zstd;
pub use table::gaps::Gaps;
pub use table::route_worker::StoredRouteWorker;
pub use table::site::{ForkProgress, SiteMode};
pub use table::slot::{Slot, Slots};
pub use table::{META_TABLE, tables};
pub use value_monitor::{AlarmDryRun, RuleSurvey, ValueMonitor, ValueStep};
pub use will::Will;
