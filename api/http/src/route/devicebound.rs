//! `/devices/{id}/messages/devicebound`: sends, receives and settles cloud-to-device messages.

use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::{HttpMessage, HttpResponse};
use roost_edge::client_exceptions::http::JAVA_REJECT_PARAMETER;
use roost_edge::{QueueRequest, Receive, Refusal, Settle};
use roost_model::limits::DEVICEBOUND_LOCK_RANGE;
use roost_model::{ErrorCode, Identity, LockToken, Settlement};

use crate::call::Call;
use crate::dto::EnqueuedDocument;
#[cfg(test)]
use crate::dto::RawBody;
use crate::error::ApiError;
#[cfg(test)]
use crate::message::BatchItem;
use crate::message::{
    BATCH_CONTENT_TYPE, parse_devicebound, parse_devicebound_item, write_devicebound_headers,
};
use crate::respond::HandlerResult;
use crate::transport::HeaderCase;
use crate::{certificate, offload, respond};

/// The header or query parameter with the lock duration that a device requests.
const LOCK_TIMEOUT_PARAMETER: &str = "iothub-messagelocktimeout";

/// Sends a message to a device. Roost extension for back ends without AMQP.
///
/// The body is the message; its properties are headers, as those of messages that devices send, with
/// `iothub-ack` (`none`, `positive`, `negative` or `full`) and `iothub-expiry` (ISO 8601). A batch of
/// one message keeps the case of property names. 201 means that the message is durable on a
/// quorum, not that it is delivered.
#[cfg_attr(test, utoipa::path(post, path = "/devices/{id}/messages/devicebound", operation_id = "sendDeviceMessage",
    params(
        ("iothub-ack" = Option<String>, Header, description = "Which outcomes produce a feedback record: `none` \
            (default), `positive`, `negative`, `full`"),
        ("iothub-expiry" = Option<String>, Header, description = "When the message expires; after an hour by default"),
        ("iothub-messageid" = Option<String>, Header,
            description = "The id by which feedback refers to the message; at most 128 characters")),
    request_body(
        content((RawBody = "application/octet-stream"), (Vec<BatchItem> = "application/vnd.microsoft.iothub.json"))),
    responses(
        (status = 201, body = EnqueuedDocument),
        (status = 403,
            description = "The device's queue is full (403004), or the expiry is too far in the future (403009)"),
        (status = 404), (status = 413))))]
pub(crate) async fn post(mut call: Call) -> HandlerResult {
    let identity = call.device()?;
    let body = call.body().await?;
    let content_type = call.request.content_type();
    let draft = if content_type.eq_ignore_ascii_case(BATCH_CONTENT_TYPE) {
        let size = body.len();
        let headers = call.headers().clone();
        offload::run(size, move || parse_devicebound_item(&headers, &body)).await?
    } else {
        parse_devicebound(call.headers(), body)?
    };
    roost_broker::check_command(call.hub(), &identity, &draft.content).await?;
    let enqueued = call.hub().enqueue(&identity, draft).await?;
    let document = EnqueuedDocument::from(&enqueued);
    respond::with_status(StatusCode::CREATED, &document)
}

/// Receives the next message as a device, and locks it.
///
/// `ETag` is the token, in quotes, with which the device settles the message; until then, or until the lock expires,
/// it is not delivered again.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/messages/devicebound", operation_id = "receiveDeviceMessage",
    params(
        ("iothub-messagelocktimeout" = Option<u32>, Query, minimum = 1, maximum = 300,
            description = "Seconds for which the message is locked; 60 by default. Also a header")),
    responses(
        (status = 200, content((RawBody = "application/octet-stream")), headers(("ETag" = String))),
        (status = 204, description = "No message is available"),
        (status = 403), (status = 404))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let lock_duration = lock_duration(&call)?;
    let request = request(&call, Receive(lock_duration))?;
    let identity = request.identity.clone();
    let received = call.edge().receive(request).await;
    match received.inspect_err(|refusal| record_refusal(&call, &identity, refusal))? {
        None => respond::no_content(),
        Some(message) => {
            let mut response = HttpResponse::Ok();
            let names =
                write_devicebound_headers(call.headers(), &mut response, &identity, &message);
            HeaderCase::set(&call.request, names);
            response.content_type("application/octet-stream");
            Ok(response.body(message.content.body))
        }
    }
}

/// Completes a message that the device holds, or rejects it.
#[cfg_attr(test, utoipa::path(delete, path = "/devices/{id}/messages/devicebound/{lock}",
    operation_id = "settleDeviceMessage",
    params(
        ("reject" = Option<String>, Query,
            description = "Present with any value but `false`: the message becomes a dead letter")),
    responses(
        (status = 204), (status = 404),
        (status = 412, description = "The device does not hold the message's lock"))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let rejects = call.query.get("reject")?;
    let rejects = rejects.or(call.query.get(JAVA_REJECT_PARAMETER)?);
    let how = match rejects {
        Some(value) if !value.eq_ignore_ascii_case("false") => Settlement::Reject,
        _ => Settlement::Complete,
    };
    settle(call, how).await
}

/// Abandons a message, so that it is delivered again.
#[cfg_attr(test, utoipa::path(post, path = "/devices/{id}/messages/devicebound/{lock}/abandon",
    operation_id = "abandonDeviceMessage",
    responses((status = 204), (status = 404), (status = 412))))]
pub(crate) async fn abandon(call: Call) -> HandlerResult {
    settle(call, Settlement::Abandon).await
}

async fn settle(call: Call, how: Settlement) -> HandlerResult {
    let lock = lock(&call)?;
    let request = request(&call, Settle { lock, how })?;
    let identity = request.identity.clone();
    let settled = call.edge().settle(request).await;
    settled.inspect_err(|refusal| record_refusal(&call, &identity, refusal))?;
    respond::no_content()
}

/// Records a refusal in the feed if it is about the credential.
fn record_refusal(call: &Call, identity: &Identity, refusal: &Refusal) {
    if refusal.code().http_status() == 401 || refusal.code() == ErrorCode::DeviceNotFound {
        certificate::record_refusal(&call.request, call.edge(), identity, refusal);
    }
}

/// Returns the parameter `{lock}` of the path.
pub(super) fn lock(call: &Call) -> Result<LockToken, ApiError> {
    let text = call.params.get("lock");
    text.parse()
        .map_err(|_| ApiError::invalid("the lock token in the path is invalid"))
}

fn request<W>(call: &Call, what: W) -> Result<QueueRequest<W>, ApiError> {
    let identity = call.device()?;
    let credential = certificate::credential(&call.request)?;
    Ok(QueueRequest {
        identity,
        host: call.device_host(&credential),
        credential,
        what,
    })
}

fn lock_duration(call: &Call) -> Result<Option<Duration>, ApiError> {
    let (min, max) = DEVICEBOUND_LOCK_RANGE;
    let header = call.headers().get(LOCK_TIMEOUT_PARAMETER);
    let header = header.map(|value| value.to_str().unwrap_or_default());
    let Some(text) = call.query.get(LOCK_TIMEOUT_PARAMETER)?.or(header) else {
        return Ok(None);
    };
    match text.trim().parse::<u32>() {
        Ok(seconds) if (min..=max).contains(&seconds) => {
            Ok(Some(Duration::from_secs(seconds.into())))
        }
        _ => Err(ApiError::invalid(format!(
            "{LOCK_TIMEOUT_PARAMETER} must be a whole number of seconds from {min} to {max}"
        ))),
    }
}
