//! Reads from a cluster's status whether a node may be stopped or restarted.

use roost_admin::restart::RestartStatus;
use roost_admin::{ClusterStatus, MissingLinks};

use crate::service::Received;

/// Reads the fields that explain unreachable nodes.
pub(super) fn missing_links(status: &Received<ClusterStatus>) -> MissingLinks {
    let json = serde_json::to_value(status);
    json.and_then(serde_json::from_value).unwrap_or_default()
}

/// Returns why a node must not be stopped now.
pub(super) fn stop_blocker(status: &Received<ClusterStatus>, id: u64) -> Option<String> {
    let links = missing_links(status);
    match status.nodes.iter().find(|node| node.id == id) {
        None => Some(format!("there is no node {id}")),
        Some(node) if !node.reachable && links.withdrawn => Some(format!(
            "node {} has withdrawn from the cluster, and cannot tell whether node {id} is needed: ask another node",
            status.answered_by
        )),
        Some(_) if links.other_cluster_nodes.contains(&id) => Some(format!(
            "node {id} answers for another cluster: ask that node whether it is needed there"
        )),
        Some(node) if !node.reachable => Some(format!("node {id} is down already")),
        Some(node) => node.needed.clone(),
    }
}

/// Returns whether a node would come back from a restart, or `None` if it has not reported that.
pub(super) fn restart_status(status: &Received<ClusterStatus>, id: u64) -> Option<RestartStatus> {
    let listed = status.list("restarts").iter();
    listed
        .filter_map(|json| serde_json::from_value::<RestartStatus>(json.clone()).ok())
        .find(|restart| restart.node == id)
}
