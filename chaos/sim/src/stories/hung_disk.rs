//! Disks whose writes take seconds, or never return.

use super::leadership::leader_among;
use super::*;

fn freeze(world: &mut World, node: NodeId, is_frozen: bool) {
    world.nodes.get_mut(&node).unwrap().disk().freeze(is_frozen);
}

fn is_ready(world: &World, node: NodeId) -> bool {
    world.nodes[&node].is_ready()
}

#[test]
fn a_leader_with_a_hung_disk_is_replaced_within_15_seconds_and_rejoins_or_exits() {
    let _in_place = InPlace::enter();
    let (mut world, workload) = world_with_devices(1, "hung-leader");
    let (leader, edge) = leader_and_edge(&world);
    let others = Vec::from_iter((1..=NODES).map(NodeId).filter(|node| *node != leader));
    let hang = |world: &mut World| {
        freeze(world, leader, true);
        workload.attach(&world.nodes[&edge], 0);
        advance_time(world, 15_000);
        assert!(!is_ready(world, leader));
        assert!((0..PARTITIONS).all(|id| leader_among(world, &others, PartitionId(id)).is_some()));
    };

    hang(&mut world);
    let survey = |cluster: Cluster| async move { cluster.first_hub().survey().await };
    let problems = command(&mut world, leader.get(), survey).problems;
    let withdrawn = format!("node {leader} has withdrawn from the cluster");
    assert!(
        matches!(&problems[..], [only] if only.starts_with(&withdrawn)),
        "{problems:?}"
    );
    let problems = command(&mut world, edge.get(), survey).problems;
    assert!(
        problems.contains(&format!("node {leader} is down")),
        "{problems:?}"
    );
    freeze(&mut world, leader, false);
    assert!(world.run_until(LIMIT, |world| world.is_ready()).unwrap());
    assert_eq!(start_count(&world, leader), Some(1));

    hang(&mut world);
    assert!(
        world
            .run_until(LIMIT, |world| start_count(world, leader) != Some(1))
            .unwrap()
    );
}

#[test]
fn neither_a_slow_disk_nor_a_stall_of_all_disks_takes_a_node_out_of_service() {
    let _in_place = InPlace::enter();
    let (mut world, workload) = world_with_devices(1, "stalled-disks");
    let (leader, edge) = leader_and_edge(&world);
    let nodes = Vec::from_iter((1..=NODES).map(NodeId));
    let links = cluster(&world, edge.get()).network().link_events();
    let write_for = |world: &mut World, seconds| {
        for _ in 0..seconds / 2 {
            workload.attach(&world.nodes[&edge], 0);
            advance_time(world, 2_000);
            assert!(
                nodes
                    .iter()
                    .all(|node| is_ready(world, *node) && start_count(world, *node) == Some(1))
            );
        }
    };

    world
        .nodes
        .get_mut(&leader)
        .unwrap()
        .disk()
        .slow_down(Some(5_000));
    write_for(&mut world, 30);
    world.nodes.get_mut(&leader).unwrap().disk().slow_down(None);
    advance_time(&mut world, 6_000);
    for (is_frozen, seconds) in [(true, 80), (false, 4)] {
        nodes
            .iter()
            .for_each(|node| freeze(&mut world, *node, is_frozen));
        write_for(&mut world, seconds);
    }
    assert!(links.is_empty());
}
