//! Reconciles twins with their configurations.

use bincode::{Decode, Encode};
use roost_model::document::AppliedConfiguration;
use roost_model::twin::{SectionChange, TwinLimits};
use roost_model::{Generation, Identity, Patch, Precondition};

use super::{DeployModules, JobOutcome};
use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::op::update_twin::UpdateTwin;
use crate::table::job::Kind;

/// Applies configurations to a batch of twins. Never refused, but skips twins that were recreated, imported or grew too
/// large in the meantime; the leader retries them.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReconcileTwins {
    /// The revision of the hub's settings from which the results were computed. A leader with older settings waits, so
    /// that twins never regress.
    pub revision: u64,
    /// The distinct results: a patch of the desired properties, and the configurations that match.
    pub results: Vec<(Patch, Vec<AppliedConfiguration>)>,
    pub twins: Vec<ReconciledTwin>,
    pub limits: TwinLimits,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReconciledTwin {
    pub identity: Identity,
    pub generation: Generation,
    /// The twin's index into [`ReconcileTwins::results`].
    pub result: u32,
    /// The changes of its modules, if its deployments have changed.
    pub deployment: Option<DeployModules>,
}

impl ReconcileTwins {
    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<JobOutcome, PartitionError> {
        self.apply_if_unchanged(&[], context)
    }

    /// Skips each twin whose entry in `expected` has an outdated version of desired properties. The outcome's `taken`
    /// says for each entry whether it was current.
    pub(super) fn apply_if_unchanged(
        self,
        expected: &[Vec<(Identity, u64)>],
        context: &mut Context<'_>,
    ) -> Result<JobOutcome, PartitionError> {
        context.put_job_row(&Kind::Revision.suffix(&[]), &self.revision);
        let mut desired = Vec::new();
        let mut taken = Vec::new();
        let mut expected = expected.iter();
        for ReconciledTwin {
            identity,
            generation,
            result,
            deployment,
        } in self.twins
        {
            if let Some(versions) = expected.next() {
                let mut is_current = true;
                for (owner, version) in versions {
                    is_current &= context.twin(owner)?.view().desired_version == *version;
                }
                taken.push(is_current);
                if !is_current {
                    continue;
                }
            }
            let is_same_generation = context
                .identity(&identity)?
                .is_some_and(|found| found.generation == generation);
            let Some((patch, applied)) = self
                .results
                .get(result as usize)
                .filter(|_| is_same_generation)
            else {
                continue;
            };
            if context.would_lose_invalidation(&identity, applied)? {
                continue;
            }
            match deployment.map(|deployment| deployment.apply(context)) {
                Some(Ok(changes)) => desired.extend(changes),
                Some(Err(Stop::Rejected(_))) => continue,
                Some(Err(Stop::Failed(error))) => return Err(error),
                None => {}
            }
            let update = UpdateTwin {
                identity: identity.clone(),
                precondition: Precondition::None,
                replace: false,
                tags: None,
                desired: (!patch.is_empty()).then(|| SectionChange::Merge(patch.clone())),
                limits: self.limits,
            };
            match update.apply(context) {
                Ok(updated) => {
                    context.put_configurations(&identity, applied)?;
                    desired.extend(updated.desired.map(|change| (identity, change)));
                }
                Err(Stop::Rejected(_)) => {}
                Err(Stop::Failed(error)) => return Err(error),
            }
        }
        Ok(JobOutcome::Changed { taken, desired })
    }
}
