//! Both sites with their clients, faults and operator: the parts from which the runs are made.

use std::time::Duration;

use anyhow::{bail, ensure};
use roost_model::Precondition;
use roost_service::prelude::*;
use serde_json::{Map, Value, json};

use super::creation::create_standby;
use super::faults::Faults;
use super::promotion::Promotion;
use super::sites::Sites;
use crate::hubs::SimHubs;
use crate::invariant;
use crate::node::Services;
use crate::random::Random;
use crate::run::{COMPARE_EVERY, RECOVERY_TIMEOUT, STOP_TIMEOUT};
use crate::site::Site;
use crate::workload::Workload;

/// Within this much simulated time a failover must complete, unless further faults occur.
pub(super) const FAILOVER_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest time for which clients write before the standby is created, in milliseconds.
const LONGEST_HEAD_START: u64 = 1_500;

/// A hub under load that has a standby.
#[derive(Debug)]
pub(super) struct Scenario {
    pub(super) sites: Sites,
    pub(super) faults: Faults,
    pub(super) random: Random,
    /// The hub at site A, with its clients there.
    pub(super) hubs: SimHubs,
    workload_at_b: Workload,
    /// The site that was promoted last.
    pub(super) primary: Site,
    promotion: Option<Promotion>,
    pub(super) violations: Vec<String>,
}

impl Scenario {
    /// Forms both clusters, and creates the standby while clients write.
    pub(super) fn set_up(seed: u64, mut sites: Sites) -> anyhow::Result<Scenario> {
        for site in Site::ALL {
            sites.world_mut(site).start_all()?;
        }
        sites.wait_for("the clusters do not form", |sites| {
            let mut worlds = Site::ALL.into_iter().map(|site| sites.world(site));
            worlds.all(|world| world.is_ready() && world.is_at_newest_level())
        })?;
        let mut hubs = SimHubs::new(seed, sites.world(Site::A), None)?;
        sites.wait_for("devices cannot be set up", |sites| {
            hubs.set_up(sites.world(Site::A))
        })?;
        sites.command(Site::A, allow_many_groups)?;

        let workload = &hubs.first().workload;
        workload.start_writers(sites.first_node(Site::A)?.0);
        let mut random = Random::new(seed, "scenario");
        for _ in 0..random.between(0, LONGEST_HEAD_START) {
            sites.step()?;
        }
        let hub = create_standby(&mut sites)?;
        let history = sites.world(Site::B).history().clone();
        history.note("the standby is created");
        let workload_at_b = workload.at_other_site(hub, history);
        Ok(Scenario {
            sites,
            faults: Faults::new(seed),
            random,
            hubs,
            workload_at_b,
            primary: Site::A,
            promotion: None,
            violations: Vec::new(),
        })
    }

    pub(super) fn workload(&self, site: Site) -> &Workload {
        match site {
            Site::A => &self.hubs.first().workload,
            Site::B => &self.workload_at_b,
        }
    }

    /// Runs until the condition holds. Returns `false` if `limit` elapses first.
    pub(super) fn run_until(
        &mut self,
        limit: Duration,
        mut condition: impl FnMut(&Scenario) -> bool,
    ) -> anyhow::Result<bool> {
        let end = self.sites.now() + limit.as_millis() as u64;
        while !condition(self) {
            if self.sites.now() >= end {
                return Ok(false);
            }
            self.step()?;
        }
        Ok(true)
    }

    pub(super) fn run_for(&mut self, duration: Duration) -> anyhow::Result<()> {
        self.run_until(duration, |_| false).map(drop)
    }

    /// Makes the operator promote the standby.
    pub(super) fn begin_failover(&mut self, is_forced: bool) {
        let standby = self.primary.other();
        self.promotion = Some(Promotion::new(&self.sites, standby, is_forced));
        self.faults.follow_step(self.sites.now());
    }

    pub(super) fn is_failing_over(&self) -> bool {
        self.promotion.is_some()
    }

    /// Waits for the failover in progress, if there is one.
    pub(super) fn finish_failover(&mut self) -> anyhow::Result<()> {
        self.run_until(FAILOVER_TIMEOUT, |scenario| !scenario.is_failing_over())?;
        if let Some(promotion) = &self.promotion {
            let obstacle = &promotion.obstacle;
            bail!("a failover does not complete within {FAILOVER_TIMEOUT:?}: {obstacle}");
        }
        Ok(())
    }

    /// Removes the faults of the nodes, and injects no more.
    pub(super) fn heal_nodes(&mut self) -> anyhow::Result<()> {
        self.faults.heal_nodes(&mut self.sites)
    }

    /// Waits until every node of the primary has served every device.
    pub(super) fn prove_liveness(&mut self) -> anyhow::Result<()> {
        let primary = self.primary;
        let mut probes = self.workload(primary).probe();
        let serves = self.run_until(RECOVERY_TIMEOUT, |scenario| {
            probes.have_succeeded(scenario.sites.world(primary))
        })?;
        ensure!(
            serves,
            "within {RECOVERY_TIMEOUT:?} after every fault was removed, at {primary} {}",
            probes.missing().join(", ")
        );
        self.sites.world(primary).history().note("serves");
        Ok(())
    }

    /// Stops the clients of both sites.
    pub(super) fn stop_clients(&mut self) -> anyhow::Result<()> {
        self.workload(Site::A).stop();
        if !self.run_until(STOP_TIMEOUT, |scenario| scenario.hubs.clients() == 0)? {
            let stuck = self.hubs.clients();
            self.violations.push(format!("{stuck} clients are stuck"));
        }
        Ok(())
    }

    /// Compares the replicas within each site. With `thorough` every row is validated as well.
    pub(super) fn check_replicas(&mut self, thorough: bool) {
        for site in Site::ALL {
            let hub = self.workload(site).hub();
            let found = invariant::check_replicas(self.sites.world(site), hub, thorough);
            self.report(site, found);
        }
    }

    /// Records violations that were found at one site.
    pub(super) fn report(&mut self, site: Site, found: Vec<String>) {
        let found = found.into_iter().map(|what| format!("{what} ({site})"));
        self.violations.extend(found);
    }

    fn step(&mut self) -> anyhow::Result<()> {
        self.hubs.follow(self.sites.world(Site::A));
        self.workload_at_b.follow(self.sites.world(Site::B));
        self.faults.step(&mut self.sites)?;
        let known_steps = self.sites.steps.count();
        self.sites.step()?;
        let now = self.sites.now();
        for _ in known_steps..self.sites.steps.count() {
            self.faults.follow_step(now);
        }
        if let Some(promotion) = &mut self.promotion
            && promotion.step(&self.sites, &mut self.random)?
        {
            self.promotion = None;
            self.primary = self.primary.other();
        }
        if now.is_multiple_of(COMPARE_EVERY.as_millis() as u64) {
            self.check_replicas(false);
        }
        Ok(())
    }
}

/// Raises the limit that the clients who create consumer groups would reach within seconds.
async fn allow_many_groups(services: Services) -> anyhow::Result<()> {
    let changes = json!({"limits": {"max_consumer_groups": 1_000}});
    let changes: Map<String, Value> = serde_json::from_value(changes)?;
    let hub = services.system.hub();
    hub.configure(&changes, Precondition::None).await?;
    Ok(())
}
