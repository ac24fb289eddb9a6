//! Paused nodes.

use super::*;
use crate::node::PauseKind;

#[test]
fn nodes_that_were_paused_together_lose_no_link_and_hold_no_election() {
    let _in_place = InPlace::enter();
    let mut world = formed(1, "late");
    advance_time(&mut world, 10_000);
    let terms = |world: &World| {
        let partitions = cluster(world, 1).first_hub().status().partitions;
        Vec::from_iter(partitions.iter().map(|one| (one.leader, one.term)))
    };
    let before = terms(&world);
    let events = (1..=NODES).map(|node| cluster(&world, node).network().link_events());
    let events = Vec::from_iter(events);

    for node in world.nodes.values_mut() {
        node.set_pause(Some(PauseKind::Process));
    }
    advance_time(&mut world, 5_000);
    // Each node resumes without recent heartbeats from the others.
    for node in 1..=NODES {
        world.nodes.get_mut(&NodeId(node)).unwrap().set_pause(None);
        advance_time(&mut world, 400);
    }
    advance_time(&mut world, 5_000);

    assert!(events.iter().all(|events| events.is_empty()));
    assert_eq!(terms(&world), before);
    let late = command(&mut world, 1, |cluster| async move {
        cluster.lateness().total()
    });
    assert!((4_500..=5_100).contains(&late.as_millis()), "{late:?}");
}
