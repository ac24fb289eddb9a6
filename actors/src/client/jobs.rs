//! Creating, reading and controlling jobs, for back ends. Job records are read with a query `FROM devices.jobs`.

mod container;
mod download;
mod draft;
mod links;
mod transfers;

use std::time::Duration;

use futures::future::try_join_all;
use roost_model::document::JobSettings;
use roost_model::job::{Job, JobId, JobSpec, JobTargets, ShareReport, Window};
use roost_model::query::Source;
use roost_model::{ErrorCode, Level, PartitionId, Patch, Timestamp};
use roost_partition::{CatalogCommand, DirectShare, JobRequest};
use tokio::time::Instant;

pub use self::container::ContainerFile;
pub use self::draft::JobDraft;
use super::{HubClient, REQUEST_TIMEOUT};
use crate::node::jobs::{CATALOG, share_spec};
use crate::wire::error::{HubError, Refused};
use crate::wire::jobs::{
    CatalogResponse, ChangeCatalog, CheckJobQuota, JobView, ListHaltedJobs, ListJobs, Preview,
    PreviewTargets, PreviewWindow, ReadJob, SyncShares,
};

const RETRY_BACKOFF: Duration = Duration::from_millis(50);

impl HubClient {
    /// Stores a job. It begins at its start time.
    ///
    /// # Errors
    /// 400004 for an invalid draft, 409104 for a duplicate id, 429004 for too many active jobs, 409000 before the
    /// cluster's upgrade is finished.
    pub async fn create_job(&self, id: JobId, draft: JobDraft) -> Result<JobView, HubError> {
        self.require_level(Level::DOCUMENTS, "jobs and configurations")?;
        let start_at = draft.start_at.unwrap_or(Timestamp::NEVER);
        // The leader fills in a missing start time: this node's clock may be ahead, which would delay the job.
        let mut spec = JobSpec {
            start_at,
            ..self.build_spec(draft).await?
        };
        let create = CatalogCommand::Create {
            id,
            spec: Box::new(spec.clone()),
            partitions: self.partition_count(),
            max_active: self.context.stored::<JobSettings>().max_active_jobs,
        };
        let job = self.change_job(create).await?;
        if start_at.is_never() {
            spec.start_at = job.created_at;
        }
        Ok(JobView { job, spec })
    }

    /// Performs a dry run of a job and returns the counts.
    ///
    /// # Errors
    /// 400004 if the draft is invalid, 403002 if the quota of ended jobs is full.
    pub async fn preview_job(&self, draft: JobDraft) -> Result<Preview, HubError> {
        self.preview_job_with_spec(draft)
            .await
            .map(|(preview, _)| preview)
    }

    /// Like [`HubClient::preview_job`], and also returns the spec that the job would have.
    ///
    /// # Errors
    /// 400004 if the draft is invalid, 403002 if the quota of ended jobs is full.
    pub async fn preview_job_with_spec(
        &self,
        draft: JobDraft,
    ) -> Result<(Preview, JobSpec), HubError> {
        self.require_level(Level::DOCUMENTS, "jobs and configurations")?;
        let spec = self.build_spec(draft).await?;
        if self.context.has_rollout_rules() {
            self.ask(CATALOG, CheckJobQuota).await?;
        }
        let patches = self.sample_patches(&spec)?;
        let rollout = spec.rollout.as_ref();
        let window = rollout
            .and_then(|rollout| rollout.window.as_ref())
            .filter(|_| self.context.has_rollout_rules());
        let mut preview = self
            .preview_in_window(&spec.targets, spec.source, patches, window)
            .await?;
        preview.waves = rollout
            .map(|rollout| rollout.wave_sizes(preview.devices))
            .unwrap_or_default();
        Ok((preview, spec))
    }

    /// Returns a job with its current counts.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    pub async fn job(&self, id: &JobId) -> Result<Option<JobView>, HubError> {
        if !self.context.has_documents() {
            return Ok(None);
        }
        let mut view = self.ask(CATALOG, ReadJob(id.clone())).await?;
        self.sync_jobs(view.iter_mut().map(|view| &mut view.job).collect())
            .await?;
        Ok(view)
    }

    /// Returns up to `limit` jobs [numbered](Job::number) below `before`, newest first. Only an empty page marks the
    /// end.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    pub async fn list_jobs(
        &self,
        before: Option<u64>,
        limit: u32,
    ) -> Result<Vec<JobView>, HubError> {
        if !self.context.has_documents() {
            return Ok(Vec::new());
        }
        let before = before.unwrap_or(u64::MAX);
        let mut views = self.ask(CATALOG, ListJobs { before, limit }).await?;
        self.sync_jobs(views.iter_mut().map(|view| &mut view.job).collect())
            .await?;
        Ok(views)
    }

    /// Returns the jobs that are paused, or were aborted since `aborted_since`. Their counts may be stale.
    ///
    /// # Errors
    /// 503001 when the partition that stores the job catalog has no leader, 409000 when its leader runs an older
    /// release.
    pub async fn halted_jobs(&self, aborted_since: Timestamp) -> Result<Vec<Job>, HubError> {
        if !self.context.has_documents() {
            return Ok(Vec::new());
        }
        self.ask(CATALOG, ListHaltedJobs(aborted_since)).await
    }

    /// Pauses a job. It starts on no more devices after this returns; work in progress continues.
    ///
    /// # Errors
    /// 404002 for an unknown job, 409000 for one that has ended, 503001 if a partition has not recorded the change.
    pub async fn pause_job(&self, id: &JobId) -> Result<JobView, HubError> {
        self.control_job(id, |_| JobRequest::Pause).await
    }

    /// Resumes a paused job. A rollout resets its failure count.
    ///
    /// # Errors
    /// As [`HubClient::pause_job`].
    pub async fn resume_job(&self, id: &JobId) -> Result<JobView, HubError> {
        self.control_job(id, |job| JobRequest::Resume(job.counts))
            .await
    }

    /// Cancels a job. It starts on no more devices after this returns. Has no effect on a job that has ended.
    ///
    /// # Errors
    /// 404002 for an unknown job, 503001 if a partition has not recorded the cancellation.
    pub async fn cancel_job(&self, id: &JobId) -> Result<JobView, HubError> {
        self.control_job(id, |_| JobRequest::Cancel).await
    }

    async fn control_job(
        &self,
        id: &JobId,
        request: fn(&Job) -> JobRequest,
    ) -> Result<JobView, HubError> {
        let found = if self.context.has_documents() {
            self.ask(CATALOG, ReadJob(id.clone())).await?
        } else {
            None
        };
        let mut view = found.ok_or_else(|| {
            HubError::new(ErrorCode::JobNotFound, format!("there is no job {id}"))
        })?;
        // A pause or a cancellation is logged even while a partition has no leader.
        if let JobRequest::Resume(_) = request(&view.job) {
            self.sync_jobs(vec![&mut view.job]).await?;
        }
        view.job = self
            .change_job(CatalogCommand::Control(id.clone(), request(&view.job)))
            .await?;
        // Include the spec, so that an older directive still in flight cannot start the job in a partition.
        let job = &view.job;
        let count = self.partition_count();
        let requests = self.all_partitions().filter_map(|partition| {
            let spec = Box::new(share_spec(job, &view.spec, partition, count));
            let share_command = DirectShare {
                spec: Some(spec),
                ..share_command(job, partition)?
            };
            Some(self.ask(partition, SyncShares(vec![share_command])))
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
    async fn sync_jobs(&self, mut jobs: Vec<&mut Job>) -> Result<(), HubError> {
        jobs.retain(|job| job.directive(CATALOG).is_some());
        if jobs.is_empty() {
            return Ok(());
        }
        let requests = self.all_partitions().map(|partition| {
            self.ask(
                partition,
                SyncShares(
                    jobs.iter()
                        .filter_map(|job| share_command(job, partition))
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

    pub(super) async fn preview(
        &self,
        targets: &JobTargets,
        source: Source,
        patches: [Option<Patch>; 2],
    ) -> Result<Preview, HubError> {
        self.preview_in_window(targets, source, patches, None).await
    }

    async fn preview_in_window(
        &self,
        targets: &JobTargets,
        source: Source,
        [tags, desired]: [Option<Patch>; 2],
        window: Option<&Window>,
    ) -> Result<Preview, HubError> {
        let preview_partition = |partition| {
            let mut request = PreviewTargets {
                targets: targets.in_partition(partition, self.partition_count()),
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
                            self.ask(partition, request).await?
                        }
                        None => self.ask(partition, request.clone()).await?,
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
        try_join_all(Vec::from_iter(self.all_partitions().map(preview_partition)))
            .await?
            .into_iter()
            .for_each(|partial| sum.add(partial));
        Ok(sum)
    }

    async fn change_job(&self, command: CatalogCommand) -> Result<Job, HubError> {
        match self.change_catalog(command).await? {
            CatalogResponse::Job(job) => Ok(*job),
            _ => Err(Refused::Unknown.into()),
        }
    }

    /// Proposes a catalog command, retrying transient errors until the deadline.
    async fn change_catalog(&self, command: CatalogCommand) -> Result<CatalogResponse, HubError> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        loop {
            match self.ask(CATALOG, ChangeCatalog(command.clone())).await {
                Err(error) if error.is_transient() && Instant::now() < deadline => {
                    tokio::time::sleep(RETRY_BACKOFF).await
                }
                response => return response,
            }
        }
    }
}

fn share_command(job: &Job, partition: PartitionId) -> Option<DirectShare> {
    Some(DirectShare {
        id: job.id.clone(),
        number: job.number,
        directive: job.directive(partition)?,
        spec: None,
    })
}
