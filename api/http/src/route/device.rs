//! `/devices`: the registry's devices.

use actix_web::http::StatusCode;
use actix_web::http::header::HeaderValue;
use roost_actors::client::{IdentityDraft, IdentityView};
use roost_model::{Action, Identity, Precondition, Timestamp};
use roost_service::prelude::*;

use crate::audit::Record;
use crate::call::Call;
use crate::dto::{AuthenticationRequest, DeviceDocument, DeviceFields, DeviceRequest};
use crate::error::ApiError;
use crate::headers::{CONTINUATION_HEADER, continuation, if_match, if_none_match};
use crate::key_guard::KeyGuard;
use crate::login_guard::LoginGuard;
use crate::respond::HandlerResult;
use crate::{credentials, respond, throttle};

/// Back ends ask for `i32::MAX` devices. That is accepted, and capped at the hub's list limit.
const MAX_TOP: u64 = i32::MAX as u64;
/// The estimated size of a device's document in bytes.
const DOCUMENT_BYTES: usize = 800;

/// Lists devices, ordered by id.
///
/// The pagination headers are a Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices", operation_id = "listDevices",
    params(
        ("top" = Option<u64>, Query, minimum = 1, description = "At most this many; 1000 when absent or larger"),
        ("x-ms-continuation" = Option<String>, Header, description = "The token from the previous page")),
    responses(
        (status = 200, body = Vec<DeviceDocument>,
            headers(("x-ms-continuation" = String, description = "There may be more"))))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let limit = u64::from(call.edge().limits().max_list_identities);
    let top = call.query.number("top", 1..=MAX_TOP, limit)?.min(limit);
    let top = usize::try_from(top).unwrap_or(usize::MAX);
    let after = continuation(call.headers())?;
    let views = call.hub().identities(after, top).await?;
    let views_bytes = views.len() * DOCUMENT_BYTES;
    // A full page always gets a continuation token, so the next page may be empty.
    let last = views.last().filter(|_| views.len() == top);
    let last = last.map(|last| last.record.identity.device.clone());
    let with_keys = call.allows(Action::ReadKeys);
    let records = views.iter().map(|view| &view.record).collect();
    let hidden = KeyGuard::for_call(&call).hidden(records).await?;
    let ids = Vec::from_iter(views.iter().map(|view| view.record.identity.device.clone()));
    let times = call.hub().last_message_times(ids).await?;
    let documents = move || {
        Ok(views
            .iter()
            .map(|view| {
                let device = &view.record.identity.device;
                DeviceDocument::new(view, with_keys && !hidden.contains(device))
                    .with_last_message(times.get(device).copied())
            })
            .collect::<Vec<_>>())
    };
    let mut response = respond::large_document(views_bytes, documents).await?;
    if let Some(last) = last {
        let token = HeaderValue::from_str(last.as_str()).map_err(ApiError::internal)?;
        response.headers_mut().insert(CONTINUATION_HEADER, token);
    }
    Ok(response)
}

/// Reads a device.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}", operation_id = "getDevice",
    params(("If-None-Match" = Option<String>, Header, description = "An ETag")),
    responses(
        (status = 200, body = DeviceDocument, headers(("ETag" = String))),
        (status = 304, description = "The ETag still matches"),
        (status = 404))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let view = call.hub().identity(&call.device()?).await?;
    if if_none_match(call.headers(), view.record.etag) {
        return respond::not_modified(&view.record.etag.to_string());
    }
    device_response(&call, &view, last_message_time(&call, &view).await).await
}

/// Creates a device, or updates one when the request has `If-Match`.
#[cfg_attr(test, utoipa::path(put, path = "/devices/{id}", operation_id = "putDevice",
    params(
        ("If-Match" = Option<String>, Header,
            description = "Absent: create. `*`: update any version. An ETag: update that version")),
    request_body = DeviceRequest,
    responses(
        (status = 200, body = DeviceDocument, headers(("ETag" = String))),
        (status = 404, description = "The device to update does not exist"),
        (status = 409, description = "The device to create already exists"),
        (status = 412, description = "The ETag does not match"),
        (status = 413, description = "The hub has reached its limit of devices and modules"))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let id = call.device_id()?;
    let precondition = if_match(call.headers());
    let mut request: DeviceRequest = call.json().await?;
    let authentication = request.authentication.take();
    let identity = Identity::device(id);
    if precondition.is_some()
        && request.parent_scopes.is_none()
        && call.back_end().omits_unchanged_parent()
    {
        request.parent_scopes = Some(call.hub().identity(&identity).await?.record.parent_scopes);
    }
    let fields = request.check(&identity.device)?;
    let view = match precondition {
        None => create(&call, identity, fields, authentication).await?,
        Some(precondition) => update(&call, identity, fields, authentication, precondition).await?,
    };
    Record::set_details(
        &call.request,
        &format!("status={}", view.record.status.name()),
    );
    let last_message_at = match precondition {
        None => Some(Timestamp::NEVER),
        Some(_) => last_message_time(&call, &view).await,
    };
    device_response(&call, &view, last_message_at).await
}

/// Deletes a device, its modules and its keys; its connections end.
#[cfg_attr(test, utoipa::path(delete, path = "/devices/{id}", operation_id = "deleteDevice",
    params(("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    responses((status = 204), (status = 404), (status = 412))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    call.hub()
        .delete_identity(&call.device()?, precondition)
        .await?;
    respond::no_content()
}

async fn create(
    call: &Call,
    identity: Identity,
    fields: DeviceFields,
    authentication: Option<AuthenticationRequest>,
) -> Result<IdentityView, ApiError> {
    throttle::check(call)?;
    let authentication = AuthenticationRequest::for_new(authentication)?;
    Ok(call
        .hub()
        .create_identity(draft(identity, fields, authentication))
        .await?)
}

async fn update(
    call: &Call,
    identity: Identity,
    fields: DeviceFields,
    authentication: Option<AuthenticationRequest>,
    precondition: Precondition,
) -> Result<IdentityView, ApiError> {
    let hub = call.hub();
    let authentication = credentials::for_update(call, &identity, authentication).await?;
    throttle::check_update(call, &identity, fields.status, authentication.as_ref()).await?;
    let draft = draft(identity, fields, authentication);
    LoginGuard::for_call(call).check_update(hub, &draft).await?;
    Ok(hub.update_identity(draft, precondition).await?)
}

fn draft(
    identity: Identity,
    fields: DeviceFields,
    authentication: Option<roost_model::Authentication>,
) -> IdentityDraft {
    let mut draft = IdentityDraft::new(identity);
    draft.authentication = authentication;
    fields.write_to(&mut draft);
    draft
}

/// Returns when the device last sent telemetry. An error becomes `None`, because the request may already have changed
/// the device.
async fn last_message_time(call: &Call, view: &IdentityView) -> Option<Timestamp> {
    let device = view.record.identity.device.clone();
    let times = call.hub().last_message_times(vec![device]).await.ok()?;
    times.into_values().next()
}

async fn device_response(
    call: &Call,
    view: &IdentityView,
    last_message_at: Option<Timestamp>,
) -> HandlerResult {
    let hidden = KeyGuard::for_call(call).hidden(vec![&view.record]).await?;
    let with_keys = call.allows(Action::ReadKeys) && hidden.is_empty();
    let document = DeviceDocument::new(view, with_keys).with_last_message(last_message_at);
    respond::tagged(StatusCode::OK, &document.etag, &document)
}
