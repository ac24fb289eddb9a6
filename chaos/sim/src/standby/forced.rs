//! A forced failover while the link is cut. The old primary serves until the link heals.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use roost_model::Timestamp;
use roost_model::document::SiteRole;
use roost_partition::SiteMode;
use roost_service::prelude::*;

use super::faults::Timing;
use super::link::LinkFault;
use super::scenario::{FAILOVER_TIMEOUT, Scenario};
use super::sites::hub_at;
use crate::audit::{self, Audit};
use crate::clock::date;
use crate::invariant::{self, ForcedFailover};
use crate::node::Services;
use crate::plan::{HUB, PARTITIONS};
use crate::run::{AUDIT_TIMEOUT, RECOVERY_TIMEOUT};
use crate::site::Site;
use crate::world::World;

/// How long clients write to both primaries, and then to the demoted site.
const OVERLAP: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub(super) fn run(scenario: &mut Scenario, duration: Duration) -> anyhow::Result<()> {
    // Either site may be the one that is lost.
    if scenario.random.chance(50) {
        scenario.begin_failover(false);
        scenario.finish_failover()?;
    }
    scenario.faults.set_timing(Timing::Anytime);
    scenario.run_for(duration)?;

    let old_primary = scenario.primary;
    let cut_at = scenario.sites.now();
    let cut = *scenario
        .random
        .pick(&[LinkFault::Silent, LinkFault::Resets]);
    scenario.sites.link.disturb(cut, u64::MAX);
    scenario.sites.history.note(cut);
    scenario.heal_nodes()?;
    // The primary does not wait for its standby, and these writes are never shipped.
    scenario.prove_liveness()?;
    let replicated_at = replicated_time(scenario, old_primary.other())?;

    scenario.faults.set_timing(Timing::AfterSteps);
    scenario.begin_failover(true);
    scenario.finish_failover()?;
    scenario.run_for(OVERLAP)?;
    scenario.sites.link.heal();
    scenario.sites.history.note("the link heals");
    let is_demoted = scenario.run_until(FAILOVER_TIMEOUT, |scenario| {
        has_stopped(scenario.sites.world(old_primary))
    })?;
    ensure!(is_demoted, "{old_primary} is not demoted");
    let failover = ForcedFailover {
        old_primary,
        replicated_at,
        cut_at,
        demoted_at: scenario.sites.now(),
    };

    scenario.heal_nodes()?;
    scenario.sites.link.heal();
    scenario.run_for(OVERLAP)?;
    scenario.prove_liveness()?;
    scenario.stop_clients()?;
    check(scenario, &failover)
}

/// Asks the standby for its replicated time, and returns it in simulated milliseconds.
fn replicated_time(scenario: &mut Scenario, standby: Site) -> anyhow::Result<u64> {
    let is_ready = scenario.run_until(RECOVERY_TIMEOUT, |scenario| {
        scenario.sites.world(standby).is_ready()
    })?;
    ensure!(is_ready, "{standby} does not recover");
    let reported = scenario.sites.command(standby, read_replicated_time)?;
    // The primary stamps it with its cluster time, which may be slightly ahead of the clients' true time.
    let reported = reported.saturating_sub(scenario.sites.largest_lead);
    let replicated_at = reported.since(date(0)).as_millis() as u64;
    ensure!(replicated_at > 0, "the replicated time precedes the run");
    let history = scenario.sites.world(standby).history();
    history.note(format_args!("the replicated time is {replicated_at}"));
    Ok(replicated_at)
}

async fn read_replicated_time(services: Services) -> anyhow::Result<Timestamp> {
    let system = services.hubs.named(HUB).context("the standby is gone")?;
    let hub = system.hub();
    let status = loop {
        match hub.standby_status(false).await {
            Err(error) if error.is_transient() => tokio::time::sleep(RETRY_INTERVAL).await,
            status => break status?,
        }
    };
    let time = status.replicated_time;
    let time = time.context("the standby reports no replicated time")?;
    Ok(Timestamp::parse_iso(&time)?)
}

/// Returns whether some node knows that its site is demoted, and that all partitions have stopped.
fn has_stopped(world: &World) -> bool {
    world.nodes.values().filter_map(hub_at).any(|system| {
        let replicas = system.cluster_hub().partitions().into_iter();
        let modes = replicas.map(|replica| replica.reader().site_mode());
        let stopped = modes.filter(|mode| matches!(mode, Ok(SiteMode::Stopped { .. })));
        system.cluster_hub().site_role() == SiteRole::Demoted
            && stopped.count() == usize::from(PARTITIONS)
    })
}

fn check(scenario: &mut Scenario, failover: &ForcedFailover) -> anyhow::Result<()> {
    for site in Site::ALL {
        let hub = scenario.workload(site).hub();
        let are_in_sync = scenario.run_until(AUDIT_TIMEOUT, |scenario| {
            invariant::replicas_are_in_sync(scenario.sites.world(site), hub, PARTITIONS)
        })?;
        ensure!(are_in_sync, "the replicas of {site} do not converge");
    }
    scenario.check_replicas(true);
    let new = audit_new_primary(scenario)?;
    let old = audit_old_primary(scenario, failover.old_primary)?;
    let records = scenario.sites.history.records();
    let found = invariant::check_forced_failover(&records, failover, &new, &old);
    scenario.violations.extend(found);
    for (site, audit) in [(scenario.primary, &new), (failover.old_primary, &old)] {
        let world = scenario.sites.world(site);
        let seen = world.streams.events(scenario.workload(site).hub());
        let mut found = invariant::check_offsets(seen, &audit.events);
        found.extend(invariant::check_time(world));
        scenario.report(site, found);
    }
    // The promotion leaves a gap in each stream, so an offset that both sites have holds the same event.
    let shared = old.events.values();
    let shared = shared.filter(|event| new.events.contains_key(&event.position));
    let found = invariant::check_offsets(shared, &new.events);
    scenario.violations.extend(found);
    Ok(())
}

fn audit_new_primary(scenario: &mut Scenario) -> anyhow::Result<Audit> {
    let primary = scenario.primary;
    let (node, _) = scenario.sites.first_node(primary)?;
    let pending = audit::begin(node, scenario.workload(primary).hub());
    scenario.run_until(AUDIT_TIMEOUT, |_| pending.lock().is_some())?;
    let audit = pending.lock().take();
    audit.context("the new primary cannot be read")
}

fn audit_old_primary(scenario: &Scenario, site: Site) -> anyhow::Result<Audit> {
    let world = scenario.sites.world(site);
    ensure!(has_stopped(world), "{site} has not stayed demoted");
    let mut audit = Audit {
        events: invariant::stored_events(world, scenario.workload(site).hub())?,
        ..Audit::default()
    };
    for system in world.nodes.values().filter_map(hub_at) {
        audit.read_groups(&system.hub())?;
    }
    Ok(audit)
}
