//! `/devices/{id}/messages/events`: telemetry over HTTPS.

use actix_web::HttpMessage;
use roost_edge::{Refusal, SendRequest};
use roost_model::{ErrorCode, Event, Identity};

use crate::call::Call;
#[cfg(test)]
use crate::dto::RawBody;
use crate::error::ApiError;
#[cfg(test)]
use crate::message::BatchItem;
use crate::message::{BATCH_CONTENT_TYPE, parse_batch, parse_single};
use crate::respond::HandlerResult;
use crate::{headers, offload, respond};

/// Sends a message, or a batch of them, as a device.
///
/// The body is the message; its properties are headers (`iothub-messageid`, `iothub-correlationid`,
/// `iothub-userid`, `iothub-contenttype`, `iothub-contentencoding`, `iothub-app-<name>`, others).
/// With the content type of a batch all messages are stored or none. 204 means that they are
/// durable on a quorum.
#[cfg_attr(test, utoipa::path(post, path = "/devices/{id}/messages/events", operation_id = "sendDeviceEvents",
    request_body(
        content((RawBody = "application/octet-stream"), (Vec<BatchItem> = "application/vnd.microsoft.iothub.json"))),
    responses((status = 204), (status = 403), (status = 404), (status = 413), (status = 415), (status = 503))))]
pub(crate) async fn post_device(call: Call) -> HandlerResult {
    let identity = call.device()?;
    post(call, identity).await
}

/// Sends a message, or a batch of them, as a module.
#[cfg_attr(test, utoipa::path(post, path = "/devices/{id}/modules/{mid}/messages/events",
    operation_id = "sendModuleEvents",
    extensions(("x-variant-of" = json!("sendDeviceEvents")))))]
pub(crate) async fn post_module(call: Call) -> HandlerResult {
    let identity = call.module()?;
    post(call, identity).await
}

async fn post(mut call: Call, identity: Identity) -> HandlerResult {
    let (host, credential) = call.admit(&identity).await?;
    let events = events(&mut call).await;
    let events = events.inspect_err(|error| {
        let code = ErrorCode::from_number(error.code().number);
        let refusal = Refusal::new(code.unwrap_or(ErrorCode::ArgumentInvalid), error.text());
        call.edge().note_undelivered(&identity, &refusal);
    })?;
    let request = SendRequest {
        identity,
        host,
        credential,
        peer: headers::peer(&call.request),
        events,
    };
    call.edge().send_once(request).await?;
    respond::no_content()
}

async fn events(call: &mut Call) -> Result<Vec<Event>, ApiError> {
    let body = call.body().await?;
    let limits = call.edge().limits();
    if call
        .request
        .content_type()
        .eq_ignore_ascii_case(BATCH_CONTENT_TYPE)
    {
        offload::run(body.len(), move || parse_batch(&body, &limits)).await
    } else {
        Ok(vec![parse_single(call.headers(), body, &limits)?])
    }
}
