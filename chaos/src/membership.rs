//! Nodes join, leave and are replaced while devices keep sending.
//!
//! ```text
//! 3, 1, 2 start in this order ─► 4 joins ─► 3 is removed while running, and restarts with its old data
//!      ─► 2 dies and loses its data, and 5 replaces it ─► 4 is down until it needs a snapshot
//! ```
//!
//! The numbers are node ids. During each phase, devices at the unaffected nodes must keep their connections and see
//! only short delays. After each phase, every partition must have three replicas and leaders must be balanced. At the
//! end of the run, every acknowledged message must be stored, in order.

pub(crate) mod overview;
mod phase;
mod plan;
mod report;
mod story;

pub use phase::Phase;
pub use plan::Plan;
pub use report::Report;

use crate::harness::FleetPlan;
use crate::load::audit;
use story::Scenario;

/// The number of initial nodes.
const FOUNDERS: u64 = 3;

const MAX_NODE_ID: u64 = 5;

/// Runs the scenario on a new cluster.
///
/// # Errors
/// A node or a command misbehaves, or the cluster does not settle in time. Disruptions of devices are recorded in the
/// report.
pub async fn run(plan: &Plan) -> anyhow::Result<Report> {
    run_until(plan, 0).await
}

/// Like [`run`], but keeps the load running until at least `min_acked` messages are acknowledged.
///
/// # Errors
/// As for [`run`], or the load stops making progress.
pub async fn run_until(plan: &Plan, min_acked: u64) -> anyhow::Result<Report> {
    let fleet = FleetPlan {
        first_address: plan.first_address,
        most: MAX_NODE_ID,
        partitions: plan.partitions,
        ..FleetPlan::new(&plan.folder, FOUNDERS)
    };
    let fleet = fleet.prepare().await?;
    let mut scenario = Scenario::start_in_any_order(fleet, plan).await?;
    scenario.a_fourth_node_joins().await?;
    scenario.a_living_node_is_removed().await?;
    scenario.the_removed_node_starts_again().await?;
    scenario.a_dead_node_is_replaced().await?;
    scenario.a_replica_lags_too_far().await?;
    let (phases, journals, stored) = scenario.end(min_acked).await?;
    let findings = audit(&journals, stored);
    Ok(Report::new(&phases, &journals, findings))
}
