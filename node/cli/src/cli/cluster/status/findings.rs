//! Finds a cluster's problems, even if the responding node runs release 0.1, which does not list them.

use roost_admin::restart::RestartStatus;
use roost_admin::{ClusterStatus, MissingLinks};

use crate::service::Received;
use crate::style;

/// A replica may lag by this many entries without being reported. A busy partition appends that many in a moment.
const MAX_LAG_ENTRIES: u64 = 2000;

/// Returns the cluster's problems, a sentence each.
pub(super) fn problems(status: &ClusterStatus) -> Vec<String> {
    status
        .problems
        .clone()
        .unwrap_or_else(|| infer_problems(status))
}

/// Reads the fields that explain unreachable nodes. Releases before 0.5 send none.
pub(super) fn missing_links(status: &Received<ClusterStatus>) -> MissingLinks {
    let json = serde_json::to_value(status);
    json.and_then(serde_json::from_value).unwrap_or_default()
}

/// Infers problems from the status that a release 0.1 node returns, which has no list of problems.
fn infer_problems(status: &ClusterStatus) -> Vec<String> {
    let down = status.nodes.iter().filter(|node| !node.reachable);
    let mut problems: Vec<String> = down
        .map(|node| format!("node {} is down", node.id))
        .collect();
    if status.meta_leader.is_none() {
        problems.push("the meta group has no leader: too many nodes are down".to_owned());
    }
    // Such a node reports only the leaders of partitions that it has a replica of.
    let known = status.partitions.iter().filter(|p| !p.voters.is_empty());
    let leaderless = known.filter(|p| p.leader.is_none()).count();
    if leaderless > 0 {
        problems.push(format!(
            "{} no leader",
            style::count(leaderless, "partition has", "partitions have")
        ));
    }
    for partition in &status.partitions {
        if let Some((node, lag)) = partition.furthest_behind()
            && lag > MAX_LAG_ENTRIES
        {
            let id = partition.id;
            problems.push(format!(
                "node {node} is {lag} entries behind in partition {id}"
            ));
        }
    }
    problems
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
        // A node of release 0.1 does not report which nodes are needed, so any problem forbids a stop.
        Some(_) if status.problems.is_none() => infer_problems(status).into_iter().next(),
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
