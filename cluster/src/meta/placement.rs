//! Assigns partition replicas to nodes, deterministically.
//!
//! Old log entries are replayed, so without zones and evacuated nodes the plan must match theirs exactly.

use std::collections::{BTreeMap, BTreeSet};

use roost_model::NodeId;

use super::topology::Topology;

/// The load that other hubs put on each node.
#[derive(Debug, Clone)]
pub(crate) struct Load {
    /// The sum of the weights of each node's replicas.
    replicas: BTreeMap<NodeId, usize>,
    /// The sum of the weights of the partitions that each node should lead.
    leads: BTreeMap<NodeId, usize>,
    /// Nodes that get another replica only if no other node can take it.
    full: BTreeSet<NodeId>,
    topology: Topology,
}

/// The nodes that are down or lack disk space when self-healing reassigns replicas.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Outage<'a> {
    pub(crate) down: &'a BTreeSet<NodeId>,
    pub(crate) no_room: &'a BTreeSet<NodeId>,
}

/// A node's suitability for a new replica. Fields are compared in order, and the lowest rank wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_avoided: bool,
    is_full: bool,
    replicas_in_zone: usize,
    load: usize,
    node: NodeId,
}

// === impl Load ===

impl Load {
    pub(crate) fn new(nodes: impl Iterator<Item = NodeId>, full: BTreeSet<NodeId>) -> Load {
        let replicas: BTreeMap<_, _> = nodes.map(|node| (node, 0)).collect();
        Load {
            leads: replicas.clone(),
            replicas,
            full,
            topology: Topology::default(),
        }
    }

    /// Makes plans respect zones, and avoid evacuated nodes.
    pub(crate) fn with_topology(self, topology: Topology) -> Load {
        Load { topology, ..self }
    }

    /// Adds a hub's placement to the load, counting `weight` for each replica.
    pub(crate) fn add(&mut self, placement: &[Vec<NodeId>], weight: usize) {
        for node in placement.iter().flatten() {
            self.replicas.entry(*node).and_modify(|sum| *sum += weight);
        }
        for node in placement.iter().filter_map(|replicas| replicas.first()) {
            self.leads.entry(*node).and_modify(|sum| *sum += weight);
        }
    }

    /// Adapts `current` to the nodes in `home`, or to all nodes if it is empty, with as few moves as possible. Drops
    /// other nodes, adds missing replicas, spreads replicas over zones, and balances the load. The first node of each
    /// list is the preferred leader; leaders are balanced too.
    pub(crate) fn plan(
        &self,
        current: &[Vec<NodeId>],
        home: &BTreeSet<NodeId>,
        replication: u8,
        weight: usize,
    ) -> Vec<Vec<NodeId>> {
        let mut load = self.confined_load(home, current, replication);
        let wanted = usize::from(replication).min(load.replicas.len());
        let mut plan = current.to_vec();
        for replicas in &mut plan {
            replicas.retain(|node| load.replicas.contains_key(node));
            replicas.truncate(wanted);
        }
        load.add(&plan, weight);
        load.fill(&mut plan, wanted, weight);
        load.spread_over_zones(&mut plan, weight);
        while load.rebalance_once(&mut plan, weight) {}
        spread_leaders(&mut plan, self);
        debug_assert!(plan.iter().all(|replicas| replicas.len() == wanted));
        plan
    }

    /// Restricts the load to the nodes in `home`. If removals have left too few, adds substitutes: those already in use
    /// first, then the best ranked.
    fn confined_load(
        &self,
        home: &BTreeSet<NodeId>,
        current: &[Vec<NodeId>],
        replication: u8,
    ) -> Load {
        let mut confined = self.clone();
        if !home.is_empty() {
            let (own, mut others): (Vec<NodeId>, Vec<NodeId>) =
                self.replicas.keys().partition(|node| home.contains(node));
            let is_used = |node: &NodeId| current.iter().any(|replicas| replicas.contains(node));
            others.sort_by_key(|node| (!is_used(node), self.rank(*node, &own)));
            others.truncate(usize::from(replication).saturating_sub(own.len()));
            confined
                .replicas
                .retain(|node, _| own.contains(node) || others.contains(node));
        }
        confined
    }

    /// Ranks `node` for a new replica of a partition that is on `others`. The lowest rank wins.
    fn rank(&self, node: NodeId, others: &[NodeId]) -> Rank {
        Rank {
            is_avoided: self.topology.avoids(node),
            is_full: self.full.contains(&node),
            replicas_in_zone: self.topology.zone_peers(node, others),
            load: self.replicas[&node],
            node,
        }
    }

    fn fill(&mut self, plan: &mut [Vec<NodeId>], wanted: usize, weight: usize) {
        for replicas in plan {
            while replicas.len() < wanted {
                let free = self.replicas.keys().filter(|node| !replicas.contains(node));
                let Some(Rank { node, .. }) = free.map(|node| self.rank(*node, replicas)).min()
                else {
                    break;
                };
                replicas.push(node);
                *self.replicas.entry(node).or_default() += weight;
            }
        }
    }

    /// Replaces the replicas of evacuated nodes that are down, as far as nodes of `home` can take them. `self` must
    /// include `plan`. A partition without a quorum can copy nothing, and stays as it is.
    pub(crate) fn heal(
        &mut self,
        plan: &mut [Vec<NodeId>],
        home: &BTreeSet<NodeId>,
        outage: Outage<'_>,
        weight: usize,
    ) {
        for replicas in plan {
            let mut down = replicas.clone();
            down.retain(|node| outage.down.contains(node));
            if down.len() * 2 >= replicas.len() {
                continue;
            }
            down.retain(|node| self.topology.evacuated.contains(node));
            for from in down {
                let others = without(replicas, from);
                let spare = self.spare_nodes(replicas).filter(|node| {
                    (home.is_empty() || home.contains(node)) && !outage.no_room.contains(node)
                });
                // Prefer a node in the right zone even if it is down: it either returns or is evacuated too.
                let best = spare.min_by_key(|node| {
                    let zone_peers = self.topology.zone_peers(*node, &others);
                    (
                        zone_peers,
                        outage.down.contains(node),
                        self.rank(*node, &[]),
                    )
                });
                if let Some(to) = best {
                    self.move_replica(replicas, from, to, weight);
                }
            }
        }
    }

    /// Moves replicas that share a zone to zones that have fewer replicas of their partition.
    fn spread_over_zones(&mut self, plan: &mut [Vec<NodeId>], weight: usize) {
        for replicas in plan {
            while let Some((from, to)) = self.next_zone_move(replicas) {
                self.move_replica(replicas, from, to, weight);
            }
        }
    }

    fn next_zone_move(&self, replicas: &[NodeId]) -> Option<(NodeId, NodeId)> {
        let ranked = replicas.iter().map(|node| {
            let zone_peers = self.topology.zone_peers(*node, replicas);
            (zone_peers, self.rank(*node, &[]))
        });
        let (zone_peers, worst) = ranked.max().filter(|(zone_peers, _)| *zone_peers > 0)?;
        let from = worst.node;
        let others = without(replicas, from);
        let better = self.spare_nodes(replicas).filter(|node| {
            self.topology.zone_peers(*node, &others) < zone_peers && !self.full.contains(node)
        });
        let to = better.map(|node| self.rank(node, &others)).min()?.node;
        Some((from, to))
    }

    /// Moves one replica from the heaviest node to the lightest, if that improves the balance. Where zones forbid it,
    /// other pairs are tried.
    fn rebalance_once(&mut self, plan: &mut [Vec<NodeId>], weight: usize) -> bool {
        let mut partitions_by_node = BTreeMap::<(usize, NodeId), Vec<usize>>::new();
        for (index, replicas) in plan.iter().enumerate() {
            for node in replicas {
                let key = (self.replicas[node], *node);
                partitions_by_node.entry(key).or_default().push(index);
            }
        }
        let targets = self.spare_nodes(&[]).filter(|id| !self.full.contains(id));
        let targets = BTreeSet::from_iter(targets.map(|node| (self.replicas[&node], node)));
        let choices = if self.topology.zones.is_empty() {
            1
        } else {
            usize::MAX
        };
        for ((from_load, from), partitions) in partitions_by_node.into_iter().rev().take(choices) {
            let lighter = targets
                .iter()
                .take_while(|(to_load, _)| from_load > to_load + weight);
            for (_, to) in lighter.take(choices) {
                let mut partitions = partitions.iter().copied();
                if let Some(index) = partitions.find(|at| self.may_move(&plan[*at], from, *to)) {
                    self.move_replica(&mut plan[index], from, *to, weight);
                    return true;
                }
            }
        }
        false
    }

    /// Returns whether `to` can replace `from` without worsening the spread over zones.
    fn may_move(&self, replicas: &[NodeId], from: NodeId, to: NodeId) -> bool {
        let others = without(replicas, from);
        let zone_peers = |node| self.topology.zone_peers(node, &others);
        !replicas.contains(&to) && zone_peers(to) <= zone_peers(from)
    }

    /// The nodes that may get another replica of a partition.
    fn spare_nodes(&self, replicas: &[NodeId]) -> impl Iterator<Item = NodeId> {
        let nodes = self.replicas.keys().copied();
        nodes.filter(move |node| !replicas.contains(node) && !self.topology.avoids(*node))
    }

    fn move_replica(&mut self, replicas: &mut [NodeId], from: NodeId, to: NodeId, weight: usize) {
        debug_assert!(replicas.contains(&from));
        debug_assert!(!replicas.contains(&to), "two replicas on one node");
        let moved = replicas.iter_mut().filter(|node| **node == from);
        moved.for_each(|node| *node = to);
        self.replicas
            .entry(from)
            .and_modify(|sum| *sum = sum.saturating_sub(weight));
        self.replicas.entry(to).and_modify(|sum| *sum += weight);
    }
}

fn without(replicas: &[NodeId], node: NodeId) -> Vec<NodeId> {
    let others = replicas.iter().copied();
    others.filter(|other| *other != node).collect()
}

/// Reorders each replica list so that every node is the preferred leader about equally often.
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
        Load::new(ids.iter().map(|id| NodeId(*id)), BTreeSet::new())
    }

    fn plan(current: &[Vec<NodeId>], others: &Load, replication: u8) -> Vec<Vec<NodeId>> {
        others.plan(current, &BTreeSet::new(), replication, 1)
    }

    fn used(plan: &[Vec<NodeId>]) -> Vec<u64> {
        let used: BTreeSet<u64> = plan.iter().flatten().map(|node| node.get()).collect();
        used.into_iter().collect()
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
    fn a_single_node_holds_one_replica_of_each_partition() {
        let plan = plan(&vec![Vec::new(); 4], &nodes(&[7]), 3);
        assert!(plan.iter().all(|replicas| replicas == &[NodeId(7)]));
    }

    #[test]
    fn a_replacement_gets_the_replicas_of_the_removed_node() {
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
        let count = after
            .iter()
            .flatten()
            .filter(|node| **node == NodeId(4))
            .count();
        assert_eq!(count, 12);
        for (old, new) in before.iter().zip(&after) {
            assert!(old.iter().filter(|node| !new.contains(node)).count() <= 1);
        }
    }

    #[test]
    fn a_new_hub_avoids_the_nodes_of_a_heavy_hub_even_one_with_few_replicas() {
        let mut load = nodes(&[1, 2, 3, 4, 5, 6]);
        load.add(&[[1, 2, 3].map(NodeId).into()], 50);
        load.add(&vec![[4, 5, 6].map(NodeId).into(); 16], 1);
        assert_eq!(used(&plan(&vec![Vec::new(); 4], &load, 3)), [4, 5, 6]);
    }

    #[test]
    fn a_node_with_a_full_disk_gets_replicas_only_where_no_other_can_take_them() {
        let mut load = nodes(&[1, 2, 3, 4]);
        load.full.insert(NodeId(2));
        assert_eq!(used(&plan(&vec![Vec::new(); 4], &load, 3)), [1, 3, 4]);
        assert_eq!(used(&plan(&vec![Vec::new(); 4], &load, 4)), [1, 2, 3, 4]);
    }

    #[test]
    fn a_substitute_for_a_removed_home_node_is_kept_when_a_lighter_node_joins() {
        let home = [4, 5, 6].map(NodeId).into();
        let before = nodes(&[2, 3, 4, 5, 6]).plan(&vec![Vec::new(); 4], &home, 3, 1);
        assert_eq!(used(&before), [4, 5, 6]);
        let without = nodes(&[2, 3, 4, 5]).plan(&before, &home, 3, 1);
        assert_eq!(used(&without), [2, 4, 5]);
        let later = nodes(&[1, 2, 3, 4, 5]).plan(&without, &home, 3, 1);
        assert_eq!(used(&later), [2, 4, 5]);
    }
}
