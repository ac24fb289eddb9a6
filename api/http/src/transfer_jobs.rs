//! Runs import and export jobs at the node that coordinates their hub, one at a time and the oldest first.
//!
//! A job's stored revision acts as a fencing token: the task that runs the job can save a checkpoint only if the
//! revision has not changed since the task read it.

mod configurations;
mod import;

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use roost_actors::Hubs;
use roost_actors::client::{HubClient, HubError};
use roost_edge::Edge;
use roost_model::job::{TransferJob, TransferKind, TransferSpec, TransferStatus};
use roost_model::routing::Secret;
use roost_service::prelude::*;
use tokio_util::task::AbortOnDropHandle;

use crate::audit::JobAudit;
use crate::dto::Contents;
use crate::export;
use crate::key_guard::KeyGuard;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const DEVICES_BLOB: &str = "devices.txt";
/// The number of times that a job is attempted before it is marked as failed.
const MAX_ATTEMPTS: u32 = 3;
/// The limit on listed errors, and separately on warnings, because every checkpoint stores them.
const MAX_LISTED: usize = 1000;

/// Why a job stopped before completing.
#[derive(Debug, thiserror::Error)]
enum JobError {
    /// The job was cancelled, or another node has taken it over.
    #[error("the job has changed")]
    Fenced,
    #[error(transparent)]
    Hub(#[from] HubError),
    #[error("{0}")]
    Failed(String),
    #[error("the credential that created the job was revoked: {0}")]
    Revoked(HubError),
}

/// Runs the import and export jobs of all hubs that this node coordinates, and records each import's changes in its
/// hub's audit log. `edge` is the node's edge. Never returns.
pub async fn run_transfer_jobs(hubs: Hubs, edge: Edge) {
    let audit = JobAudit::new(edge);
    let mut runners = BTreeMap::new();
    loop {
        let coordinated = hubs.all().into_iter().filter_map(|system| {
            let hub = system.hub();
            Some(((hub.cluster_hub().id(), hub.coordinator_term()?), hub))
        });
        let coordinated = BTreeMap::from_iter(coordinated);
        runners.retain(|term, _| coordinated.contains_key(term));
        for (term, hub) in coordinated {
            runners.entry(term).or_insert_with(|| {
                AbortOnDropHandle::new(tokio::spawn(coordinate(hub, audit.clone())))
            });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn coordinate(hub: HubClient, audit: JobAudit) {
    let mut failures = 0;
    loop {
        tokio::time::sleep(POLL_INTERVAL * (1 + 4 * failures)).await;
        let jobs = hub.transfers().await.unwrap_or_default();
        let Some(mut job) = jobs.into_iter().find(|job| !job.has_ended()) else {
            continue;
        };
        let id = job.id.clone();
        // A corrupt origin (the record of the job's creator) is ignored here. The job fails when it opens a file.
        let revoked = hub.transfer_revoked(job.origin().unwrap_or_default());
        let outcome = tokio::select! {
            biased;
            cause = revoked => Err(JobError::Revoked(cause)),
            outcome = Box::pin(run(&hub, &mut job, &audit)) => outcome,
            () = cancelled(&hub, &id) => Err(JobError::Fenced),
        };
        let status = match outcome {
            Ok(()) => TransferStatus::Completed,
            Err(JobError::Fenced) => {
                failures = 0;
                continue;
            }
            Err(JobError::Hub(error)) if matches!(error.code().http_status(), 429 | 503) => {
                continue;
            }
            Err(stop @ (JobError::Hub(_) | JobError::Failed(_) | JobError::Revoked(_))) => {
                let reason = stop.to_string();
                failures += 1;
                if failures < MAX_ATTEMPTS && !matches!(stop, JobError::Revoked(_)) {
                    continue;
                }
                job.failure_reason = Some(reason);
                TransferStatus::Failed
            }
        };
        failures = 0;
        job.end(status, hub.cluster_hub().cluster().clock().now());
        let label = hub.cluster_hub().label();
        let reason = job.failure_reason.clone();
        // If this fails, the job runs again from its last checkpoint.
        if save(&hub, &mut job).await.is_ok() {
            tracing::info!(hub = %label, job = id, ?status, reason, "an import or export job has ended");
        }
    }
}

/// Returns once the job is cancelled.
async fn cancelled(hub: &HubClient, id: &str) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let jobs = hub.transfers().await;
        if jobs.is_ok_and(|jobs| !jobs.iter().any(|job| job.id == id && !job.has_ended())) {
            return;
        }
    }
}

async fn run(hub: &HubClient, job: &mut TransferJob, audit: &JobAudit) -> Result<(), JobError> {
    job.status = TransferStatus::Running;
    job.started_at
        .get_or_insert(hub.cluster_hub().cluster().clock().now());
    save(hub, job).await?;
    match job.spec.kind {
        TransferKind::Import => import::run(hub, job, audit).await,
        TransferKind::Export => export_registry(hub, job, audit).await,
    }
}

/// Stores the job's next state.
async fn save(hub: &HubClient, job: &mut TransferJob) -> Result<(), JobError> {
    let stored = hub.update_transfer(job.clone()).await?;
    job.revision += 1;
    (stored == *job).then_some(()).ok_or(JobError::Fenced)
}

/// Exports the registry. An interrupted export starts over, and its file appears only when complete.
async fn export_registry(
    hub: &HubClient,
    job: &TransferJob,
    audit: &JobAudit,
) -> Result<(), JobError> {
    let contents = Contents {
        keys: !job.spec.exclude_keys,
        twins: job.spec.has_twins,
    };
    let mut guard = KeyGuard(None);
    if hub.export_forbids_enrollment_keys(job) {
        guard.0 = audit.edge_of(hub);
        // Without an edge, those keys cannot be told from the others.
        if contents.keys && guard.0.is_none() {
            return Err(JobError::Failed(
                "the hub is not served by this node".to_owned(),
            ));
        }
    }
    let lines = stream::try_unfold(
        (hub.clone(), hub.exporter()?, guard),
        move |(hub, mut exporter, guard)| async move {
            let lines = export::next(&hub, &mut exporter, contents, &guard).await;
            let lines = lines.map_err(|error| io::Error::other(error.to_string()))?;
            Ok(lines.map(|lines| (lines, (hub, exporter, guard))))
        },
    );
    let name = job.spec.output_blob.as_deref();
    let name = name.unwrap_or(DEVICES_BLOB);
    let written = hub.write_job_output(job, name, lines.boxed()).await;
    written.map_err(io_error("write", name))?;
    configurations::export(hub, job).await
}

async fn write_output_file(
    hub: &HubClient,
    job: &TransferJob,
    name: &str,
    bytes: Vec<u8>,
) -> Result<(), JobError> {
    let bytes = stream::iter([Ok(bytes.into())]).boxed();
    hub.write_job_output(job, name, bytes)
        .await
        .map_err(io_error("write", name))
}

/// Returns whether `job` is an unfinished export that writes this file.
pub(crate) fn will_write(job: &TransferJob, container: &Secret, name: &str) -> bool {
    !job.has_ended()
        && job.spec.kind == TransferKind::Export
        && job.spec.output_container.as_ref().map(location) == Some(location(container))
        && file_names(&job.spec).contains(&name)
}

/// Returns a container's URL without its signature.
fn location(url: &Secret) -> &str {
    let location = url.expose().split('?').next().unwrap_or_default();
    location.trim().trim_end_matches('/')
}

/// Returns the names of the files that an import reads or an export writes.
pub(crate) fn file_names(spec: &TransferSpec) -> Vec<&str> {
    let devices = match spec.kind {
        TransferKind::Import => &spec.input_blob,
        TransferKind::Export => &spec.output_blob,
    };
    let mut names = vec![devices.as_deref().unwrap_or(DEVICES_BLOB)];
    names.extend(configurations::name(spec));
    names
}

fn io_error(verb: &str, name: &str) -> impl Fn(io::Error) -> JobError {
    move |error| JobError::Failed(format!("cannot {verb} {name}: {error}"))
}
