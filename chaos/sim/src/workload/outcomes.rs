//! Audits the clients' files and jobs in a healed cluster.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roost_actors::HubClient;

use super::{Shared, Workload, files, jobs};
use crate::world::World;

/// Timeout for replicas to be repaired, and for jobs to end.
const TIMEOUT: Duration = Duration::from_secs(90);
const BACKOFF: Duration = Duration::from_millis(500);

impl Workload {
    /// Checks the invariants for files and jobs, and returns the violations.
    pub(crate) fn audit_outcomes(&self, world: &mut World) -> anyhow::Result<Vec<String>> {
        let mut nodes = world.nodes.values();
        let node = nodes.find(|node| world.is_staying(node.id()) && !node.is_stopping());
        let services = node.and_then(|node| node.services_of(self.hub));
        let (Some(node), Some(services)) = (node, services) else {
            return Ok(vec!["no node serves the hub".to_owned()]);
        };
        let last = Arc::new(Mutex::new(Err("no response".to_owned())));
        let result_slot = Arc::clone(&last);
        let shared = Arc::clone(&self.shared);
        let timing = jobs::Timing {
            uncertain_periods: world.timekeeping.uncertain_periods().clone(),
            keeps_ended_jobs: world.conditions.clocks_together,
        };
        node.spawn(async move {
            while result_slot.lock().is_err() {
                let found = audit(&services.system.hub(), &shared, &timing).await;
                *result_slot.lock() =
                    found.map_err(|error| format!("files and jobs cannot be read: {error:#}"));
                tokio::time::sleep(BACKOFF).await;
            }
        });
        world.run_until(TIMEOUT, |_| last.lock().is_ok())?;
        Ok(last.lock().clone().unwrap_or_else(|error| vec![error]))
    }
}

async fn audit(
    hub: &HubClient,
    shared: &Shared,
    timing: &jobs::Timing,
) -> anyhow::Result<Vec<String>> {
    let jobs = jobs::audit(hub, shared, timing).await?.into_iter();
    let files = files::audit(hub, shared).await?.into_iter();
    let jobs = jobs.map(|what| format!("a job has one outcome for each target: {what}"));
    Ok(jobs
        .chain(files.map(|what| format!("acknowledged files are kept: {what}")))
        .collect())
}
