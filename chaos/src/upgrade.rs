//! Upgrades three nodes from the previous release and rolls them back, under load.
//!
//! ```text
//! 1 is upgraded ─► 2 and 1 are killed in turn, and need snapshots from the other release ─► 1 goes back
//!      ─► all are upgraded ─► all go back ─► all are upgraded, permanently ─► rollback is refused
//!      ─► 3 is killed, and its snapshots reuse the events that the earlier release has stored
//! ```
//!
//! After each step the cluster must recover with equal replicas. At the end the invariants are checked against the
//! clients' records, as in [`mixed`](crate::mixed). The cluster has two hubs with routes, and every acknowledged
//! message must arrive at their endpoints.
//!
//! If both releases have the same level (format version), `roost cluster upgrade` must change nothing, and a rollback
//! stays possible.

mod old_events;
mod plan;
mod report;
mod routed;
mod story;

pub use plan::Plan;
pub use report::{Report, Step};

use story::{Checks, Scenario};

/// Runs the scenario on a new cluster.
///
/// # Errors
/// A node or a command misbehaves, or the cluster does not settle in time. A violated guarantee is not
/// an error here but is recorded in the report.
pub async fn run(plan: &Plan) -> anyhow::Result<Report> {
    let mut scenario = Scenario::start(plan, Checks::Thorough).await?;
    scenario.upgrade_node(1).await?;
    scenario.try_finish(1).await?;
    scenario.force_snapshots(2, 1).await?;
    scenario.force_snapshots(1, 2).await?;
    scenario.roll_back(1).await?;
    scenario.upgrade_all().await?;
    for node in 1..=plan::NODES {
        scenario.roll_back(node).await?;
    }
    scenario.upgrade_all().await?;
    scenario.finish_and_try_rollback(3).await?;
    scenario.catch_up_without_old_events().await?;
    scenario.end().await
}

/// Like [`run`], but uses fewer partitions, runs each kind of step once, and compares replicas only at the end.
///
/// # Errors
/// As for [`run`].
pub async fn run_short(plan: &Plan) -> anyhow::Result<Report> {
    let mut scenario = Scenario::start(plan, Checks::Quick).await?;
    scenario.upgrade_node(1).await?;
    scenario.try_finish(1).await?;
    scenario.force_snapshots(2, 1).await?;
    scenario.force_snapshots(1, 2).await?;
    scenario.roll_back(1).await?;
    scenario.upgrade_all().await?;
    scenario.finish_and_try_rollback(3).await?;
    scenario.catch_up_without_old_events().await?;
    scenario.end().await
}
