//! Names the latest failures in the reason of a rollout that its abort threshold has stopped.

use std::cell::Cell;
use std::time::Duration;

use futures::future::join_all;
use roost_model::job::{Job, JobId, TargetRecord, TargetState};
use roost_model::{PartitionId, Timestamp};
use roost_partition::{PartitionError, Reader};

use crate::ask;
use crate::leader::{Leadership, ServeAtLeader};
use crate::wire::jobs::{ListLatestFailures, TargetFailure};
use crate::wire::request::Answer;

const MAX_NAMED: usize = 3;
/// A partition searches at most this many pages of records.
const MAX_PAGES: usize = 32;
const PAGE_RECORDS: usize = 8192;
/// The rollout stops only after the search, so this is short.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Appends the latest failures to the job's reason. Leaves out the partitions that do not answer.
pub(super) async fn name_failures(leadership: &Leadership, job: &mut Job) {
    let context = &leadership.context;
    let requests = (0..context.partition_count()).map(|partition| {
        let request = ListLatestFailures(job.id.clone());
        ask::leader(context, PartitionId(partition), request, TIMEOUT)
    });
    let mut failures = Vec::from_iter(join_all(requests).await.into_iter().flatten().flatten());
    keep_latest(&mut failures);
    if let Some(reason) = &mut job.reason {
        for TargetFailure {
            identity,
            description,
            ..
        } in failures
        {
            *reason += &format!(". {identity}: {description:.400}");
        }
    }
}

impl ServeAtLeader for ListLatestFailures {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let failures = leadership.read(move |reader| latest_failures(reader, &self.0));
        failures.await
    }
}

fn latest_failures(reader: &Reader, id: &JobId) -> Result<Vec<TargetFailure>, PartitionError> {
    let mut failures: Vec<TargetFailure> = Vec::new();
    let mut remaining = reader.job_share(id)?.map_or(0, |share| share.counts.failed);
    let mut cursor = Some(Vec::new());
    for _ in 0..MAX_PAGES {
        let Some(after) = cursor.take().filter(|_| remaining > 0) else {
            break;
        };
        let oldest = failures.get(MAX_NAMED - 1);
        let oldest = oldest.map_or(Timestamp::NEVER, |failure| failure.at);
        let failed = Cell::new(0);
        // A target that has failed without an attempt does not count for the threshold.
        let is_candidate = |record: &TargetRecord| {
            let has_failed = record.state == TargetState::Failed;
            failed.set(failed.get() + u64::from(has_failed));
            has_failed && record.attempts > 0 && record.updated_at > oldest
        };
        let (identities, next) = reader.filter_targets(id, &after, PAGE_RECORDS, is_candidate)?;
        cursor = next;
        remaining = remaining.saturating_sub(failed.get());
        for identity in identities {
            if let Some(record) = reader.target_record(id, &identity)?
                && let Some(error) = record.error
            {
                failures.push(TargetFailure {
                    identity,
                    at: record.updated_at,
                    description: error.description,
                });
            }
        }
        keep_latest(&mut failures);
    }
    Ok(failures)
}

fn keep_latest(failures: &mut Vec<TargetFailure>) {
    failures.sort_by_key(|failure| std::cmp::Reverse(failure.at));
    failures.truncate(MAX_NAMED);
}
