//! The status of the cluster, as the admin routes report it.

use roost_admin::monitor::Problem;
use roost_admin::restart::RestartStatus;
use roost_admin::storage::StorageStatus;
use roost_admin::{ClusterStatus, MissingLinks};
use serde::Serialize;

/// The response of `GET /admin/cluster`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterReport {
    #[serde(flatten)]
    pub status: ClusterStatus,
    #[serde(flatten)]
    pub links: MissingLinks,
    #[serde(flatten)]
    pub storage: StorageStatus,
    /// The problems and notes, each with its kind.
    pub findings: Vec<Problem>,
    /// The ids of former members, which no node can use again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removed_nodes: Vec<u64>,
    pub restarts: Vec<RestartStatus>,
}
