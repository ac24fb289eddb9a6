//! One wrong clock in an otherwise healthy cluster: every node must report it, and none may use it.

use std::time::Duration;

use roost_model::NodeId;

use super::random::Random;
use super::timekeeping::TOLERANCE;
use super::world::World;

/// Nodes ask each other once a second, and need two answers when a link is new.
const NAMING: Duration = Duration::from_secs(10);
/// How long the clock stays wrong: a node that goes by it drops events and messages meanwhile.
const WRONG: Duration = Duration::from_secs(2);
/// By how many milliseconds it is off: from ten seconds to ten years.
const SMALLEST: u64 = 10_000;
const LARGEST: u64 = 10 * 365 * 24 * 60 * 60 * 1000;

/// Skews one clock, restores it, and returns the violations.
///
/// # Errors
/// As [`World::step`].
pub(super) fn run(world: &mut World, random: &mut Random) -> anyhow::Result<Vec<String>> {
    let mut breaches = Vec::new();
    let stay: Vec<NodeId> = world.nodes.keys().copied().collect();
    let stay: Vec<NodeId> = stay.into_iter().filter(|node| world.stays(*node)).collect();
    let node = *random.pick(&stay);
    let by = random.magnitude(SMALLEST, LARGEST) as i64;
    let ahead = if random.chance(50) { by } else { -by };
    if !world.run_until(NAMING, |world| all_say(world, node, 0))? {
        breaches.push("clocks are right, and not all nodes say so".to_owned());
    }
    for (ahead, stays) in [(ahead, WRONG), (0, Duration::ZERO)] {
        world
            .history()
            .note(format_args!("drill: clock of n{node} off by {ahead} ms"));
        if let Some(node) = world.nodes.get(&node) {
            node.clock().set_ahead(ahead);
        }
        if !world.run_until(NAMING, |world| all_say(world, node, ahead))? {
            breaches.push(format!(
                "the clock of node {node} is off by {ahead} ms, and not all nodes say so"
            ));
        }
        world.run_until(stays, |_| false)?;
    }
    Ok(breaches)
}

/// Whether every node has measured that this one's clock is ahead by this many milliseconds, and no other one's.
fn all_say(world: &World, wrong: NodeId, ahead: i64) -> bool {
    let stay = || world.nodes.values().filter(|node| world.stays(node.id()));
    stay().all(|node| {
        let Some(services) = node.services() else {
            return false;
        };
        let offsets = services.system.cluster().clocks().offsets;
        stay().all(|other| {
            let expected = if other.id() == wrong { ahead } else { 0 };
            let measured = offsets.get(&other.id());
            measured.is_some_and(|measured| measured.abs_diff(expected) <= TOLERANCE)
        })
    })
}
