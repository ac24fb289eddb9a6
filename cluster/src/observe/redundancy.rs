//! Warnings about zones and self-healing, for the status, the log and the metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use roost_model::{HubId, NodeId};

use crate::ids::list_nodes;
use crate::meta::MetaState;
use crate::metrics;
use crate::shared::Shared;
use crate::zone::Zone;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Consecutive checks that must report a finding before it is logged, since nodes report their zones one by one.
const CHECKS_BEFORE_LOGGING: u32 = 3;

/// Conditions that could keep the cluster from surviving the next loss of a node or zone.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// Replicas that are missing and cannot be recreated.
    pub(crate) problems: Vec<String>,
    pub(crate) notes: Vec<String>,
    unhealed_replicas: usize,
    /// Partitions with two replicas in one zone.
    colocated_partitions: usize,
}

impl Findings {
    /// Collects the findings from this node's view of the cluster.
    pub(crate) fn at(shared: &Shared, meta: &MetaState) -> Findings {
        Findings::of(meta, |node| shared.reaches(node))
    }

    fn of(meta: &MetaState, is_up: impl Fn(NodeId) -> bool) -> Findings {
        let mut findings = Findings::default();
        for node in &meta.topology.evacuated {
            findings.check_evacuated(meta, *node, &is_up);
        }
        if !meta.topology.zones.is_empty() {
            findings.check_names(meta);
            for hub in meta.hubs.keys() {
                findings.check_spread(meta, *hub);
            }
        }
        findings
    }

    fn check_evacuated(&mut self, meta: &MetaState, node: NodeId, is_up: &impl Fn(NodeId) -> bool) {
        let healing = meta.topology.healing();
        if is_up(node) {
            return self.notes.push(format!(
                "node {node} is back after its evacuation, and gets replicas again when it has been up for {} s",
                healing.after_seconds
            ));
        }
        let assigned = meta.placements().map(|(.., replicas)| replicas);
        let assigned = Vec::from_iter(assigned.filter(|replicas| replicas.contains(&node)));
        if assigned.is_empty() {
            return self.notes.push(format!(
                "node {node} is evacuated, and other nodes have taken its replicas: bring it back, or run \
                 `roost cluster remove --id {node}`"
            ));
        }
        self.unhealed_replicas += assigned.len();
        let has_quorum = |replicas: &&[NodeId]| {
            replicas.iter().filter(|other| is_up(**other)).count() * 2 > replicas.len()
        };
        let reason = if !healing.enabled {
            "self-healing is off: run `roost cluster healing on`"
        } else if assigned.iter().any(has_quorum) {
            "no spare node has room for them: add a node that their hub may use, or free disk space"
        } else {
            "their partitions have no quorum: bring nodes back"
        };
        self.problems.push(format!(
            "cannot recreate the replicas of node {node} ({} left), because {reason}",
            assigned.len()
        ));
    }

    fn check_names(&mut self, meta: &MetaState) {
        let unnamed = meta.nodes_without_zone();
        if !unnamed.is_empty() {
            self.notes.push(format!(
                "no zone is set for {}: set node.zone on all nodes, so that replicas are spread over the zones",
                list_nodes(unnamed)
            ));
        }
        let mut zones = BTreeMap::<&Zone, Vec<NodeId>>::new();
        for (node, zone) in &meta.topology.zones {
            zones.entry(zone).or_default().push(*node);
        }
        // Where every node has a zone of its own, similar names are more likely deliberate than a typo.
        let are_shared = zones.values().any(|nodes| nodes.len() > 1);
        for (index, (zone, nodes)) in zones.iter().enumerate() {
            for (other, others) in zones.iter().skip(index + 1) {
                let has_single_node = are_shared && nodes.len().min(others.len()) == 1;
                if zone.is_spelled_like(other) || (has_single_node && zone.is_one_typo_from(other))
                {
                    self.notes.push(format!(
                        "zones {zone} ({}) and {other} ({}) count as two, and one may be misspelt: check node.zone",
                        list_nodes(nodes.iter().copied()),
                        list_nodes(others.iter().copied())
                    ));
                }
            }
        }
    }

    fn check_spread(&mut self, meta: &MetaState, id: HubId) {
        let (topology, Some(hub)) = (&meta.topology, meta.hubs.get(&id)) else {
            return;
        };
        let shares_zone = |replicas: &&Vec<NodeId>| {
            replicas
                .iter()
                .any(|node| topology.zone_peers(*node, replicas) > 0)
        };
        let colocated = Vec::from_iter(hub.placement.iter().filter(shares_zone));
        if colocated.is_empty() {
            return;
        }
        self.colocated_partitions += colocated.len();
        let usable = meta.nodes_of(id).into_iter();
        let usable = Vec::from_iter(usable.filter(|node| !topology.avoids(*node)));
        let zones = BTreeSet::from_iter(usable.iter().map(|node| topology.zones.get(node)));
        let cause = if !meta.nodes_without_zone().is_empty() {
            "not all nodes name a zone".to_owned()
        } else if zones.len() < usize::from(hub.replication) {
            format!(
                "the hub has fewer zones ({}) than replicas ({})",
                zones.len(),
                hub.replication
            )
        } else {
            "the nodes in other zones had no room".to_owned()
        };
        let needs_one_zone = |replicas: &&Vec<NodeId>| topology.depends_on_one_zone(replicas);
        let effect = if colocated.iter().any(needs_one_zone) {
            "; the loss of one zone can stop them"
        } else {
            ""
        };
        self.notes.push(format!(
            "{} of {} partitions{} have several replicas in one zone, because {cause}{effect}",
            colocated.len(),
            hub.placement.len(),
            meta.hub_suffix(id)
        ));
    }
}

/// Updates the metrics, and logs each finding once. A finding is logged again only if it clears and returns.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut checks_by_finding = BTreeMap::<String, u32>::new();
    loop {
        let meta = shared.meta_state();
        let findings = Findings::at(&shared, &meta);
        metrics::redundancy(
            meta.topology.evacuated.len(),
            findings.unhealed_replicas,
            findings.colocated_partitions,
        );
        let before = std::mem::take(&mut checks_by_finding);
        for finding in findings.problems.into_iter().chain(findings.notes) {
            let checks = before.get(&finding).map_or(1, |n| n.saturating_add(1));
            if checks == CHECKS_BEFORE_LOGGING {
                tracing::warn!("{finding}");
            }
            checks_by_finding.insert(finding, checks);
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::samples::{evacuate, in_zones};

    fn notes(zones: &[&str]) -> String {
        Findings::of(&in_zones(zones, 4), |_| true).notes.join("\n")
    }

    #[test]
    fn there_are_no_notes_without_zones_or_with_enough_of_them() {
        assert_eq!(notes(&["", "", ""]), "");
        assert_eq!(notes(&["r-1", "r-1", "r-2", "r-2", "r-3", "r-3"]), "");
        assert_eq!(notes(&["dca-1", "dcb-1", "dcc-1"]), "");
    }

    #[test]
    fn misspelt_missing_and_too_few_zones_are_reported() {
        assert_eq!(
            notes(&["north", "north", "east", "east", "west", "wets"]),
            "zones west (node 5) and wets (node 6) count as two, and one may be misspelt: check node.zone"
        );
        assert!(notes(&["a", "b", ""]).starts_with("no zone is set for node 3:"));
        assert_eq!(
            notes(&["a", "a", "b", "b"]),
            "4 of 4 partitions have several replicas in one zone, because the hub has fewer zones (2) than \
             replicas (3); the loss of one zone can stop them"
        );
    }

    #[test]
    fn replicas_that_no_node_can_take_are_a_problem() {
        let mut meta = in_zones(&["", "", ""], 4);
        meta.try_apply(evacuate(&[3])).unwrap();
        let findings = Findings::of(&meta, |node| node != NodeId(3));
        assert_eq!(findings.unhealed_replicas, 4);
        assert!(findings.problems[0].contains("no spare node has room"));
    }
}
