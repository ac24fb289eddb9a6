use std::collections::{BTreeMap, BTreeSet};

use crate::harness::{ClusterStatus, PartitionStatus};

/// The hub's replication factor.
const REPLICATION: usize = 3;

/// The status of all members, merged: a node knows leader and voters only of the partitions that it
/// holds.
#[derive(Debug)]
pub(crate) struct Overview {
    views: BTreeMap<u64, ClusterStatus>,
}

impl Overview {
    /// `views` is keyed by the reporting node.
    pub(crate) fn new(views: BTreeMap<u64, ClusterStatus>) -> Self {
        Self { views }
    }

    /// Checks that every member lists the same members, every partition has three replicas, which vote
    /// and agree on a leader, and the leader and replica counts per member differ by at most one.
    ///
    /// # Errors
    /// The conditions that are not met yet, as text.
    pub(crate) fn settled(&self) -> Result<(), String> {
        let members: BTreeSet<u64> = self.views.keys().copied().collect();
        let mut led: BTreeMap<u64, usize> = members.iter().map(|id| (*id, 0)).collect();
        let mut held = led.clone();
        for (reporter, view) in &self.views {
            let listed: BTreeSet<u64> = view.nodes.iter().map(|node| node.id).collect();
            if listed != members {
                return Err(format!("node {reporter} lists the members {listed:?}"));
            }
        }
        for (id, reporters) in self.partitions() {
            let leader = agreed_leader(id, &reporters)?;
            *led.entry(leader).or_default() += 1;
            for reporter in reporters.keys() {
                *held.entry(*reporter).or_default() += 1;
            }
        }
        check_balanced("leads", &led)?;
        check_balanced("holds", &held)
    }

    /// Checks that every partition has its preferred leader.
    ///
    /// # Errors
    /// Names a partition with another leader.
    pub(super) fn as_planned(&self) -> Result<(), String> {
        for (id, reporters) in self.partitions() {
            for status in reporters.values() {
                if status.leader != status.replicas.first().copied() {
                    return Err(format!("{:?} leads partition {id}", status.leader));
                }
            }
        }
        Ok(())
    }

    /// Returns, for each partition, the highest log index that any replica has applied.
    pub(crate) fn applied(&self) -> BTreeMap<u16, u64> {
        let all = self.partitions().into_iter();
        all.map(|(partition, reporters)| {
            let applied = reporters.values().filter_map(|status| status.applied_index);
            (partition, applied.max().unwrap_or(0))
        })
        .collect()
    }

    /// Checks that every replica's log has reached the index in `applied`.
    ///
    /// # Errors
    /// Names a lagging replica and its progress according to the leader.
    pub(crate) fn check_caught_up(&self, applied: &BTreeMap<u16, u64>) -> Result<(), String> {
        for (id, reporters) in self.partitions() {
            let expected = applied.get(&id).copied().unwrap_or(0);
            let lagging = |status: &PartitionStatus| status.last_log_index.unwrap_or(0) < expected;
            if let Some((reporter, status)) = reporters.iter().find(|(_, status)| lagging(status)) {
                let known = reporters
                    .values()
                    .filter_map(|status| status.replicated.as_ref());
                return Err(format!(
                    "node {reporter} has partition {id} up to {:?} instead of {expected}; its leader reports {:?}",
                    status.last_log_index,
                    known.collect::<Vec<_>>()
                ));
            }
        }
        Ok(())
    }

    /// Returns each partition's status as reported by every node that holds a replica.
    fn partitions(&self) -> BTreeMap<u16, BTreeMap<u64, &PartitionStatus>> {
        let mut partitions: BTreeMap<u16, BTreeMap<u64, &PartitionStatus>> = BTreeMap::new();
        for (reporter, view) in &self.views {
            for partition in &view.partitions {
                let reporters = partitions.entry(partition.id).or_default();
                if !partition.voters.is_empty() {
                    reporters.insert(*reporter, partition);
                }
            }
        }
        partitions
    }

    /// Returns the last log index of each replica on node `id`.
    pub(super) fn ends_at(&self, id: u64) -> BTreeMap<u16, u64> {
        let all = self.partitions();
        let held = all.iter().filter_map(|(partition, reporters)| {
            Some((*partition, reporters.get(&id)?.last_log_index?))
        });
        held.collect()
    }

    /// Counts the partitions whose logs every node except `without` has purged past `ends`.
    pub(super) fn count_purged(&self, ends: &BTreeMap<u16, u64>, without: u64) -> usize {
        let all = self.partitions();
        let is_purged = |partition: &u16, end: u64| {
            all.get(partition).is_some_and(|reporters| {
                let mut others = reporters
                    .iter()
                    .filter(|(reporter, _)| **reporter != without);
                others.all(|(_, status)| status.purged_index.is_some_and(|purged| purged > end))
            })
        };
        ends.iter()
            .filter(|(partition, end)| is_purged(partition, **end))
            .count()
    }

    /// The highest term of each partition.
    pub(super) fn terms(&self) -> BTreeMap<u16, u64> {
        let all = self.partitions().into_iter();
        all.map(|(partition, reporters)| {
            let terms = reporters.values().filter_map(|status| status.term);
            (partition, terms.max().unwrap_or(0))
        })
        .collect()
    }
}

fn agreed_leader(id: u16, reporters: &BTreeMap<u64, &PartitionStatus>) -> Result<u64, String> {
    let holders: BTreeSet<u64> = reporters.keys().copied().collect();
    if holders.len() != REPLICATION {
        return Err(format!("partition {id} is held by {holders:?}"));
    }
    let mut leaders = BTreeSet::new();
    for (reporter, status) in reporters {
        let voters: BTreeSet<u64> = status.voters.iter().copied().collect();
        let planned: BTreeSet<u64> = status.replicas.iter().copied().collect();
        if voters != holders || planned != holders {
            return Err(format!(
                "node {reporter} reports that {voters:?} of {planned:?} vote in partition {id}"
            ));
        }
        leaders.insert(status.leader);
    }
    match leaders.pop_first() {
        Some(Some(leader)) if leaders.is_empty() => Ok(leader),
        _ => Err(format!("partition {id} has no leader that all agree on")),
    }
}

fn check_balanced(what: &str, counts: &BTreeMap<u64, usize>) -> Result<(), String> {
    let max = counts.values().max();
    let min = counts.values().min();
    match (max, min) {
        (Some(max), Some(min)) if max - min <= 1 => Ok(()),
        _ => Err(format!("each node {what} {counts:?}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn view(members: &[u64], partitions: &[Value]) -> ClusterStatus {
        let nodes: Vec<Value> = members.iter().map(|id| json!({ "id": id })).collect();
        serde_json::from_value(
            json!({ "nodes": nodes, "partitions": partitions, "level": 11, "newestLevel": 11 }),
        )
        .unwrap()
    }

    fn partition(id: u16, leader: u64, voters: &[u64], purged: u64) -> Value {
        json!({ "id": id, "leader": leader, "replicas": [1, 2, 3], "voters": voters, "term": 4,
            "lastLogIndex": 900, "appliedIndex": 890, "purgedIndex": purged })
    }

    fn overview(partitions: &[Value]) -> Overview {
        let views = [1, 2, 3].map(|id| (id, view(&[1, 2, 3], partitions)));
        Overview::new(views.into())
    }

    #[test]
    fn the_cluster_is_settled_when_all_replicas_vote_and_leaders_are_balanced() {
        let all = [1, 2, 3];
        let check_balanced = [1, 2, 3, 1].map(|leader| (leader, &all[..]));
        let check = |leaders: &[(u64, &[u64])]| {
            let partitions = (0..).zip(leaders);
            let partitions =
                partitions.map(|(id, (leader, voters))| partition(id, *leader, voters, 0));
            overview(&partitions.collect::<Vec<_>>()).settled()
        };
        check(&check_balanced).unwrap();
        let uneven = check(&[(1, &all), (1, &all), (2, &all)]).unwrap_err();
        assert!(uneven.contains("leads"), "{uneven}");
        let short = check(&[(1, &all), (2, &[1, 2]), (3, &all)]).unwrap_err();
        assert!(short.contains("partition 1"), "{short}");
    }

    #[test]
    fn a_lagging_replica_is_reported() {
        let cluster = overview(&[partition(0, 1, &[1, 2, 3], 0)]);
        assert_eq!(cluster.applied(), BTreeMap::from([(0, 890)]));
        cluster.check_caught_up(&cluster.applied()).unwrap();
        let lagging = cluster
            .check_caught_up(&BTreeMap::from([(0, 901)]))
            .unwrap_err();
        assert!(lagging.contains("partition 0"), "{lagging}");
    }

    #[test]
    fn a_log_counts_as_purged_when_all_other_nodes_have_purged_it() {
        let cluster = overview(&[
            partition(0, 1, &[1, 2, 3], 700),
            partition(1, 2, &[1, 2, 3], 500),
        ]);
        assert_eq!(cluster.ends_at(3), BTreeMap::from([(0, 900), (1, 900)]));
        let ends = BTreeMap::from([(0, 600), (1, 600)]);
        assert_eq!(cluster.count_purged(&ends, 3), 1);
    }
}
