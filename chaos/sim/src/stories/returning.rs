//! A replica is moved back to a node that has already deleted its earlier replica of that partition.

use super::leadership::{append_entries, leader_among, seeds_of_long_logs};
use super::*;

/// The node that gives up a replica when there are four nodes, because it has the highest id.
const FOUNDER: NodeId = NodeId(9);
/// The partition whose replica moves away from that node.
const PARTITION: PartitionId = PartitionId(0);
/// Entries written before other nodes join; more than a leader sends at once.
const INITIAL_ENTRIES: usize = 1_000;
/// The longest fsync, in milliseconds. A slow disk makes the returning replica catch up slowly.
const LONGEST_SYNC: u64 = 100;

/// Returns the index of the last log entry that a node has applied in the partition.
fn applied(world: &World, node: NodeId) -> Option<u64> {
    let services = world.nodes.get(&node)?.services()?;
    let replica = services.system.cluster_hub().partition(PARTITION)?;
    Some(replica.reader().position()?.index)
}

#[test]
fn a_recreated_replica_does_not_lead_before_its_log_has_caught_up() {
    let _in_place = InPlace::enter();
    for seed in seeds_of_long_logs().take(3) {
        let mut world = formed_by(vec![FOUNDER.get()], seed, &format!("return-{seed}"));
        let is_led = |world: &mut World| is_led(world, PARTITION);
        assert!(world.run_until(LIMIT, is_led).unwrap());
        append_entries(&mut world, PARTITION, INITIAL_ENTRIES);
        for _ in 0..NODES {
            world.join().unwrap();
        }
        let has_left = |world: &mut World| applied(world, FOUNDER).is_none();
        assert!(world.run_until(LIMIT, has_left).unwrap());

        let others: Vec<NodeId> = (NODES + 1..=2 * NODES).map(NodeId).collect();
        let end = others.iter().map(|node| applied(&world, *node)).max();
        world
            .nodes
            .get_mut(&FOUNDER)
            .unwrap()
            .disk()
            .slow_down(Some(LONGEST_SYNC));
        world.leave(others[0]);
        let is_back = |world: &mut World| {
            let is_whole = applied(world, FOUNDER) >= end.unwrap();
            let leads = leader_among(world, &[FOUNDER], PARTITION).is_some();
            assert!(
                is_whole || !leads,
                "seed {seed}: it leads without the acknowledged entries"
            );
            is_whole
        };
        assert!(world.run_until(LIMIT, is_back).unwrap(), "seed {seed}");
    }
}
