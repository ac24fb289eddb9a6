//! The JSON documents of the routes under `/admin`.
//!
//! ```text
//!               ┌─► roost-http serializes them ─► docs/openapi.json ─► the dashboard's types
//! roost-admin ──┤
//!               └─► the command line reads them
//! ```
//!
//! The command line also talks to nodes of the previous and of later releases. So a new field has a
//! default, and unknown fields of a response are ignored. The fields of requests are optional even where they are
//! required, so that the server can name the one that is missing.

mod address;
pub mod alarm;
mod certificate;
mod cluster;
mod connection_info;
pub mod decoder;
mod endpoint_test;
mod file;
pub mod fleet;
mod hub;
mod hub_move;
pub mod issuance;
pub mod kafka;
mod login;
pub mod measurement;
pub mod monitor;
pub mod oidc;
mod policy;
pub mod provisioning;
pub mod readings;
mod recovery;
pub mod restart;
mod routing;
mod routing_health;
pub mod shortening;
pub mod slot;
pub mod standby;
mod status;
pub mod storage;
mod stream;
pub mod telemetry;
mod warnings;
mod whoami;

pub use address::{AddressMove, AddressStatus};
pub use certificate::{CertificateAuthority, HubCertificate, NewHubCertificate, RevocationList};
pub use cluster::NodeDrain;
pub use cluster::{
    ClusterKey, ClusterLevel, Healing, HealingChange, JoinNode, ReplicaChecksums, UpgradeChange,
    Verification,
};
pub use connection_info::{ClientPorts, ConnectionInfo};
pub use endpoint_test::{CheckOutcome, EndpointCheck, EndpointTestResult};
pub use file::{File, FileObjectStoreStatus, FilePage, FileReplicaStatus, FileReport, FileStatus};
pub use hub::{Ceiling, CeilingChanges, Ceilings, CreatedHub, HubReport, HubStatus, NewHub};
pub use hub_move::{AcceptedMove, HubMove, MovePhase, MoveProgress};
pub use login::MqttLogin;
pub use policy::{PolicyDocument, PolicyRequest};
pub use recovery::{HubRescue, RescuePlan, RescuedPartition, RestoredHub};
pub use routing::{Endpoint, Enrichment, Route, RouteTestMessage, RouteTestResult, Routing};
pub use routing_health::{
    EndpointDeadLetter, EndpointDeadLetters, EndpointHealth, EndpointPartition, HealthStatus,
    RoutingHealth,
};
pub use status::MissingLinks;
pub use status::{ClusterStatus, NodeStatus, PartitionStatus, TimeSource};
pub use stream::DeviceStream;
pub use warnings::Warnings;
pub use whoami::WhoAmI;

/// Returns `None` for an empty string, which stored records have in place of an absent value.
pub fn non_empty(text: impl Into<String>) -> Option<String> {
    Some(text.into()).filter(|text| !text.is_empty())
}
