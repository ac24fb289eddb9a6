//! Six nodes in three zones lose a zone, or a node permanently.

use std::collections::BTreeSet;

use super::*;
use crate::invariant;

const ZONES: [[u64; 2]; 3] = [[1, 2], [3, 4], [5, 6]];
const HEALING_DELAY: Duration = Duration::from_secs(8);

/// Returns each partition's voters according to its leader. Returns `None` unless every partition has a leader and its
/// voters match its planned placement.
fn settled_voters(world: &World) -> Option<Vec<Vec<u64>>> {
    let services = world.nodes.values().filter_map(SimNode::services);
    let mut led = Vec::new();
    for services in services {
        let own = services
            .system
            .cluster_hub()
            .status()
            .partitions
            .into_iter();
        led.extend(own.filter(|one| one.leader == Some(services.node.get())));
    }
    let is_settled = led
        .iter()
        .all(|one| BTreeSet::from_iter(&one.voters) == BTreeSet::from_iter(&one.replicas));
    (is_settled && led.len() == usize::from(PARTITIONS))
        .then(|| led.into_iter().map(|one| one.voters).collect())
}

fn is_spread(voters: &[u64]) -> bool {
    let is_used = |zone: &[u64; 2]| zone.iter().any(|node| voters.contains(node));
    voters.len() == 3 && ZONES.iter().all(is_used)
}

#[track_caller]
fn until_voters(world: &mut World, holds: impl Fn(&[u64]) -> bool) {
    let condition = |world: &mut World| {
        world.time.now().is_multiple_of(100)
            && settled_voters(world).is_some_and(|all| all.iter().all(|voters| holds(voters)))
    };
    let reached = world.run_until(LIMIT, condition).unwrap();
    assert!(reached, "{:?}", settled_voters(world));
}

/// Creates a cluster of six nodes in three zones, with clients running at every node.
fn in_three_zones(name: &str) -> (World, SimHubs) {
    let conditions = Conditions {
        zones: true,
        ..Conditions::defaults()
    };
    let mut world = started(unstarted((1..=6).collect(), conditions, 1, name));
    until_voters(&mut world, is_spread);
    let mut hubs = SimHubs::new(1, &world, None).unwrap();
    assert!(world.run_until(LIMIT, |world| hubs.set_up(world)).unwrap());
    hubs.follow(&world);
    advance_time(&mut world, 2_000);
    (world, hubs)
}

/// Sets the delay after which a lost node's replicas are rebuilt. The command goes through `node`, and needs a majority
/// of the meta group.
fn set_delay(world: &mut World, node: u64, delay: Duration) {
    let set = command(world, node, |cluster| async move {
        cluster.set_healing(None, Some(delay)).await
    });
    assert!(set.unwrap().enabled, "a new cluster heals by default");
}

#[test]
fn the_loss_of_any_zone_stops_no_partition() {
    let _in_place = InPlace::enter();
    let (mut world, mut hubs) = in_three_zones("zones");
    for (zone, survivor) in ZONES.into_iter().zip([3, 5, 1]) {
        for node in zone {
            world.crash(NodeId(node), Loss::Unsynced).unwrap();
        }
        // A leader is announced once a majority has committed an entry of its term.
        let all_led = |world: &mut World| (0..PARTITIONS).all(|id| is_led(world, PartitionId(id)));
        assert!(world.run_until(Duration::from_secs(5), all_led).unwrap());
        set_delay(&mut world, survivor, Duration::from_secs(600 + survivor));
        advance_time(&mut world, 2_000);
        world = started(world);
        hubs.follow(&world);
        advance_time(&mut world, 2_000);
    }
    assert_all_promises_hold(&mut world, &mut hubs);
}

/// Kills a node that has a replica, and waits until the other node in its zone has taken over.
fn lose_node(world: &mut World) -> (NodeId, u64) {
    set_delay(world, 1, HEALING_DELAY);
    let victim = meta(world, 1).replicas(FIRST_HUB, PartitionId(0))[0];
    let witness = victim.get() % 6 + 1;
    world.crash(victim, Loss::Unsynced).unwrap();
    advance_time(world, HEALING_DELAY.as_millis() as u64 - 1_000);
    let replicas = meta(world, witness);
    let replicas = replicas.replicas(FIRST_HUB, PartitionId(0));
    assert!(replicas.contains(&victim), "healed before the delay");
    until_voters(world, |voters| {
        is_spread(voters) && !voters.contains(&victim.get())
    });
    (victim, witness)
}

#[test]
fn the_replicas_of_a_lost_node_are_rebuilt_in_its_zone() {
    let _in_place = InPlace::enter();
    let (mut world, mut hubs) = in_three_zones("healing");
    let (victim, _) = lose_node(&mut world);
    world.leave(victim);
    let is_removed = |world: &mut World| !world.nodes.contains_key(&victim);
    assert!(world.run_until(LIMIT, is_removed).unwrap());
    assert_all_promises_hold(&mut world, &mut hubs);
}

#[test]
fn a_flapping_evacuated_node_gets_no_replicas_until_it_is_stable() {
    let _in_place = InPlace::enter();
    let (mut world, mut hubs) = in_three_zones("flapping");
    let (victim, witness) = lose_node(&mut world);
    let holds_replicas = |world: &World| {
        let meta = meta(world, witness);
        (0..PARTITIONS).any(|id| meta.replicas(FIRST_HUB, PartitionId(id)).contains(&victim))
    };
    for _ in 0..3 {
        world.start(victim).unwrap();
        advance_time(&mut world, HEALING_DELAY.as_millis() as u64 - 2_000);
        assert!(!holds_replicas(&world));
        let left = invariant::leftovers(&world.nodes[&victim], FIRST_HUB);
        let is_stale = |left: &String| left == "rows in table identity";
        assert!(!left.iter().any(is_stale), "{left:?}");
        world.crash(victim, Loss::Nothing).unwrap();
        advance_time(&mut world, 1_000);
    }
    world.start(victim).unwrap();
    assert!(
        world
            .run_until(LIMIT, |world| holds_replicas(world))
            .unwrap()
    );
    until_voters(&mut world, is_spread);
    assert_all_promises_hold(&mut world, &mut hubs);
}

#[test]
fn a_cluster_does_not_heal_while_healing_is_disabled() {
    let _in_place = InPlace::enter();
    let conditions = Conditions {
        zones: true,
        ..Conditions::defaults()
    };
    let mut world = started(unstarted((1..=6).collect(), conditions, 1, "opt-in"));
    advance_time(&mut world, 3_000);
    until_voters(&mut world, is_spread);
    let set = command(&mut world, 1, |cluster| async move {
        cluster.set_healing(Some(false), Some(HEALING_DELAY)).await
    });
    assert!(!set.unwrap().enabled);
    let victim = meta(&world, 1).replicas(FIRST_HUB, PartitionId(0))[0];
    let witness = victim.get() % 6 + 1;
    world.crash(victim, Loss::Nothing).unwrap();
    advance_time(&mut world, 2 * HEALING_DELAY.as_millis() as u64);
    let placement = meta(&world, witness);
    assert!(
        placement
            .replicas(FIRST_HUB, PartitionId(0))
            .contains(&victim)
    );
    command(&mut world, witness, |cluster| async move {
        cluster.set_healing(Some(true), None).await.unwrap()
    });
    until_voters(&mut world, |voters| !voters.contains(&victim.get()));
}
