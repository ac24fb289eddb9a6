//! One wrong clock in an otherwise healthy cluster: every node must report it, and none may use it.

use std::time::Duration;

use roost_model::NodeId;

use super::random::Random;
use super::timekeeping::TOLERANCE;
use super::world::World;

/// The timeout for all nodes to detect an offset. Nodes poll each other's clocks once a second, and need two samples
/// when a link is new.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the clock stays wrong: a node that used it would drop events and messages meanwhile.
const SKEW_DURATION: Duration = Duration::from_secs(2);
/// The range of the skew in milliseconds: from ten seconds to ten years.
const MIN_SKEW: u64 = 10_000;
const MAX_SKEW: u64 = 10 * 365 * 24 * 60 * 60 * 1000;

/// Skews one clock, restores it, and returns the violations.
///
/// # Errors
/// As [`World::step`].
pub(super) fn run(world: &mut World, random: &mut Random) -> anyhow::Result<Vec<String>> {
    let mut violations = Vec::new();
    let members: Vec<NodeId> = world.nodes.keys().copied().collect();
    let members: Vec<NodeId> = members
        .into_iter()
        .filter(|node| world.is_staying(*node))
        .collect();
    let node = *random.pick(&members);
    let by = random.magnitude(MIN_SKEW, MAX_SKEW) as i64;
    let ahead = if random.chance(50) { by } else { -by };
    if !world.run_until(DETECTION_TIMEOUT, |world| all_report_offset(world, node, 0))? {
        violations.push("clocks are right, and not all nodes report it".to_owned());
    }
    for (ahead, duration) in [(ahead, SKEW_DURATION), (0, Duration::ZERO)] {
        world
            .history()
            .note(format_args!("drill: clock of n{node} off by {ahead} ms"));
        if let Some(node) = world.nodes.get(&node) {
            node.clock().set_ahead(ahead);
        }
        if !world.run_until(DETECTION_TIMEOUT, |world| {
            all_report_offset(world, node, ahead)
        })? {
            violations.push(format!(
                "the clock of node {node} is off by {ahead} ms, and not all nodes report it"
            ));
        }
        world.run_until(duration, |_| false)?;
    }
    Ok(violations)
}

/// Returns whether every node measures an offset of `ahead` milliseconds for node `wrong`, and no offset for the
/// others.
fn all_report_offset(world: &World, wrong: NodeId, ahead: i64) -> bool {
    let members = || {
        world
            .nodes
            .values()
            .filter(|node| world.is_staying(node.id()))
    };
    members().all(|node| {
        let Some(services) = node.services() else {
            return false;
        };
        let offsets = services.system.cluster().clocks().offsets;
        members().all(|other| {
            let expected = if other.id() == wrong { ahead } else { 0 };
            let measured = offsets.get(&other.id());
            measured.is_some_and(|measured| measured.abs_diff(expected) <= TOLERANCE)
        })
    })
}
