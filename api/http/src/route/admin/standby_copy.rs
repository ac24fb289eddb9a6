//! `PUT /admin/hubs/{name}/standby`: the operator creates a standby from a base of its primary.

#[cfg(test)]
use roost_admin::standby::StandbyCopy;
use roost_admin::standby::{CopyStep, MAX_PARALLEL_PARTITIONS};
use roost_model::HubName;

use super::hub_recovery::stream_body;
use crate::admin::StandbyOptions;
use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// Makes this cluster the standby site of another cluster's hub, for `roost standby create`. Roost extension.
///
/// The body is in an internal format: it describes the primary, and holds a base that was taken after
/// `PUT /admin/hub/standby` there. Refused with 400 if the base is damaged, and with 409 if the cluster cannot take the
/// hub. Without `step`, an existing hub is replaced only after the whole base has been checked.
#[cfg_attr(test, utoipa::path(put, path = "/admin/hubs/{name}/standby", operation_id = "createStandby",
    params(
        ("discard" = Option<bool>, Query, description = "Replaces the data of the hub of this name, unless it serves devices"),
        ("discardUnrelated" = Option<bool>, Query, description = "Confirms `discard` for a hub that has devices and is no copy of the primary"),
        ("step" = Option<String>, Query, description = "`prepare`, `events` or `finish`: sends the events before the base. `prepare` erases the old data"),
        ("parallel" = Option<u64>, Query, description = "The number of partitions whose events are interleaved; 1 when absent"),
        ("dryRun" = Option<bool>, Query, description = "Only checks that the cluster can take the hub whose record is the body")),
    request_body(content_type = "application/octet-stream"),
    responses((status = 200, body = StandbyCopy), (status = 409), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let name = HubName::parse(call.params.get("name"));
    let step = call.query.get("step")?.map(|step| {
        CopyStep::parse(step).ok_or_else(|| {
            ApiError::invalid(format!(
                "step must be prepare, events or finish, not {step:.64}"
            ))
        })
    });
    let options = StandbyOptions {
        name: name.map_err(|error| ApiError::invalid(format!("name: {error}")))?,
        discard: call.query.flag("discard")?,
        discard_unrelated: call.query.flag("discardUnrelated")?,
        is_dry_run: call.query.flag("dryRun")?,
        step: step.transpose()?,
        parallel: call
            .query
            .number("parallel", 1..=MAX_PARALLEL_PARTITIONS.into(), 1)? as usize,
    };
    let name = options.name.clone();
    let is_dry_run = options.is_dry_run;
    let mut details = format!(
        "discard={}; discardUnrelated={}; dryRun={is_dry_run}",
        options.discard, options.discard_unrelated
    );
    if let Some(step) = options.step {
        if is_dry_run {
            return Err(ApiError::invalid("dryRun cannot be combined with step"));
        }
        details.extend(["; step=", step.name()]);
    }
    Record::set_subject(&call.request, name.as_str());
    Record::set_details(&call.request, &details);
    let admin = call.admin();
    let copy = stream_body(&mut call, |body| admin.create_standby(body, options)).await?;
    if !is_dry_run {
        Record::set_hub(&call.request, name.as_str());
    }
    respond::document(&copy)
}
