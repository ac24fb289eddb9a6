//! Creating, reading and controlling jobs, for back ends. Job records are read with a query `FROM devices.jobs`.

pub(crate) mod container;
pub(crate) mod download;
mod draft;
pub(crate) mod links;
pub(crate) mod transfers;

use std::time::Duration;

use easy_ext::ext;
use futures::future::try_join_all;
use roost_actors::node::jobs::{CATALOG, share_spec};
use roost_actors::wire::error::Refused;
use roost_actors::wire::jobs::{
    CatalogResponse, ChangeCatalog, CheckJobQuota, ListHaltedJobs, ListJobs, PreviewTargets,
    PreviewWindow, ReadJob, SyncShares,
};
use roost_actors::{HubClient, HubError, JobView, Preview, REQUEST_TIMEOUT};
use roost_model::document::JobSettings;
use roost_model::job::{Job, JobId, JobSpec, JobTargets, ShareReport, Window};
use roost_model::query::Source;
use roost_model::{ErrorCode, PartitionId, Patch, Timestamp};
use roost_partition::{CatalogOperation, DirectShare, JobRequest};
use tokio::time::Instant;

use self::draft::{build_spec, sample_patches};

pub use self::container::ContainerFile;
pub use self::draft::JobDraft;

const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// Jobs and rollouts.
#[ext(JobsExt)]
pub impl HubClient {
    /// Stores a job. It begins at its start time.
    ///
    /// # Errors
    /// 400004 for an invalid draft, 409104 for a duplicate id, 429004 for too many active jobs.
    async fn create_job(&self, id: JobId, draft: JobDraft) -> Result<JobView, HubError> {
        let start_at = draft.start_at.unwrap_or(Timestamp::NEVER);
        // The leader fills in a missing start time: this node's clock may be ahead, which would delay the job.
        let mut spec = JobSpec {
            start_at,
            ..build_spec(self, draft).await?
        };
        let create = CatalogOperation::Create {
            id,
            spec: Box::new(spec.clone()),
            partitions: self.partition_count(),
            max_active: self.context.stored::<JobSettings>().max_active_jobs,
        };
        let job = change_job(self, create).await?;
        if start_at.is_never() {
            spec.start_at = job.created_at;
        }
        Ok(JobView { job, spec })
    }

    /// Performs a dry run of a job, and returns the counts and the spec that the job would have.
    ///
    /// # Errors
    /// 400004 if the draft is invalid, 403002 if the quota of ended jobs is full.
    async fn preview_job(&self, draft: JobDraft) -> Result<(Preview, JobSpec), HubError> {
        let spec = build_spec(self, draft).await?;
        self.ask(CATALOG, CheckJobQuota).await?;
        let patches = sample_patches(self, &spec)?;
        let rollout = spec.rollout.as_ref();
        let window = rollout.and_then(|rollout| rollout.window.as_ref());
        let mut preview =
            preview_targets(self, &spec.targets, spec.source, patches, window).await?;
        preview.waves = rollout
            .map(|rollout| rollout.wave_sizes(preview.devices))
            .unwrap_or_default();
        Ok((preview, spec))
    }

    /// Returns a job with its current counts.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn job(&self, id: &JobId) -> Result<Option<JobView>, HubError> {
        let mut view = self.ask(CATALOG, ReadJob(id.clone())).await?;
        sync_jobs(self, view.iter_mut().map(|view| &mut view.job).collect()).await?;
        Ok(view)
    }

    /// Returns up to `limit` jobs [numbered](Job::number) below `before`, newest first. Only an empty page marks the
    /// end.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn list_jobs(&self, before: Option<u64>, limit: u32) -> Result<Vec<JobView>, HubError> {
        let before = before.unwrap_or(u64::MAX);
        let mut views = self.ask(CATALOG, ListJobs { before, limit }).await?;
        sync_jobs(self, views.iter_mut().map(|view| &mut view.job).collect()).await?;
        Ok(views)
    }

    /// Returns the jobs that are paused, or were aborted since `aborted_since`. Their counts may be stale.
    ///
    /// # Errors
    /// 503001 when the partition that stores the job catalog has no leader.
    async fn halted_jobs(&self, aborted_since: Timestamp) -> Result<Vec<Job>, HubError> {
        self.ask(CATALOG, ListHaltedJobs(aborted_since)).await
    }

    /// Pauses a job. It starts on no more devices after this returns; work in progress continues.
    ///
    /// # Errors
    /// 404002 for an unknown job, 409000 for one that has ended, 503001 if a partition has not recorded the change.
    async fn pause_job(&self, id: &JobId) -> Result<JobView, HubError> {
        control_job(self, id, |_| JobRequest::Pause).await
    }

    /// Resumes a paused job. A rollout resets its failure count.
    ///
    /// # Errors
    /// As [`JobsExt::pause_job`].
    async fn resume_job(&self, id: &JobId) -> Result<JobView, HubError> {
        control_job(self, id, |job| JobRequest::Resume(job.counts)).await
    }

    /// Cancels a job. It starts on no more devices after this returns. Has no effect on a job that has ended.
    ///
    /// # Errors
    /// 404002 for an unknown job, 503001 if a partition has not recorded the cancellation.
    async fn cancel_job(&self, id: &JobId) -> Result<JobView, HubError> {
        control_job(self, id, |_| JobRequest::Cancel).await
    }
}

async fn control_job(
    hub: &HubClient,
    id: &JobId,
    request: fn(&Job) -> JobRequest,
) -> Result<JobView, HubError> {
    let found = hub.ask(CATALOG, ReadJob(id.clone())).await?;
    let mut view = found
        .ok_or_else(|| HubError::new(ErrorCode::JobNotFound, format!("there is no job {id}")))?;
    // A pause or a cancellation is logged even while a partition has no leader.
    if let JobRequest::Resume(_) = request(&view.job) {
        sync_jobs(hub, vec![&mut view.job]).await?;
    }
    view.job = change_job(
        hub,
        CatalogOperation::Control(id.clone(), request(&view.job)),
    )
    .await?;
    // Include the spec, so that an older directive still in flight cannot start the job in a partition.
    let job = &view.job;
    let count = hub.partition_count();
    let requests = hub.partitions().filter_map(|partition| {
        let spec = Box::new(share_spec(job, &view.spec, partition, count));
        let share = DirectShare {
            spec: Some(spec),
            ..direct_share(job, partition)?
        };
        Some(hub.ask(partition, SyncShares(vec![share])))
    });
    let reports = try_join_all(Vec::from_iter(requests)).await?;
    if !reports.is_empty() {
        view.job.counts = reports
            .iter()
            .flatten()
            .flatten()
            .map(|report| report.counts)
            .sum();
    }
    Ok(view)
}

/// Sets the counts of each running job to the sum over all partitions.
async fn sync_jobs(hub: &HubClient, mut jobs: Vec<&mut Job>) -> Result<(), HubError> {
    jobs.retain(|job| job.directive(CATALOG).is_some());
    if jobs.is_empty() {
        return Ok(());
    }
    let requests = hub.partitions().map(|partition| {
        hub.ask(
            partition,
            SyncShares(
                jobs.iter()
                    .filter_map(|job| direct_share(job, partition))
                    .collect(),
            ),
        )
    });
    let reports: Vec<Vec<Option<ShareReport>>> = try_join_all(Vec::from_iter(requests)).await?;
    for (index, job) in jobs.into_iter().enumerate() {
        job.counts = reports
            .iter()
            .filter_map(|all| Some((*all.get(index)?)?.counts))
            .sum();
    }
    Ok(())
}

/// Counts the targets, and those that would refuse the patches or the window.
pub(crate) async fn preview_targets(
    hub: &HubClient,
    targets: &JobTargets,
    source: Source,
    [tags, desired]: [Option<Patch>; 2],
    window: Option<&Window>,
) -> Result<Preview, HubError> {
    let preview_partition = |partition| {
        let mut request = PreviewTargets {
            targets: targets.in_partition(partition, hub.partition_count()),
            source,
            tags: tags.clone(),
            desired: desired.clone(),
            after: Vec::new(),
        };
        async move {
            let mut sum = Preview::default();
            loop {
                let (page, cursor) = match window {
                    Some(window) => {
                        let request = PreviewWindow(request.clone(), window.clone());
                        hub.ask(partition, request).await?
                    }
                    None => hub.ask(partition, request.clone()).await?,
                };
                sum.add(page);
                let Some(cursor) = cursor else {
                    return Ok::<_, HubError>(sum);
                };
                request.after = cursor;
            }
        }
    };
    let mut sum = Preview::default();
    try_join_all(Vec::from_iter(hub.partitions().map(preview_partition)))
        .await?
        .into_iter()
        .for_each(|partial| sum.add(partial));
    Ok(sum)
}

async fn change_job(hub: &HubClient, operation: CatalogOperation) -> Result<Job, HubError> {
    match change_catalog(hub, operation).await? {
        CatalogResponse::Job(job) => Ok(*job),
        _ => Err(Refused::Unknown.into()),
    }
}

/// Proposes a catalog operation, retrying transient errors until the deadline.
async fn change_catalog(
    hub: &HubClient,
    operation: CatalogOperation,
) -> Result<CatalogResponse, HubError> {
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    loop {
        match hub.ask(CATALOG, ChangeCatalog(operation.clone())).await {
            Err(error) if error.is_transient() && Instant::now() < deadline => {
                tokio::time::sleep(RETRY_BACKOFF).await
            }
            response => return response,
        }
    }
}

fn direct_share(job: &Job, partition: PartitionId) -> Option<DirectShare> {
    Some(DirectShare {
        id: job.id.clone(),
        number: job.number,
        directive: job.directive(partition)?,
        spec: None,
    })
}
