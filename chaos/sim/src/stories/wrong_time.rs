//! What the simulation records of a node whose time is wrong.

use roost_cluster::blocking::InPlace;
use roost_model::NodeId;

use super::{advance_time, formed};
use crate::disk::Loss;
use crate::node::PauseKind;
use crate::world::World;

fn run_to(world: &mut World, time: u64) {
    while world.history().time().now() < time {
        world.step().unwrap();
    }
}

/// Such a node refuses valid tokens, which the audit must not blame on the hub.
#[test]
fn a_node_that_wakes_with_a_wrong_time_is_recorded_even_if_it_exits_at_once() {
    let _in_place = InPlace::enter();
    let mut world = formed(1, "wrong-time");
    // The node must know the cluster's time before it is paused.
    advance_time(&mut world, 3_000);
    let id = NodeId(2);
    let asleep_at = world.history().time().now().next_multiple_of(1_000);
    run_to(&mut world, asleep_at);
    let node = world.nodes.get_mut(&id).unwrap();
    // All clocks of a virtual machine stand still, so it wakes behind the others.
    node.set_pause(Some(PauseKind::VirtualMachine));

    // Both moments lie between two periodic checks.
    let [awake_at, exit_at] = [4_502, 4_517].map(|delay| asleep_at + delay);
    run_to(&mut world, awake_at);
    world.nodes.get_mut(&id).unwrap().set_pause(None);
    run_to(&mut world, exit_at);
    world.crash(id, Loss::Nothing).unwrap();
    run_to(&mut world, asleep_at + 4_600);

    let periods = world.timekeeping.uncertain_periods();
    assert!(periods.overlaps(awake_at, exit_at));
    assert!(!periods.overlaps(0, asleep_at + 4_400));
}
