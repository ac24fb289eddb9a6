//! One run: form a cluster, inject faults under load, heal it, and check the invariants.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use roost_cluster::FIRST_HUB;
use roost_cluster::blocking::InPlace;

use super::audit::{self, Audit, Routed};
use super::drill;
use super::hubs::{Schedule, SimHub, SimHubs};
use super::invariant;
use super::nemesis::Nemesis;
use super::plan::{Conditions, NODES};
use super::random::Random;
use super::rollback;
use super::workload::Probes;
use super::world::World;

const FORMATION_TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const SETUP_TIMEOUT: Duration = Duration::from_secs(60);
/// Within this much simulated time a healed cluster must serve every device at every node.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for clients to stop: covers the longest call deadline and a session's timeout.
pub(super) const STOP_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const AUDIT_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for all feedback to arrive: it allows for feedback that is delayed by a clock that was ahead, or by an
/// unexpired lock.
const FEEDBACK_TIMEOUT: Duration = Duration::from_secs(90);
/// Polling interval for feedback, in milliseconds.
const FEEDBACK_POLL_MILLIS: u64 = 500;
/// Interval between replica comparisons during fault injection.
pub(super) const COMPARE_EVERY: Duration = Duration::from_secs(5);

/// The share of the runs that end with the rollback of a machine.
const ROLLBACK_PERCENT: u64 = 30;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Determines every random choice of the run.
    pub seed: u64,
    /// The folder for the simulated disks; its contents are deleted.
    pub folder: PathBuf,
    /// Duration of the load and fault injection.
    pub duration: Duration,
    /// Whether the history is printed while it happens.
    pub echo: bool,
}

/// The result of a run.
#[derive(Debug, Clone)]
pub struct Report {
    pub seed: u64,
    /// A description of each invariant violation.
    pub violations: Vec<String>,
    /// Milliseconds of simulated time.
    pub simulated: u64,
}

/// Runs a seed on this thread, which should draw its randomness from the seed.
///
/// # Errors
/// The simulation cannot be set up on the host.
pub fn run(plan: &Plan) -> anyhow::Result<Report> {
    let _in_place = InPlace::enter();
    let founders = (1..=NODES).collect();
    let conditions = Conditions::draw(plan.seed);
    let mut world = World::new(founders, conditions, plan.seed, &plan.folder, plan.echo)?;
    let mut violations = Vec::new();
    if let Err(error) = run_phases(plan, &mut world, &mut violations) {
        violations.push(format!("the run was aborted: {error:#}"));
    }
    Ok(Report {
        seed: plan.seed,
        violations,
        simulated: world.time.now(),
    })
}

/// Runs all phases and adds invariant violations to `violations`. Returns an error if the run cannot usefully continue.
fn run_phases(plan: &Plan, world: &mut World, violations: &mut Vec<String>) -> anyhow::Result<()> {
    world.history().note(&world.conditions);
    world.start_all()?;
    let is_formed = world.run_until(FORMATION_TIMEOUT, |world| world.is_ready())?;
    ensure!(is_formed, "the cluster does not form");
    world.history().note("formed");
    let mut hubs = SimHubs::new(plan.seed, world, Schedule::draw(plan.seed, plan.duration))?;
    let is_set_up = world.run_until(SETUP_TIMEOUT, |world| hubs.set_up(world))?;
    ensure!(is_set_up, "hubs and devices cannot be set up");
    world.history().note("set up");
    world.upgrade.begin();
    violations.extend(inject_faults(plan, world, &mut hubs)?);
    prove_liveness(world, &mut hubs)?;
    violations.extend(stop_clients(world, &hubs)?);
    if !world.run_until(RECOVERY_TIMEOUT, |world| world.is_at_newest_level())? {
        violations.push("the upgrade cannot be finished".to_owned());
    }
    let mut random = Random::new(plan.seed, "drill");
    violations.extend(drill::run(world, &mut random)?);
    violations.extend(check_promises(world, &hubs)?);
    if violations.is_empty() && random.chance(ROLLBACK_PERCENT) && rollback::is_possible(world) {
        violations.extend(rollback::run(world, &mut random)?);
    }
    Ok(())
}

/// Runs clients and faults for the planned time, then removes all faults. Returns differences between replicas.
fn inject_faults(
    plan: &Plan,
    world: &mut World,
    hubs: &mut SimHubs,
) -> anyhow::Result<Vec<String>> {
    let mut nemesis = Nemesis::new(Random::new(plan.seed, "nemesis"));
    let mut violations = Vec::new();
    let end = world.time.now() + plan.duration.as_millis() as u64;
    let compare_every = COMPARE_EVERY.as_millis() as u64;
    while world.time.now() < end {
        hubs.follow(world);
        nemesis.step(world)?;
        world.step()?;
        if world.time.now().is_multiple_of(compare_every) {
            for hub in hubs.existing() {
                violations.extend(hub.label(invariant::check_replicas(world, hub.id, false)));
            }
        }
    }
    nemesis.heal(world)?;
    Ok(violations)
}

/// Waits until every scheduled hub exists, and every node has served every device in every hub.
pub(super) fn prove_liveness(world: &mut World, hubs: &mut SimHubs) -> anyhow::Result<()> {
    hubs.shorten_schedule(world);
    let mut probes = BTreeMap::new();
    let serves = world.run_until(RECOVERY_TIMEOUT, |world| {
        hubs.follow(world);
        let mut serves = hubs.is_settled();
        for hub in hubs.existing().filter(|hub| hub.workload.is_set_up()) {
            serves &= probes
                .entry(hub.id)
                .or_insert_with(|| hub.workload.probe())
                .have_succeeded(world);
        }
        serves
    })?;
    if !serves {
        let mut missing: Vec<String> = hubs
            .existing()
            .flat_map(|hub| hub.label(probes.get(&hub.id).map(Probes::missing).unwrap_or_default()))
            .collect();
        if !hubs.is_settled() {
            missing.push("the second hub is not set up".to_owned());
        }
        let missing = missing.join(", ");
        bail!("within {RECOVERY_TIMEOUT:?} after every fault was removed, {missing}");
    }
    world.history().note("serves again");
    Ok(())
}

/// Stops the clients of living hubs; those of deleted hubs must end by themselves. Returns a violation if some do not.
pub(super) fn stop_clients(world: &mut World, hubs: &SimHubs) -> anyhow::Result<Vec<String>> {
    hubs.existing().for_each(|hub| hub.workload.stop());
    world.run_until(STOP_TIMEOUT, |_| hubs.clients() == 0)?;
    let stuck = hubs.all().filter(|hub| hub.workload.clients() > 0);
    Ok(stuck
        .map(|hub| {
            format!(
                "{} clients of hub {} are stuck",
                hub.workload.clients(),
                hub.id
            )
        })
        .collect())
}

/// Reads the healed cluster's state and checks it against the history.
pub(super) fn check_promises(world: &mut World, hubs: &SimHubs) -> anyhow::Result<Vec<String>> {
    let mut violations: Vec<String> = hubs.violations.iter().cloned().collect();
    if !world.run_until(RECOVERY_TIMEOUT, |world| world.is_move_complete())? {
        violations.push(
            "a move did not finish, or the address is not exclusive to its holder".to_owned(),
        );
    }
    violations.extend(world.lan.violation());
    for hub in hubs.all() {
        let mut hub_violations = Vec::new();
        let mut audit = audit_hub(world, hub)?;
        if world.conditions.routes && hub.id == FIRST_HUB {
            audit.routed = Some(Routed::read(world)?);
        }
        if !hub.is_deleted() {
            let are_in_sync =
                |world: &mut World| invariant::replicas_are_in_sync(world, hub.id, hub.partitions);
            if !world.run_until(AUDIT_TIMEOUT, are_in_sync)? {
                hub_violations.push("replicas do not reach the same position".to_owned());
            }
            hub_violations.extend(invariant::check_replicas(world, hub.id, true));
            hub_violations.extend(hub.workload.audit_outcomes(world)?);
        }
        world
            .streams
            .follow_replicas(&world.nodes, world.time.now())?;
        let gone = world
            .streams
            .events(hub.id)
            .filter(|event| hub.is_deleted() || event.deleted_at.is_some());
        let gone: Vec<_> = gone.map(|event| (event.position, event.clone())).collect();
        let count = gone.len();
        audit.events.extend(gone);
        hub.workload.history().note(format_args!(
            "{count} of {} events are gone",
            audit.events.len()
        ));
        hub_violations.extend(invariant::check_hub(hub.id, &hub.operations(), &audit));
        let records = hub.workload.history().records();
        hub_violations.extend(invariant::check_groups(&records, &audit));
        violations.extend(hub.label(hub_violations));
    }
    if !world.run_until(AUDIT_TIMEOUT, |world| hubs.leftovers(world).is_empty())? {
        violations.extend(hubs.leftovers(world));
    }
    violations.extend(invariant::check_time(world));
    violations.extend(invariant::check_queues(world));
    Ok(violations)
}

/// Reads a hub's final state, and waits for outstanding message feedback.
fn audit_hub(world: &mut World, hub: &SimHub) -> anyhow::Result<Audit> {
    let mut audit = Audit::default();
    if !hub.is_deleted() {
        let node = world
            .nodes
            .values()
            .find(|node| world.is_staying(node.id()) && !node.is_stopping());
        let node = node.context("there is no node")?;
        let pending = audit::begin(node, hub.id);
        hub.workload.read_all_feedback(node);
        world.run_until(AUDIT_TIMEOUT, |_| pending.lock().is_some())?;
        audit = pending
            .lock()
            .take()
            .with_context(|| format!("hub {} of the healed cluster cannot be read", hub.id))?;
    }
    audit.uncertain_periods = world.timekeeping.uncertain_periods().clone();
    audit.retention = hub.retention;
    audit.is_deleted = hub.is_deleted();
    // A timeout is not an error here, because the `feedback` invariant reports any missing feedback.
    let begin = world.time.now();
    world.run_until(FEEDBACK_TIMEOUT, |world| {
        (world.time.now() - begin).is_multiple_of(FEEDBACK_POLL_MILLIS)
            && invariant::is_feedback_complete(&hub.operations(), &audit)
    })?;
    Ok(audit)
}
