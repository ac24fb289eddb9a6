//! The job coordinator: sends each partition directives, which say how far a job may proceed there, and advances each
//! job based on their reports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use roost_model::document::JobSettings;
use roost_model::job::{Job, JobSpec, ShareReport, SoakEndCheck};
use roost_model::{PartitionId, Timestamp};
use roost_partition::{CatalogOperation, DirectShare, DropShare, JobOperation, Reader};
use tokio::time::Instant;

use super::halt_reason::name_failures;
use super::order::expired_jobs;
use crate::ask;
use crate::leader::Leadership;
use crate::node::jobs::{CATALOG, retry_of, rollout_halted, set_active, share_spec};
use crate::wire::error::{Refused, storage_error};
use crate::wire::jobs::{CheckSoakEnd, RemoveShare, SyncShares};

/// The interval between rounds while a job is active.
const ROUND_INTERVAL: Duration = Duration::from_millis(200);
const HISTORY_INTERVAL: Duration = Duration::from_secs(5);
const SYNC_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_PRUNED_PER_ROUND: usize = 64;

/// The coordinator's state. Its gauges are zeroed on drop, because the next coordinator reports the same jobs.
struct Coordinator {
    leadership: Leadership,
    /// The specs of the active jobs, by job number.
    specs: BTreeMap<u64, JobSpec>,
    /// The restored jobs that have not been resumed. Their entries in `specs` have no time limit.
    suspended: BTreeSet<u64>,
    /// The rollouts whose conditions are checked when a soak ends.
    checked_at_soak_end: BTreeSet<u64>,
    /// The hub label of the gauges that are currently non-zero.
    published: Option<String>,
}

/// Leader task: coordinates the hub's jobs. Runs only in partition 0.
pub(crate) async fn coordinate_jobs(leadership: Leadership) {
    if leadership.partition() != CATALOG {
        return;
    }
    let mut coordinator = Coordinator {
        leadership: leadership.clone(),
        specs: BTreeMap::new(),
        suspended: BTreeSet::new(),
        checked_at_soak_end: BTreeSet::new(),
        published: None,
    };
    let mut history_due = Instant::now() + HISTORY_INTERVAL;
    loop {
        let mut round = coordinator.round().await;
        if history_due <= Instant::now() {
            round = round.and(coordinator.prune_history().await);
            history_due = Instant::now() + HISTORY_INTERVAL;
        }
        if let Err(refused) = &round {
            tracing::debug!(?refused, "jobs were not coordinated in this round");
        }
        let is_idle = round.is_ok() && coordinator.specs.is_empty();
        let interval = if is_idle {
            HISTORY_INTERVAL
        } else {
            ROUND_INTERVAL
        };
        let _ =
            tokio::time::timeout(interval, leadership.state.jobs.catalog_changed.notified()).await;
    }
}

impl Coordinator {
    /// Advances all active jobs. Leadership need not be confirmed first: stale directives are ignored and stale updates
    /// are rejected.
    async fn round(&mut self) -> Result<(), Refused> {
        let leadership = self.leadership.clone();
        let jobs = leadership.read(Reader::active_jobs).await?;
        self.publish(&jobs);
        self.specs
            .retain(|number, _| jobs.iter().any(|job| job.number == *number));
        self.checked_at_soak_end
            .retain(|number| self.specs.contains_key(number));
        for job in &jobs {
            self.load_spec(job).await?;
        }
        let with_specs = Vec::from_iter(
            jobs.iter()
                .filter_map(|job| Some((job, self.specs.get(&job.number)?))),
        );
        let (started, queued): (Vec<_>, Vec<_>) = with_specs
            .into_iter()
            .partition(|(job, _)| job.directive(CATALOG).is_some());
        let partitions = (0..leadership.context.partition_count()).map(PartitionId);
        let requested_at = leadership.now();
        // The checks come first, so that the reports count the failures that they find.
        let checks = started
            .iter()
            .map(|(job, spec)| self.check_soak_end(job, spec, requested_at));
        let checks = join_all(Vec::from_iter(checks)).await;
        let synced = join_all(partitions.map(|partition| self.sync(partition, &started))).await;
        let synced: Result<Vec<_>, Refused> = synced.into_iter().collect();

        let now = leadership.now();
        let mut changed = Vec::from_iter(
            queued
                .iter()
                .filter_map(|(job, spec)| Some((*job, job.advance(spec, &[], now)?))),
        );
        for (index, (job, spec)) in started.iter().enumerate() {
            let all = synced.as_ref().ok().filter(|all| !all.is_empty());
            let reports: Option<Vec<_>> =
                all.and_then(|all| all.iter().map(|reports| *reports.get(index)?).collect());
            // A soak is the observation period after a wave. Only reports requested after its end cover all of it.
            let now = if job.soak_until.is_some() {
                requested_at
            } else {
                now
            };
            let next = reports
                .and_then(|reports| job.advance_after_check(spec, &reports, checks[index], now));
            changed.extend(next.map(|next| (*job, next)));
        }
        for (before, next) in &mut changed {
            // A manual rollout pauses after it has moved to the next wave.
            if before.reason.is_none() && next.reason.is_some() && before.wave == next.wave {
                Box::pin(name_failures(&leadership, next)).await;
            }
        }
        if !changed.is_empty() {
            let operations = changed.iter().map(|(_, next)| {
                JobOperation::Catalog(CatalogOperation::Advance(Box::new(next.clone())))
            });
            leadership.propose_many(Vec::from_iter(operations)).await?;
        }
        for (before, after) in &changed {
            self.log(before, after);
            if before.phase != after.phase || before.is_paused != after.is_paused {
                leadership.state.jobs.catalog_changed.notify_one();
            }
        }
        synced.map(drop)
    }

    /// Makes the partitions check the targets whose soaks have ended, if the job needs that.
    async fn check_soak_end(&self, job: &Job, spec: &JobSpec, now: Timestamp) -> SoakEndCheck {
        let is_needed = self.checked_at_soak_end.contains(&job.number);
        let Some(rollout) = spec.rollout.as_ref().filter(|_| is_needed) else {
            return SoakEndCheck::NotNeeded;
        };
        // Devices may not reach a restored hub yet, so its jobs are checked once they are resumed.
        if self.suspended.contains(&job.number) || !job.is_soak_end_check_due(rollout, now) {
            return SoakEndCheck::Pending;
        }
        let context = &self.leadership.context;
        let request = CheckSoakEnd {
            id: job.id.clone(),
            number: job.number,
            wave: job.wave + 1,
            revision: job.revision,
        };
        let answers = (0..context.partition_count())
            .map(|number| ask::leader(context, PartitionId(number), request.clone(), SYNC_TIMEOUT));
        let answers = join_all(answers).await;
        if answers.iter().all(|answer| matches!(answer, Ok(true))) {
            SoakEndCheck::Complete
        } else {
            SoakEndCheck::Pending
        }
    }

    /// Caches a job's spec, and reloads it when the end of a suspension has extended its time limit.
    async fn load_spec(&mut self, job: &Job) -> Result<(), Refused> {
        let is_suspended = self
            .leadership
            .reader()
            .is_job_suspended(&job.id)
            .map_err(storage_error)?;
        if self.specs.contains_key(&job.number)
            && self.suspended.contains(&job.number) == is_suspended
        {
            return Ok(());
        }
        let id = job.id.clone();
        let spec = self
            .leadership
            .read(move |reader| reader.job_spec(&id))
            .await?;
        let Some(mut spec) = spec else {
            return Ok(());
        };
        if is_suspended {
            spec.max_duration = None;
            self.suspended.insert(job.number);
        } else {
            self.suspended.remove(&job.number);
        }
        let rollout = spec.rollout.as_ref();
        if rollout.is_some_and(|rollout| rollout.needs_soak_end_check(spec.source)) {
            self.checked_at_soak_end.insert(job.number);
        }
        self.specs.insert(job.number, spec);
        Ok(())
    }

    /// Sends directives to a partition and returns its report on each job. Sends a spec only if the partition lacks it.
    async fn sync(
        &self,
        partition: PartitionId,
        jobs: &[(&Job, &JobSpec)],
    ) -> Result<Vec<Option<ShareReport>>, Refused> {
        if jobs.is_empty() {
            return Ok(Vec::new());
        }
        let context = &self.leadership.context;
        let build_directive = |job: &Job, spec: Option<JobSpec>| DirectShare {
            id: job.id.clone(),
            number: job.number,
            directive: job.directive(partition).unwrap_or_default(),
            spec: spec.map(Box::new),
        };
        let request = SyncShares(
            jobs.iter()
                .map(|(job, _)| build_directive(job, None))
                .collect(),
        );
        let mut reports = ask::leader(context, partition, request, SYNC_TIMEOUT).await?;
        for index in 0..reports.len().min(jobs.len()) {
            if reports[index].is_none() {
                let (job, spec) = jobs[index];
                let spec = share_spec(job, spec, partition, context.partition_count());
                let request = SyncShares(vec![build_directive(job, Some(spec))]);
                reports[index] = ask::leader(context, partition, request, SYNC_TIMEOUT)
                    .await?
                    .pop()
                    .flatten();
            }
        }
        Ok(reports)
    }

    /// Removes jobs past the history retention, except those whose failed targets an active job retries.
    async fn prune_history(&self) -> Result<(), Refused> {
        let leadership = &self.leadership;
        let context = &self.leadership.context;
        if !leadership.may_drop_by_age() {
            return Ok(());
        }
        let retention =
            Duration::from_secs(context.stored::<JobSettings>().job_history_seconds.into());
        let before = leadership.now().saturating_sub(retention);
        let old = leadership
            .read(move |reader| Ok((expired_jobs(reader, before)?, reader.transfer_jobs()?)));
        let (jobs, transfers) = old.await?;
        for Job { id, number, .. } in jobs.into_iter().take(MAX_PRUNED_PER_ROUND) {
            if self.specs.values().any(|spec| retry_of(spec) == Some(&id)) {
                continue;
            }
            let request = RemoveShare(DropShare {
                id: id.clone(),
                number,
            });
            let partitions = (0..context.partition_count()).map(PartitionId);
            try_join_all(
                partitions.map(|partition| {
                    ask::leader(context, partition, request.clone(), SYNC_TIMEOUT)
                }),
            )
            .await?;
            leadership
                .propose(JobOperation::Catalog(CatalogOperation::Forget(id, number)))
                .await?;
        }
        for transfer in transfers {
            if transfer.ended_at.is_some_and(|ended| ended < before) {
                leadership
                    .propose(JobOperation::Catalog(CatalogOperation::ForgetTransfer(
                        transfer.id,
                    )))
                    .await?;
            }
        }
        Ok(())
    }

    fn log(&self, before: &Job, after: &Job) {
        let hub = self.leadership.context.hub.label();
        let job = &after.id;
        let counts = after.counts;
        match &after.reason {
            Some(reason) if before.reason.is_none() => {
                rollout_halted(&hub);
                tracing::warn!(%hub, %job, reason, "a rollout has stopped")
            }
            _ if after.has_ended() => {
                tracing::info!(%hub, %job, status = after.status(), counts.succeeded, counts.failed, counts.canceled, "a job has ended");
            }
            _ if before.wave != after.wave => {
                tracing::info!(%hub, %job, wave = after.wave + 1, "a rollout begins its next wave")
            }
            _ => {}
        }
    }

    fn publish(&mut self, jobs: &[Job]) {
        let label = (!jobs.is_empty()).then(|| self.leadership.context.hub.label());
        if let Some(previous) = self
            .published
            .take()
            .filter(|previous| Some(previous) != label.as_ref())
        {
            set_active(previous, 0, 0);
        }
        if let Some(label) = &label {
            set_active(
                label.clone(),
                jobs.len(),
                jobs.iter().filter(|job| job.is_paused).count(),
            );
        }
        self.published = label;
    }
}

impl Drop for Coordinator {
    fn drop(&mut self) {
        self.publish(&[]);
    }
}
