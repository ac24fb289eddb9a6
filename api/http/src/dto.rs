//! The JSON documents of the routes, one per file. Documents that only one resource uses may be in that resource's
//! module in [`route`](crate::route) instead. Those of the admin routes are in `roost_admin`.
//!
//! Requests are read by [`json`](crate::json), which ignores unknown fields on IoT Hub's routes and refuses them on
//! Roost's extension routes; `extra_members` has the exceptions. Values that are used are checked strictly.

mod authentication;
mod authentication_request;
mod bulk_result;
mod capabilities;
mod checkpoint;
mod checkpoint_request;
pub(crate) mod configuration;
mod consumer_group;
mod device;
mod device_request;
mod enqueued;
mod event;
mod event_page;
mod event_stream;
mod export_line;
mod extra_members;
mod feedback;
#[cfg(test)]
mod hub;
mod import_change;
mod import_mode;
mod import_report;
mod import_request;
mod import_twin;
mod module;
mod module_request;
mod new_hub;
mod nullable;
mod policy_request;
mod properties;
mod purge;
mod query_request;
#[cfg(test)]
mod raw_body;
mod regenerate_keys;
mod registry_statistics;
mod service_statistics;
#[cfg(test)]
mod twin_document;
mod twin_request;
mod waiting_message;

pub(crate) use crate::error::ErrorBody;
pub(crate) use authentication::AuthenticationDocument;
pub(crate) use authentication_request::{
    AuthenticationRequest, RequestedCredentials, ThumbprintChange,
};
pub(crate) use bulk_result::{BulkError, BulkResult, UncheckedIds};
pub(crate) use capabilities::Capabilities;
pub(crate) use checkpoint::CheckpointDocument;
pub(crate) use checkpoint_request::CheckpointRequest;
pub(crate) use consumer_group::ConsumerGroupDocument;
pub(crate) use device::DeviceDocument;
pub(crate) use device_request::{DeviceFields, DeviceRequest};
pub(crate) use enqueued::EnqueuedDocument;
pub(crate) use event::EventDocument;
pub(crate) use event_page::EventPageDocument;
pub(crate) use event_stream::{EventStreamDocument, PartitionDocument};
pub(crate) use export_line::{Contents, ExportLine};
pub(crate) use extra_members::{ExtraFields, extra_members};
pub(crate) use feedback::FeedbackDocument;
#[cfg(test)]
pub(crate) use hub::HubSchema;
pub(crate) use import_change::{FieldChange, FieldEffect, ImportAction, ImportTotals};
pub(crate) use import_mode::ImportMode;
pub(crate) use import_report::ImportReport;
pub(crate) use import_request::ImportRequest;
pub(crate) use import_twin::ImportProperties;
pub(crate) use module::ModuleDocument;
pub(crate) use module_request::ModuleRequest;
pub(crate) use new_hub::check_new_hub;
pub(crate) use nullable::deserialize_nullable;
pub(crate) use policy_request::check_policy;
pub(crate) use properties::Properties;
pub(crate) use purge::PurgeDocument;
pub(crate) use query_request::QueryRequest;
#[cfg(test)]
pub(crate) use raw_body::RawBody;
pub(crate) use regenerate_keys::{RegenerateKeysRequest, RegenerateKeysResult};
pub(crate) use registry_statistics::RegistryStatisticsDocument;
pub(crate) use service_statistics::ServiceStatisticsDocument;
#[cfg(test)]
pub(crate) use twin_document::TwinDocumentSchema;
pub(crate) use twin_request::TwinRequest;
pub(crate) use waiting_message::{DeadLetterDocument, WaitingMessageDocument};
