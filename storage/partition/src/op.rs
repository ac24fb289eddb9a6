//! The operations: each file holds one operation's inputs, rules and output. [`crate::operation`] lists them.
//!
//! `apply` enforces every rule; checks before proposing are advisory. It uses no clock or randomness, and either
//! succeeds completely or rejects without side effects.

mod alarm;
mod alarm_evaluation;
mod alarm_handling;
mod announce_stream;
mod append_events;
mod attach;
mod build_index;
mod certificates;
mod connect;
mod create_identity;
mod delete_checkpoint;
mod delete_identity;
mod detach;
mod edge;
mod entries;
mod file;
mod imported_twin;
mod index_children;
mod job;
mod merge_identity;
mod omitted_fields;
mod publish_due_wills;
mod put_identity;
mod queue;
mod record_close_cause;
mod record_relays;
mod regenerate_keys;
mod renew;
mod report_twin;
mod restore_identity;
mod retained;
mod routes;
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
mod write_sessions;

pub use alarm::{AcknowledgeAlarm, AlarmChange, ChangeAlarms};
pub use alarm_evaluation::{AlarmEvaluation, EvaluateAlarms, EvaluateWindows};
pub(crate) use alarm_evaluation::{AlarmUpdate, ValueChange};
pub use alarm_handling::HandleAlarms;
pub use announce_stream::AnnounceStream;
pub use append_events::{AppendEvents, Appended};
pub use attach::{Attach, Attached};
pub use build_index::{BuildIndex, IndexStep};
pub use certificates::{DeleteWithCertificates, RecordCertificate, RevokeCertificates};
pub use connect::Connect;
pub use create_identity::{CreateIdentity, NewIdentity, RegistryLimits};
pub use delete_checkpoint::DeleteCheckpoint;
pub use delete_identity::{DeleteIdentity, Deleted};
pub use detach::{Detach, Detached};
pub use edge::EdgeKeys;
pub(crate) use edge::is_runtime_module;
pub use entries::CommitEntries;
pub use file::{
    CommitFile, DeleteFile, ExpireUploads, FileOperation, FileOutcome, FinishUpload,
    LockFileNotification, MarkFileCopied, NotificationLimits, SettleFileNotification, StartUpload,
};
pub use imported_twin::ImportedTwin;
pub use index_children::IndexChildren;
pub use job::{
    AddTargets, CatalogOperation, DeployModules, DirectShare, DropShare, JobOperation, JobOutcome,
    JobRequest, ReconcileTwins, ReconciledTwin, StepAction, StepTargets, TargetStep,
};
pub use merge_identity::MergeIdentity;
pub use omitted_fields::{OmittedFields, WritableFields};
pub use publish_due_wills::PublishDueWills;
pub use put_identity::{IdentityPut, PutIdentity, PutMode};
pub use queue::{
    DeleteDeadLetters, EnqueueMessage, Enqueued, Hold, LockFeedback, LockMessages, Locked,
    PurgeQueue, Purged, ResubmitDeadLetter, SettleFeedback, SettleMessage, SweepQueues, Swept,
};
pub use record_close_cause::RecordCloseCause;
pub use record_relays::RecordRelays;
pub use regenerate_keys::{RegenerateKeys, WhichKey};
pub use renew::{Renew, Renewed};
pub use report_twin::ReportTwin;
pub use restore_identity::RestoreIdentity;
pub use retained::{RemoveRetained, SetRetainedLimits};
pub use routes::{SetRoutes, TrimRoutes};
pub use save_route_worker::{DeleteRouteWorker, SaveRouteDeadLetters, SaveRouteWorker};
pub use set_checkpoint::SetCheckpoint;
pub use set_login::SetLogin;
pub use site::ChangeSite;
pub use slot::{ChangeSlot, SlotChange, SlotRefusal};
pub use subscribe::{Subscribe, Subscribed};
pub use trim_events::{TrimEvents, Trimmed};
pub use update_identity::{UpdateIdentity, Updated};
pub use update_twin::{TwinUpdated, UpdateTwin};
pub use write_sessions::WriteSessions;
