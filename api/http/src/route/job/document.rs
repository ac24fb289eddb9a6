//! The bodies of `/jobs/v2`.
//!
//! Source: IoT Hub developer guide, "Schedule jobs on multiple devices".

use std::time::Duration;

use roost_actors::client::{JobView, Preview};
use roost_model::job::{JobAction, JobId, JobKind, JobPhase, JobTargets, Rollout, RolloutState};
use roost_model::{DeviceId, Limits, Timestamp};
use roost_service::JobDraft;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::error::ApiError;
use crate::route::method::MethodRequest;

const KINDS: [JobKind; 2] = [JobKind::UpdateTwin, JobKind::InvokeMethod];

#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct JobRequest {
    /// If it is given, it must be the id in the path.
    job_id: Option<String>,
    /// `scheduleUpdateTwin` or `scheduleDeviceMethod`.
    #[serde(rename = "type")]
    kind: Option<String>,
    /// The WHERE clause of a query, or `*`. It may begin with `FROM devices.modules WHERE`.
    query_condition: Option<String>,
    /// The target devices, instead of a condition. A Roost extension.
    device_ids: Option<Vec<String>>,
    /// The id of a job whose failed targets are retried, instead of a condition. A Roost extension.
    retry_of: Option<String>,
    update_twin: Option<JobTwin>,
    cloud_to_device_method: Option<MethodRequest>,
    /// Defaults to the current time if absent or empty.
    start_time: Option<String>,
    /// An hour by default; 30 days for a rollout.
    #[cfg_attr(test, schema(value_type = Option<u32>))]
    max_execution_time_in_seconds: Option<Value>,
    /// A Roost extension; the jobs guide describes its fields.
    #[cfg_attr(test, schema(value_type = Option<Value>))]
    rollout: Option<Box<RawValue>>,
}

#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct JobTwin {
    /// Always `*` in a response: a job updates twins unconditionally.
    #[cfg_attr(test, schema(value_type = Option<String>))]
    etag: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<Value>))]
    tags: Option<Box<RawValue>>,
    properties: Option<JobTwinProperties>,
}

#[derive(Debug, Deserialize, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct JobTwinProperties {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<Value>))]
    desired: Option<Box<RawValue>>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
struct JobMethod {
    method_name: String,
    #[cfg_attr(test, schema(value_type = Option<Value>))]
    payload: Option<Box<RawValue>>,
    response_timeout_in_seconds: u64,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = Job))]
#[serde(rename_all = "camelCase")]
pub(crate) struct JobDocument {
    job_id: String,
    #[serde(rename = "type")]
    kind: &'static str,
    /// `scheduled`, `queued`, `running`, `completed`, `failed` or `cancelled`. A job is completed even if targets have
    /// failed.
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    query_condition: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    device_ids: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_of: Option<String>,
    created_time: String,
    start_time: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    end_time: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_execution_time_in_seconds: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    update_twin: Option<JobTwin>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cloud_to_device_method: Option<JobMethod>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure_reason: Option<String>,
    /// `deviceCount`, `succeededCount`, `failedCount`, `runningCount`, `pendingCount`; the Roost extension
    /// `canceledCount`.
    device_job_statistics: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<Value>))]
    rollout: Option<Rollout>,
    /// A Roost extension: `state`, `wave`, `reason`, `soakEndTime` during a soak, and `nextWindowTime` while the window
    /// is closed.
    rollout_status: Value,
    /// A Roost extension: likely mistakes in the job. Only the response to its creation names ignored fields.
    pub(super) warnings: Vec<String>,
}

impl JobRequest {
    /// Errors: ArgumentInvalid or ArgumentNull, naming the field.
    pub(crate) fn into_draft(self, id: &JobId, limits: &Limits) -> Result<JobDraft, ApiError> {
        if self
            .job_id
            .as_deref()
            .is_some_and(|given| !given.is_empty() && given != id.as_str())
        {
            return Err(ApiError::invalid("jobId must be the id in the path"));
        }
        let kind = self
            .kind
            .ok_or_else(|| ApiError::missing("type is missing"))?;
        let action = match parse_kind("type", &kind)? {
            JobKind::UpdateTwin => {
                let twin = self
                    .update_twin
                    .ok_or_else(|| ApiError::missing("updateTwin is missing"))?;
                let text = |raw: Box<RawValue>| raw.get().to_owned();
                JobAction::UpdateTwin {
                    tags: twin.tags.map(text),
                    desired: twin
                        .properties
                        .and_then(|properties| properties.desired)
                        .map(text),
                }
            }
            JobKind::InvokeMethod => {
                let method = self.cloud_to_device_method;
                let method =
                    method.ok_or_else(|| ApiError::missing("cloudToDeviceMethod is missing"))?;
                let call = method.into_call(limits.max_method_payload_bytes)?;
                JobAction::InvokeMethod {
                    name: call.name,
                    payload: String::from_utf8_lossy(&call.payload).into_owned(),
                    response_timeout: call.response_timeout,
                }
            }
        };
        let start_at = self.start_time.filter(|text| !text.is_empty());
        Ok(JobDraft {
            targets: targets(self.query_condition, self.device_ids, self.retry_of)?,
            action,
            start_at: start_at.as_deref().map(start_time).transpose()?,
            max_duration: duration(self.max_execution_time_in_seconds)?,
            rollout: self.rollout.as_deref().map(rollout).transpose()?,
        })
    }
}

pub(crate) fn parse_kind(field: &str, text: &str) -> Result<JobKind, ApiError> {
    let found = KINDS
        .into_iter()
        .find(|kind| kind.name().eq_ignore_ascii_case(text));
    found.ok_or_else(|| ApiError::unknown_value(field, text, &KINDS.map(JobKind::name)))
}

fn targets(
    condition: Option<String>,
    ids: Option<Vec<String>>,
    retry_of: Option<String>,
) -> Result<JobTargets, ApiError> {
    let invalid = |field, error: &dyn std::fmt::Display| {
        ApiError::invalid(format!("invalid {field}: {error}"))
    };
    match (condition, ids, retry_of) {
        (Some(condition), None, None) => Ok(JobTargets::Condition(condition)),
        (None, Some(ids), None) => {
            let ids = ids
                .iter()
                .map(|id| DeviceId::parse(id).map_err(|error| invalid("deviceIds", &error)));
            ids.collect::<Result<_, _>>().map(JobTargets::Devices)
        }
        (None, None, Some(id)) => JobId::parse(&id)
            .map(JobTargets::FailedOf)
            .map_err(|error| invalid("retryOf", &error)),
        _ => Err(ApiError::invalid(
            "a job must have exactly one of queryCondition, deviceIds and retryOf",
        )),
    }
}

fn start_time(text: &str) -> Result<Timestamp, ApiError> {
    Timestamp::parse_iso(text).map_err(|error| {
        ApiError::invalid(format!(
            "invalid startTime {text:.64}: {error}, such as 2027-03-01T02:00:00Z"
        ))
    })
}

fn rollout(raw: &RawValue) -> Result<Rollout, ApiError> {
    let invalid =
        |error: &dyn std::fmt::Display| ApiError::invalid(format!("invalid rollout: {error}"));
    crate::json::check_extension_object_count("the rollout", raw.get())?;
    match serde_json::from_str(raw.get()) {
        Ok(rollout) => return Ok(rollout),
        // Errors about unknown, missing or duplicate fields already name the field.
        Err(error) if error.to_string().contains(" field `") => return Err(invalid(&error)),
        Err(_) => {}
    }
    let value = serde_json::from_str(raw.get()).map_err(|error| invalid(&error))?;
    let text = normalize_integers(value).to_string();
    crate::json::read("the rollout", &text).map_err(|error| invalid(&error))
}

/// Converts numbers such as `10.0`, which many languages write for a computed count, to integers.
fn normalize_integers(value: Value) -> Value {
    match value {
        Value::Array(values) => values.into_iter().map(normalize_integers).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .map(|(name, value)| (name, normalize_integers(value)))
            .collect(),
        other => match other.as_f64() {
            Some(number) if f64::from(number as u32) == number => (number as u32).into(),
            _ => other,
        },
    }
}

/// Parses `maxExecutionTimeInSeconds`, which the Azure CLI sends as a string.
fn duration(given: Option<Value>) -> Result<Option<Duration>, ApiError> {
    let seconds = match given.map(normalize_integers) {
        None => return Ok(None),
        Some(Value::String(text)) if text.is_empty() => return Ok(None),
        Some(Value::String(text)) => text.trim().parse::<u32>().ok(),
        Some(other) => other.as_u64().and_then(|seconds| seconds.try_into().ok()),
    };
    let invalid = || {
        ApiError::invalid("maxExecutionTimeInSeconds must be a whole number from 0 to 4294967295")
    };
    Ok(Some(Duration::from_secs(
        seconds.ok_or_else(invalid)?.into(),
    )))
}

/// Returns a job's `status`. A job that waits for its start time is `scheduled`, as in IoT Hub.
pub(super) fn status_of(JobView { job, spec }: &JobView) -> &'static str {
    if job.phase == JobPhase::Queued && spec.start_at > job.created_at {
        "scheduled"
    } else {
        job.status()
    }
}

fn rollout_status(JobView { job, spec }: &JobView, now: Timestamp) -> Value {
    let mut status =
        json!({"state": job.rollout_state(), "wave": job.wave + 1, "reason": job.reason});
    if !job.has_ended()
        && let Some(opening) = spec.next_window(now)
    {
        status["nextWindowTime"] = opening.to_iso().into();
    }
    if job.rollout_state() == RolloutState::Soaking
        && let Some(end) = job.soak_until
    {
        status["soakEndTime"] = end.to_iso().into();
    }
    status
}

impl JobDocument {
    /// Returns the response to the request that created the job. As in IoT Hub, it is `queued` even if it starts later.
    pub(super) fn of_new_job(view: JobView, now: Timestamp) -> Self {
        Self {
            status: view.job.status(),
            ..Self::new(view, now)
        }
    }

    pub(super) fn new(view: JobView, now: Timestamp) -> Self {
        let status = status_of(&view);
        let rollout_status = rollout_status(&view, now);
        let JobView { job, spec } = view;
        let warnings = spec.warnings(if job.has_ended() { job.created_at } else { now });
        let raw = |text: String| RawValue::from_string(text).ok();
        let mut query_condition = None;
        let mut device_ids = None;
        let mut retry_of = None;
        match spec.targets {
            JobTargets::Condition(text) => query_condition = Some(text),
            JobTargets::Devices(ids) => {
                device_ids = Some(ids.iter().map(ToString::to_string).collect())
            }
            JobTargets::FailedOf(id) => retry_of = Some(id.to_string()),
        }
        let mut update_twin = None;
        let mut cloud_to_device_method = None;
        match spec.action {
            JobAction::UpdateTwin { tags, desired } => {
                let properties = Some(JobTwinProperties {
                    // The Java SDK rejects `properties` without a section.
                    desired: raw(desired.unwrap_or_else(|| "{}".to_owned())),
                });
                update_twin = Some(JobTwin {
                    etag: Some("*".into()),
                    tags: tags.and_then(raw),
                    properties,
                });
            }
            JobAction::InvokeMethod {
                name,
                payload,
                response_timeout,
            } => {
                cloud_to_device_method = Some(JobMethod {
                    method_name: name,
                    payload: raw(payload),
                    response_timeout_in_seconds: response_timeout.as_secs(),
                });
            }
        }
        let counts = job.counts;
        Self {
            job_id: job.id.to_string(),
            kind: job.kind.name(),
            status,
            query_condition,
            device_ids,
            retry_of,
            created_time: job.created_at.to_iso(),
            start_time: spec.start_at.to_iso(),
            end_time: job.ended_at.map(Timestamp::to_iso),
            max_execution_time_in_seconds: spec.max_duration.map(|limit| limit.as_secs()),
            update_twin,
            cloud_to_device_method,
            failure_reason: job.reason.clone().filter(|_| job.status() == "failed"),
            device_job_statistics: json!({
                "deviceCount": counts.pending + counts.running + counts.succeeded + counts.failed + counts.canceled,
                "succeededCount": counts.succeeded,
                "failedCount": counts.failed,
                "runningCount": counts.running,
                "pendingCount": counts.pending,
                "canceledCount": counts.canceled,
            }),
            rollout: spec.rollout,
            rollout_status,
            warnings,
        }
    }
}

/// Returns the response to `?dryRun=true`.
pub(crate) fn preview_document(preview: &Preview) -> Value {
    json!({
        "deviceCount": preview.devices,
        "connectedCount": preview.connected,
        "refusedCount": preview.refused,
        "waves": preview.waves,
        "sample": Vec::from_iter(preview.sample.iter().map(ToString::to_string)),
    })
}

#[cfg(test)]
mod tests {
    use super::{RawValue, rollout};

    #[test]
    fn a_rollout_with_too_many_objects_is_refused_before_it_is_parsed() {
        let text = format!(r#"{{"waves":[{}0]}}"#, r#"{"a":0},"#.repeat(50_000));
        let read = rollout(&RawValue::from_string(text).unwrap());
        assert!(read.is_err_and(|error| error.text().contains("more than 50000 objects")));
    }
}
