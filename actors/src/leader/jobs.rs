//! Jobs at a leader: the catalog in partition 0, and each partition's share of a job (the targets in that partition).
//!
//! | module | does |
//! |---|---|
//! | `coordinator` | in partition 0: starts and ends jobs, and decides how many targets each partition may start |
//! | `runner` | one task for each share with work left |
//! | `rules` | decides the next step of one target |
//! | `conditions` | evaluates `succeedWhen` and `failWhen` |
//! | `reported` | describes what a failed target has reported |
//! | `conflicts` | lets the newer of two jobs win a twin path |
//! | `order` | decides which job is newer |
//! | `failures` | detects reported failures, even those that the next report overwrites |
//! | `soak` | fails targets that regress after their success |
//! | `soak_end` | checks connection fields and `lastMessageTime` when a soak ends |
//! | `halt_reason` | names the failures that have stopped a rollout |
//! | `resume` | keeps the failures during a pause from escaping the abort threshold |
//! | `selection` | finds a job's targets |
//! | `steps` | fails targets whose steps can never be committed |
//! | `call` | calls a method once |
//! | `links` | checks and renews links to files |

mod call;
mod conditions;
mod conflicts;
pub(super) mod coordinator;
mod failures;
mod halt_reason;
mod link_binding;
mod links;
mod order;
mod reported;
mod resume;
mod rules;
pub(super) mod runner;
mod selection;
mod soak;
mod soak_end;
mod steps;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::job::{Job, JobShare, RolloutState, ShareReport};
use roost_model::quota::max_ended_jobs;
use roost_model::{ErrorCode, Patch, codec};
use roost_partition::{
    CatalogOperation, JobOperation, JobOutcome, PartitionError, Reader, StepTargets, TargetStep,
};
use tokio::sync::{Notify, watch};

use self::conflicts::Conflicts;
use self::steps::{is_patch, propose_or_fail};
use super::desired::notify_desired;
use super::{Leadership, ServeAtLeader};
use crate::node::jobs::targets_ended;
use crate::wire::error::{HubError, Refused, storage_error};
use crate::wire::jobs::{
    CatalogResponse, ChangeCatalog, CheckJobQuota, JobView, ListHaltedJobs, ListJobFiles, ListJobs,
    ListTransfers, ReadJob, RemoveShare, SyncShares,
};
use crate::wire::request::Answer;

/// A page of jobs ends once it reaches this size.
const PAGE_BYTES: usize = 2 << 20;
/// How long background work waits after a transient error, and after any other.
const RESTART_BACKOFF: Duration = Duration::from_millis(500);
const REJECTION_BACKOFF: Duration = Duration::from_secs(5);

/// The in-memory job state of one term.
#[derive(Debug, Default)]
pub(super) struct JobTable {
    /// The number of targets that are ready to start, by job number.
    demand: Mutex<BTreeMap<u64, u64>>,
    catalog_changed: Notify,
    /// Signalled whenever the coordinator sends a new directive (its instructions for a share).
    directives: watch::Sender<()>,
    /// Allows one job or configuration batch in flight at a time, so that telemetry is not starved.
    batch_lock: tokio::sync::Mutex<()>,
    /// Held by a twin job from reading other jobs' records until its own steps are applied. The value is `true` if the
    /// last holder's steps may still be in flight.
    twin_writer: tokio::sync::Mutex<bool>,
    /// How many runners have started. A job writes no twin in this term before it has raised this count.
    runners_started: AtomicU64,
    /// The watchers that detect regressions among each rollout's successful targets, by job number.
    watchers: tokio::sync::Mutex<BTreeMap<u64, soak::Watcher>>,
    /// The failure checks of rollouts that evaluate reported properties, by job number.
    failure_checks: Mutex<BTreeMap<u64, Arc<failures::FailureCheck>>>,
}

impl Leadership {
    /// Proposes a batch and notifies devices of new desired properties. Returns whether each step was applied.
    pub(super) async fn propose_batch(
        &self,
        operation: JobOperation,
    ) -> Result<Vec<bool>, Refused> {
        let _guard = self.state.jobs.batch_lock.lock().await;
        let job = match &operation {
            JobOperation::AddTargets(add) => Some(add.id.clone()),
            JobOperation::Step(step) => Some(step.id.clone()),
            _ => None,
        };
        let counts = || Some(self.reader().job_share(job.as_ref()?).ok()??.counts);
        let before = counts();
        let outcome = self.propose(operation).await?;
        if let Some((before, after)) = before.zip(counts()) {
            targets_ended(&self.context.hub, before, after);
        }
        let JobOutcome::Changed { taken, desired } = outcome else {
            return Ok(Vec::new());
        };
        for (identity, change) in desired {
            notify_desired(self, identity, change);
        }
        Ok(taken)
    }

    /// Logs why `work` was interrupted, and waits before it restarts. An error that is not transient is logged as a
    /// warning.
    pub(super) async fn back_off(&self, work: &str, refused: &Refused) {
        let error = HubError::from(refused.clone());
        let hub = self.context.hub.label();
        let backoff = if error.code().is_transient() {
            tracing::debug!(%hub, %error, "{work} was interrupted");
            RESTART_BACKOFF
        } else {
            tracing::warn!(%hub, %error, "{work} has failed, and will be retried");
            REJECTION_BACKOFF
        };
        tokio::time::sleep(backoff).await;
    }

    /// Proposes steps of a job's targets. Returns whether each was applied.
    async fn propose_steps(
        &self,
        share: &JobShare,
        [tags, desired]: [Option<Patch>; 2],
        steps: Vec<TargetStep>,
    ) -> Result<Vec<bool>, Refused> {
        let propose = |steps: Vec<TargetStep>| {
            let has_patch = steps.iter().any(is_patch);
            let operation = StepTargets {
                id: share.id.clone(),
                number: share.number,
                tags: tags.as_ref().filter(|_| has_patch).cloned(),
                desired: desired.as_ref().filter(|_| has_patch).cloned(),
                limits: (&self.context.limits()).into(),
                steps,
            };
            Box::pin(self.propose_batch(JobOperation::Step(operation)))
        };
        propose_or_fail(share.kind, steps, propose).await
    }

    /// Returns `cached`, updated with the jobs that have started since it was read.
    async fn refresh_conflicts(&self, cached: &Arc<Conflicts>) -> Result<Arc<Conflicts>, Refused> {
        let cached = Arc::clone(cached);
        let revision = self.state.jobs.runners_started.load(Ordering::SeqCst);
        if cached.revision == Some(revision) {
            return Ok(cached);
        }
        self.read(move |reader| cached.refreshed(reader, revision).map(Arc::new))
            .await
    }
}

impl ServeAtLeader for ChangeCatalog {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        if matches!(self.0, CatalogOperation::Create { .. }) {
            check_history_quota(leadership).await?;
        }
        let outcome = match Box::pin(resume::keeping_failures(leadership, &self.0)).await? {
            // The request then finds the job running, and leaves its failure count alone.
            Some(resumed) => {
                let operations = [CatalogOperation::Advance(Box::new(resumed)), self.0];
                let outcomes = leadership.propose_many(operations.map(JobOperation::Catalog));
                let last = Box::pin(outcomes).await?.pop();
                last.ok_or(Refused::Unknown)??
            }
            None => leadership.propose(JobOperation::Catalog(self.0)).await?,
        };
        leadership.state.jobs.catalog_changed.notify_one();
        match outcome {
            JobOutcome::Job(job) => Ok(CatalogResponse::Job(job)),
            JobOutcome::Transfer(job) => Ok(CatalogResponse::Transfer(job)),
            JobOutcome::Refused(code, reason) => Err(Refused::rejected(code, reason)),
            _ => Ok(CatalogResponse::Done),
        }
    }
}

impl ServeAtLeader for CheckJobQuota {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        check_history_quota(leadership).await
    }
}

/// Refuses a new job if the number of ended jobs has reached the quota derived from the operator's ceiling.
async fn check_history_quota(leadership: &Leadership) -> Result<(), Refused> {
    let Some(limit) = leadership.context.identity_ceiling().map(max_ended_jobs) else {
        return Ok(());
    };
    let is_full = leadership.read(move |reader| reader.has_ended_jobs(limit));
    if is_full.await? {
        let reason = format!(
            "the hub has reached its limit of {limit} ended jobs; lower jobs.job_history_seconds, \
             or ask the operator to raise the ceiling of limits.max_identities"
        );
        return Err(Refused::rejected(ErrorCode::IotHubQuotaExceeded, reason));
    }
    Ok(())
}

impl ServeAtLeader for ReadJob {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let reader = leadership.reader();
        let job = reader.job(&self.0).map_err(storage_error)?;
        job.map_or(Ok(None), |job| with_spec(reader, job))
            .map_err(storage_error)
    }
}

impl ServeAtLeader for ListJobs {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let page = leadership.read(move |reader| {
            let mut views = Vec::new();
            let mut bytes = 0;
            for job in reader.jobs_before(self.before, self.limit as usize)? {
                let view = with_spec(reader, job)?;
                bytes += codec::encode(1, &view).len();
                views.extend(view);
                if bytes >= PAGE_BYTES {
                    break;
                }
            }
            Ok(views)
        });
        page.await
    }
}

impl ServeAtLeader for ListHaltedJobs {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let halted = leadership.read(move |reader| {
            let mut jobs = reader.active_jobs()?;
            jobs.extend(reader.jobs_ended_since(self.0)?);
            jobs.retain(|job| {
                matches!(
                    job.rollout_state(),
                    RolloutState::Paused | RolloutState::Aborted
                )
            });
            Ok(jobs)
        });
        halted.await
    }
}

impl ServeAtLeader for ListTransfers {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership.read(Reader::transfer_jobs).await
    }
}

impl ServeAtLeader for ListJobFiles {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let job_files = leadership.read(|reader| {
            let mut job_files = Vec::new();
            for job in reader.active_jobs()? {
                let files = reader
                    .job_spec(&job.id)?
                    .into_iter()
                    .flat_map(|spec| spec.files);
                job_files.extend(files.map(|file| (file.name, job.id.clone())));
            }
            Ok(job_files)
        });
        job_files.await
    }
}

impl ServeAtLeader for SyncShares {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let table = &leadership.state.jobs;
        let reader = leadership.reader();
        let read = |id, number| {
            let share = reader.job_share(id).map_err(storage_error);
            share.map(|share| share.filter(|share| share.number == number))
        };
        let mut newer = Vec::new();
        for direct in &self.0 {
            let share = read(&direct.id, direct.number)?;
            let is_newer = share.map_or(direct.spec.is_some(), |share| {
                share.directive.revision < direct.directive.revision
            });
            newer.extend(is_newer.then(|| JobOperation::Direct(direct.clone())));
        }
        if !newer.is_empty() {
            leadership.propose_many(newer).await?;
            table.directives.send_replace(());
        }
        let mut reports = Vec::new();
        for direct in &self.0 {
            let Some(share) = read(&direct.id, direct.number)? else {
                reports.push(None);
                continue;
            };
            let is_checked = Box::pin(soak::check(leadership, share)).await?;
            let demand = table
                .demand
                .lock()
                .get(&direct.number)
                .copied()
                .unwrap_or(0);
            reports.push(read(&direct.id, direct.number)?.map(|share| ShareReport {
                directive: share.directive,
                is_selected: share.cursor.is_none() && is_checked,
                counts: share.counts,
                demand: demand.min(share.counts.pending),
            }));
        }
        Ok(reports)
    }
}

impl ServeAtLeader for RemoveShare {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership
            .propose(JobOperation::Drop(self.0))
            .await
            .map(drop)
    }
}

fn with_spec(reader: &Reader, job: Job) -> Result<Option<JobView>, PartitionError> {
    Ok(reader.job_spec(&job.id)?.map(|spec| JobView { job, spec }))
}
