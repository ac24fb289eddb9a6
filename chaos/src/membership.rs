//! Nodes come, go and are replaced while devices keep sending.
//!
//! ```text
//! 3, 1, 2 start in this order ─► 4 joins ─► 3 is removed alive, and comes again on its old data
//!      ─► 2 dies with its data, and 5 takes its place ─► 4 is away until it needs a snapshot
//! ```
//!
//! In each phase devices at the other nodes keep their connections and hardly notice, and at its end
//! every partition has three replicas and every node its share of the leaders. At the very end
//! everything that was acknowledged is there, in order.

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
use story::Story;

/// Founders of the cluster; the nodes after them come later.
const FOUNDERS: u64 = 3;
/// The highest id that takes part.
const MOST: u64 = 5;

/// Runs the scenario on a new cluster.
///
/// # Errors
/// A node or a command does not do what it should, or the cluster does not settle in time. What devices should not have
/// noticed is recorded in the report.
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
        most: MOST,
        partitions: plan.partitions,
        ..FleetPlan::new(&plan.folder, FOUNDERS)
    };
    let fleet = fleet.prepare().await?;
    let mut story = Story::start_in_any_order(fleet, plan).await?;
    story.a_fourth_node_joins().await?;
    story.a_living_node_is_removed().await?;
    story.the_removed_node_starts_again().await?;
    story.a_dead_node_is_replaced().await?;
    story.a_replica_lags_too_far().await?;
    let (phases, journals, stored) = story.end(min_acked).await?;
    let findings = audit(&journals, stored);
    Ok(Report::new(&phases, &journals, findings))
}
