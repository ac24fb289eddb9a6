//! The operations of jobs and configurations.
//!
//! No operation evaluates a condition, since all releases would then have to agree on its semantics. The leader
//! evaluates conditions and logs the resulting identities.

mod catalog;
mod deploy;
mod reconcile;
mod share;
mod step;

use bincode::{Decode, Encode};
use roost_model::job::{Job, JobShare, TransferJob};
use roost_model::{ErrorCode, Identity};

pub use catalog::{CatalogOperation, JobRequest};
pub use deploy::DeployModules;
pub use reconcile::{ReconcileTwins, ReconciledTwin};
pub use share::{AddTargets, DirectShare, DropShare};
pub use step::{StepAction, StepTargets, TargetStep};

use crate::context::{Context, Stop};
use crate::desired_change::DesiredChange;

/// A change to jobs or to the twins that configurations match. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum JobOperation {
    Catalog(CatalogOperation),
    Direct(DirectShare),
    AddTargets(AddTargets),
    Step(StepTargets),
    Drop(DropShare),
    Reconcile(ReconcileTwins),
    Deploy(DeployModules),
    /// Like `Reconcile`, but conditional on each twin's expected versions of desired properties.
    ReconcileIfUnchanged(ReconcileTwins, Vec<Vec<(Identity, u64)>>),
}

/// The result of a [`JobOperation`].
#[derive(Debug, Clone, PartialEq)]
pub enum JobOutcome {
    Done,
    Job(Box<Job>),
    Transfer(Box<TransferJob>),
    Share(Box<JobShare>),
    Changed {
        /// Whether each step was applied as requested.
        taken: Vec<bool>,
        /// Notifications to send to devices.
        desired: Vec<(Identity, DesiredChange)>,
    },
    /// Nothing has changed.
    Refused(ErrorCode, String),
}

impl JobOperation {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<JobOutcome, Stop> {
        Ok(match self {
            Self::Catalog(op) => op.apply(context)?,
            Self::Direct(op) => op.apply(context)?,
            Self::AddTargets(op) => op.apply(context)?,
            Self::Step(op) => op.apply(context)?,
            Self::Drop(op) => op.apply(context)?,
            Self::Reconcile(op) => op.apply(context)?,
            Self::ReconcileIfUnchanged(op, expected) => {
                op.apply_if_unchanged(&expected, context)?
            }
            Self::Deploy(op) => JobOutcome::Changed {
                taken: Vec::new(),
                desired: op.apply(context)?,
            },
        })
    }

    /// Returns the approximate encoded size. Target batches and job specifications are measured in full, so that
    /// telemetry does not share a log entry with many of them.
    pub(crate) fn size_hint(&self) -> usize {
        match self {
            Self::Catalog(CatalogOperation::Advance(_) | CatalogOperation::Control(..))
            | Self::Drop(_) => 0,
            Self::Direct(op) if op.spec.is_none() => 0,
            _ => roost_model::codec::encode(1, self).len(),
        }
    }
}
