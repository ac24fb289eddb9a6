//! Changes of a hub's settings reach every node.

use super::*;

#[test]
fn a_new_consumer_group_is_visible_at_every_node() {
    let _in_place = InPlace::enter();
    let mut world = formed(1, "groups");
    // Two of three nodes are a majority; the third one applies the change later.
    world.network.slow_down(NodeId(1), NodeId(3), Some(200));
    world.network.slow_down(NodeId(2), NodeId(3), Some(200));
    let hub = |world: &World, node| world.nodes[&node].services().unwrap().system.hub();
    for number in 0..5 {
        let name = format!("group-{number}");
        let client = hub(&world, NodeId(2));
        let created = name.clone();
        let made = done(&world.nodes[&NodeId(2)], async move {
            client.create_consumer_group(&created).await.unwrap();
        });
        assert!(world.run_until(LIMIT, |_| made.lock().is_some()).unwrap());
        for node in [1, 2, 3].map(NodeId) {
            let known = hub(&world, node).consumer_group(&name);
            assert_eq!(known.as_ref(), Some(&name), "node {node}");
        }
    }
}
