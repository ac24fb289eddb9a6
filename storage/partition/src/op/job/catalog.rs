//! Changes the catalog of a hub's jobs, in partition 0.

use bincode::{Decode, Encode};
use roost_model::job::{Job, JobCounts, JobId, JobSpec, TransferJob};
use roost_model::{ErrorCode, Timestamp};

use super::JobOutcome;
use crate::context::Context;
use crate::error::PartitionError;
use crate::table::PARTITION;
use crate::table::job::{self, Kind};

/// An idempotent change to the job catalog. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum CatalogOperation {
    /// Refused if another job has the id, or `max_active` jobs are still active. A start time of
    /// [`NEVER`](Timestamp::NEVER) becomes the entry's time.
    Create {
        id: JobId,
        spec: Box<JobSpec>,
        partitions: u16,
        max_active: u32,
    },
    Control(JobId, JobRequest),
    /// Stores the coordinator's decision, unless the job has changed since it was read.
    Advance(Box<Job>),
    /// Removes the ended job with this id and number, after every partition has dropped its part of the job.
    Forget(JobId, u64),
    /// Stores an import or export job if its revision follows the stored one. Revision 1 creates the job, and an ended
    /// job is never changed.
    PutTransfer {
        job: Box<TransferJob>,
        max_active: u32,
    },
    ForgetTransfer(String),
}

/// A user's request to control a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum JobRequest {
    Pause,
    /// Resumes the job. Holds its current target counts, from which later failures are counted.
    Resume(JobCounts),
    Cancel,
}

/// Maximum ended import and export jobs to keep, however recent.
const MAX_ENDED_TRANSFERS: usize = 1000;

impl CatalogOperation {
    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<JobOutcome, PartitionError> {
        match self {
            Self::Create {
                id,
                spec,
                partitions,
                max_active,
            } => create(context, id, *spec, partitions, max_active),
            Self::Control(id, request) => control(context, &id, request),
            Self::Advance(next) => {
                let stored: Option<Job> = context.job_row(&Kind::Job.of(&next.id))?;
                if stored.is_some_and(|job| {
                    (job.number, job.revision + 1) == (next.number, next.revision)
                }) {
                    context.put_job(&next);
                }
                Ok(JobOutcome::Done)
            }
            Self::Forget(id, number) => {
                let stored: Option<Job> = context.job_row(&Kind::Job.of(&id))?;
                if let Some(ended) = stored
                    .filter(|job| job.number == number)
                    .as_ref()
                    .and_then(job::ended_suffix)
                {
                    for suffix in [
                        Kind::Job.of(&id),
                        Kind::Spec.of(&id),
                        Kind::Suspended.of(&id),
                        Kind::Newest.numbered(!number),
                        ended,
                    ] {
                        context.tx.delete(PARTITION, &suffix);
                    }
                }
                Ok(JobOutcome::Done)
            }
            Self::PutTransfer { job, max_active } => put_transfer(context, job, max_active),
            Self::ForgetTransfer(id) => {
                context
                    .tx
                    .delete(PARTITION, &Kind::Transfer.suffix(id.as_bytes()));
                Ok(JobOutcome::Done)
            }
        }
    }
}

fn create(
    context: &mut Context<'_>,
    id: JobId,
    mut spec: JobSpec,
    partitions: u16,
    max_active: u32,
) -> Result<JobOutcome, PartitionError> {
    if let Some(job) = context.job_row::<Job>(&Kind::Job.of(&id))? {
        // The link key is random per request, so an equal key means a retry.
        let stored: Option<JobSpec> = context.job_row(&Kind::Spec.of(&id))?;
        return Ok(
            if stored.is_some_and(|stored| stored.link_key == spec.link_key) {
                JobOutcome::Job(Box::new(job))
            } else {
                JobOutcome::Refused(
                    ErrorCode::JobAlreadyExists,
                    format!("a job with the id {id} exists already"),
                )
            },
        );
    }
    let active = Kind::Active.all();
    if context
        .tx
        .collect(PARTITION, &active.start, &active.end)?
        .len()
        >= max_active as usize
    {
        return Ok(quota_exceeded(
            ErrorCode::ThrottlingMaxActiveJobCountExceeded,
            max_active,
        ));
    }
    if spec.start_at.is_never() {
        spec.start_at = context.at;
    }
    let number = context.row.next_etag().0;
    let partitions = spec.rollout.as_ref().map(|_| partitions);
    let job = Job::new(id, number, spec.action.kind(), context.at, partitions);
    context.put_job_row(&Kind::Spec.of(&job.id), &spec);
    context.put_job_row(&Kind::Newest.numbered(!number), &job.id);
    context.put_job(&job);
    Ok(JobOutcome::Job(Box::new(job)))
}

fn control(
    context: &mut Context<'_>,
    id: &JobId,
    request: JobRequest,
) -> Result<JobOutcome, PartitionError> {
    let Some(mut job) = context.job_row::<Job>(&Kind::Job.of(id))? else {
        return Ok(JobOutcome::Refused(
            ErrorCode::JobNotFound,
            format!("there is no job {id}"),
        ));
    };
    let changed = match request {
        JobRequest::Pause => job.pause(Job::PAUSED_ON_REQUEST),
        JobRequest::Resume(counts) => job.resume(counts),
        JobRequest::Cancel => {
            job.cancel(context.at);
            Ok(())
        }
    };
    if let Err(ended) = changed {
        return Ok(JobOutcome::Refused(ErrorCode::GenericConflict, ended.0));
    }
    if matches!(request, JobRequest::Resume(_)) {
        end_suspension(context, &mut job)?;
    }
    context.put_job(&job);
    Ok(JobOutcome::Job(Box::new(job)))
}

/// Gives a restored job the run time and soak time (the wait between waves) that it had left in its backup.
fn end_suspension(context: &mut Context<'_>, job: &mut Job) -> Result<(), PartitionError> {
    let suffix = Kind::Suspended.of(&job.id);
    let Some(since) = context.job_row::<Timestamp>(&suffix)? else {
        return Ok(());
    };
    context.tx.delete(PARTITION, &suffix);
    if let Some(mut spec) = context.job_row::<JobSpec>(&Kind::Spec.of(&job.id))? {
        let delay = context.at.since(since.max(spec.start_at));
        spec.max_duration = spec.max_duration.map(|limit| limit.saturating_add(delay));
        job.soak_until = job.soak_until.map(|until| until.saturating_add(delay));
        context.put_job_row(&Kind::Spec.of(&job.id), &spec);
    }
    Ok(())
}

/// Stores `job` if its revision is the next one, and returns the stored job.
fn put_transfer(
    context: &mut Context<'_>,
    job: Box<TransferJob>,
    max_active: u32,
) -> Result<JobOutcome, PartitionError> {
    let suffix = Kind::Transfer.suffix(job.id.as_bytes());
    match context.job_row::<TransferJob>(&suffix)? {
        Some(stored) if stored.has_ended() || stored.revision + 1 != job.revision => {
            return Ok(JobOutcome::Transfer(Box::new(stored)));
        }
        Some(_) => {}
        None if job.revision != 1 => {
            return Ok(JobOutcome::Refused(
                ErrorCode::JobNotFound,
                format!("there is no job {}", job.id),
            ));
        }
        None => {
            let all = Kind::Transfer.all();
            let all = context.tx.collect(PARTITION, &all.start, &all.end)?;
            let all: Vec<TransferJob> = all
                .iter()
                .map(|row| job::decode(row))
                .collect::<Result<_, _>>()?;
            let (ended, active): (Vec<_>, Vec<_>) =
                all.into_iter().partition(TransferJob::has_ended);
            if active.len() >= max_active as usize {
                return Ok(quota_exceeded(ErrorCode::JobQuotaExceeded, max_active));
            }
            let oldest = ended.iter().min_by_key(|item| item.ended_at);
            if let Some(oldest) = oldest.filter(|_| ended.len() >= MAX_ENDED_TRANSFERS) {
                context
                    .tx
                    .delete(PARTITION, &Kind::Transfer.suffix(oldest.id.as_bytes()));
            }
        }
    }
    context.put_job_row(&suffix, &job);
    Ok(JobOutcome::Transfer(job))
}

fn quota_exceeded(code: ErrorCode, limit: u32) -> JobOutcome {
    JobOutcome::Refused(
        code,
        format!(
            "{limit} jobs are queued or running, the limit jobs.max_active_jobs: wait for one, or cancel it"
        ),
    )
}
