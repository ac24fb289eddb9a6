//! Validates a job before it runs on any device.

use std::time::Duration;

use roost_actors::node::jobs::CATALOG;
use roost_actors::node::random;
use roost_actors::{HubClient, HubError};
use roost_model::file::FileName;
use roost_model::job::{
    JobAction, JobFile, JobSpec, JobTargets, LinkToken, Rollout, named_files, with_links,
};
use roost_model::limits::{MAX_JOB_DEVICE_IDS, MAX_JOB_FILES};
use roost_model::query::{Program, QueryText, Source};
use roost_model::twin::TwinUpdate;
use roost_model::{Generation, Patch, Timestamp, TwinRef};

use super::JobsExt as _;
use crate::error::invalid;
use crate::files::FilesExt as _;

/// The default time limit of a job.
const DEFAULT_DURATION: Duration = Duration::from_secs(3600);
/// The default time limit of a rollout, whose waves and windows can take days.
const DEFAULT_ROLLOUT_DURATION: Duration = Duration::from_secs(30 * 24 * 3600);

/// The input for creating a job. The caller must validate a method's name, payload and timeout as for a single call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobDraft {
    pub targets: JobTargets,
    pub action: JobAction,
    /// Defaults to now. May be in the past.
    pub start_at: Option<Timestamp>,
    /// The job's time limit. `None` or zero selects the default: an hour, 30 days for a rollout, and no limit for a
    /// continuous one.
    pub max_duration: Option<Duration>,
    pub rollout: Option<Rollout>,
}

pub(super) async fn build_spec(hub: &HubClient, draft: JobDraft) -> Result<JobSpec, HubError> {
    let JobDraft {
        mut targets,
        action,
        start_at,
        max_duration,
        mut rollout,
    } = draft;
    if let JobTargets::Condition(text) = &mut targets {
        *text = QueryText::Condition(text, Source::Devices).to_stored();
    }
    let source = check_targets(hub, &mut targets).await?;
    if let Some(rollout) = &mut rollout {
        for text in rollout
            .succeed_when
            .iter_mut()
            .chain(&mut rollout.fail_when)
        {
            *text = QueryText::Condition(text, source).to_stored();
        }
    }
    let default = match &rollout {
        None => Some(DEFAULT_DURATION),
        Some(rollout) => {
            rollout.validate(source).map_err(invalid)?;
            (!rollout.continuous).then_some(DEFAULT_ROLLOUT_DURATION)
        }
    };
    let now = hub.now();
    let spec = JobSpec {
        files: find_files(hub, action.template()).await?,
        targets,
        source,
        action,
        start_at: start_at.filter(|at| !at.is_never()).unwrap_or(now),
        max_duration: max_duration.filter(|limit| !limit.is_zero()).or(default),
        rollout,
        link_key: random::symmetric_key()?,
    };
    if spec.end_at() <= now {
        let end = spec.end_at().to_iso();
        let now = now.to_iso();
        return Err(invalid(format!(
            "startTime plus maxExecutionTimeInSeconds is {end}, and has passed: the hub's time is {now}"
        )));
    }
    if spec.is_continuous() && !matches!(spec.targets, JobTargets::Condition(_)) {
        return Err(invalid("a continuous rollout needs a queryCondition"));
    }
    sample_patches(hub, &spec).map(|_| spec)
}

/// Returns the job's patches for tags and desired properties, with sample links in place of file placeholders.
pub(super) fn sample_patches(
    hub: &HubClient,
    spec: &JobSpec,
) -> Result<[Option<Patch>; 2], HubError> {
    let JobAction::UpdateTwin { tags, desired } = &spec.action else {
        return Ok([None, None]);
    };
    if tags
        .as_deref()
        .is_some_and(|tags| !named_files(tags).is_empty())
    {
        return Err(invalid(
            "${file:…} is allowed only in the desired properties: devices do not see tags",
        ));
    }
    let limits = hub.limits();
    let host = hub
        .context
        .link_host()
        .ok_or_else(|| hub.context.missing_hub_error())?;
    let token = LinkToken::new(
        &spec.link_key,
        (CATALOG, 0, Generation(0)),
        0,
        spec.start_at,
    );
    let desired = desired
        .as_deref()
        .map(|json| with_links(json, |_| Some(token.link(&host, spec.files.first()?))));
    let [tags, desired] = [tags.as_deref(), desired.as_deref()]
        .map(|json| JobAction::patch(json, &limits).map_err(invalid));
    let tags = tags?;
    let desired = desired?;
    let checked = TwinUpdate::check_merge(
        &TwinRef::NEW,
        tags.as_ref(),
        desired.as_ref(),
        (&limits).into(),
    );
    checked.map_err(|error| invalid(format!("no twin can hold updateTwin: {error}")))?;
    Ok([tags, desired])
}

/// Validates the targets and returns whether they are devices or modules. Sorts and deduplicates a list of ids.
async fn check_targets(hub: &HubClient, targets: &mut JobTargets) -> Result<Source, HubError> {
    match targets {
        JobTargets::Condition(text) if text.trim().is_empty() => Err(invalid(
            "queryCondition is empty: specify a condition, or * for all devices",
        )),
        JobTargets::Condition(text) => {
            let program = Program::of_condition(text, Source::Devices);
            Ok(program
                .map_err(|error| invalid(format!("invalid queryCondition: {error}")))?
                .source)
        }
        JobTargets::Devices(ids) => {
            ids.sort_by(|a, b| a.as_str().cmp(b.as_str()));
            ids.dedup();
            let count = ids.len();
            let checked = (1..=MAX_JOB_DEVICE_IDS)
                .contains(&count)
                .then_some(Source::Devices);
            checked.ok_or_else(|| {
                invalid(format!(
                    "deviceIds has {count} ids: it must have 1 to {MAX_JOB_DEVICE_IDS}"
                ))
            })
        }
        JobTargets::FailedOf(id) => {
            let found = hub.job(id).await?;
            Ok(found
                .ok_or_else(|| invalid(format!("retryOf names the unknown job {id}")))?
                .spec
                .source)
        }
    }
}

async fn find_files(hub: &HubClient, template: &str) -> Result<Vec<JobFile>, HubError> {
    let names = named_files(template);
    if names.len() > MAX_JOB_FILES {
        return Err(invalid(format!(
            "the job names {} files: it must name at most {MAX_JOB_FILES}",
            names.len()
        )));
    }
    let mut files = Vec::new();
    for name in names {
        let name = FileName::parse(&name)
            .map_err(|error| invalid(format!("invalid ${{file:{name:.64}}}: {error}")))?;
        let found = hub.file(&name).await?;
        // Any reader of a target's twin could follow the link.
        let is_export = found
            .as_ref()
            .is_some_and(|file| file.export_action().is_some());
        if is_export && hub.is_least_privilege() {
            return Err(invalid(format!(
                "{name} is an export of the registry, and a job cannot link to an export"
            )));
        }
        let found = found.and_then(|file| Some((file.content, file.headers.sha256?)));
        let unknown = || {
            invalid(format!(
                "no back end has stored a file {name}: store it with `roost files put`"
            ))
        };
        let (content, sha256) = found.ok_or_else(unknown)?;
        files.push(JobFile {
            name,
            content,
            sha256,
        });
    }
    Ok(files)
}
