//! `/measurements`: the definitions that the fleet's table, histories and alarm rules share.

use actix_web::http::StatusCode;
use roost_admin::measurement::{Measurement, MeasurementKeep, MeasurementPreview};
use roost_model::ErrorCode;
use roost_model::document::{AlarmRules, find_measurement};
use roost_model::telemetry::{self, PreviewQuery};
use roost_service::Consent;
use roost_service::prelude::*;

use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
use crate::headers::precondition;
use crate::offload;
use crate::respond::{self, HandlerResult};

/// The saved measurement, or the preview of a dry run.
#[cfg(test)]
#[derive(serde::Serialize, utoipa::ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "only its schema is used")]
enum MeasurementOrPreview {
    Saved(Measurement),
    Preview(MeasurementPreview),
}

/// Lists the measurements, ordered by name. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/measurements", operation_id = "listMeasurements",
    responses((status = 200, body = Vec<Measurement>))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let all = call.hub().measurements()?.into_iter();
    respond::document(&Vec::from_iter(
        all.map(|(name, stored)| Measurement::new(&name, visible(&call, stored))),
    ))
}

/// Reads a measurement. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/measurements/{name}", operation_id = "getMeasurement",
    responses((status = 200, body = Measurement, headers(("ETag" = String))), (status = 404))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let (all, name) = (call.hub().measurements()?, call.params.get("name"));
    let found = find_measurement(&all, name)
        .map_err(|error| ApiError::new(ErrorCode::GenericNotFound, error.to_string()))?;
    tagged(name, visible(&call, found.clone()))
}

/// Sources can name the topics and sensors of any customer.
fn visible(call: &Call, mut measurement: telemetry::Measurement) -> telemetry::Measurement {
    if call.customers().is_some() {
        measurement.sources.clear();
    }
    measurement
}

/// Creates or replaces a measurement. Roost extension.
#[cfg_attr(test, utoipa::path(put, path = "/measurements/{name}", operation_id = "putMeasurement",
    params(
        ("name" = String, Path, description = "1 to 64 letters, digits, `-`, `.` or `_`"),
        ("dryRun" = Option<bool>, Query,
            description = "Stores nothing, and returns a preview with proposals. It also needs `read-events`"),
        ("like" = Option<String>, Query,
            description = "With `dryRun`: propose fields that contain this; by default the name's first four letters"),
        ("force" = Option<bool>, Query, description = "Allows a change of the readings although they are in use, and a shorter `keep.for`"),
        ("relabel" = Option<bool>, Query, description = "Allows a change of the unit in that case. Nothing is converted"),
        ("If-Match" = Option<String>, Header, description = "Replace it only if it has this ETag; `*` is ignored"),
        ("If-None-Match" = Option<String>, Header, description = "`*`: do not replace a measurement")),
    request_body = Measurement,
    responses(
        (status = 200, body = MeasurementOrPreview, headers(("ETag" = String))),
        (status = 409, description = "The change needs `force` or `relabel`"), (status = 412), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let is_dry_run = call.query.flag("dryRun")?;
    if is_dry_run {
        Record::set_details(&call.request, "dry run");
    } else if call.query.get("like")?.is_some() {
        return Err(ApiError::invalid("like needs dryRun=true"));
    }
    let document: Measurement = call.json().await?;
    let name = name_in_path(&call, document.name.as_deref())?;
    let keep = document
        .keep
        .as_ref()
        .map(MeasurementKeep::parse)
        .transpose()
        .map_err(ApiError::invalid)?;
    if is_dry_run {
        return Box::pin(preview(&call, name, document.into())).await;
    }
    Record::set_details(
        &call.request,
        &serde_json::to_string(&document).map_err(ApiError::internal)?,
    );
    let measurement = document.into();
    let saving = call.hub().save_measurement(
        name,
        (&measurement, keep),
        precondition(call.headers()),
        consent(&call)?,
    );
    match Box::pin(saving).await {
        Err(error) if error.code() == ErrorCode::GenericConflict => {
            let effects = Box::pin(describe_change(&call, name, &measurement)).await;
            Err(ApiError::new(
                error.code(),
                format!("{error}{}", effects.unwrap_or_default()),
            ))
        }
        result => tagged(name, result?),
    }
}

/// Returns sentences about the open alarms of a measurement, and its sampled values before and after a change.
async fn describe_change(
    call: &Call,
    name: &str,
    changed: &telemetry::Measurement,
) -> Result<String, ApiError> {
    let (hub, mut text) = (call.hub(), String::new());
    let counts = hub.alarm_counts().await?;
    for (rule_name, rule) in hub.alarm_rules()? {
        if rule.reads(name) {
            let open = counts.get(&rule.created_at).map_or(0, |it| it.open);
            let warnings = rule
                .range_warnings(changed)
                .into_iter()
                .filter(|_| rule.measurement().as_deref() == Some(name))
                .map(|it| format!(". Its {it}"));
            text += &format!(
                ". The rule {rule_name} has {open} open {}{}",
                if open == 1 { "alarm" } else { "alarms" },
                String::from_iter(warnings)
            );
        }
    }
    let present = hub.measurement(name)?;
    let is_same = present.unit == changed.unit && present.reads_like(changed);
    if !is_same && call.require_all_events("a sample").is_ok() {
        for (when, measurement) in [("Now", &present), ("Afterwards", changed)] {
            let query = PreviewQuery::new(name, measurement.clone(), None);
            let sources = hub.preview_measurement(&query).await?.sources;
            let invalid: u64 = sources.iter().map(|it| it.invalid).sum();
            let valid = sources
                .iter()
                .filter_map(|it| it.stats)
                .reduce(|mut all, stats| {
                    all.merge(stats);
                    all
                });
            let valid = valid.map_or("0 valid".to_owned(), |it| {
                format!(
                    "{} valid ({} to {})",
                    it.count,
                    measurement.format(it.min),
                    measurement.format(it.max)
                )
            });
            text += &format!(". {when}, the sampled readings are {valid} and {invalid} invalid");
        }
    }
    Ok(text)
}

/// Deletes a measurement. Stored events stay. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/measurements/{name}", operation_id = "deleteMeasurement",
    params(("force" = Option<bool>, Query, description = "Allows deleting its summaries"),
        ("If-Match" = Option<String>, Header, description = "Delete it only if it has this ETag")),
    responses((status = 204), (status = 404), (status = 409, description = "Alarm rules or endpoints read it, or it is kept"), (status = 412), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    Box::pin(call.hub().delete_measurement(
        call.params.get("name"),
        precondition(call.headers()),
        consent(&call)?,
    ))
    .await?;
    respond::no_content()
}

async fn preview(call: &Call, name: &str, measurement: telemetry::Measurement) -> HandlerResult {
    call.require_all_events("a dry run")?;
    AlarmRules::check_measurement_name(name)
        .map_err(|error| ApiError::invalid(error.to_string()))?;
    let query = PreviewQuery::new(name, measurement, call.query.get("like")?);
    let found = call
        .caller()
        .until_revoked(call.hub().preview_measurement(&query))
        .await??;
    respond::document(&offload::always(move || Ok(MeasurementPreview::new(found, &query))).await?)
}

/// Returns the name in the path, which the document may repeat.
pub(super) fn name_in_path<'c>(call: &'c Call, given: Option<&str>) -> Result<&'c str, ApiError> {
    let name = call.params.get("name");
    if given.is_some_and(|it| it != name) {
        return Err(ApiError::invalid(
            "name differs from the name in the path: omit it",
        ));
    }
    Ok(name)
}

pub(super) fn consent(call: &Call) -> Result<Consent, ApiError> {
    Ok(Consent {
        force: call.query.flag("force")?,
        relabel: call.query.flag("relabel")?,
    })
}

fn tagged(name: &str, stored: telemetry::Measurement) -> HandlerResult {
    respond::tagged(
        StatusCode::OK,
        &stored.etag().to_string(),
        &Measurement::new(name, stored),
    )
}
