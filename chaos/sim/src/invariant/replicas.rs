//! Replicas that have applied the same entries hold the same rows, and each row is valid.

use std::collections::BTreeMap;

use roost_model::{HubId, NodeId};
use roost_partition::invariant;

use crate::plan::NODES;
use crate::world::World;

/// Compares a hub's replicas on all running nodes, if they are at the same log position. With
/// `thorough` every row of each is validated as well.
pub(crate) fn check(world: &World, hub: HubId, thorough: bool) -> Vec<String> {
    let mut violations = Vec::new();
    let mut known: BTreeMap<_, (NodeId, u64)> = BTreeMap::new();
    for node in world.nodes.values() {
        for handle in node.replicas(hub) {
            let reader = handle.reader();
            let partition = handle.id();
            let position = (partition, reader.position());
            match reader.fingerprint() {
                Err(error) => violations.push(format!(
                    "partition {partition} of node {} is unreadable: {error}",
                    node.id()
                )),
                Ok(fingerprint) => {
                    let (other, known) = *known.entry(position).or_insert((node.id(), fingerprint));
                    if known != fingerprint {
                        violations.push(format!(
                            "partition {partition} differs at nodes {other} and {} at {:?}",
                            node.id(),
                            position.1
                        ));
                    }
                }
            }
            if thorough {
                match invariant::check(reader) {
                    Ok(found) => violations.extend(found.iter().map(|violation| {
                        format!("partition {partition} at node {}: {violation}", node.id())
                    })),
                    Err(error) => violations.push(format!("partition {partition}: {error}")),
                }
            }
        }
    }
    violations
}

/// Returns whether the hub has exactly the expected number of replicas, and each partition's replicas are at the same
/// log position.
pub(crate) fn are_in_sync(world: &World, hub: HubId, partitions: u16) -> bool {
    let mut positions = BTreeMap::new();
    let mut replicas = 0;
    for node in world.nodes.values() {
        for handle in node.replicas(hub) {
            replicas += 1;
            let position = handle.reader().position();
            if *positions.entry(handle.id()).or_insert(position) != position {
                return false;
            }
        }
    }
    let wanted = world.nodes.len().min(NODES as usize);
    replicas == wanted * usize::from(partitions)
}
