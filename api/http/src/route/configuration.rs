//! `/configurations`: desired properties for every device or module that meets a condition.

use std::collections::BTreeMap;

use actix_web::http::StatusCode;
use roost_model::document::{ContentKind, DeviceConfiguration, ModulesContent, PathOwner};
use roost_model::query::{Query, Source};
use roost_model::{Identity, Precondition};
use roost_service::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::job::document::preview_document;
use crate::audit::Record;
use crate::call::Call;
use crate::dto::configuration::{
    ConfigurationContent, ConfigurationDocument, ConfigurationRequest,
};
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};
use crate::{headers, offload};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
struct ConfigurationQueries {
    target_condition: Option<String>,
    custom_metric_queries: Option<BTreeMap<String, String>>,
}

#[derive(Serialize)]
struct Explanation {
    configurations: Vec<serde_json::Value>,
    paths: Vec<PathOwner>,
}

/// Lists configurations by id, without the results of their custom metrics.
#[cfg_attr(test, utoipa::path(get, path = "/configurations", operation_id = "listConfigurations",
    params(("top" = Option<u64>, Query, description = "All by default")),
    responses((status = 200, body = Vec<ConfigurationDocument>), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let top = call
        .query
        .number("top", 0..=u32::MAX.into(), u32::MAX.into())?;
    let counts = call.hub().configuration_counts().await?;
    let views = call.hub().device_configurations().take(top as usize);
    respond::array(
        views.map(move |view| Ok(ConfigurationDocument::new(view, &counts, BTreeMap::new()))),
    )
    .await
}

/// Reads a configuration with its metrics.
#[cfg_attr(test, utoipa::path(get, path = "/configurations/{id}", operation_id = "getConfiguration",
    responses(
        (status = 200, body = ConfigurationDocument, headers(("ETag" = String))),
        (status = 404), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let view = call.hub().device_configuration(call.params.get("id"))?;
    let mut results = BTreeMap::new();
    for (name, query) in &view.configuration.metrics {
        results.insert(name.clone(), call.hub().configuration_metric(query).await?);
    }
    let mut document =
        ConfigurationDocument::new(view, &call.hub().configuration_counts().await?, results);
    let system = &mut document.system_metrics;
    for (name, query) in system.queries.iter().flatten() {
        if !system.results.contains_key(name) {
            let count = call.hub().configuration_metric(query).await?;
            system.results.insert(name.clone(), count);
        }
    }
    respond::tagged(StatusCode::OK, &document.etag, &document)
}

/// Creates a configuration, or with `If-Match` updates everything except its content.
#[cfg_attr(test, utoipa::path(put, path = "/configurations/{id}", operation_id = "putConfiguration",
    params(
        ("If-Match" = Option<String>, Header, description = "An entity tag or `*`, for an update"),
        ("dryRun" = Option<bool>, Query, description = "Roost extension: counts the targets, and stores nothing")),
    request_body = ConfigurationRequest,
    responses(
        (status = 200, body = ConfigurationDocument, headers(("ETag" = String))),
        (status = 404), (status = 409), (status = 412), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let request: ConfigurationRequest = call.json_verbatim().await?;
    let hub = call.hub().clone();
    let id = call.params.get("id").to_owned();
    let draft = request.into_draft(&id)?;
    let bytes = draft
        .content
        .as_ref()
        .map_or(0, |(_, content)| content.len())
        + hub
            .device_configuration(&id)
            .map_or(0, |stored| stored.configuration.content.len());
    if call.query.flag("dryRun")? {
        Record::set_details(&call.request, "dry run");
        let preview = Box::pin(async move {
            let (preview, mut warnings) = hub.preview_device_configuration(&id, &draft).await?;
            let mut preview = preview_document(&preview);
            if let Some((ContentKind::Modules, content)) = &draft.content {
                warnings.extend(
                    ModulesContent::parse(content)
                        .unwrap_or_default()
                        .warnings(),
                );
            }
            preview["warnings"] = warnings.into();
            Ok::<_, ApiError>(preview)
        });
        return respond::document(&offload::run_async(bytes, preview).await?);
    }
    let precondition = precondition(&call);
    let stored = Box::pin(async move {
        let stored = hub
            .put_device_configuration(&id, &draft, precondition)
            .await;
        stored.map_err(ApiError::from)
    });
    let view = offload::run_async(bytes, stored).await?;
    // The configuration is already stored, so a partition without a leader must not fail the request.
    let counts = call.hub().configuration_counts().await.unwrap_or_default();
    let document = ConfigurationDocument::new(view, &counts, BTreeMap::new());
    respond::tagged(StatusCode::OK, &document.etag, &document)
}

/// Deletes a configuration. The next one by priority takes over its paths; without one, twins keep their values.
#[cfg_attr(test, utoipa::path(delete, path = "/configurations/{id}", operation_id = "deleteConfiguration",
    params(
        ("If-Match" = Option<String>, Header),
        ("removeSettings" = Option<bool>, Query, description = "Roost extension: removes its paths from the twins")),
    responses((status = 204), (status = 404), (status = 412), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let id = call.params.get("id");
    let removes = call.query.flag("removeSettings")?;
    call.hub()
        .delete_device_configuration(id, precondition(&call), removes)
        .await?;
    respond::no_content()
}

/// Sets the modules of one IoT Edge device: creates those that are missing, and writes their desired properties.
///
/// Deployments that apply to the device take precedence.
#[cfg_attr(test, utoipa::path(post, path = "/devices/{id}/applyConfigurationContent",
    operation_id = "applyConfigurationContent",
    request_body = ConfigurationContent,
    responses(
        (status = 204), (status = 404),
        (status = 409),
        (status = 413), (status = 503))))]
pub(crate) async fn apply(mut call: Call) -> HandlerResult {
    let device = call.device_id()?;
    let content: ConfigurationContent = call.json_verbatim().await?;
    let Some((ContentKind::Modules, content)) = content.into_non_empty()? else {
        return Err(ApiError::invalid("the body must have modulesContent"));
    };
    call.hub()
        .apply_configuration_content(&device, &content)
        .await?;
    respond::no_content()
}

/// Checks a target condition and the queries of metrics.
#[cfg_attr(test, utoipa::path(post, path = "/configurations/testQueries", operation_id = "testConfigurationQueries",
    request_body = ConfigurationQueries,
    responses(
        (status = 200, description = "`targetConditionError` and `customMetricQueryErrors`",
            body = serde_json::Value))))]
pub(crate) async fn test_queries(mut call: Call) -> HandlerResult {
    Ok(respond::json(call.json_as(check_queries).await?))
}

/// Validates the queries, and returns their errors as JSON.
fn check_queries(queries: ConfigurationQueries) -> Result<Vec<u8>, ApiError> {
    let condition = queries.target_condition.unwrap_or_default();
    let condition = DeviceConfiguration::compile_condition(&condition, Source::Devices);
    let metrics = queries.custom_metric_queries.into_iter().flatten();
    let errors =
        metrics.filter_map(|(name, query)| Some((name, Query::parse(&query).err()?.to_string())));
    let document = json!({
        "targetConditionError": condition.err().map(|error| error.to_string()),
        "customMetricQueryErrors": BTreeMap::from_iter(errors),
    });
    serde_json::to_vec(&document).map_err(ApiError::internal)
}

/// Shows which configuration set each path of a device's twin, and which ones it overrides. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/twins/{id}/configurations", operation_id = "explainDeviceConfigurations",
    responses(
        (status = 200, description = "`configurations` and `paths`", body = serde_json::Value),
        (status = 404), (status = 503))))]
pub(crate) async fn explain_device(call: Call) -> HandlerResult {
    explain(&call, call.device()?).await
}

/// Shows which configuration set each path of a module's twin, and which ones it overrides. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/twins/{id}/modules/{mid}/configurations",
    operation_id = "explainModuleConfigurations",
    responses(
        (status = 200, description = "`configurations` and `paths`", body = serde_json::Value),
        (status = 404), (status = 503))))]
pub(crate) async fn explain_module(call: Call) -> HandlerResult {
    explain(&call, call.module()?).await
}

async fn explain(call: &Call, identity: Identity) -> HandlerResult {
    let found = call.hub().explain_configurations(&identity).await?;
    let matches = found.matches.iter().map(|entry| {
        json!({"id": entry.id, "status": entry.status, "isDeployment": entry.is_deployment,
            "isOverwritten": entry.is_overwritten()})
    });
    let document = Explanation {
        configurations: matches.collect(),
        paths: found.paths,
    };
    let bytes = document.paths.iter().map(|entry| entry.path.len()).sum();
    respond::large_document(bytes, move || Ok(document)).await
}

fn precondition(call: &Call) -> Precondition {
    headers::if_match(call.headers()).unwrap_or(Precondition::None)
}
