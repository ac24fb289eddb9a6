//! Operations on a share: the part of a job whose targets are in one partition.

use bincode::{Decode, Encode};
use roost_model::job::{Directive, JobCounts, JobId, JobShare, JobSpec, TargetRecord};
use roost_model::{Generation, Identity};

use super::JobOutcome;
use crate::context::Context;
use crate::error::PartitionError;
use crate::table::job::Kind;
use crate::table::target_record::ApplyFailure;

/// Updates a share's directive. Returns the share, or `Done` if there is none and no `spec` from which to create it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DirectShare {
    pub id: JobId,
    pub number: u64,
    pub directive: Directive,
    pub spec: Option<Box<JobSpec>>,
}

/// Adds the identities that are not yet targets. A nonexistent identity is recorded as failed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AddTargets {
    pub id: JobId,
    pub number: u64,
    pub identities: Vec<Identity>,
    /// Where selection resumes; `None` at the end, and for targets that join a continuous job.
    pub cursor: Option<Vec<u8>>,
}

/// Removes a share with its records.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DropShare {
    pub id: JobId,
    pub number: u64,
}

impl DirectShare {
    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<JobOutcome, PartitionError> {
        let stored: Option<JobShare> = context.job_row(&Kind::Share.of(&self.id))?;
        let mut share = match (stored, self.spec) {
            (Some(share), _) if share.number == self.number => share,
            // An older share of this id is left from a job that is missing from a restored catalog.
            (older, Some(spec))
                if older
                    .as_ref()
                    .is_none_or(|older| older.number < self.number) =>
            {
                older.iter().for_each(|older| context.delete_share(older));
                context.put_job_row(&Kind::ShareSpec.of(&self.id), &spec);
                JobShare {
                    id: self.id,
                    number: self.number,
                    kind: spec.action.kind(),
                    is_continuous: spec.is_continuous(),
                    has_links: !spec.files.is_empty(),
                    directive: Directive::default(),
                    cursor: Some(Vec::new()),
                    counts: JobCounts::default(),
                }
            }
            _ => return Ok(JobOutcome::Done),
        };
        if self.directive.revision > share.directive.revision {
            share.directive = self.directive;
        }
        context.put_share(&share);
        Ok(JobOutcome::Share(Box::new(share)))
    }
}

impl AddTargets {
    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<JobOutcome, PartitionError> {
        let share = context.share(&self.id, self.number)?;
        let Some(mut share) = share.filter(|share| share.directive.mode.is_open()) else {
            return Ok(JobOutcome::Done);
        };
        for identity in &self.identities {
            if context.target_record(&self.id, identity)?.is_some() {
                continue;
            }
            let generation = context.identity(identity)?.map(|found| found.generation);
            let failure = generation.is_none().then_some(ApplyFailure::NotFound);
            let generation = generation.unwrap_or(Generation(0));
            let record = TargetRecord::pending(share.kind, generation, context.at);
            context.put_target_record(&mut share, identity, None, record, failure)?;
        }
        share.cursor = share.cursor.and(self.cursor);
        context.put_share(&share);
        Ok(JobOutcome::Done)
    }
}

impl DropShare {
    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<JobOutcome, PartitionError> {
        if let Some(share) = context.share(&self.id, self.number)? {
            context.delete_share(&share);
        }
        Ok(JobOutcome::Done)
    }
}
