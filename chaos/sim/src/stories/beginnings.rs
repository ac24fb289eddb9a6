//! The first leader of a new group dies between its election and its first entry.

use roost_cluster::new_cluster_key;

use super::*;
use crate::plan;

/// Returns the running nodes that have voted in a Raft group but have no log entry for it yet.
fn only_voted(world: &World) -> Vec<NodeId> {
    let has_only_voted = |node: &&SimNode| {
        let logs = node.storage().unwrap().log();
        let mut logs = logs.groups().into_iter().map(|id| logs.group(id).unwrap());
        logs.any(|log| log.vote().is_some() && log.last_index().is_none() && log.purged().is_none())
    };
    let running = world.nodes.values().filter(|node| node.is_running());
    running.filter(has_only_voted).map(SimNode::id).collect()
}

/// Kills a candidate once both other nodes have voted. Returns the killed node, and the two that have voted for it.
fn kill_first_candidate(world: &mut World) -> (NodeId, Vec<NodeId>) {
    let both_voted = |world: &mut World| only_voted(world).len() == 2;
    assert!(world.run_until(LIMIT, both_voted).unwrap());
    let voters = only_voted(world);
    let candidate = *world.nodes.keys().find(|id| !voters.contains(id)).unwrap();
    world.crash(candidate, Loss::Nothing).unwrap();
    advance_time(world, 20);
    assert_eq!(only_voted(world), voters, "an entry was in flight");
    (candidate, voters)
}

#[test]
fn a_new_cluster_forms_only_when_its_first_leader_is_back() {
    let _in_place = InPlace::enter();
    let mut world = unstarted((1..=NODES).collect(), Conditions::defaults(), 1, "unformed");
    world.start_all().unwrap();
    let (candidate, voters) = kill_first_candidate(&mut world);
    advance_time(&mut world, 10_000);
    // The others have no membership entry; see docs/operations/troubleshooting.md.
    assert!(!meta(&world, voters[0].get()).is_formed());
    world.start(candidate).unwrap();
    assert!(world.run_until(LIMIT, |world| world.is_ready()).unwrap());
}

#[test]
fn a_new_partition_elects_another_leader_when_its_first_dies_before_the_first_entry() {
    let _in_place = InPlace::enter();
    let mut world = formed(1, "stranded");
    advance_time(&mut world, 3_000);
    command(&mut world, 1, |cluster| async move {
        cluster.set_cluster_key(new_cluster_key()).await.unwrap();
    });
    let first = cluster(&world, 1);
    let create = async move { drop(first.create_hub(plan::second_hub(1).unwrap()).await) };
    world.nodes[&NodeId(1)].spawn(create);

    let (candidate, stranded) = kill_first_candidate(&mut world);

    let hub = *meta(&world, stranded[0].get()).hubs.keys().last().unwrap();
    let is_led = |world: &mut World| {
        let mut replicas = stranded.iter().flat_map(|id| world.nodes[id].replicas(hub));
        replicas.any(|replica| matches!(*replica.role().borrow(), Role::Leader { .. }))
    };
    assert!(world.run_until(Duration::from_secs(5), is_led).unwrap());
    world.start(candidate).unwrap();
    let all_follow = |world: &mut World| {
        let replicas = world.nodes.values().flat_map(|node| node.replicas(hub));
        replicas
            .filter(|replica| replica.reader().position().is_some())
            .count()
            == 3
    };
    assert!(world.run_until(LIMIT, all_follow).unwrap());
}
