//! Replicas that differ: in their logs after a rollback, and in their rows.

use roost_cluster::partition_group;
use roost_engine::{Batch, TableId};

use super::*;
use crate::random::Random;
use crate::rollback;

#[test]
fn a_node_with_a_diverged_log_leaves_and_the_majority_continues() {
    let _in_place = InPlace::enter();
    for seed in seeds(1..=6, 2) {
        let mut world = formed(seed, &format!("rollback-{seed}"));
        assert!(
            world
                .run_until(LIMIT, |world| world.is_at_newest_level())
                .unwrap()
        );
        let violations = rollback::run(&mut world, &mut Random::new(seed, "rollback"));
        assert_eq!(violations.unwrap(), [""; 0], "seed {seed}");
    }
}

#[test]
fn rows_that_differ_are_named_in_the_status_until_they_agree_again() {
    let _in_place = InPlace::enter();
    let mut world = formed(1, "scrub");
    // The key of a stray checkpoint row in partition 1 (storage copy 0), which no log entry has written.
    let table = TableId(4);
    let group = partition_group(FIRST_HUB, PartitionId(1));
    let key = [&group.0.to_be_bytes()[..], &[0; 4], b"stray"].concat();
    let change_node_2 = |world: &World, change: &dyn Fn(&mut Batch)| {
        let mut batch = Batch::default();
        change(&mut batch);
        world.nodes[&NodeId(2)]
            .storage()
            .unwrap()
            .state()
            .write(batch)
            .unwrap();
    };
    let await_problems = |world: &mut World, expected: &[&str]| {
        let are_named = (0..40).any(|_| {
            advance_time(world, 2_000);
            command(world, 3, |cluster| async move {
                cluster.first_hub().survey().await
            })
            .problems
                == expected
        });
        assert!(are_named, "{expected:?}");
    };
    let difference =
        ["the replicas of partition 1 differ (nodes 1, 3 against node 2): replace node 2"];
    change_node_2(&world, &|batch| batch.put(table, &key, b"row"));
    await_problems(&mut world, &difference);

    let nodes = [1, 2, 3].map(NodeId);
    let (leader, _) = leadership::leader_among(&world, &nodes, PartitionId(1)).unwrap();
    world.nodes.get_mut(&leader).unwrap().stop();
    assert!(
        world
            .run_until(LIMIT, |world| start_count(world, leader) == Some(2)
                && world.is_ready())
            .unwrap()
    );
    await_problems(&mut world, &difference);

    change_node_2(&world, &|batch| batch.delete(table, &key));
    await_problems(&mut world, &[]);
}
