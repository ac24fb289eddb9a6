//! Upgrades three nodes from an earlier release and rolls them back, under load.
//!
//! ```text
//! 1 is upgraded ─► 2 and 1 are killed in turn, and need copies of each other's release ─► 1 goes back
//!      ─► all are upgraded ─► all go back ─► all are upgraded, for good ─► nobody can go back any more
//! ```
//!
//! After each step everything is as before and all replicas are equal; in the end each promise is held against what
//! everybody noted, as in [`mixed`](crate::mixed). If the earlier release has them, the cluster has two hubs with routes,
//! and every acknowledged message must arrive at their endpoints.
//!
//! If both releases have the same level, `roost cluster upgrade` must change nothing, and a rollback stays possible.

mod plan;
mod report;
mod routed;
mod story;

pub use plan::Plan;
pub use report::{Report, Step};

use story::{Checks, Story};

/// Runs the scenario on a new cluster.
///
/// # Errors
/// A node or a command does not do what it should, or the cluster does not settle in time. A violated guarantee is not
/// an error here but is recorded in the report.
pub async fn run(plan: &Plan) -> anyhow::Result<Report> {
    let mut story = Story::start(plan, Checks::Thorough).await?;
    story.upgrades(1).await?;
    story.tries_to_finish(1).await?;
    story.needs_copies(2, 1).await?;
    story.needs_copies(1, 2).await?;
    story.goes_back(1).await?;
    story.all_are_upgraded().await?;
    for node in 1..=plan::NODES {
        story.goes_back(node).await?;
    }
    story.all_are_upgraded().await?;
    story.finishes_and_tries_rollback(3).await?;
    story.end().await
}

/// The same with fewer partitions, each kind of step once, and replicas that are compared in the end only.
///
/// # Errors
/// As for [`run`].
pub async fn run_short(plan: &Plan) -> anyhow::Result<Report> {
    let mut story = Story::start(plan, Checks::Quick).await?;
    story.upgrades(1).await?;
    story.tries_to_finish(1).await?;
    story.needs_copies(2, 1).await?;
    story.needs_copies(1, 2).await?;
    story.goes_back(1).await?;
    story.all_are_upgraded().await?;
    story.finishes_and_tries_rollback(3).await?;
    story.end().await
}
