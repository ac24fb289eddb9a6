//! Turns the stores' reports into problems, warnings, and reasons not to stop a node.

use std::collections::BTreeMap;

use roost_model::{HubId, NodeId, PartitionId};

use super::StoreReports;
use crate::ids::partition_group;
use crate::meta::MetaState;
use crate::store::{Defect, HealthField, Space, StoreHealth};

impl StoreReports {
    /// Returns everything that makes a store unhealthy.
    pub(crate) fn problems(&self, meta: &MetaState) -> Vec<String> {
        let mut problems = Vec::from_iter(
            self.all()
                .filter_map(|(node, store)| describe_disk(node, store)),
        );
        problems.dedup();
        problems.extend(self.describe_defects(meta));
        problems
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        let warning = |(node, store): (NodeId, &StoreHealth)| match store.space {
            Space::NearlyFull if store.name == "log" || !store.is_on_log_disk => Some(format!(
                "{} is nearly full: {}",
                disk_name(node, store),
                format_free_space(store)
            )),
            Space::FullButUnused => Some(format!(
                "node {node} has no room for {}: {}",
                store.name,
                format_free_space(store)
            )),
            _ => None,
        };
        let backlogs = self.all().filter_map(|(node, store)| {
            let HealthField::Backlog(bytes) = store.extension.0.first()?;
            Some(format!(
                "the storage of node {node} is behind, so it delays acknowledgements: {} MiB await compaction",
                bytes.div_ceil(1 << 20)
            ))
        });
        self.all().filter_map(warning).chain(backlogs).collect()
    }

    pub(super) fn describe_defects(&self, meta: &MetaState) -> Vec<String> {
        let mut problems = Vec::new();
        // Every replica of a partition reports the same lost items.
        let mut lost = BTreeMap::<(&str, HubId), BTreeMap<PartitionId, u64>>::new();
        // The survey of the disks reports a database's damage, with the paths of its files.
        for (node, store) in self.all().filter(|(_, store)| !store.is_database) {
            problems.extend(describe_lag(node, store, |_| true));
            for defect in store.defects.iter().filter(|defect| defect.lost > 0) {
                let count = lost
                    .entry((&store.name, defect.hub))
                    .or_default()
                    .entry(defect.partition)
                    .or_default();
                *count = defect.lost.max(*count);
            }
        }
        problems.extend(lost.into_iter().map(|((name, hub), counts)| {
            let count: u64 = counts.values().sum();
            format!(
                "no reachable node has {count} of the {name}{}: `roost {name} status` lists them",
                meta.hub_suffix(hub)
            )
        }));
        problems
    }

    /// Describes a replica on another node that lacks data. `node` may have the last copy of that data.
    pub(crate) fn lag_of_others(&self, node: NodeId) -> Option<String> {
        let mut others = self.all().filter(|(other, _)| *other != node);
        others.find_map(|(other, store)| describe_lag(other, store, |_| true))
    }

    /// Returns why some partition would lack a quorum of healthy replicas without the running node `node`.
    pub(crate) fn why_node_is_needed(&self, node: NodeId, meta: &MetaState) -> Option<String> {
        meta.placements().find_map(|(hub, partition, replicas)| {
            let is_in_partition =
                |defect: &Defect| (defect.hub, defect.partition) == (hub, partition);
            let fault_of = |other: NodeId| {
                let Some(stores) = self.0.get(&other) else {
                    return Some(format!("node {other} does not report its health"));
                };
                stores.iter().find_map(|store| {
                    // A peer's disk fault counts only if `node` itself can write to that store.
                    let is_writable = self.all().any(|(id, own)| {
                        id == node && own.name == store.name && own.accepts_writes()
                    });
                    describe_lag(other, store, is_in_partition)
                        .or(describe_disk(other, store).filter(|_| is_writable))
                })
            };
            let others = Vec::from_iter(replicas.iter().copied().filter(|other| *other != node));
            let faults = Vec::from_iter(others.iter().copied().filter_map(fault_of));
            let healthy = others.len() - faults.len();
            let is_needed = if replicas.contains(&node) {
                healthy * 2 <= replicas.len() && !faults.is_empty()
            } else {
                // A former replica keeps its data until the new ones have it.
                let mut defects = self.all().flat_map(|(_, store)| &store.defects);
                healthy == 0 && defects.any(|defect| is_in_partition(defect) && defect.is_behind())
            };
            is_needed.then(|| {
                let group = meta.group_name(partition_group(hub, partition));
                format!(
                    "without node {node}, {group} would have no quorum of healthy replicas: {}",
                    faults.join("; ")
                )
            })
        })
    }
}

/// Returns why a store does not accept writes.
fn describe_disk(node: NodeId, store: &StoreHealth) -> Option<String> {
    let disk = disk_name(node, store);
    if store.is_stalled {
        return Some(format!("{disk} does not respond"));
    }
    if let Some(error) = &store.error {
        return Some(format!("node {node} {error}"));
    }
    let name = &store.name;
    let effect = match store.space {
        Space::Full if !store.is_database => format!("which is less than {name}.min_free_space"),
        Space::Full if name == "log" || !store.is_on_log_disk => {
            "and a node that cannot write exits".to_owned()
        }
        _ => return None,
    };
    Some(format!(
        "{disk} is full: {}, {effect}",
        format_free_space(store)
    ))
}

fn describe_lag(
    node: NodeId,
    store: &StoreHealth,
    is_relevant: impl Fn(&Defect) -> bool,
) -> Option<String> {
    let lagging = Vec::from_iter(
        store
            .defects
            .iter()
            .filter(|defect| defect.is_behind() && is_relevant(defect)),
    );
    let name = &store.name;
    match lagging.iter().map(|defect| defect.repairable).sum::<u64>() {
        _ if lagging.is_empty() => None,
        _ if store.is_database => Some(format!("node {node} has damaged events")),
        0 => Some(format!("node {node} has not fetched all {name} yet")),
        count => Some(format!("node {node} lacks {count} of its {name}")),
    }
}

fn disk_name(node: NodeId, store: &StoreHealth) -> String {
    if store.is_on_log_disk {
        format!("the disk of node {node}")
    } else {
        format!("the disk for the {} of node {node}", store.name)
    }
}

fn format_free_space(store: &StoreHealth) -> String {
    format!("{:.0} MB are free", store.free_bytes / 1e6)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::samples::with_hubs;

    fn files(change: impl Fn(&mut StoreHealth)) -> StoreHealth {
        let mut store = StoreHealth {
            name: "files".to_owned(),
            ..StoreHealth::default()
        };
        change(&mut store);
        store
    }

    fn reports(stores: [&StoreHealth; 3]) -> StoreReports {
        StoreReports(
            (1..)
                .map(NodeId)
                .zip(stores.map(|store| vec![store.clone()]))
                .collect(),
        )
    }

    fn needed(stores: [&StoreHealth; 3]) -> Vec<u64> {
        (1..=3)
            .filter(|node| {
                reports(stores)
                    .why_node_is_needed(NodeId(*node), &with_hubs(&[1]))
                    .is_some()
            })
            .collect()
    }

    #[test]
    fn a_backlog_is_a_warning_that_keeps_no_node_from_stopping() {
        let behind = files(|store| store.extension.0.push(HealthField::Backlog(200 << 20)));
        let healthy = files(|_| ());
        let stores = [&healthy, &behind, &healthy];
        assert_eq!(
            reports(stores).warnings(),
            [
                "the storage of node 2 is behind, so it delays acknowledgements: 200 MiB await compaction"
            ]
        );
        assert!(needed(stores).is_empty());
    }

    #[test]
    fn each_store_fault_is_reported_and_blocks_stopping_the_other_nodes() {
        let healthy = files(|_| {});
        let defect = Defect::new(HubId(0), PartitionId(0));
        for (faulty, problem) in [
            (
                files(|store| store.is_stalled = true),
                "files of node 3 does not respond",
            ),
            (
                files(|store| store.space = Space::Full),
                "less than files.min_free_space",
            ),
            (
                files(|store| store.error = Some("cannot write".into())),
                "node 3 cannot write",
            ),
            (
                files(|store| {
                    store.defects = vec![Defect {
                        repairable: 2,
                        ..defect
                    }]
                }),
                "lacks 2 of its files",
            ),
            (
                files(|store| {
                    store.defects = vec![Defect {
                        is_catching_up: true,
                        ..defect
                    }]
                }),
                "not fetched all",
            ),
        ] {
            let stores = [&healthy, &healthy, &faulty];
            let problems = reports(stores).problems(&with_hubs(&[1]));
            assert!(
                matches!(&problems[..], [only] if only.contains(problem)),
                "{problems:?}"
            );
            assert_eq!(needed(stores), [1, 2], "{problem}");
        }
    }

    #[test]
    fn damaged_events_block_stopping_the_other_nodes() {
        let damaged = files(|store| {
            store.is_database = true;
            store.defects = vec![Defect {
                repairable: 1,
                ..Defect::new(HubId(0), PartitionId(0))
            }];
        });
        let healthy = files(|_| {});
        assert_eq!(needed([&healthy, &damaged, &healthy]), [1, 3]);
    }

    #[test]
    fn faults_that_no_node_can_remedy_do_not_block_a_rolling_restart() {
        let full = files(|store| store.space = Space::Full);
        assert_eq!(needed([&full; 3]), [0; 0]);
        let lost = files(|store| {
            store.defects = vec![Defect {
                lost: 4,
                ..Defect::new(HubId(0), PartitionId(0))
            }]
        });
        assert_eq!(needed([&lost; 3]), [0; 0]);
        let expected = "no reachable node has 4 of the files: `roost files status` lists them";
        assert_eq!(reports([&lost; 3]).problems(&with_hubs(&[1])), [expected]);
    }

    #[test]
    fn a_full_data_disk_is_a_problem_and_a_nearly_full_one_a_warning() {
        let log = |free_bytes| StoreHealth {
            name: "log".to_owned(),
            is_database: true,
            is_on_log_disk: true,
            space: Space::of_database(free_bytes, 1e10),
            free_bytes,
            ..StoreHealth::default()
        };
        let reports = reports([&log(0.0), &log(5e8), &log(5e9)]);
        let expected =
            "the disk of node 1 is full: 0 MB are free, and a node that cannot write exits";
        assert_eq!(reports.problems(&with_hubs(&[1])), [expected]);
        assert_eq!(
            reports.warnings(),
            ["the disk of node 2 is nearly full: 500 MB are free"]
        );
        assert_eq!(reports.unwritable_nodes(), [NodeId(1)].into());
    }
}
