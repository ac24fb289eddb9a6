//! The HTTPS client for a hub's service API.
//!
//! ```text
//! --token │ connection string │ DATA/dev.json │ login.json │ contexts.json
//!         └───────────────────┴──┬────────────┴────────────┘
//!                             Target ─► ServiceClient ─► a ready node ─► REST, server-sent events
//! ```

mod alarms;
mod body;
mod client;
mod context;
mod credential;
mod device;
mod error;
mod failure;
mod files;
mod follow;
mod hubs;
mod jobs;
mod login;
mod message;
mod nodes;
mod provider;
mod provisioning;
mod received;
mod resolver;
mod routing;
mod slots;
mod sse;
mod standby;
mod target;
mod transport;
mod trust;
mod upload;
mod user_files;

pub(crate) use body::{leave_node, next_chunk};
pub(crate) use client::ServiceClient;
pub(crate) use context::{Contexts, SavedContext};
pub(crate) use credential::{Credential, read_connection_string};
pub(crate) use device::{Device, DeviceDraft, KeyKind};
pub(crate) use error::ServiceError;
pub(crate) use files::{FileNotification, NewFile};
pub(crate) use follow::{Follower, has_expired};
pub(crate) use hubs::hub_table;
pub(crate) use login::Login;
pub(crate) use message::Draft as MessageDraft;
pub(crate) use provider::{Provider, Tokens};
pub(crate) use provisioning::{EnrollmentDocument, bulk_operation, enrollments_path};
pub(crate) use received::Received;
pub(crate) use resolver::failover_client;
pub(crate) use routing::{endpoint_named, position_of, remove_endpoint, route_position};
pub(crate) use sse::read_events;
pub(crate) use target::{Target, TargetArgs, is_for_another_hub};
pub(crate) use transport::{http_client, is_loopback, without_port};
pub(crate) use trust::load_tls_config;
pub(crate) use upload::body_pipe;
