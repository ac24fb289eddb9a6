//! Which nodes hold which partition: a pure plan, the same on every node.

use std::collections::BTreeMap;

use roost_model::NodeId;

/// The nodes that a hub may use, and how much of other hubs each one has.
#[derive(Debug, Clone)]
pub(crate) struct Load {
    replicas: BTreeMap<NodeId, usize>,
    leads: BTreeMap<NodeId, usize>,
}

// === impl Load ===

impl Load {
    pub(crate) fn new(nodes: impl Iterator<Item = NodeId>) -> Load {
        let replicas: BTreeMap<_, _> = nodes.map(|node| (node, 0)).collect();
        Load {
            leads: replicas.clone(),
            replicas,
        }
    }

    /// Counts the placement of one more hub.
    pub(crate) fn add(&mut self, placement: &[Vec<NodeId>]) {
        for node in placement.iter().flatten() {
            self.replicas.entry(*node).and_modify(|count| *count += 1);
        }
        for node in placement.iter().filter_map(|replicas| replicas.first()) {
            self.leads.entry(*node).and_modify(|count| *count += 1);
        }
    }
}

/// Fits `current` to the nodes: gone nodes leave, missing replicas are filled, and replicas move
/// from the fullest to the emptiest node while that evens things out. As few replicas move as
/// that takes. The first node of each list is the preferred leader; those are spread evenly too.
pub(crate) fn plan(current: &[Vec<NodeId>], others: &Load, replication: u8) -> Vec<Vec<NodeId>> {
    let wanted = usize::from(replication).min(others.replicas.len());
    let mut plan: Vec<Vec<NodeId>> = current
        .iter()
        .map(|replicas| {
            replicas
                .iter()
                .copied()
                .filter(|node| others.replicas.contains_key(node))
                .collect()
        })
        .collect();
    plan.iter_mut()
        .for_each(|replicas| replicas.truncate(wanted));
    fill(&mut plan, others, wanted);
    even_out(&mut plan, others);
    spread_leaders(&mut plan, others);
    plan
}

/// Replicas on each node: those of the other hubs, and those of this plan.
fn load(plan: &[Vec<NodeId>], others: &Load) -> BTreeMap<NodeId, usize> {
    let mut load = others.clone();
    load.add(plan);
    load.replicas
}

fn fill(plan: &mut [Vec<NodeId>], others: &Load, wanted: usize) {
    let mut load = load(plan, others);
    for replicas in plan {
        while replicas.len() < wanted {
            let emptiest = load
                .iter()
                .filter(|(node, _)| !replicas.contains(node))
                .min_by_key(|(node, count)| (**count, **node))
                .map(|(node, _)| *node);
            let Some(node) = emptiest else { break };
            replicas.push(node);
            *load.entry(node).or_default() += 1;
        }
    }
}

fn even_out(plan: &mut [Vec<NodeId>], others: &Load) {
    let mut load = load(plan, others);
    loop {
        let fullest = load.iter().max_by_key(|(node, count)| (**count, **node));
        let emptiest = load.iter().min_by_key(|(node, count)| (**count, **node));
        let (Some((&from, &most)), Some((&to, &least))) = (fullest, emptiest) else {
            return;
        };
        if most <= least + 1 {
            return;
        }
        let movable = plan
            .iter_mut()
            .find(|replicas| replicas.contains(&from) && !replicas.contains(&to));
        let Some(replicas) = movable else { return };
        replicas
            .iter_mut()
            .filter(|node| **node == from)
            .for_each(|node| *node = to);
        load.insert(from, most - 1);
        load.insert(to, least + 1);
    }
}

/// Rotates lists so that each node is preferred about equally often.
fn spread_leaders(plan: &mut [Vec<NodeId>], others: &Load) {
    let mut leads: BTreeMap<NodeId, usize> = BTreeMap::new();
    for replicas in plan {
        let fewest = replicas
            .iter()
            .enumerate()
            .min_by_key(|(at, node)| (leads.get(node), others.leads.get(node), *at))
            .map(|(at, _)| at);
        if let Some(at) = fewest {
            replicas.swap(0, at);
            *leads.entry(replicas[0]).or_default() += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u64]) -> Load {
        Load::new(ids.iter().map(|id| NodeId(*id)))
    }

    fn leads(plan: &[Vec<NodeId>], node: u64) -> usize {
        plan.iter()
            .filter(|replicas| replicas.first() == Some(&NodeId(node)))
            .count()
    }

    #[test]
    fn three_nodes_hold_every_partition_and_lead_a_third_each() {
        let plan = plan(&vec![Vec::new(); 16], &nodes(&[1, 2, 3]), 3);
        assert!(plan.iter().all(|replicas| replicas.len() == 3));
        let mut counts: Vec<usize> = (1..=3).map(|node| leads(&plan, node)).collect();
        counts.sort_unstable();
        assert_eq!(counts, [5, 5, 6]);
    }

    #[test]
    fn one_node_holds_one_replica_of_each() {
        let plan = plan(&vec![Vec::new(); 4], &nodes(&[7]), 3);
        assert!(plan.iter().all(|replicas| replicas == &[NodeId(7)]));
    }

    #[test]
    fn a_replacement_takes_over_what_the_removed_node_held() {
        let before = plan(&vec![Vec::new(); 16], &nodes(&[1, 2, 3]), 3);
        let without = plan(&before, &nodes(&[1, 2]), 3);
        assert!(without.iter().all(|replicas| replicas.len() == 2));
        let after = plan(&without, &nodes(&[1, 2, 4]), 3);
        assert!(
            after
                .iter()
                .all(|replicas| replicas.contains(&NodeId(4)) && replicas.len() == 3)
        );
    }

    #[test]
    fn a_fourth_node_takes_its_share_and_no_partition_loses_more_than_one_replica() {
        let before = plan(&vec![Vec::new(); 16], &nodes(&[1, 2, 3]), 3);
        let after = plan(&before, &nodes(&[1, 2, 3, 4]), 3);
        let held = after
            .iter()
            .flatten()
            .filter(|node| **node == NodeId(4))
            .count();
        assert_eq!(held, 12);
        for (old, new) in before.iter().zip(&after) {
            assert!(old.iter().filter(|node| !new.contains(node)).count() <= 1);
        }
    }
}
