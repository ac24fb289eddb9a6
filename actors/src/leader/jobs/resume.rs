//! Keeps the failures during a requested pause from escaping the abort threshold.
//!
//! The threshold does not apply to a paused rollout, and resuming resets its count. So a rollout that has exceeded the
//! threshold during the pause is resumed with its count intact, and the coordinator stops it before it starts a target.

use roost_model::Timestamp;
use roost_model::job::{Directive, Job, JobCounts, JobSpec, ShareReport, SoakEndCheck};
use roost_partition::{CatalogOperation, JobRequest};

use crate::leader::Leadership;
use crate::wire::error::{Refused, storage_error};

/// Returns the resumed job, if `operation` resumes a rollout whose failure count must not be reset.
pub(super) async fn keeping_failures(
    leadership: &Leadership,
    operation: &CatalogOperation,
) -> Result<Option<Job>, Refused> {
    let CatalogOperation::Control(id, JobRequest::Resume(counts)) = operation else {
        return Ok(None);
    };
    leadership.barrier().await?;
    let reader = leadership.reader();
    let job = reader.job(id).map_err(storage_error)?.filter(|job| {
        job.reason.as_deref() == Some(Job::PAUSED_ON_REQUEST) && counts.failed > job.counts.failed
    });
    let Some(mut job) = job else {
        return Ok(None);
    };
    job.is_paused = false;
    job.reason = None;
    job.revision += 1;
    let spec = reader.job_spec(id).map_err(storage_error)?;
    let is_failing =
        spec.is_some_and(|spec| exceeds_threshold(&job, spec, *counts, leadership.now()));
    Ok(is_failing.then_some(job))
}

/// Returns whether the share of failures is above the abort threshold, however few targets have finished.
fn exceeds_threshold(job: &Job, mut spec: JobSpec, counts: JobCounts, now: Timestamp) -> bool {
    let Some(abort) = spec
        .rollout
        .as_mut()
        .and_then(|rollout| rollout.abort.as_mut())
    else {
        return false;
    };
    abort.min_devices = 0;
    let report = ShareReport {
        directive: Directive {
            revision: job.revision,
            ..Directive::default()
        },
        is_selected: true,
        counts,
        demand: 0,
    };
    // No wave ends while the check is pending, so only the threshold can set a reason.
    let next = job.advance_after_check(&spec, &[report], SoakEndCheck::Pending, now);
    next.is_some_and(|next| next.reason.is_some())
}
