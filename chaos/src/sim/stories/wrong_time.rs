//! What the simulation records of a node whose time is wrong.

use roost_cluster::blocking::InPlace;
use roost_model::{Level, NodeId};

use super::{started, unstarted};
use crate::sim::disk::Loss;
use crate::sim::node::PauseKind;
use crate::sim::plan::{Conditions, NODES};
use crate::sim::world::World;

fn run_to(world: &mut World, time: u64) {
    while world.history().time().now() < time {
        world.step().unwrap();
    }
}

/// Such a node refuses valid tokens, which the audit must not blame on the hub.
#[test]
fn a_node_that_wakes_with_a_wrong_time_is_recorded_even_if_it_exits_at_once() {
    let _in_place = InPlace::enter();
    // The first release uses its own clock.
    let conditions = Conditions {
        initial_level: Level::FIRST,
        ..Conditions::defaults()
    };
    let founders = (1..=NODES).collect();
    let mut world = started(unstarted(founders, conditions, 1, "wrong-time"));
    let id = NodeId(2);
    let asleep_at = world.history().time().now().next_multiple_of(1_000);
    run_to(&mut world, asleep_at);
    let node = world.nodes.get_mut(&id).unwrap();
    node.set_pause(Some(PauseKind::Machine));
    node.clock().set_ahead(4_000);

    // Both moments lie between two periodic checks.
    let [awake_at, exit_at] = [502, 517].map(|delay| asleep_at + delay);
    run_to(&mut world, awake_at);
    world.nodes.get_mut(&id).unwrap().set_pause(None);
    run_to(&mut world, exit_at);
    world.crash(id, Loss::Nothing).unwrap();
    run_to(&mut world, asleep_at + 600);

    let periods = world.timekeeping.uncertain_periods();
    assert!(periods.overlaps(awake_at, exit_at));
    assert!(!periods.overlaps(0, asleep_at + 400));
}
