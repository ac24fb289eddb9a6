//! Planned failovers back and forth under faults. They must keep every promise of a single site.

use std::time::Duration;

use super::faults::Timing;
use super::scenario::Scenario;
use crate::invariant;
use crate::run::{self, AUDIT_TIMEOUT};
use crate::site::Site;

/// The pause between two failovers, in milliseconds.
const SHORTEST_PAUSE: u64 = 10;
const LONGEST_PAUSE: u64 = 3_000;
const COMPARE_INTERVAL: Duration = Duration::from_millis(500);

pub(super) fn run(scenario: &mut Scenario, duration: Duration) -> anyhow::Result<()> {
    fail_over_under_faults(scenario, duration)?;
    scenario.heal_nodes()?;
    scenario.sites.link.heal();
    scenario.finish_failover()?;
    // Prove that the old primary has become a working standby. The checks of a single site then need site A, where the
    // hub is the first one.
    loop {
        scenario.begin_failover(false);
        scenario.finish_failover()?;
        scenario.prove_liveness()?;
        if scenario.primary == Site::A {
            break;
        }
    }
    scenario.stop_clients()?;
    check_both_sites(scenario)?;
    let found = run::check_promises(scenario.sites.world_mut(Site::A), &scenario.hubs)?;
    scenario.violations.extend(found);
    Ok(())
}

fn fail_over_under_faults(scenario: &mut Scenario, duration: Duration) -> anyhow::Result<()> {
    let timing = *scenario.random.pick(&[Timing::AfterSteps, Timing::Anytime]);
    scenario.faults.set_timing(timing);
    let end = scenario.sites.now() + duration.as_millis() as u64;
    while scenario.sites.now() < end {
        let pause = scenario.random.magnitude(SHORTEST_PAUSE, LONGEST_PAUSE);
        scenario.run_for(Duration::from_millis(pause))?;
        scenario.begin_failover(false);
        let rest = Duration::from_millis(end.saturating_sub(scenario.sites.now()));
        scenario.run_until(rest, |scenario| !scenario.is_failing_over())?;
    }
    Ok(())
}

/// Checks the invariants that only a hub with two sites has.
fn check_both_sites(scenario: &mut Scenario) -> anyhow::Result<()> {
    let records = scenario.sites.history.records();
    let found = invariant::check_exclusion(&records, &scenario.sites.steps.claims);
    scenario.violations.extend(found);

    let hubs = Site::ALL.map(|site| scenario.workload(site).hub());
    let end = scenario.sites.now() + AUDIT_TIMEOUT.as_millis() as u64;
    // Expiry, jobs and routes still write now and then, so the sites may be equal only for a moment.
    let difference = loop {
        scenario.run_for(COMPARE_INTERVAL)?;
        let sites = Site::ALL.map(|site| (scenario.sites.world(site), hubs[site.index()]));
        let difference = invariant::difference_of_sites(sites);
        if difference.is_none() || scenario.sites.now() >= end {
            break difference;
        }
    };
    scenario.violations.extend(difference);
    scenario.check_replicas(true);

    let stored = invariant::stored_events(scenario.sites.world(Site::A), hubs[Site::A.index()])?;
    for site in Site::ALL {
        let seen = scenario
            .sites
            .world(site)
            .streams
            .events(hubs[site.index()]);
        let found = invariant::check_offsets(seen, &stored);
        scenario.report(site, found);
    }
    let found = invariant::check_time(scenario.sites.world(Site::B));
    scenario.report(Site::B, found);
    Ok(())
}
