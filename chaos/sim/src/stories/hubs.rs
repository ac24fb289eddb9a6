//! Two hubs in one cluster, with devices of the same names.

use roost_model::HubId;

use super::*;
use crate::hubs::Schedule;
use crate::invariant;

/// Creates a simulated cluster with two hubs and their devices. Also returns the id of the second hub.
fn with_two_hubs(name: &str) -> (World, SimHubs, HubId) {
    let mut world = formed(1, name);
    let schedule = Schedule {
        partitions: 3,
        created_after: 0,
        deleted_after: None,
        recreated: true,
    };
    let mut hubs = SimHubs::new(1, &world, Some(schedule)).unwrap();
    assert!(world.run_until(LIMIT, |world| hubs.set_up(world)).unwrap());
    let second = hubs.existing().nth(1).unwrap().id;
    (world, hubs, second)
}

#[test]
fn a_session_survives_the_same_id_connecting_to_another_hub_and_that_hubs_deletion() {
    let _in_place = InPlace::enter();
    let (mut world, mut hubs, second) = with_two_hubs("namesakes");
    let mut sessions = Vec::new();
    for hub in hubs.existing() {
        let session = hub.workload.attach(&world.nodes[&NodeId(1)], 0);
        assert!(
            world
                .run_until(LIMIT, |_| session.lock().is_some())
                .unwrap()
        );
        sessions.extend(session.lock().take());
    }
    let closed = || [0, 1].map(|hub| sessions[hub].closed().now_or_never().is_some());
    advance_time(&mut world, 1_000);
    assert_eq!(closed(), [false, false]);
    hubs.delete(&world, second);
    assert!(
        world
            .run_until(LIMIT, |world| hubs.leftovers(world).is_empty())
            .unwrap()
    );
    assert_eq!(closed(), [false, true]);
}

#[test]
fn a_node_that_was_down_while_a_hub_was_deleted_and_created_again_keeps_only_the_new_one() {
    let _in_place = InPlace::enter();
    let (mut world, mut hubs, second) = with_two_hubs("absent");
    run::prove_liveness(&mut world, &mut hubs).unwrap();
    let absent = NodeId(3);
    world.nodes[&absent]
        .storage()
        .unwrap()
        .state()
        .flush()
        .unwrap();
    let stored = invariant::leftovers(&world.nodes[&absent], second);
    for part in [
        "its record",
        "its actors",
        "a log",
        "its storage",
        "rows in table twin",
    ] {
        assert!(stored.iter().any(|found| found == part), "{stored:?}");
    }

    world.crash(absent, Loss::Unsynced).unwrap();
    hubs.delete(&world, second);
    assert!(world.run_until(LIMIT, |world| hubs.set_up(world)).unwrap());
    assert_eq!((hubs.all().count(), hubs.existing().count()), (3, 2));

    world.start(absent).unwrap();
    assert_all_promises_hold(&mut world, &mut hubs);
    assert_eq!(invariant::leftovers(&world.nodes[&absent], second), [""; 0]);
}

#[test]
fn a_replacement_node_gets_the_replicas_of_both_hubs() {
    let _in_place = InPlace::enter();
    let (mut world, mut hubs, second) = with_two_hubs("replaced");
    run::prove_liveness(&mut world, &mut hubs).unwrap();
    world.join().unwrap();
    world.leave(NodeId(1));
    let is_gone = |world: &mut World| !world.nodes.contains_key(&NodeId(1));
    assert!(world.run_until(LIMIT, is_gone).unwrap());
    assert_all_promises_hold(&mut world, &mut hubs);
    let replicas = [FIRST_HUB, second].map(|hub| world.nodes[&NodeId(4)].replicas(hub).len());
    assert_eq!(replicas, [usize::from(PARTITIONS), 3]);
}
