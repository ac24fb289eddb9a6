//! The HTTPS side of the hub: the service's REST interface, devices that speak HTTPS, the event
//! stream for back ends without AMQP, MQTT over WebSocket, and the cluster's administration.
//!
//! ```text
//! request ─ observe ─ dispatch ─ router::find ─ guard ─ handler ─ response
//!           count,    one table of routes      edge    route/*
//!           log       with their permissions
//! ```
//!
//! Every refusal is an `ApiError`, and only the `error` module formats it.

mod admin;
mod ambiguity;
mod audit;
mod body;
mod bounds;
mod call;
mod certificate;
mod clock;
mod config;
mod credentials;
mod dashboard;
mod dispatch;
mod dto;
mod enrollment_file;
mod error;
mod export;
mod feed;
mod files;
mod filter;
mod group;
mod headers;
mod import;
mod json;
mod key_guard;
mod login_guard;
mod message;
pub mod metrics;
mod observe;
mod offload;
mod openapi;
mod params;
mod probes;
mod query;
mod readiness;
mod reading;
mod request_counts;
mod respond;
mod rights;
mod route;
mod router;
mod server;
mod sse;
mod state;
#[cfg(test)]
mod testing;
mod throttle;
mod transfer_jobs;
mod transport;
mod tunnel;

pub use admin::{Admin, AdminError, ClusterReport, RestoreOptions, RestoredHub, StandbyOptions};
pub use ambiguity::AmbiguousQuery;
pub use audit::set_audit_log_full;
pub use config::HttpConfig;
pub use dashboard::{DashboardConfig, serve_dashboard};
pub use enrollment_file::read_enrollment;
pub use export::export_lines;
pub use openapi::openapi;
pub use probes::{Probes, serve_probes};
pub use route::backup::LEVEL_HEADER;
pub use server::{ServerHandle, StartError, serve};
pub use state::HttpState;
pub use transfer_jobs::run_transfer_jobs;
pub use tunnel::WebSocketTunnels;
