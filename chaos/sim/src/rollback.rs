//! Rolls a node back to an earlier disk image, and lets it form a majority with a node that was down. The third node
//! has applied entries that this majority then replaces. It must leave the cluster, and the other two must continue
//! with equal replicas.
//!
//! Writes acknowledged between the image and the rollback are lost by design, so this scenario runs after the other
//! invariants have been checked.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use parking_lot::Mutex;
use roost_cluster::{FIRST_HUB, PartitionHandle, Role};
use roost_model::{ConnectionEpoch, DeviceId, Identity, NodeId, PartitionId};
use roost_partition::operation::Operation;
use roost_partition::{Detach, DetachReason, Position};

use super::disk::Loss;
use super::invariant;
use super::nemesis::Fault;
use super::node::SimNode;
use super::plan::{NODES, PARTITIONS};
use super::random::Random;
use super::world::World;

const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of entries per partition in each of the two diverging logs. The number is random, so that either
/// can be the longer one.
const MAX_ENTRIES: u64 = 12;

/// The positions of the entries of one [`write()`] in a partition's log.
#[derive(Debug, Clone, Copy)]
struct Written {
    first: Position,
    last: Position,
}

impl Written {
    /// Whether a replica that has applied its log up to `applied` has one of these entries. Entries that have replaced
    /// them are of a later term.
    fn is_applied_at(self, applied: Position) -> bool {
        applied.index >= self.first.index && applied.term <= self.last.term
    }
}

/// Returns whether the cluster has exactly three nodes, none of which is being removed.
pub(super) fn is_possible(world: &World) -> bool {
    world.nodes.len() as u64 == NODES && world.nodes.keys().all(|node| world.is_staying(*node))
}

/// Runs the rollback scenario and returns the violations.
///
/// # Errors
/// A step of the scenario times out, or [`World::step`] fails.
pub(super) fn run(world: &mut World, random: &mut Random) -> anyhow::Result<Vec<String>> {
    let mut nodes = Vec::from_iter(world.nodes.keys().copied());
    nodes.rotate_left(random.between(0, NODES - 1) as usize);
    if random.chance(50) {
        nodes.swap(1, 2);
    }
    let intact = nodes[0];
    let away = nodes[1];
    let rolled_back = nodes[2];
    let is_isolated = random.chance(40);
    world.history().note(format_args!(
        "drill: n{rolled_back} is rolled back, n{away} is away, n{intact} is intact"
    ));

    node(world, rolled_back)?.take_image()?;
    world.crash(away, Loss::Unsynced)?;
    let forgotten = write(world, &[intact, rolled_back], random)?;
    let isolation = Fault::Isolate { node: intact };
    if is_isolated {
        isolation.install(world)?
    } else {
        world.crash(intact, Loss::Unsynced)?
    }
    node(world, rolled_back)?.roll_back()?;
    world.start(away)?;
    world.start(rolled_back)?;
    write(world, &[away, rolled_back], random)?;

    node(world, intact)?.disk().mark_damaged();
    isolation.remove(world, &[])?;
    world.start(intact)?;
    let mut violations = Vec::new();
    let has_left = world.run_until(STEP_TIMEOUT, |world| {
        // An isolated node cannot detect the divergence until it reaches the others.
        if !is_isolated && violations.is_empty() {
            violations.extend(served_divergent_partition(world, intact, &forgotten).map(|partition| {
                format!(
                    "node {intact} serves a history of partition {partition} that the majority contradicts"
                )
            }));
        }
        !world.is_staying(intact)
    })?;
    ensure!(
        has_left,
        "node {intact} stays, although the majority contradicts its history"
    );
    write(world, &[away, rolled_back], random)?;
    let is_replaced = |world: &mut World| {
        !world.nodes.contains_key(&intact)
            && invariant::replicas_are_in_sync(world, FIRST_HUB, PARTITIONS)
    };
    ensure!(
        world.run_until(STEP_TIMEOUT, is_replaced)?,
        "node {intact} cannot be replaced after a rollback"
    );
    violations.extend(invariant::check_replicas(world, FIRST_HUB, false));
    Ok(violations)
}

fn node(world: &mut World, id: NodeId) -> anyhow::Result<&mut SimNode> {
    world.nodes.get_mut(&id).context("the node has left")
}

/// Finds a partition of the first hub that node `id` leads or serves reads from, although it has applied some of the
/// replaced entries in `written`. A replica that crashed before recording those entries as committed has not applied
/// them, so it serves only the prefix that both logs share.
fn served_divergent_partition(
    world: &World,
    id: NodeId,
    written: &BTreeMap<PartitionId, Written>,
) -> Option<PartitionId> {
    // A failed node has closed its listeners, although the world ends its process only at the next check.
    let running = world
        .nodes
        .get(&id)
        .filter(|node| node.exit_reason().is_none());
    let services = running.and_then(SimNode::services)?;
    let hub = services.system.cluster_hub();
    let found = hub.partitions().into_iter().find(|replica| {
        let is_serving = leadership(replica).is_some()
            || hub
                .reading_replica(replica.id(), roost_cluster::Fitness::Whole)
                .is_some();
        let applied = replica.reader().position();
        is_serving && applied.is_some_and(|at| written[&replica.id()].is_applied_at(at))
    });
    found.map(|replica| replica.id())
}

fn leadership(replica: &PartitionHandle) -> Option<u64> {
    match *replica.role().borrow() {
        Role::Leader { term } => Some(term),
        Role::Follower { .. } => None,
    }
}

/// Commits a few no-op entries in every partition of the first hub.
fn write(
    world: &mut World,
    leaders: &[NodeId],
    random: &mut Random,
) -> anyhow::Result<BTreeMap<PartitionId, Written>> {
    let mut written = BTreeMap::new();
    let nobody = Identity::device(DeviceId::parse("nobody")?);
    // Make the operations unique: with equal operations in equal terms, the two logs would not diverge.
    let epoch = ConnectionEpoch(world.history().time().now());
    for partition in (0..PARTITIONS).map(PartitionId) {
        let entries = random.between(2, MAX_ENTRIES);
        let is_writing = Arc::new(AtomicBool::new(false));
        let is_written = Arc::new(AtomicBool::new(false));
        let positions = Arc::new(Mutex::new(Vec::new()));
        let is_done = world.run_until(STEP_TIMEOUT, |world| {
            let leader = leaders
                .iter()
                .filter_map(|id| world.nodes.get(id))
                .find_map(|node| {
                    let replica = node.services()?.system.cluster_hub().partition(partition)?;
                    Some((node, leadership(&replica)?, replica))
                });
            if let Some((node, term, replica)) =
                leader.filter(|_| !is_writing.load(Ordering::Relaxed))
            {
                is_writing.store(true, Ordering::Relaxed);
                let is_writing = is_writing.clone();
                let is_written = is_written.clone();
                let identity = nobody.clone();
                let positions = positions.clone();
                node.spawn(async move {
                    let operation = Operation::from(Detach {
                        identity,
                        epoch,
                        why: DetachReason::GraceExpired,
                    });
                    for _ in 0..entries {
                        if replica
                            .propose_operation(term, operation.clone())
                            .await
                            .is_err()
                        {
                            return is_writing.store(false, Ordering::Relaxed);
                        }
                        positions.lock().extend(replica.reader().position());
                    }
                    is_written.store(true, Ordering::Relaxed);
                });
            }
            is_written.load(Ordering::Relaxed)
        })?;
        let positions = positions.lock();
        let (first, last) = (positions.first().zip(positions.last()))
            .filter(|_| is_done)
            .with_context(|| format!("nodes {leaders:?} do not write to partition {partition}"))?;
        let first = *first;
        let last = *last;
        written.insert(partition, Written { first, last });
    }
    Ok(written)
}

#[cfg(test)]
mod tests {
    use roost_cluster::blocking::InPlace;

    use super::*;
    use crate::stories::{advance_time, formed};

    #[test]
    fn a_node_is_flagged_only_if_it_serves_rolled_back_entries() {
        let _in_place = InPlace::enter();
        let mut world = formed(1, "rollback-check");
        advance_time(&mut world, 10_000);
        let nodes = [1, 2, 3].map(NodeId);
        let mut written = write(&mut world, &nodes, &mut Random::new(1, "rollback")).unwrap();
        advance_time(&mut world, 1_000);
        // To the check, these nodes look like ones that ignored a rollback of the entries.
        for node in nodes {
            assert!(
                served_divergent_partition(&world, node, &written).is_some(),
                "node {node}"
            );
        }

        for entries in written.values_mut() {
            entries.first.index += 1_000;
            entries.last.index += 1_000;
        }
        assert_eq!(
            nodes.map(|node| served_divergent_partition(&world, node, &written)),
            [None; 3]
        );
    }
}
