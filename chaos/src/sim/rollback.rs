//! A machine is rolled back, and forms a majority with a node that was away. The third node has applied entries that
//! this majority then replaces: it must leave, and the two must go on with equal replicas.
//!
//! What was acknowledged between the image and the rollback is lost by design, so this comes after a run's audit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use roost_cluster::{FIRST_UNIT, PartitionHandle, Role};
use roost_model::{ConnectionEpoch, DeviceId, Identity, NodeId, PartitionId};
use roost_partition::{Command, Detach, DetachReason};

use super::disk::Loss;
use super::invariant;
use super::nemesis::Fault;
use super::node::SimNode;
use super::random::Random;
use super::world::{NODES, PARTITIONS, World};

const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Either history gets up to so many entries in each partition, so that either can be the longer one.
const MOST_ENTRIES: u64 = 12;

/// Whether the cluster has three nodes, all of which stay.
pub(super) fn is_possible(world: &World) -> bool {
    world.nodes.len() as u64 == NODES && world.nodes.keys().all(|node| world.stays(*node))
}

/// Gives what was broken.
///
/// # Errors
/// A step does not come about, or as [`World::step`].
pub(super) fn run(world: &mut World, random: &mut Random) -> anyhow::Result<Vec<String>> {
    let mut nodes = Vec::from_iter(world.nodes.keys().copied());
    nodes.rotate_left(random.between(0, NODES - 1) as usize);
    if random.chance(50) {
        nodes.swap(1, 2);
    }
    let (intact, away, rolled_back) = (nodes[0], nodes[1], nodes[2]);
    let is_isolated = random.chance(40);
    world.history().note(format_args!(
        "drill: n{rolled_back} is rolled back, n{away} is away, n{intact} is intact"
    ));

    node(world, rolled_back)?.take_image()?;
    world.crash(away, Loss::Unsynced)?;
    write(world, &[intact, rolled_back], random)?;
    let isolation = Fault::Isolate { node: intact };
    match is_isolated {
        true => isolation.install(world)?,
        false => world.crash(intact, Loss::Unsynced)?,
    }
    node(world, rolled_back)?.roll_back()?;
    world.start(away)?;
    world.start(rolled_back)?;
    write(world, &[away, rolled_back], random)?;

    node(world, intact)?.disk().write_off();
    isolation.remove(world, &[])?;
    world.start(intact)?;
    let mut breaches = Vec::new();
    let has_left = world.run_until(STEP_TIMEOUT, |world| {
        // A node that was only cut off cannot know before it hears from the others.
        if !is_isolated && breaches.is_empty() && is_serving(world, intact) {
            breaches.push(format!(
                "node {intact} serves a history that the majority contradicts"
            ));
        }
        !world.stays(intact)
    })?;
    ensure!(
        has_left,
        "node {intact} stays, although the majority contradicts its history"
    );
    write(world, &[away, rolled_back], random)?;
    let is_replaced = |world: &mut World| {
        !world.nodes.contains_key(&intact)
            && invariant::replicas_are_level(world, FIRST_UNIT, PARTITIONS)
    };
    ensure!(
        world.run_until(STEP_TIMEOUT, is_replaced)?,
        "node {intact} cannot be replaced after a rollback"
    );
    breaches.extend(invariant::check_replicas(world, FIRST_UNIT, false));
    Ok(breaches)
}

fn node(world: &mut World, id: NodeId) -> anyhow::Result<&mut SimNode> {
    world.nodes.get_mut(&id).context("the node has left")
}

/// Whether a node leads a partition of the first hub, or would show its events to readers. One that has given up
/// has closed its listeners, although the world ends its process only at the next look.
fn is_serving(world: &World, id: NodeId) -> bool {
    let running = world
        .nodes
        .get(&id)
        .filter(|node| node.has_given_up().is_none());
    let Some(services) = running.and_then(SimNode::services) else {
        return false;
    };
    let hub = services.system.unit();
    hub.partitions().iter().any(|replica| {
        leadership(replica).is_some()
            || hub
                .reading_replica(replica.id(), roost_cluster::Fitness::Whole)
                .is_some()
    })
}

fn leadership(replica: &PartitionHandle) -> Option<u64> {
    match *replica.role().borrow() {
        Role::Leader { term } => Some(term),
        Role::Follower { .. } => None,
    }
}

/// Has some entries, which change no row, acknowledged in every partition of the first hub.
fn write(world: &mut World, leaders: &[NodeId], random: &mut Random) -> anyhow::Result<()> {
    let nobody = Identity::device(DeviceId::parse("nobody")?);
    // Equal commands in equal terms would make the two histories one.
    let epoch = ConnectionEpoch(world.history().time().now());
    for partition in (0..PARTITIONS).map(PartitionId) {
        let entries = random.between(2, MOST_ENTRIES);
        let (is_writing, is_written) = (
            Arc::new(AtomicBool::new(false)),
            Arc::new(AtomicBool::new(false)),
        );
        let is_done = world.run_until(STEP_TIMEOUT, |world| {
            let leader = leaders
                .iter()
                .filter_map(|id| world.nodes.get(id))
                .find_map(|node| {
                    let replica = node.services()?.system.unit().partition(partition)?;
                    Some((node, leadership(&replica)?, replica))
                });
            if let Some((node, term, replica)) =
                leader.filter(|_| !is_writing.load(Ordering::Relaxed))
            {
                is_writing.store(true, Ordering::Relaxed);
                let (is_writing, is_written, identity) =
                    (is_writing.clone(), is_written.clone(), nobody.clone());
                node.spawn(async move {
                    let command = Command::Detach(Detach {
                        identity,
                        epoch,
                        why: DetachReason::GraceExpired,
                    });
                    for _ in 0..entries {
                        if replica.propose(term, command.clone()).await.is_err() {
                            return is_writing.store(false, Ordering::Relaxed);
                        }
                    }
                    is_written.store(true, Ordering::Relaxed);
                });
            }
            is_written.load(Ordering::Relaxed)
        })?;
        ensure!(
            is_done,
            "nodes {leaders:?} do not write to partition {partition}"
        );
    }
    Ok(())
}
