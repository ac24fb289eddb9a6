//! Orders jobs by age, and keeps the history on which that order depends.

use roost_model::Timestamp;
use roost_model::job::{Job, JobId, JobSpec, TwinWrites};
use roost_partition::{PartitionError, Reader};

use crate::node::jobs::{ordering_time, retry_of};

/// The limit on jobs that outlive the history retention because another job needs their records.
const MAX_RETAINED_JOBS: usize = 256;
/// How many earlier jobs are searched for failures that could still be retried.
const MAX_RETRIABLE_JOBS: usize = 1024;

/// A job's [`ordering_time`] and number. The greater job is the newer one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Order(Timestamp, u64);

impl Order {
    /// Returns the order and spec of a job, as recorded by a partition that runs it.
    pub(super) fn of_share(
        reader: &Reader,
        id: &JobId,
    ) -> Result<Option<(Self, JobSpec)>, PartitionError> {
        Self::resolve(id, |id| {
            let found = reader.job_share(id)?.zip(reader.job_share_spec(id)?);
            Ok(found.map(|(share, spec)| (Self(spec.start_at, share.number), spec)))
        })
    }

    /// Returns the order and twin writes of a job, as recorded in the hub's job catalog.
    fn of_job(reader: &Reader, id: &JobId) -> Result<Option<(Self, TwinWrites)>, PartitionError> {
        let found = Self::resolve(id, |id| {
            let found = reader.job(id)?.zip(reader.job_spec(id)?);
            Ok(found.map(|(job, spec)| (Self(ordering_time(&job, &spec), job.number), spec)))
        })?;
        Ok(found.map(|(order, spec)| (order, TwinWrites::of(&spec.action))))
    }

    /// Reads a job's order and spec. A retry job that repeats an update takes the order of the original job.
    fn resolve(
        id: &JobId,
        read: impl Fn(&JobId) -> Result<Option<(Self, JobSpec)>, PartitionError>,
    ) -> Result<Option<(Self, JobSpec)>, PartitionError> {
        let Some((mut order, spec)) = read(id)? else {
            return Ok(None);
        };
        let mut next = retry_of(&spec).cloned();
        while let Some(id) = next.take() {
            // A higher number means that the id has been reused.
            if let Some((earlier, original)) = read(&id)?
                && earlier.1 < order.1
                && TwinWrites::of(&original.action) == TwinWrites::of(&spec.action)
            {
                order = earlier;
                next = retry_of(&original).cloned();
            }
        }
        Ok(Some((order, spec)))
    }
}

/// Returns jobs that ended before `time`, except those that keep an older job, or a retry of it, from overwriting twins.
pub(super) fn expired_jobs(reader: &Reader, time: Timestamp) -> Result<Vec<Job>, PartitionError> {
    let ended = reader.jobs_ended_before(time, MAX_RETAINED_JOBS + 1)?;
    let Some(newest) = ended.iter().map(|job| job.number).max() else {
        return Ok(ended);
    };
    let mut retriable = reader.jobs_before(newest, MAX_RETRIABLE_JOBS)?;
    retriable
        .retain(|job| job.counts.failed > 0 && ended.iter().all(|old| old.number != job.number));
    let mut writers = Vec::new();
    for job in reader.active_jobs()?.iter().chain(&retriable) {
        writers.extend(Order::of_job(reader, &job.id)?);
    }
    let mut expired = Vec::new();
    let mut retained = Vec::new();
    for job in ended {
        // A job of equal order is the original of a retry.
        let is_needed = Order::of_job(reader, &job.id)?.is_some_and(|(order, writes)| {
            writers.iter().any(|(other, other_writes)| {
                *other == order || (*other < order && writes.conflicts_with(other_writes))
            })
        });
        if is_needed {
            retained.push(job);
        } else {
            expired.push(job);
        }
    }
    let excess = retained.len().saturating_sub(MAX_RETAINED_JOBS);
    expired.extend(retained.into_iter().take(excess));
    Ok(expired)
}
