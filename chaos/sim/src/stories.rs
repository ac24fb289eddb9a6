//! Scripted scenarios for cases that random runs rarely reach.

mod alarms;
mod beginnings;
mod certificates;
mod copies;
mod counters;
mod device_actors;
mod divergence;
mod drain;
mod healing;
mod hubs;
mod hung_disk;
mod idle_sessions;
mod kafka;
mod lateness;
mod leadership;
mod local_reads;
mod messages;
mod methods;
mod moves;
mod queries;
mod refusals;
mod restores;
mod returning;
mod routes;
mod settings;
mod slow_disks;
mod summaries;
mod upgrades;
mod wrong_time;

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use parking_lot::Mutex;
use roost_actors::AttachOptions;
use roost_cluster::blocking::InPlace;
use roost_cluster::{Cluster, FIRST_HUB, MetaState, Role};
use roost_edge::{CloseReason, Credential, Session};
use roost_model::{
    Channel, Channels, ConnectionEpoch, DeviceId, Identity, NodeId, PartitionId, partition_of,
};
use roost_partition::operation::Operation;
use roost_partition::{Detach, DetachReason};

use super::disk::{Database, Loss};
use super::hubs::SimHubs;
use super::node::SimNode;
use super::plan::{Conditions, NODES, PARTITIONS};
use super::workload::Workload;
use super::world::World;
use super::{operator, run};
use crate::entropy;

pub(super) const LIMIT: Duration = Duration::from_secs(60);

/// Returns the first `sample` seeds of `all`, or all of them if `ALL_SEEDS` is set, as it is in `make chaos`.
fn seeds(all: RangeInclusive<u64>, sample: usize) -> impl Iterator<Item = u64> {
    let runs_all = std::env::var_os("ALL_SEEDS").is_some();
    all.take(if runs_all { usize::MAX } else { sample })
}

pub(super) fn formed(seed: u64, name: &str) -> World {
    formed_by((1..=NODES).collect(), seed, name)
}

fn formed_by(founders: Vec<u64>, seed: u64, name: &str) -> World {
    started(unstarted(founders, Conditions::defaults(), seed, name))
}

fn unstarted(founders: Vec<u64>, conditions: Conditions, seed: u64, name: &str) -> World {
    entropy::seed(seed);
    let name = format!("roost-story-{name}-{}", std::process::id());
    let folder: PathBuf = std::env::temp_dir().join(name);
    World::new(founders, conditions, seed, &folder, false).unwrap()
}

fn started(mut world: World) -> World {
    world.start_all().unwrap();
    assert!(world.run_until(LIMIT, |world| world.is_ready()).unwrap());
    world
}

fn is_led(world: &World, partition: PartitionId) -> bool {
    let mut services = world.nodes.values().filter_map(|node| node.services());
    services.any(|services| {
        let handle = services.system.cluster_hub().partition(partition);
        handle.is_some_and(|handle| matches!(*handle.role().borrow(), Role::Leader { .. }))
    })
}

/// Returns how many times a node has been started, or `None` if it is not running.
fn start_count(world: &World, node: NodeId) -> Option<u64> {
    let services = world.nodes[&node].services()?;
    Some(services.system.cluster().incarnation().get())
}

/// Returns whether the meta state of every running node satisfies `plan`.
fn all_nodes_match(world: &World, plan: impl Fn(&MetaState) -> bool) -> bool {
    let mut services = world.nodes.values().filter_map(|node| node.services());
    services.all(|services| plan(&services.system.cluster().meta().borrow()))
}

#[test]
fn a_departing_replica_votes_after_a_restart_until_it_is_removed() {
    let _in_place = InPlace::enter();
    let mut world = formed(1, "move");
    // The node is admitted but never starts, so moves to it cannot complete.
    let fourth = NodeId(4);
    operator::join(&world.nodes[&NodeId(1)], fourth);
    let planned = |meta: &MetaState| meta.nodes.contains_key(&fourth);
    assert!(
        world
            .run_until(LIMIT, |world| all_nodes_match(world, planned))
            .unwrap()
    );
    let services = world.nodes[&NodeId(1)].services().unwrap();
    let meta = services.system.cluster().meta().borrow().clone();
    let plans = &meta.hubs.values().next().unwrap().placement;
    let moving = plans.iter().position(|replicas| replicas.contains(&fourth));
    let moving = moving.expect("a replica for the fourth node");
    let (stay, leave): (Vec<NodeId>, Vec<NodeId>) = (1..=3)
        .map(NodeId)
        .partition(|node| plans[moving].contains(node));

    // Crash a replica that stays. Then restart the departing one, which sees the new placement as soon as it starts,
    // and after it the other replica that stays.
    world.crash(stay[1], Loss::Unsynced).unwrap();
    world.nodes.get_mut(&leave[0]).unwrap().stop();
    assert!(
        world
            .run_until(LIMIT, |world| start_count(world, leave[0]) == Some(2))
            .unwrap()
    );
    world.crash(stay[0], Loss::Unsynced).unwrap();
    world.start(stay[0]).unwrap();
    let partition = PartitionId(moving as u16);
    assert!(
        world
            .run_until(LIMIT, |world| is_led(world, partition))
            .unwrap(),
        "two of three voters run, and nobody leads"
    );
}

fn world_with_devices(seed: u64, name: &str) -> (World, Workload) {
    with_devices(formed(seed, name), seed)
}

fn with_devices(mut world: World, seed: u64) -> (World, Workload) {
    let mut workload = Workload::new(seed, FIRST_HUB, world.history().clone(), false);
    assert!(
        world
            .run_until(LIMIT, |world| workload.set_up(world))
            .unwrap()
    );
    // Time for leadership to settle.
    advance_time(&mut world, 10_000);
    (world, workload)
}

#[test]
fn a_node_whose_log_cannot_be_written_exits_and_serves_after_a_restart() {
    let _in_place = InPlace::enter();
    let (mut world, workload) = world_with_devices(1, "fsync");
    let (leader, edge) = leader_and_edge(&world);
    world
        .nodes
        .get_mut(&leader)
        .unwrap()
        .disk()
        .fail(Database::Log);
    // Trigger a write.
    workload.attach(&world.nodes[&edge], 0);
    let again = |world: &mut World| start_count(world, leader) == Some(2) && world.is_ready();
    assert!(world.run_until(LIMIT, again).unwrap());
    let session = workload.attach(&world.nodes[&edge], 0);
    assert!(
        world
            .run_until(LIMIT, |_| session.lock().is_some())
            .unwrap()
    );
}

/// Returns the identity of the workload's first device.
fn device() -> Identity {
    Identity::device(DeviceId::parse("d0").unwrap())
}

/// The options with which a device connects.
fn options(identity: Identity, credential: Credential) -> AttachOptions {
    AttachOptions {
        identity,
        credential,
        protocol: 1,
        clean: true,
        model_id: None,
        will: None,
    }
}

/// Returns the leader of the first device's partition, and another node for the device to connect to (its edge). The
/// edge has an odd id, because the workload uses persistent sessions only at those nodes.
fn leader_and_edge(world: &World) -> (NodeId, NodeId) {
    let partition = partition_of(&device().device, PARTITIONS);
    let leads = |node: &&SimNode| {
        let handle = node
            .services()
            .unwrap()
            .system
            .cluster_hub()
            .partition(partition);
        handle.is_some_and(|handle| matches!(*handle.role().borrow(), Role::Leader { .. }))
    };
    let leader = world.nodes.values().find(leads).unwrap().id();
    let mut edges = [1, 3].map(NodeId).into_iter();
    (leader, edges.find(|node| *node != leader).unwrap())
}

/// Creates a world in which a device is connected to a node that does not lead its partition. Returns the world, the
/// partition's leader, the device's node and its session.
fn connected(seed: u64, name: &str) -> (World, NodeId, NodeId, Session) {
    let (mut world, workload) = world_with_devices(seed, name);
    let (leader, edge) = leader_and_edge(&world);
    let session = workload.attach(&world.nodes[&edge], 0);
    assert!(
        world
            .run_until(LIMIT, |_| session.lock().is_some())
            .unwrap()
    );
    let session = session.lock().take().unwrap();
    (world, leader, edge, session)
}

#[test]
fn a_session_survives_a_reset_of_the_link_from_leader_to_edge() {
    let _in_place = InPlace::enter();
    let (mut world, leader, edge, session) = connected(1, "link");
    // Wait for the edge's initial confirmation of the session.
    advance_time(&mut world, 1_000);
    world.network.reset_connection(leader, edge);
    // Wait for longer than the session grace period.
    advance_time(&mut world, 40_000);
    assert_eq!(session.closed().now_or_never(), None, "it expired");
    let session_epoch = session_epoch(&world, leader, session.identity());
    assert_eq!(session_epoch, Some(session.epoch()));
}

#[test]
fn an_expired_session_closes_once_its_edge_is_reachable() {
    let _in_place = InPlace::enter();
    let (mut world, leader, edge, session) = connected(1, "untold");
    advance_time(&mut world, 1_000);
    let given_up = |world: &mut World| {
        world.network.reset_connection(leader, edge);
        session_epoch(world, leader, session.identity()).is_none()
    };
    assert!(world.run_until(LIMIT, given_up).unwrap());
    // The device only listens, so no refused request can end the session.
    let ended = |_: &mut World| session.closed().now_or_never().is_some();
    assert!(world.run_until(LIMIT, ended).unwrap());
}

/// Spawns a task on a node and returns a slot for its result.
pub(super) fn done<T: Send + 'static>(
    node: &SimNode,
    task: impl Future<Output = T> + Send + 'static,
) -> Arc<Mutex<Option<T>>> {
    let result = Arc::new(Mutex::new(None));
    let result_slot = Arc::clone(&result);
    node.spawn(async move {
        let done = task.await;
        *result_slot.lock() = Some(done);
    });
    result
}

fn cluster(world: &World, node: u64) -> Cluster {
    world.nodes[&NodeId(node)]
        .services()
        .unwrap()
        .system
        .cluster()
        .clone()
}

fn meta(world: &World, node: u64) -> Arc<MetaState> {
    cluster(world, node).meta().borrow().clone()
}

/// Runs an async command on a node, advancing the simulation until it completes.
fn command<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    world: &mut World,
    node: u64,
    run: impl FnOnce(Cluster) -> F,
) -> T {
    let result = done(&world.nodes[&NodeId(node)], run(cluster(world, node)));
    assert!(world.run_until(LIMIT, |_| result.lock().is_some()).unwrap());
    result.lock().take().unwrap()
}

pub(super) fn advance_time(world: &mut World, milliseconds: u64) {
    let end = world.time.now() + milliseconds;
    assert!(
        world
            .run_until(LIMIT, |world| world.time.now() >= end)
            .unwrap()
    );
}

/// Returns the epoch of an identity's session, as stored in the replica on `leader`.
fn session_epoch(world: &World, leader: NodeId, identity: &Identity) -> Option<ConnectionEpoch> {
    let partition = partition_of(&identity.device, PARTITIONS);
    let services = world.nodes[&leader].services()?;
    let handle = services.system.cluster_hub().partition(partition)?;
    let session = handle.reader().session(identity)?;
    Some(session.epoch)
}

#[test]
fn an_expired_session_closes_on_its_next_request() {
    let _in_place = InPlace::enter();
    let (mut world, leader, edge, session) = connected(1, "zombie");
    let identity = session.identity().clone();
    let handle = {
        let services = world.nodes[&leader].services().unwrap();
        let partition = partition_of(&identity.device, PARTITIONS);
        services.system.cluster_hub().partition(partition).unwrap()
    };
    let Role::Leader { term } = *handle.role().borrow() else {
        panic!("it led a moment ago");
    };
    let detach = Operation::from(Detach {
        identity: identity.clone(),
        epoch: session.epoch(),
        why: DetachReason::GraceExpired,
    });
    world.nodes[&leader].spawn(async move { drop(handle.propose_operation(term, detach).await) });
    let gone = |world: &mut World| session_epoch(world, leader, &identity).is_none();
    assert!(world.run_until(LIMIT, gone).unwrap());
    let ended = Arc::new(Mutex::new(None));
    let result_slot = Arc::clone(&ended);
    world.nodes[&edge].spawn(async move {
        let all = |channels: Channels| channels.with(Channel::Methods);
        let refused = session.subscribe(all).await.is_err();
        *result_slot.lock() = Some((refused, session.closed().await));
    });
    assert!(world.run_until(LIMIT, |_| ended.lock().is_some()).unwrap());
    assert_eq!(*ended.lock(), Some((true, CloseReason::Superseded)));
}

fn assert_all_promises_hold(world: &mut World, hubs: &mut SimHubs) {
    run::prove_liveness(world, hubs).unwrap();
    assert_eq!(run::stop_clients(world, hubs).unwrap(), [""; 0]);
    assert_eq!(run::check_promises(world, hubs).unwrap(), [""; 0]);
}
