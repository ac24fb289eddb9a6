//! `/jobs/v2`: twin updates and direct methods for many devices.

pub(super) mod document;
mod ignored;

use actix_web::http::header::{HeaderName, HeaderValue};
use roost_actors::client::JobView;
use roost_model::job::JobId;
use roost_model::{ErrorCode, Timestamp};
use roost_service::prelude::*;
use serde_json::json;

use self::document::{JobDocument, JobRequest, parse_kind, preview_document, status_of};
use super::twin_query::{CONTINUATION, ITEM_TYPE, page_size, text};
use crate::call::Call;
use crate::error::ApiError;
use crate::json::UnknownFields;
use crate::offload;
use crate::respond::{self, HandlerResult};

const MAX_PAGE_JOBS: u32 = 100;
/// A page ends early once its jobs reach this size.
const PAGE_BYTES: usize = 2 << 20;
const STATUSES: [&str; 8] = [
    "queued",
    "running",
    "completed",
    "failed",
    "cancelled",
    "scheduled",
    "enqueued",
    "unknown",
];

/// Schedules a twin update or a direct method for many devices.
#[cfg_attr(test, utoipa::path(put, path = "/jobs/v2/{id}", operation_id = "createJob",
    params(("dryRun" = Option<bool>, Query, description = "Roost extension: counts the targets, and stores nothing")),
    request_body = JobRequest,
    responses(
        (status = 200, body = JobDocument),
        (status = 409, description = "The id is taken (409104)"),
        (status = 429, description = "Too many jobs are queued or running"),
        (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let id = id(&call)?;
    let is_dry_run = call.query.flag("dryRun")?;
    let body = call.json_body().await?;
    let limits = call.hub().limits();
    let path_id = id.clone();
    let parsed = offload::run(body.len(), move || {
        let body = crate::json::text(&body)?;
        let body = crate::json::lenient::payload_fields(&body);
        let request: JobRequest = UnknownFields::Ignore.read_verbatim("the body", &body)?;
        let draft = request.into_draft(&path_id, &limits)?;
        let warnings = ignored::warnings(&body, draft.action.kind());
        Ok::<_, ApiError>((draft, warnings))
    });
    let (draft, mut warnings) = parsed.await?;
    if is_dry_run {
        crate::audit::Record::set_details(&call.request, "dry run");
        let (preview, spec) = call.hub().preview_job(draft).await?;
        if call.hub().job(&id).await?.is_some() {
            let text = format!("a job with the id {id} exists already");
            return Err(ApiError::new(ErrorCode::JobAlreadyExists, text));
        }
        let now = now(&call);
        warnings.extend(spec.warnings(now));
        let mut document = preview_document(&preview);
        document["warnings"] = warnings.into();
        document["nextWindowTime"] = spec.next_window(now).map(Timestamp::to_iso).into();
        return respond::document(&document);
    }
    let view = call.hub().create_job(id.clone(), draft).await?;
    let mut document = JobDocument::of_new_job(view, now(&call));
    document.warnings.append(&mut warnings);
    if !document.warnings.is_empty() {
        // Log the warnings too, because SDKs do not show the `warnings` field to their callers.
        tracing::warn!(job = %id, warnings = ?document.warnings, "a job was created with warnings");
    }
    respond::document(&document)
}

/// Reads a job with its current counts. For an import or export job the status is `unknown`.
#[cfg_attr(test, utoipa::path(get, path = "/jobs/v2/{id}", operation_id = "getJob",
    responses((status = 200, body = JobDocument), (status = 404), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let id = id(&call)?;
    if let Some(view) = call.hub().job(&id).await? {
        return respond_with(&call, view);
    }
    // The Azure CLI falls back to `/jobs/{id}` only after this response.
    if call
        .hub()
        .transfers()
        .await?
        .iter()
        .any(|job| job.id == id.as_str())
    {
        respond::document(&json!({"jobId": id.as_str(), "type": "unknown", "status": "unknown"}))
    } else {
        Err(ApiError::new(
            ErrorCode::JobNotFound,
            format!("there is no job {id}"),
        ))
    }
}

/// Lists jobs, the newest first.
#[cfg_attr(test, utoipa::path(get, path = "/jobs/v2/query", operation_id = "listJobs",
    params(
        ("jobType" = Option<String>, Query),
        ("jobStatus" = Option<String>, Query),
        ("x-ms-max-item-count" = Option<u32>, Header, description = "At most 100"),
        ("x-ms-continuation" = Option<String>, Header, description = "From the previous response")),
    responses((status = 200, body = Vec<JobDocument>, headers(("x-ms-continuation" = String))), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let parameter = |name| Ok::<_, ApiError>(call.query.get(name)?.filter(|text| !text.is_empty()));
    let kind = parameter("jobType")?.map(|text| parse_kind("jobType", text).ok());
    let status = parameter("jobStatus")?;
    if let Some(status) = status.filter(|text| {
        !STATUSES
            .iter()
            .any(|entry| entry.eq_ignore_ascii_case(text))
    }) {
        return Err(ApiError::unknown_value("jobStatus", status, &STATUSES));
    }
    let mut limit = page_size(call.headers(), MAX_PAGE_JOBS)? as usize;
    let before = text(call.headers(), &CONTINUATION)?
        .map(|token| token.parse())
        .transpose();
    let mut before =
        before.map_err(|_| ApiError::invalid("x-ms-continuation is not from a list of jobs"))?;
    let mut found = Vec::new();
    let mut bytes = 0;
    // Fetch one extra job to learn whether there is another page.
    while found.len() <= limit {
        let mut page = call.hub().list_jobs(before, MAX_PAGE_JOBS).await?;
        let Some(last) = page.last() else { break };
        before = Some(last.job.number);
        page.retain(|view| kind.is_none_or(|kind| kind == Some(view.job.kind)));
        page.retain(|view| {
            status.is_none_or(|status| status.eq_ignore_ascii_case(status_of(view)))
        });
        for view in page {
            bytes += roost_model::codec::encode(1, &view).len();
            found.push(view);
            if bytes >= PAGE_BYTES {
                limit = limit.min(found.len());
            }
        }
    }
    let next = found.get(limit).map(|view| view.job.number + 1);
    found.truncate(limit);
    let now = now(&call);
    let documents = found
        .into_iter()
        .map(move |view| Ok(JobDocument::new(view, now)));
    let mut response = respond::array(documents).await?;
    let mut add = |name: HeaderName, value| response.headers_mut().insert(name, value);
    add(ITEM_TYPE, HeaderValue::from_static("JobResponse"));
    if let Some(next) = next {
        add(CONTINUATION, next.into());
    }
    Ok(response)
}

/// Cancels a job. After the response it starts on no more devices.
#[cfg_attr(test, utoipa::path(post, path = "/jobs/v2/{id}/cancel", operation_id = "cancelJob",
    responses(
        (status = 200, body = JobDocument),
        (status = 404),
        (status = 503, description = "Not every partition has logged it; repeat the request"))))]
pub(crate) async fn cancel(call: Call) -> HandlerResult {
    respond_with(&call, call.hub().cancel_job(&id(&call)?).await?)
}

/// Pauses a job. After the response it starts on no more devices, but continues where it has started. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/jobs/v2/{id}/pause", operation_id = "pauseJob",
    responses(
        (status = 200, body = JobDocument),
        (status = 404),
        (status = 409, description = "The job has ended"),
        (status = 503, description = "Not every partition has logged it; repeat the request"))))]
pub(crate) async fn pause(call: Call) -> HandlerResult {
    respond_with(&call, call.hub().pause_job(&id(&call)?).await?)
}

/// Resumes a paused job. The failures that stopped a rollout no longer count. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/jobs/v2/{id}/resume", operation_id = "resumeJob",
    extensions(("x-variant-of" = json!("pauseJob")))))]
pub(crate) async fn resume(call: Call) -> HandlerResult {
    respond_with(&call, call.hub().resume_job(&id(&call)?).await?)
}

fn respond_with(call: &Call, view: JobView) -> HandlerResult {
    respond::document(&JobDocument::new(view, now(call)))
}

fn now(call: &Call) -> Timestamp {
    call.edge().cluster_hub().cluster().clock().now()
}

fn id(call: &Call) -> Result<JobId, ApiError> {
    JobId::parse(call.params.get("id")).map_err(|error| ApiError::invalid(error.to_string()))
}
