//! A hub moves between six nodes, together with its floating IP.

use std::collections::BTreeSet;

use roost_cluster::{MovePhase, new_cluster_key};
use roost_engine::{Batch, TableId};

use super::*;
use crate::lan::ADDRESS;
use crate::node::PauseKind;
use crate::{invariant, plan};

const OLD: [u64; 3] = [1, 2, 3];
const NEW: [u64; 3] = [4, 5, 6];

fn start_daemons(world: &World) {
    for node in world.nodes.values() {
        let cluster = cluster(world, node.id().get());
        let daemon = world.lan.daemon(node);
        node.spawn(async move { cluster.hold_addresses(daemon) });
    }
}

fn begin_move(world: &World, to: [u64; 3]) {
    let cluster = cluster(world, 1);
    let begun = async move {
        cluster
            .begin_move(FIRST_HUB, to.map(NodeId).into(), 1 << 20)
            .await
    };
    world.nodes[&NodeId(1)].spawn(begun.map(Result::unwrap));
}

/// Waits until the hub and its address are on these nodes, and the other nodes hold none of its data.
fn assert_moved_to(world: &mut World, home: [u64; 3]) {
    let has_rows = |node: &SimNode| {
        invariant::leftovers(node, FIRST_HUB)
            .iter()
            .any(|left| left.starts_with("rows") && !left.ends_with("meta"))
    };
    let holders = |world: &World| -> BTreeSet<u64> {
        world
            .nodes
            .values()
            .filter(|node| has_rows(node))
            .map(|node| node.id().get())
            .collect()
    };
    let is_moved = |world: &mut World| {
        world.time.now().is_multiple_of(100)
            && world.is_move_complete()
            && holders(world) == home.into()
    };
    assert!(
        world.run_until(LIMIT, is_moved).unwrap(),
        "{:?}",
        holders(world)
    );
    assert!(home.contains(&world.lan.owners()[0].get()));
}

/// Creates six nodes, places the hub with a floating IP on the first three, and starts clients at all six.
fn six_nodes_with_hub_on_three(name: &str) -> (World, SimHubs) {
    let mut world = formed_by((1..=6).collect(), 1, name);
    let mut hubs = SimHubs::new(1, &world, None).unwrap();
    assert!(world.run_until(LIMIT, |world| hubs.set_up(world)).unwrap());
    start_daemons(&world);
    advance_time(&mut world, 100);
    command(&mut world, 1, |cluster| async move {
        cluster.add_address(FIRST_HUB, ADDRESS).await
    })
    .unwrap();
    begin_move(&world, OLD);
    assert_moved_to(&mut world, OLD);
    hubs.follow(&world);
    (world, hubs)
}

#[test]
fn a_hub_move_survives_a_node_crash_in_each_phase() {
    let _in_place = InPlace::enter();
    let (mut world, mut hubs) = six_nodes_with_hub_on_three("phases");
    begin_move(&world, NEW);
    for phase in [
        MovePhase::Copying,
        MovePhase::Switching,
        MovePhase::Addresses,
    ] {
        let has_begun = |world: &mut World| {
            meta(world, 1)
                .moving
                .as_ref()
                .is_some_and(|moving| moving.phase == phase)
        };
        assert!(world.run_until(LIMIT, has_begun).unwrap(), "{phase:?}");
        let victim = match phase {
            MovePhase::Copying => NodeId(5),
            MovePhase::Switching => NodeId(2),
            MovePhase::Addresses => NodeId(4),
        };
        world.crash(victim, Loss::Unsynced).unwrap();
        world.start(victim).unwrap();
        assert!(
            world
                .run_until(LIMIT, |world| start_count(world, victim).is_some())
                .unwrap()
        );
        start_daemons(&world);
        hubs.follow(&world);
    }
    assert_moved_to(&mut world, NEW);
    assert_all_promises_hold(&mut world, &mut hubs);
}

#[test]
fn an_aborted_move_leaves_nothing_at_the_new_nodes() {
    let _in_place = InPlace::enter();
    let (mut world, mut hubs) = six_nodes_with_hub_on_three("abort");
    begin_move(&world, NEW);
    assert!(
        world
            .run_until(LIMIT, |world| meta(world, 1).moving.is_some())
            .unwrap()
    );
    // The move cannot finish copying while this node is down.
    world.crash(NodeId(6), Loss::Nothing).unwrap();
    let has_data = |world: &mut World| {
        world.nodes[&NodeId(4)]
            .replicas(FIRST_HUB)
            .iter()
            .any(|replica| replica.reader().position().is_some())
    };
    assert!(world.run_until(LIMIT, has_data).unwrap());
    command(&mut world, 1, |cluster| async move {
        cluster.abort_move(FIRST_HUB).await
    })
    .unwrap();
    world.start(NodeId(6)).unwrap();
    assert_moved_to(&mut world, OLD);
    assert_all_promises_hold(&mut world, &mut hubs);
}

/// Creates three nodes whose address probes get no response. The clock of the node that holds the address is 5 % slow,
/// and the others' are 5 % fast.
fn with_slow_holder(name: &str) -> (World, NodeId) {
    let conditions = Conditions {
        drops_probes: true,
        ..Conditions::defaults()
    };
    let world = unstarted((1..=NODES).collect(), conditions, 1, name);
    for node in world.nodes.values() {
        node.clock().set_drift(if node.id() == NodeId(1) {
            -50_000
        } else {
            50_000
        });
    }
    let mut world = started(world);
    start_daemons(&world);
    advance_time(&mut world, 1_000);
    command(&mut world, 2, |cluster| async move {
        cluster.add_address(FIRST_HUB, ADDRESS).await
    })
    .unwrap();
    advance_time(&mut world, 1_000);
    assert_eq!(world.lan.owners(), [NodeId(1)]);
    (world, NodeId(1))
}

fn assert_another_node_takes_over(world: &mut World, former: NodeId) {
    let is_replaced =
        |world: &mut World| matches!(world.lan.owners()[..], [only] if only != former);
    assert!(world.run_until(LIMIT, is_replaced).unwrap());
    assert_eq!(world.lan.violation(), None);
}

#[test]
fn an_isolated_holder_releases_the_address_within_its_lease_despite_drift() {
    let _in_place = InPlace::enter();
    let (mut world, holder) = with_slow_holder("cut");
    for other in [2, 3].map(NodeId) {
        world.network.block(holder, other, true);
        world.network.block(other, holder, true);
    }
    assert_another_node_takes_over(&mut world, holder);
    assert!(world.lan.longest_overlap() > 0, "the test needs two owners");
}

#[test]
fn a_resumed_virtual_machine_releases_a_floating_ip_that_has_moved() {
    let _in_place = InPlace::enter();
    let (mut world, holder) = with_slow_holder("wake");
    world
        .nodes
        .get_mut(&holder)
        .unwrap()
        .set_pause(Some(PauseKind::VirtualMachine));
    advance_time(&mut world, 10_000);
    world.nodes.get_mut(&holder).unwrap().set_pause(None);
    advance_time(&mut world, 1);
    assert_eq!(world.lan.owners().len(), 2, "its clocks were paused, too");
    assert_another_node_takes_over(&mut world, holder);
    println!("two owners for {} ms", world.lan.longest_overlap());
}

#[test]
fn a_hub_whose_replicas_cannot_be_opened_is_not_treated_as_moved_away() {
    let _in_place = InPlace::enter();
    let (mut world, _workload) = world_with_devices(1, "unopened");
    let node = NodeId(1);
    let tables = roost_partition::tables();
    let table = TableId(
        tables
            .iter()
            .position(|table| table.name == "partition")
            .unwrap(),
    );
    let state = world.nodes[&node].storage().unwrap().state().clone();
    let mut damage = Batch::default();
    for row in state.scan(table, &[], &[0xff]) {
        damage.put(table, &row.unwrap().0, b"\xff");
    }
    state.write(damage).unwrap();
    state.flush().unwrap();
    drop(state);
    world.crash(node, Loss::Nothing).unwrap();
    world.start(node).unwrap();
    let has_failed = |world: &mut World| {
        world.nodes[&node]
            .exit_reason()
            .is_some_and(|why| why.contains("cannot open"))
    };
    assert!(world.run_until(LIMIT, has_failed).unwrap());
    let kept = invariant::leftovers(&world.nodes[&node], FIRST_HUB);
    assert!(
        kept.iter().any(|kept| kept == "rows in table identity"),
        "{kept:?}"
    );
}

#[test]
fn an_initial_voter_that_was_down_until_its_replica_was_reassigned_still_votes() {
    let _in_place = InPlace::enter();
    let mut world = formed(1, "unborn");
    advance_time(&mut world, 3_000);
    world.crash(NodeId(2), Loss::Nothing).unwrap();
    let hub = command(&mut world, 1, |cluster| async move {
        cluster.set_cluster_key(new_cluster_key()).await.unwrap();
        cluster
            .create_hub(plan::second_hub(1).unwrap())
            .await
            .unwrap()
    });
    // The node is admitted but never starts, so the voters do not change.
    operator::join(&world.nodes[&NodeId(1)], NodeId(4));
    let is_unplaced = |world: &mut World| {
        !meta(world, 1)
            .replicas(hub, PartitionId(0))
            .contains(&NodeId(2))
    };
    assert!(world.run_until(LIMIT, is_unplaced).unwrap());
    world.crash(NodeId(3), Loss::Nothing).unwrap();
    world.start(NodeId(2)).unwrap();
    let has_log = |world: &mut World| {
        let replicas = world.nodes[&NodeId(2)].replicas(hub);
        replicas
            .iter()
            .any(|replica| replica.reader().position().is_some())
    };
    assert!(world.run_until(LIMIT, has_log).unwrap());
}
