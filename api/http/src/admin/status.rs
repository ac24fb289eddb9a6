//! The status of the cluster, as the admin routes report it.

use roost_admin::monitor::Problem;
use roost_admin::restart::RestartStatus;
use roost_admin::storage::StorageStatus;
use roost_admin::{ClusterStatus, HubReport, HubStatus, MissingLinks};
use roost_cluster::Cluster;
use roost_model::HubId;
use serde::{Serialize, Serializer};

/// The response of `GET /admin/cluster`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterReport {
    #[serde(flatten, serialize_with = "without_hubs")]
    pub status: ClusterStatus,
    /// Takes the place of the hubs of `status`.
    pub hubs: Vec<HubReport>,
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

fn without_hubs<S: Serializer>(status: &ClusterStatus, serializer: S) -> Result<S::Ok, S::Error> {
    let mut fields = serde_json::to_value(status).map_err(serde::ser::Error::custom)?;
    if let Some(fields) = fields.as_object_mut() {
        fields.remove("hubs");
    }
    fields.serialize(serializer)
}

/// Adds this site's role to each hub.
pub fn hub_reports(cluster: &Cluster, hubs: Vec<HubStatus>) -> Vec<HubReport> {
    let meta = cluster.meta_state();
    let report = |status: HubStatus| {
        let site = meta.site(HubId(status.id));
        HubReport {
            status,
            site_role: site.role.into(),
            has_other_site: site.peer.is_some(),
        }
    };
    hubs.into_iter().map(report).collect()
}
