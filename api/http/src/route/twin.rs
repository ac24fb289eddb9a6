//! `/twins`: reads, patches and replaces twins.

use actix_web::web::Bytes;
use roost_actors::client::TwinView;
use roost_model::document::AppliedConfiguration;
use roost_model::twin::SectionChange;
use roost_model::{Identity, Precondition};
use roost_service::prelude::*;

use crate::call::Call;
#[cfg(test)]
use crate::dto::TwinDocumentSchema;
use crate::dto::TwinRequest;
use crate::error::ApiError;
use crate::headers::if_match;
use crate::respond::HandlerResult;
use crate::{json, offload, respond};

#[derive(Clone, Copy, PartialEq, Eq)]
enum UpdateMode {
    Merge,
    Replace,
}

/// Reads a device's twin.
#[cfg_attr(test, utoipa::path(get, path = "/twins/{id}", operation_id = "getTwin",
    responses((status = 200, body = TwinDocumentSchema, headers(("ETag" = String))), (status = 404))))]
pub(crate) async fn get_device(call: Call) -> HandlerResult {
    let device = call.device()?;
    get(&call, &device).await
}

/// Reads a module's twin.
#[cfg_attr(test, utoipa::path(get, path = "/twins/{id}/modules/{mid}", operation_id = "getModuleTwin",
    extensions(("x-variant-of" = json!("getTwin")))))]
pub(crate) async fn get_module(call: Call) -> HandlerResult {
    let module = call.module()?;
    get(&call, &module).await
}

/// Merges tags and desired properties into a device's twin.
#[cfg_attr(test, utoipa::path(patch, path = "/twins/{id}", operation_id = "updateTwin",
    params(
        ("If-Match" = Option<String>, Header,
            description = "An ETag that the twin must have. Absent or `*`: unconditional")),
    request_body = TwinRequest,
    responses(
        (status = 200, body = TwinDocumentSchema, headers(("ETag" = String))),
        (status = 400, description = "Invalid JSON, or a key or value that is not allowed in a twin"),
        (status = 404),
        (status = 412, description = "The ETag does not match"),
        (status = 413, description = "A section would exceed its size limit"))))]
pub(crate) async fn patch_device(call: Call) -> HandlerResult {
    let device = call.device()?;
    change(call, device, UpdateMode::Merge).await
}

/// Merges tags and desired properties into a module's twin.
#[cfg_attr(test, utoipa::path(patch, path = "/twins/{id}/modules/{mid}", operation_id = "updateModuleTwin",
    extensions(("x-variant-of" = json!("updateTwin")))))]
pub(crate) async fn patch_module(call: Call) -> HandlerResult {
    let module = call.module()?;
    change(call, module, UpdateMode::Merge).await
}

/// Replaces tags or desired properties of a device's twin, or both; an omitted section is unchanged.
#[cfg_attr(test, utoipa::path(put, path = "/twins/{id}", operation_id = "replaceTwin",
    extensions(("x-variant-of" = json!("updateTwin")))))]
pub(crate) async fn put_device(call: Call) -> HandlerResult {
    let device = call.device()?;
    change(call, device, UpdateMode::Replace).await
}

/// Replaces tags or desired properties of a module's twin, or both; an omitted section is unchanged.
#[cfg_attr(test, utoipa::path(put, path = "/twins/{id}/modules/{mid}", operation_id = "replaceModuleTwin",
    extensions(("x-variant-of" = json!("updateTwin")))))]
pub(crate) async fn put_module(call: Call) -> HandlerResult {
    let module = call.module()?;
    change(call, module, UpdateMode::Replace).await
}

async fn get(call: &Call, identity: &Identity) -> HandlerResult {
    let hub = call.hub();
    let (view, configurations) = futures::future::join(
        hub.twin(identity),
        Box::pin(hub.twin_configurations(identity)),
    )
    .await;
    twin_response(view?, configurations?).await
}

async fn change(mut call: Call, identity: Identity, mode: UpdateMode) -> HandlerResult {
    let replace = mode == UpdateMode::Replace;
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    let limits = call.edge().limits();
    let unknown_fields = call.unknown_fields;
    let omits_empty_tags = replace && call.back_end().omits_empty_tags();
    let body = call.json_body().await?;
    let mut change = offload::run(body.len(), move || {
        let text = json::twin_text(&body, limits.max_tags_bytes + limits.max_desired_bytes)?;
        let mut request: TwinRequest = unknown_fields.read("the body", &text)?;
        if omits_empty_tags {
            request.clear_absent_tags();
        }
        request.into_change(replace, precondition, &limits)
    })
    .await?;
    // Tags also select jobs, rules and the recipients of mail. SDKs send them back unchanged with a twin that they have read.
    if call.customers().is_some()
        && let Some(tags) = change.tags.take()
    {
        let current = call.hub().twin(&identity).await?.twin;
        let current = current.view().tags;
        let is_unchanged = matches!(&tags, SectionChange::Merge(patch)
            if patch.view().iter().all(|it| current.get(it.key) == Some(it.value)));
        if !is_unchanged {
            call.require_whole_hub("their tags are for the operator to change")?;
        }
    }
    twin_response(call.hub().update_twin(&identity, change).await?, Vec::new()).await
}

async fn twin_response(view: TwinView, configurations: Vec<AppliedConfiguration>) -> HandlerResult {
    let etag = view.etag().to_string();
    let size = view.twin.bytes().map_or(0, Bytes::len);
    let statuses = AppliedConfiguration::twin_field(configurations);
    let text = move || {
        serde_json::to_vec(&view.document().with_configurations(statuses))
            .map_err(ApiError::internal)
    };
    respond::with_etag(respond::json(offload::run(size, text).await?), &etag)
}
