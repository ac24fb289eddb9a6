//! Runs the mixed workload through planned failovers between two sites, while nodes die and the link between the sites
//! fails. Some failovers first meet an obstacle, and must be refused.
//!
//! ```text
//!                              ┌─► site a, three nodes ◄─┐
//! clients ─► the hub's name ───┤        ▲ link ▼         ├── probes, which write to every node
//!                              └─► site b, three nodes ◄─┘
//! ```
//!
//! The workload's invariants hold as in one cluster. The probes check that the sites never both acknowledge writes.

mod fault;
mod forwarder;
mod obstacle;
mod probe;
mod provisioning;
mod sites;

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep};

use super::alarms::Alarms;
use super::certificates::Certificates;
use super::customers::Handovers;
use super::hit::Exemption;
use super::report::{Report, record_failure};
use super::tunnel::Tunnels;
use super::work::{Work, WorkloadSize};
use super::{NODES, RATE, WAIT_TIMEOUT};
use crate::load::Pace;
use fault::Faults;
use obstacle::Obstacle;
use probe::Probes;
use sites::Sites;

/// The size of the workload, and the number of failovers.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Devices, each with back ends of its own.
    pub devices: usize,
    /// Additional devices that only send telemetry.
    pub publishers: usize,
    /// An odd number is rounded up: the final audit needs the hub at the site where it is the first hub.
    pub failovers: usize,
    /// Chooses the faults and their times.
    pub seed: u64,
    /// Folder for a subfolder of each site, whose contents are deleted.
    pub folder: PathBuf,
    /// The first of nine loopback addresses.
    pub first_address: Ipv4Addr,
}

/// How long after a round its connections may still break, because a client may notice late.
const DISCONNECT_GRACE: Duration = Duration::from_secs(2);

/// Runs the scenario on two new clusters.
///
/// # Errors
/// The clusters or the clients cannot be started. Later failures are recorded in the report. A failover that does not
/// finish, or a stalled workload, ends the failovers, but the audits still run.
pub async fn run(plan: &Plan) -> anyhow::Result<Report> {
    let mut sites = Box::pin(Sites::start(&plan.folder, plan.first_address)).await?;
    let size = WorkloadSize {
        nodes: NODES,
        devices: plan.devices,
        sdk_devices: 0,
        publishers: plan.publishers,
        pace: Pace::Rate(RATE),
    };
    let work = Box::pin(Work::start(&sites.name, size)).await?;
    let tunnels = Tunnels::start(&sites.name, NODES).await?;
    let mut alarms = Alarms::start(&sites.name, NODES).await?;
    let certificates = Certificates::start(&sites.name, NODES).await?;
    let handovers = Handovers::start(&sites.name, NODES).await?;
    sites.create_standby().await?;
    let probes = Probes::start(&sites).await?;

    let mut random = StdRng::seed_from_u64(plan.seed);
    let failovers = plan.failovers.next_multiple_of(2);
    let mut exemptions = Vec::new();
    let mut provisioned = Vec::new();
    let mut violations = Vec::new();
    let rounds = Box::pin(async {
        for number in 1..=failovers {
            let step = format!("failover {number}");
            let faults = Faults::choose(&mut random);
            println!("{step}: {faults}");
            if let Some(obstacle) = Obstacle::before(number) {
                // No exemption covers this time, so the primary must keep its connections.
                obstacle.inject(&mut sites, &work).await?;
                let refusal = obstacle.expect_refusal(&sites).await;
                record_failure(&step, refusal, &mut violations);
                work.wait_for_progress(WAIT_TIMEOUT).await?;
                probes.wait_for_progress(sites.primary()).await?;
                obstacle.remove(&mut sites).await?;
            }
            let from = Instant::now();
            let outcome = Box::pin(round(&mut sites, &faults, &work, &probes)).await;
            let to = Instant::now() + DISCONNECT_GRACE;
            exemptions.extend((1..=NODES).map(|node| Exemption { node, from, to }));
            outcome.with_context(|| step.clone())?;
            println!("  workload recovered after {:.1?}", from.elapsed());
            tunnels.wait_for_progress(WAIT_TIMEOUT).await?;
            println!("  tunnels recovered after {:.1?}", from.elapsed());
            if number == 1 {
                provisioned = provisioning::enroll(&sites).await?;
            }
            // A device that fails is dropped, or it might wait for a timeout in every round.
            for mut device in std::mem::take(&mut provisioned) {
                let checked = device.check(&sites, number).await;
                if record_failure(&step, checked, &mut violations).is_some() {
                    provisioned.push(device);
                }
            }
        }
        Ok::<_, anyhow::Error>(())
    });
    let outcome = rounds.await;
    record_failure("the failovers ended early", outcome, &mut violations);

    violations.extend(probes.finish(&sites, failovers).await?);
    violations.extend(certificates.finish().await);
    violations.extend(handovers.finish().await);
    alarms.stop_device().await;
    let done = Box::pin(work.finish(&sites.name, 1, Vec::new(), exemptions)).await?;
    let mut report = done.report;
    // This audit reads a partition to its end, which it might never reach while the workload writes.
    let audited = alarms.finish().await;
    let audited = record_failure("the audit of alarms", audited, &mut violations);
    violations.extend(audited.flatten());
    let verified = sites.verify_standby().await;
    record_failure("the audit of the standby", verified, &mut violations);
    report.add_violations(violations);
    tunnels.add_to(&mut report);
    Ok(report)
}

/// Fails over during `faults`, moves the name, and waits until all nodes and clients have recovered.
async fn round(
    sites: &mut Sites,
    faults: &Faults,
    work: &Work,
    probes: &Probes,
) -> anyhow::Result<()> {
    let promotion = sites.promotion();
    let promote = async {
        sleep(faults.promote_after).await;
        let begin = Instant::now();
        promotion.run().await?;
        println!("  promoted after {:.1?}", begin.elapsed());
        Ok::<_, anyhow::Error>(())
    };
    tokio::try_join!(promote, faults.inject(sites))?;
    sites.until_ready().await?;
    sites.move_name().await?;
    work.wait_for_progress(WAIT_TIMEOUT).await?;
    probes.wait_for_progress(sites.primary()).await?;
    sites.close_stale_connections();
    Ok(())
}
