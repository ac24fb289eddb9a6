//! Injects faults under load into a cluster whose nodes each have their own network, disk and clock.
//!
//! ```text
//!  devices and back ends (as in `mixed`) ── bridge ─┬─ [namespace, ext4 in a file, node]
//!                                                   ├─ [namespace, ext4 in a file, node]
//!  nemesis: one fault after the other ──────────────┴─ [namespace, ext4 in a file, node]
//! ```
//!
//! Each fault is injected into a healthy cluster, and reverted a while after the other nodes have taken over. The
//! cluster must then recover within a timeout. Each fault reports whether it took effect. Faults that need namespaces
//! or disks that this host cannot provide are reported as skipped.

mod availability;
mod chance;
mod fault;
mod goal;
mod ground;
mod history;
mod hit;
pub mod moves;
mod plan;
mod report;
mod scene;
mod shell;
mod strike;

pub use availability::{Availability, Glimpse};
pub use fault::Fault;
pub use goal::Goals;
pub use hit::Effect;
pub use plan::Plan;
pub use report::Report;
pub use strike::Strike;

use std::fs;
use std::time::Duration;

use anyhow::Context;
use roost_model::limits::MIN_RETENTION_BYTES;
use tokio::time::{Instant, timeout};

use crate::harness::{Clocks, Fleet, FleetPlan, Timeout};
use crate::mixed::{Done, Evidence, LIMITS, Work, WorkloadSize};
use ground::Environment;
use history::History;
use scene::Testbed;

/// The partition count, which divides evenly among three or five nodes.
const PARTITIONS: u16 = 15;
const START_TIMEOUT: Timeout = Timeout::seconds(180);
/// The days by which certificates are backdated when clocks are shifted.
const CERTIFICATE_DAYS: u32 = 7;
/// Timeout for draining the workload.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(600);

/// Runs the scenario on a new cluster.
///
/// # Errors
/// The cluster cannot be started, or the report cannot be written. A failure to recover is not an
/// error here but is recorded in the report.
pub async fn run(plan: &Plan) -> anyhow::Result<Report> {
    Box::pin(run_until(plan, &Evidence::default())).await
}

/// Like [`run`], but keeps the load running until the workloads have reached the operation counts in `minimum`.
///
/// # Errors
/// As for [`run`].
pub async fn run_until(plan: &Plan, minimum: &Evidence) -> anyhow::Result<Report> {
    fs::create_dir_all(&plan.report).context("cannot make the report's folder")?;
    let begin = Instant::now();
    let mut history = History::create(&plan.report.join("history.jsonl"), begin)?;
    // Locals drop in reverse order, so the nodes exit before their networks and disks are removed.
    let (environment, fleet) = prepare(plan).await?;
    let limits = missing_capabilities(plan, &environment);
    let mut testbed = start(plan, environment, fleet).await?;

    let mut strikes = Vec::new();
    let mut broken = Vec::new();
    if let Err(error) = Box::pin(inject_faults(
        plan,
        &mut testbed,
        &mut history,
        &mut strikes,
    ))
    .await
    {
        println!("stopped: {error:#}");
        broken.push(format!("{error:#}"));
    } else if let Err(error) = testbed.work.until_covered(minimum, 0).await {
        broken.push(format!("{error:#}"));
    }
    let done = match Box::pin(timeout(DRAIN_TIMEOUT, end(testbed, &strikes))).await {
        Ok(Ok(done)) => Some(done),
        Ok(Err(error)) => {
            broken.push(format!("cannot drain the workload: {error:#}"));
            None
        }
        Err(_) => {
            broken.push(format!(
                "the workload did not drain within {DRAIN_TIMEOUT:?}"
            ));
            None
        }
    };
    if let Some(done) = &done {
        for operation in &done.operations {
            history.operation(operation)?;
        }
        for journal in &done.journals {
            history.telemetry(journal)?;
        }
    }
    history.end()?;
    let report = Report::new(plan, begin, strikes, limits, done, broken);
    report.write(&plan.report)?;
    Ok(report)
}

/// Injects the faults one at a time.
async fn inject_faults(
    plan: &Plan,
    testbed: &mut Testbed,
    history: &mut History,
    strikes: &mut Vec<Strike>,
) -> anyhow::Result<()> {
    let begin = Instant::now();
    testbed
        .wait_until_settled()
        .await
        .context("before the first fault")?;
    for (turn, fault) in plan.faults.iter().cycle().enumerate() {
        let is_repeat = turn >= plan.faults.len();
        if is_repeat && begin.elapsed() >= plan.time {
            break;
        }
        for round in 0..fault.rounds() {
            let injection = Box::pin(fault.inject(testbed, round)).await?;
            if !matches!(injection.effect, Effect::Skipped(_)) {
                testbed
                    .wait_until_settled()
                    .await
                    .with_context(|| format!("after {fault}"))?;
            }
            let strike = Strike::new(*fault, injection);
            println!("{strike}");
            history.strike(&strike)?;
            strikes.push(strike);
        }
    }
    Ok(())
}

async fn end(testbed: Testbed, strikes: &[Strike]) -> anyhow::Result<Done> {
    let node = testbed.first_node();
    let exemptions = strikes.iter().flat_map(Strike::exemptions).collect();
    testbed
        .work
        .finish(&testbed.fleet, node, Vec::new(), exemptions)
        .await
}

/// Makes networks, disks, clocks and keys.
async fn prepare(plan: &Plan) -> anyhow::Result<(Environment, Fleet)> {
    let folder = plan.folder.clone();
    let tag = plan.tag;
    let nodes = plan.nodes;
    let logs = plan.logs;
    let disk = plan.disk;
    // Fake clocks are slower to read, so they are used only when needed.
    let sets_clocks = plan.sets_clocks();
    let prepared = tokio::task::spawn_blocking(move || {
        let mut environment = Environment::clear(&folder, tag)?;
        environment.create_network(nodes)?;
        let fleet = FleetPlan {
            first_address: environment.first_address(),
            partitions: PARTITIONS,
            events: &["twinChangeEvents"],
            limits: LIMITS,
            // Retention may delete events that were read, and does in a long run. The rest of a disk is for logs and
            // files that await compaction.
            retention: (disk / 8 / u64::from(PARTITIONS)).max(MIN_RETENTION_BYTES),
            logs,
            ..FleetPlan::new(&folder, nodes)
        };
        let pki_launcher = if sets_clocks {
            // A node whose clock is days behind must still accept the others' certificates.
            Clocks::days_ago(CERTIFICATE_DAYS)
        } else {
            Vec::new()
        };
        let mut fleet = Fleet::prepare_with(fleet, pki_launcher)?;
        environment.create_disks(nodes, disk)?;
        if sets_clocks {
            fleet.trim_at_once();
            environment.create_clocks(nodes)?;
        }
        for machine in 1..=nodes {
            fleet.place(machine, environment.node_location(machine, machine));
        }
        Ok((environment, fleet))
    });
    prepared.await?
}

async fn start(plan: &Plan, environment: Environment, mut fleet: Fleet) -> anyhow::Result<Testbed> {
    for id in 1..=plan.nodes {
        fleet.start(id, 1..=plan.nodes)?;
    }
    for id in 1..=plan.nodes {
        fleet.probes(id)?.until_ready(START_TIMEOUT).await?;
    }
    let workload_size = WorkloadSize {
        nodes: plan.nodes,
        devices: plan.devices,
        sdk_devices: plan.sdk_devices,
        publishers: plan.publishers,
        pace: plan.pace,
    };
    let work = Work::start(&fleet, workload_size).await?;
    Ok(Testbed::new(
        fleet,
        environment,
        work,
        plan.nodes,
        plan.hold,
        plan.seed,
    ))
}

/// The capabilities that this host lacks, as text.
fn missing_capabilities(plan: &Plan, environment: &Environment) -> Vec<String> {
    let mut limits = Vec::new();
    if let Err(why) = environment.network() {
        limits.push(format!(
            "nodes are on loopback, so network faults are skipped: {why}"
        ));
    }
    if let Err(why) = environment.disks() {
        limits.push(format!(
            "nodes share a disk, so disk faults are skipped: {why}"
        ));
    }
    if let (true, Err(why)) = (plan.sets_clocks(), environment.clocks()) {
        limits.push(format!(
            "nodes share a clock, so clock faults are skipped: {why}"
        ));
    }
    for limit in &limits {
        println!("{limit}");
    }
    limits
}
