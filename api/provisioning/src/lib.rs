//! Device provisioning: every hub is a Device Provisioning Service, with its own name, certificate and policies.
//!
//! ```text
//!  MQTT, AMQP, HTTPS ─► Applicant ─► attest ─┬─ nothing changes ─────────────────────► no write
//!                                            ├─ one hub, no webhook ─► identity ─────► row: assigned
//!                                            └─ row: assigning ─► operation's steps ─► row: assigned or failed
//!                                                   ▲
//!                      a poll at any node, or the partition's leader, resumes a stalled operation
//!
//!  HTTPS ─► Administration ─► settings and groups (documents), enrollments and registrations (partitions)
//! ```
//!
//! | module | holds |
//! |---|---|
//! | `applicant`, `attest` | the device's three requests, and the check of its credential |
//! | `allocation`, `webhook`, `site` | the choice of a hub |
//! | `operation` | the idempotent steps of a registration, and the task that resumes them |
//! | `issuance`, `renewal`, `est` | the signing of device certificates, and the requests for them besides registration |
//! | `enrollment_keys` | the search for device keys that can obtain a certificate |
//! | `admin` | the service API |
//! | `enrollment`, `registration`, `settings` | the stored types |
//! | `store`, `catalog` | their rows in partitions, and their documents in the meta group |

mod admin;
mod allocation;
mod applicant;
mod assignment;
mod attest;
mod catalog;
mod enrollment;
mod enrollment_keys;
mod error;
pub mod est;
mod id;
mod issuance;
mod metrics;
mod operation;
mod random;
mod registration;
pub mod renewal;
mod reply;
mod service;
mod settings;
mod site;
mod store;
mod trailing;
mod webhook;

pub use self::metrics::describe;
pub use admin::{Administration, MAX_BULK_CHANGES, Page};
pub use applicant::{Applicant, MAX_REQUEST_BYTES, RETRY_AFTER_SECONDS, SILENCE_TIMEOUT};
pub use attest::derive_key;
pub use enrollment::EnrollmentKind;
pub use enrollment_keys::devices_with_enrollment_keys;
pub use error::Error;
pub use id::{DeviceAddress, check_registration_id, is_provisioning_name};
pub use issuance::{IssueError, sweep_certificates};
pub use operation::{is_reserved_status_reason, resume_registrations};
pub use reply::Reply;
pub use service::with_configured_aliases;
pub use service::with_webhook;
pub use site::{linked_standbys, missing_linked_hubs};
pub use webhook::Webhook;
