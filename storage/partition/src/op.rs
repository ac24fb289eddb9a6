//! The operations: each file holds one command's inputs, rules and result.
//!
//! `apply` enforces every rule; checks before proposing are advisory. It uses no clock or randomness, and either
//! succeeds completely or rejects without side effects.

mod alarm;
mod alarm_evaluation;
mod announce_stream;
mod append_events;
mod attach;
mod build_index;
mod connect;
mod create_identity;
mod delete_checkpoint;
mod delete_identity;
mod detach;
mod edge;
mod entries;
mod file;
mod imported_twin;
mod job;
mod merge_identity;
mod omitted_fields;
mod put_identity;
mod queue;
mod regenerate_keys;
mod renew;
mod report_twin;
mod restore_identity;
mod save_route_worker;
mod scopes;
mod set_checkpoint;
mod set_login;
mod site;
mod slot;
mod subscribe;
mod trim_events;
mod update_identity;
mod update_twin;

pub use alarm::{AcknowledgeAlarm, AlarmChange};
pub use alarm_evaluation::AlarmEvaluation;
pub(crate) use alarm_evaluation::ValueChange;
pub use announce_stream::AnnounceStream;
pub use append_events::{AppendEvents, Appended};
pub use attach::{Attach, Attached};
pub use build_index::{BuildIndex, IndexStep};
pub use connect::Connect;
pub use create_identity::{CreateIdentity, NewIdentity, RegistryLimits};
pub use delete_checkpoint::DeleteCheckpoint;
pub use delete_identity::{DeleteIdentity, Deleted};
pub use detach::{Detach, Detached};
pub use edge::EdgeKeys;
pub(crate) use edge::is_runtime_module;
pub use entries::EntryCommand;
pub(crate) use entries::EntryOutcome;
pub use file::{
    CommitFile, DeleteFile, ExpireUploads, FileCommand, FileOutcome, FinishUpload,
    LockFileNotification, MarkFileCopied, NotificationLimits, SettleFileNotification, StartUpload,
};
pub use imported_twin::ImportedTwin;
pub use job::{
    AddTargets, CatalogCommand, DeployModules, DirectShare, DropShare, JobCommand, JobOutcome,
    JobRequest, ReconcileTwins, ReconciledTwin, StepAction, StepTargets, TargetStep,
};
pub use merge_identity::MergeIdentity;
pub use omitted_fields::{OmittedFields, WritableFields};
pub(crate) use put_identity::IdentityPut;
pub use put_identity::{PutIdentity, PutMode};
pub use queue::{
    DeleteDeadLetters, EnqueueMessage, Enqueued, Hold, LockFeedback, LockMessages, Locked,
    PurgeQueue, Purged, QueueCommand, QueueOutcome, ResubmitDeadLetter, SettleFeedback,
    SettleMessage, SweepQueues, Swept,
};
pub use regenerate_keys::{RegenerateKeys, WhichKey};
pub use renew::{Renew, Renewed};
pub use report_twin::ReportTwin;
pub use restore_identity::RestoreIdentity;
pub use save_route_worker::{DeleteLane, SaveLane, SaveLaneDeadLetters};
pub use set_checkpoint::SetCheckpoint;
pub use set_login::SetLogin;
pub use site::SiteCommand;
pub use slot::{SlotChange, SlotRefusal};
pub use subscribe::{Subscribe, Subscribed};
pub use trim_events::{TrimEvents, Trimmed};
pub use update_identity::{UpdateIdentity, Updated};
pub use update_twin::{TwinUpdated, UpdateTwin};
