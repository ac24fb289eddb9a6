//! Observes the steps of failovers in the nodes' meta states and replicas.

use std::collections::BTreeSet;

use roost_cluster::Hub;
use roost_model::PartitionId;
use roost_partition::SiteMode;

use crate::history::History;
use crate::invariant::Claim;
use crate::site::Site;

/// The interval between reads of the partitions' modes, in milliseconds.
const READ_EVERY: u64 = 10;

/// The states that the sites and their partitions have gone through.
#[derive(Debug, Default)]
pub(super) struct Steps {
    seen: BTreeSet<Step>,
    pub(super) claims: Vec<Claim>,
}

/// A role of a site, or a mode of one of its partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Step {
    site: Site,
    epoch: u64,
    partition: Option<PartitionId>,
    state: &'static str,
}

impl Steps {
    /// Returns the number of steps so far.
    pub(super) fn count(&self) -> usize {
        self.seen.len()
    }

    /// Records the steps that one node of `site` is the first to have taken.
    pub(super) fn observe(
        &mut self,
        site: Site,
        hub: &Hub,
        history: &History,
    ) -> anyhow::Result<()> {
        let now = history.time().now();
        let record = hub.site();
        let epoch = record.epoch;
        let state = record.role.name();
        let step = Step {
            site,
            epoch,
            partition: None,
            state,
        };
        if self.seen.insert(step) {
            history.note(format_args!("role: {state} in epoch {epoch}"));
            if record.role.claims_primary() {
                let since = now;
                self.claims.push(Claim { site, epoch, since });
            }
        }
        if !now.is_multiple_of(READ_EVERY) {
            return Ok(());
        }
        for replica in hub.partitions() {
            let id = replica.id();
            let mode = replica.reader().site_mode()?;
            let epoch = mode.epoch();
            let state = describe(&mode);
            let step = Step {
                site,
                epoch,
                partition: Some(id),
                state,
            };
            if self.seen.insert(step) {
                history.note(format_args!("partition {id}: {state} in epoch {epoch}"));
            }
        }
        Ok(())
    }
}

fn describe(mode: &SiteMode) -> &'static str {
    match mode {
        SiteMode::Active { .. } => "active",
        SiteMode::Promoting { .. } => "promoting",
        SiteMode::Forking { .. } => "forking",
        SiteMode::Following { applied: None, .. } => "sealed",
        SiteMode::Following { is_sealed, .. } if *is_sealed => "at the primary's seal",
        SiteMode::Following { .. } => "following",
        SiteMode::Stopped { .. } => "stopped",
    }
}
