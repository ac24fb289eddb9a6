//! A node must not finish an upgrade based on an outdated view of the cluster.

use roost_cluster::UpgradeError;
use roost_model::Level;

use super::*;

#[test]
fn a_node_that_missed_the_first_start_of_an_old_one_does_not_finish_the_upgrade() {
    let _in_place = InPlace::enter();
    let conditions = Conditions {
        initial_level: Level::FLOOR,
        ..Conditions::defaults()
    };
    let mut world = unstarted((1..=NODES).collect(), conditions, 1, "outdated");
    let [outdated, witness, old] = [1, 2, 3].map(NodeId);
    world.start(outdated).unwrap();
    world.start(witness).unwrap();
    let is_raised = |world: &mut World| {
        start_count(world, outdated).is_some()
            && all_nodes_match(world, |meta| meta.level == Level::FLOOR)
    };
    assert!(world.run_until(LIMIT, is_raised).unwrap());
    assert_eq!(meta(&world, outdated.get()).level, Level::FLOOR);
    world.crash(outdated, Loss::Nothing).unwrap();
    world.start(old).unwrap();
    let has_started = |world: &mut World| meta(world, witness.get()).nodes[&old].has_started();
    assert!(world.run_until(LIMIT, has_started).unwrap());
    world.crash(old, Loss::Nothing).unwrap();
    world.crash(witness, Loss::Nothing).unwrap();
    for id in [outdated, witness] {
        let node = world.nodes.get_mut(&id).unwrap();
        node.install(Level::NEWEST);
        node.start().unwrap();
    }
    let is_up = |world: &mut World| start_count(world, outdated).is_some();
    assert!(world.run_until(LIMIT, is_up).unwrap());

    let finished = command(&mut world, outdated.get(), |cluster| async move {
        loop {
            match cluster.finish_upgrade().await {
                Err(UpgradeError::Away(nodes)) if nodes.contains(&witness) => {}
                Err(UpgradeError::Unavailable(_)) => {}
                finished => return finished,
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });

    assert_eq!(finished, Err(UpgradeError::Away([old].into())));
}
