//! The features that back ends and operators use, as extension traits of [`HubClient`](roost_actors::HubClient).
//!
//! A caller writes `use roost_service::prelude::*;`. Each module validates its requests, sends them to the partitions'
//! leaders or to the meta group, and merges the responses. `roost-actors` serves those requests.
//!
//! This crate is not on the path of telemetry, so development builds do not optimize it.

#![expect(
    async_fn_in_trait,
    reason = "each trait has one implementation, so callers see that its futures are `Send`"
)]

mod alarms;
mod authorities;
mod customers;
mod device_configurations;
mod error;
mod files;
mod fleet;
mod history;
mod import;
mod issuers;
mod jobs;
mod kafka;
mod measurements;
mod policies;
pub mod prelude;
mod routing;
mod settings;
mod standby;

pub use device_configurations::{ConfigurationDraft, ConfigurationExplanation, ConfigurationView};
pub use files::{
    FileBody, FileError, FileReplicaStatus, FileStatus, OpenUpload, ReceivedFileNotification,
    StartedUpload,
};
pub use history::HistoryRange;
pub use import::{FailureHook, ImportFailure, ImportProgress, Importer};
pub use jobs::{ContainerFile, JobDraft};
pub use measurements::Consent;
pub use policies::PolicyDraft;
pub use routing::EndpointHealth;
