//! Runs all workloads at once while repeatedly killing the node that leads the most partitions.
//!
//! ```text
//! devices: report, follow desired properties, take messages, run methods ──┐
//! back ends: write and read twins, send messages, call methods             ├─► ledgers ─► invariants
//! readers: feedback, and in the end every change of every twin ────────────┘
//! tunnels: connections through `roost tunnel` at each node to `roost agent`, with an invariant of their own
//! alarms: sensors that cross a threshold with every reading, one of them muted, with invariants on alarms and summaries
//! certificates: devices that enroll and renew, and are then revoked, deleted or replaced
//! customers: a device that is handed back and forth, whose owner sees only its own messages
//! archive: a continuous backup, which must restore the hub's final rows
//! nemesis: find the busiest node, kill -9, wait for progress, restart it, wait for balanced leaders
//! ```
//!
//! Each client makes sequential attempts and records their outcomes in a per-device ledger. After all nodes are up and
//! the workload has drained, the invariants compare those records with the stored data. Twin change events provide a
//! full history to compare with, not only a final state.

mod alarms;
mod archive;
mod back_end;
mod calm;
mod certificates;
mod coverage;
mod crew;
mod customers;
mod device;
mod evidence;
mod history;
mod hit;
mod invariant;
mod journal;
mod ledger;
mod nemesis;
mod operation;
mod plan;
mod report;
mod sdk;
mod session;
mod stage;
pub mod standby;
mod topic;
mod tunnel;
mod work;
mod workload;

pub use evidence::Evidence;
pub use hit::Hit;
pub use journal::Tally;
pub use plan::Plan;
pub use report::Report;

pub(crate) use calm::settled;
pub(crate) use hit::Exemption;
pub(crate) use operation::Operation;
pub(crate) use work::{Done, Work, WorkloadSize};

use anyhow::Context;

use crate::harness::{Fleet, FleetPlan, Timeout};
use crate::load::Pace;
use alarms::Alarms;
use archive::Archive;
use certificates::Certificates;
use customers::Handovers;
use nemesis::Nemesis;
use tunnel::Tunnels;

const NODES: u64 = 3;
/// The partition count. It is a multiple of the node count, so that no node is always the busiest.
const PARTITIONS: u16 = 15;
/// Short feedback batching and locks, so that feedback is delivered and redelivered quickly.
pub(crate) const LIMITS: &str = "feedback_batch_seconds = 1\ndevicebound_lock_seconds = 10";
const WAIT_TIMEOUT: Timeout = Timeout::seconds(180);
/// Messages per second of each telemetry-only device.
const RATE: u32 = 20;

/// Runs the scenario on a new cluster.
///
/// # Errors
/// The cluster cannot be started, or the workload stalls after a kill. A violated guarantee is not an error here but is
/// recorded in the report.
pub async fn run(plan: &Plan) -> anyhow::Result<Report> {
    run_until(plan, &Evidence::default(), 0).await
}

/// Like [`run`], but keeps the load running until the workloads have reached the operation counts in `minimum` and at
/// least `min_acked` telemetry messages are acknowledged.
///
/// # Errors
/// As for [`run`], or the load stops making progress.
pub async fn run_until(plan: &Plan, minimum: &Evidence, min_acked: u64) -> anyhow::Result<Report> {
    let fleet = start(plan).await?;
    let workload_size = WorkloadSize {
        nodes: NODES,
        devices: plan.devices,
        sdk_devices: 0,
        publishers: plan.publishers,
        pace: Pace::Rate(RATE),
    };
    // Publishers that fail over all end up on one node. Pin most of them to their first node, so that the surviving
    // nodes have connections in every round.
    let pinned = plan.publishers - plan.publishers / 4;
    let work = Work::start_pinned(&fleet, workload_size, pinned).await?;
    let tunnels = Tunnels::start(&fleet, NODES).await?;
    tunnels.wait_for_progress(WAIT_TIMEOUT).await?;
    let alarms = Alarms::start(&fleet, NODES).await?;
    let certificates = Certificates::start(&fleet, NODES).await?;
    let handovers = Handovers::start(&fleet, NODES).await?;
    let archive = Archive::start(&fleet).await?;
    let mut nemesis = Nemesis::new(fleet, plan.hasty);
    let mut hits = Vec::new();
    for number in 1..=plan.rounds {
        let hit = nemesis.round(&work).await;
        let hit = hit.with_context(|| format!("round {number}"))?;
        println!("round {number}: {hit}");
        hits.push(hit);
        tunnels.wait_for_progress(WAIT_TIMEOUT).await?;
    }
    work.until_covered(minimum, min_acked).await?;
    let alarm_violation = alarms.finish().await?;
    let certificate_violation = certificates.finish().await;
    let handover_violation = handovers.finish().await;
    let exemptions = hits.iter().map(Hit::exemption).collect();
    let mut done = work.finish(&nemesis.fleet, 1, hits, exemptions).await?;
    done.report.add_violations(alarm_violation);
    done.report.add_violations(certificate_violation);
    done.report.add_violations(handover_violation);
    tunnels.add_to(&mut done.report);
    archive.compare(&mut done.report).await?;
    for (number, hit) in (1..).zip(done.report.hits.clone()) {
        let stall = hit.longest_stall(&done.journals).as_millis();
        println!("round {number}: publishers at surviving nodes stalled for up to {stall} ms");
        let dropped = hit.dropped_connections(&done.journals).into_iter();
        done.report.add_violations(
            dropped
                .map(|reason| format!("round {number}: a survivor's connection broke: {reason}")),
        );
    }
    Ok(done.report)
}

async fn start(plan: &Plan) -> anyhow::Result<Fleet> {
    let plan = FleetPlan {
        first_address: plan.first_address,
        partitions: PARTITIONS,
        events: &["twinChangeEvents"],
        limits: LIMITS,
        ..FleetPlan::new(&plan.folder, NODES)
    };
    let mut fleet = plan.prepare().await?;
    fleet.start_all(1..=NODES).await?;
    Ok(fleet)
}
