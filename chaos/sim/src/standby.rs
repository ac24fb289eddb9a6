//! A hub with a standby site: two worlds, the link between them, and failovers under load.
//!
//! ```text
//!   site A: a World, formed with the hub ◄── Link ──► site B: a World that gets the hub as its second one
//!        ▲                 ▲                                ▲                ▲
//!        │                 └──── Faults, also at each step ─┘                │
//!        └──── a Workload at both sites, all the time ──► one History ◄──────┘
//! ```

mod creation;
mod faults;
mod forced;
mod link;
mod planned;
mod promotion;
mod scenario;
mod sites;
mod steps;

use roost_cluster::blocking::InPlace;

use self::scenario::Scenario;
use self::sites::Sites;
use super::run::{Plan, Report};
use super::site::Site;

/// The kind of failover that a run tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Failover {
    /// Planned failovers, back and forth.
    Planned,
    /// One forced failover while the link is cut.
    Forced,
}

/// Like [`run`](super::run()), with two sites.
///
/// # Errors
/// The simulation cannot be set up on the host.
pub fn run_with_standby(plan: &Plan, failover: Failover) -> anyhow::Result<Report> {
    let _in_place = InPlace::enter();
    let sites = Sites::new(plan)?;
    let time = sites.world(Site::A).time.clone();
    let mut violations = Vec::new();
    let result = Scenario::set_up(plan.seed, sites).and_then(|mut scenario| {
        let result = match failover {
            Failover::Planned => planned::run(&mut scenario, plan.duration),
            Failover::Forced => forced::run(&mut scenario, plan.duration),
        };
        violations.append(&mut scenario.violations);
        result
    });
    if let Err(error) = result {
        violations.push(format!("the run was aborted: {error:#}"));
    }
    Ok(Report {
        seed: plan.seed,
        violations,
        simulated: time.now(),
    })
}
