//! Leader failover and its duration.

use roost_cluster::RaftTimings;
use roost_model::Event;

use super::*;
use crate::nemesis::Fault;
use crate::plan;

/// The time for leadership to settle, in milliseconds.
const SETTLE_MILLIS: u64 = 10_000;
/// The longest fsync, in milliseconds: slow votes make elections overlap.
const LONGEST_SYNC: u64 = 100;
/// The longest fsync for a node that should take seconds to stop, in milliseconds.
const SLOW_STOP: u64 = 1_000;

/// Runs until leaders have settled, and returns the longest time in milliseconds for which a partition was without
/// one.
fn longest_without_leader(world: &mut World) -> u64 {
    let end = world.time.now() + SETTLE_MILLIS;
    let mut led = [world.time.now(); PARTITIONS as usize];
    let mut longest = 0;
    while world.time.now() < end {
        world.step().unwrap();
        let now = world.time.now();
        for (partition, led) in (0..).map(PartitionId).zip(&mut led) {
            if is_led(world, partition) {
                *led = now;
            }
            longest = longest.max(now - *led);
        }
    }
    longest
}

/// Takes each leader down in turn and brings it back. No partition may be leaderless for `limit` milliseconds.
fn check_failover(name: &str, limit: u64, take_down: impl Fn(&mut World, NodeId)) {
    let _in_place = InPlace::enter();
    for seed in seeds(1..=5, 2) {
        let mut world = formed(seed, &format!("{name}-{seed}"));
        advance_time(&mut world, SETTLE_MILLIS);
        for node in world.nodes.values_mut() {
            node.disk().slow_down(Some(LONGEST_SYNC));
        }
        for node in [1, 2].map(NodeId) {
            take_down(&mut world, node);
            let longest = longest_without_leader(&mut world);
            assert!(longest < limit, "seed {seed}, node {node}: {longest} ms");
            world.start_all().unwrap();
            advance_time(&mut world, SETTLE_MILLIS);
        }
    }
}

#[test]
fn the_successor_of_a_stopping_leader_stays_leader() {
    // The limit allows for five slow fsyncs.
    check_failover("heir", 500, |world, node| {
        world.nodes.get_mut(&node).unwrap().stop();
    });
}

/// Returns the node among `nodes` that considers itself the partition's leader, and its term.
pub(super) fn leader_among(
    world: &World,
    nodes: &[NodeId],
    partition: PartitionId,
) -> Option<(NodeId, u64)> {
    nodes.iter().find_map(|node| {
        let services = world.nodes[node].services()?;
        let handle = services.system.cluster_hub().partition(partition)?;
        match *handle.role().borrow() {
            Role::Leader { term } => Some((*node, term)),
            Role::Follower { .. } => None,
        }
    })
}

#[test]
fn a_stopping_node_does_not_regain_leadership() {
    let _in_place = InPlace::enter();
    let stopping = NodeId(1);
    let others = [2, 3].map(NodeId);
    for seed in seeds(1..=3, 1) {
        let mut world = formed(seed, &format!("back-{seed}"));
        advance_time(&mut world, SETTLE_MILLIS);
        let led = |partition: &PartitionId| leader_among(&world, &[stopping], *partition).is_some();
        let led: Vec<PartitionId> = (0..PARTITIONS).map(PartitionId).filter(led).collect();
        assert!(!led.is_empty());
        let node = world.nodes.get_mut(&stopping).unwrap();
        // The stop must outlast the interval of leader rebalancing.
        node.disk().slow_down(Some(SLOW_STOP));
        node.stop();
        let mut successors = vec![None; led.len()];
        while start_count(&world, stopping) == Some(1) {
            for (partition, successor) in led.iter().zip(&mut successors) {
                let leader = leader_among(&world, &others, *partition);
                if successor.is_some() {
                    assert_eq!(leader, *successor, "seed {seed}: {partition} moved again");
                }
                *successor = leader;
            }
            world.step().unwrap();
        }
        assert!(
            successors.iter().all(Option::is_some),
            "seed {seed}: {successors:?}"
        );
    }
}

#[test]
fn voters_whose_leader_died_do_not_depose_the_next_one() {
    // The limit is below Raft's own timeouts, so a group that meets it has not waited for them.
    check_failover("orphans", 900, |world, node| {
        world.crash(node, Loss::Unsynced).unwrap();
    });
}

/// The number of entries appended to make a long log.
const LONG_LOG: usize = 1_000;
/// The longest delay between nodes, in milliseconds.
const MAX_LINK_DELAY: u64 = 40;

/// Returns the seeds that use the default log retention.
pub(super) fn seeds_of_long_logs() -> impl Iterator<Item = u64> {
    (1..).filter(|seed| {
        let plan = plan::draw(*seed, 1, &[1]).unwrap();
        plan.config.raft == RaftTimings::default()
    })
}

/// Appends this many no-op entries to a partition's log, one at a time. Returns the leader.
pub(super) fn append_entries(world: &mut World, partition: PartitionId, entries: usize) -> NodeId {
    let nodes: Vec<NodeId> = world.nodes.keys().copied().collect();
    let (leader, term) = leader_among(world, &nodes, partition).unwrap();
    let services = world.nodes[&leader].services().unwrap();
    let handle = services.system.cluster_hub().partition(partition).unwrap();
    let written = done(&world.nodes[&leader], async move {
        for _ in 0..entries {
            let no_op = Operation::from(Detach {
                identity: device(),
                epoch: ConnectionEpoch(1),
                why: DetachReason::GraceExpired,
            });
            drop(handle.propose_operation(term, no_op).await.unwrap());
        }
    });
    let all = |_: &mut World| written.lock().is_some();
    assert!(world.run_until(LIMIT, all).unwrap());
    leader
}

/// Crashes a leader while links are slow, and returns the longest time without a leader in milliseconds.
fn without_leader(seed: u64, entries: usize) -> u64 {
    let mut world = formed(seed, &format!("long-{seed}-{entries}"));
    advance_time(&mut world, SETTLE_MILLIS);
    let partition = partition_of(&device().device, PARTITIONS);
    let leader = append_entries(&mut world, partition, entries);
    for from in [1, 2, 3].map(NodeId) {
        for to in [1, 2, 3].map(NodeId) {
            world.network.slow_down(from, to, Some(MAX_LINK_DELAY));
        }
    }
    world.crash(leader, Loss::Unsynced).unwrap();
    longest_without_leader(&mut world)
}

#[test]
fn a_new_leader_does_not_search_for_the_end_of_a_long_log() {
    let _in_place = InPlace::enter();
    let seeds: Vec<u64> = seeds_of_long_logs().take(5).collect();
    let [short, long] = [1, LONG_LOG].map(|entries| {
        let took = seeds.iter().map(|seed| without_leader(*seed, entries));
        took.collect::<Vec<u64>>()
    });
    // A binary search that narrows a thousand entries down to eight would take seven round trips.
    let before: u64 = short.iter().sum();
    let now: u64 = long.iter().sum();
    let rounds = MAX_LINK_DELAY * seeds.len() as u64;
    assert!(now < before + 3 * rounds, "{short:?}, and then {long:?}");
}

#[test]
fn a_node_that_loses_its_quorum_is_not_ready_within_two_seconds() {
    let _in_place = InPlace::enter();
    for (survivor, peers_crash) in [(1, true), (2, false)] {
        let mut world = formed(survivor, &format!("quorum-{survivor}"));
        advance_time(&mut world, SETTLE_MILLIS);
        if peers_crash {
            for peer in (1..=NODES).filter(|peer| *peer != survivor) {
                world.crash(NodeId(peer), Loss::Unsynced).unwrap();
            }
        } else {
            let node = NodeId(survivor);
            Fault::Isolate { node }.install(&mut world).unwrap();
        }
        advance_time(&mut world, 2_000);
        assert!(
            !world.nodes[&NodeId(survivor)].is_ready(),
            "node {survivor}"
        );
    }
}

/// The simulated time that a device at a surviving node waits for an acknowledgement after a fault hits its leader.
fn stall_after(seed: u64, name: &str, fault: impl Fn(NodeId) -> Fault) -> Duration {
    let (mut world, leader, edge, session) = connected(seed, &format!("stall-{name}-{seed}"));
    let begin = world.time.now();
    fault(leader).install(&mut world).unwrap();
    let acked = done(&world.nodes[&edge], async move {
        // The simulation reads the body of every stored event as a number.
        let event = Event {
            body: "1".into(),
            ..Event::default()
        };
        let receipt = session.send(event).await.unwrap();
        receipt.await.unwrap();
    });
    assert!(world.run_until(LIMIT, |_| acked.lock().is_some()).unwrap());
    Duration::from_millis(world.time.now() - begin)
}

#[test]
fn telemetry_resumes_within_half_a_second_after_its_leader_crashes() {
    let _in_place = InPlace::enter();
    for seed in seeds(1..=3, 1) {
        let loss = Loss::Unsynced;
        let stall = stall_after(seed, "crash", |node| Fault::Crash { node, loss });
        assert!(
            stall <= Duration::from_millis(500),
            "seed {seed}: {stall:?}"
        );
    }
}

#[test]
fn telemetry_resumes_within_two_seconds_after_its_leader_is_isolated() {
    let _in_place = InPlace::enter();
    for seed in seeds(1..=3, 1) {
        let stall = stall_after(seed, "isolated", |node| Fault::Isolate { node });
        assert!(stall <= Duration::from_secs(2), "seed {seed}: {stall:?}");
    }
}
