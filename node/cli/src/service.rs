//! The service side of a hub over HTTPS, as the commands use it.
//!
//! ```text
//! --connection-string │ ROOST_CONNECTION_STRING │ DATA/dev.json
//!                     └──────────┬──────────────┘
//!                             Target ─► ServiceClient ─► REST, server-sent events
//! ```

mod client;
mod device;
mod error;
mod failure;
mod files;
mod follow;
mod hubs;
mod jobs;
mod message;
mod provisioning;
mod received;
mod routing;
mod sse;
mod target;
mod trust;

pub(crate) use client::{ServiceClient, http_client};
pub(crate) use device::{DeviceDraft, KeyKind};
pub(crate) use error::ServiceError;
pub(crate) use files::{FileNotification, NewFile};
pub(crate) use follow::{Follower, has_expired};
pub(crate) use hubs::hub_table;
pub(crate) use message::Draft as MessageDraft;
pub(crate) use provisioning::enrollments_path;
pub(crate) use received::Received;
pub(crate) use routing::{endpoint_named, position_of, remove_endpoint, route_position};
pub(crate) use sse::SseParser;
pub(crate) use target::{Target, TargetArgs};
pub(crate) use trust::trusting;
