//! `/twins/{id}/streams` and `/admin/streams`: requests, lists and closes device streams.

use std::time::Duration;

use actix_web::HttpResponse;
use roost_actors::StreamCall;
use roost_admin::DeviceStream;
use roost_model::Identity;
use roost_model::device_stream::{MULTIPLEX_PARAMETER, StreamId};
use roost_model::limits::{MAX_STREAM_NAME_CHARS, STREAM_HANDSHAKE_SECONDS};

use crate::audit::Record;
use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::headers;
use crate::respond::{self, HandlerResult};

const CONNECT_TIMEOUT_HEADER: &str = "iothub-streaming-connect-timeout-in-seconds";
const RESPONSE_TIMEOUT_HEADER: &str = "iothub-streaming-response-timeout-in-seconds";
const ACCEPTED_HEADER: &str = "iothub-streaming-is-accepted";
/// The same limit as for direct methods.
const MAX_TIMEOUT_SECONDS: u64 = 300;

/// Asks a device for a stream and waits for its response.
#[cfg_attr(test, utoipa::path(post, path = "/twins/{id}/streams/{name}", operation_id = "requestDeviceStream",
    params(
        ("name" = String, Path, description = "Any name of up to 128 characters; the device gets it"),
        ("iothub-streaming-connect-timeout-in-seconds" = Option<u32>, Header,
            description = "How long to wait for a device that is not online; 0 by default, at most 300"),
        ("iothub-streaming-response-timeout-in-seconds" = Option<u32>, Header,
            description = "How long the device may take to answer; 60 by default, which is also the maximum wait")),
    responses(
        (status = 200, description = "The device has accepted or rejected the stream", headers(
            ("iothub-streaming-is-accepted" = String, description = "`True` or `False`"),
            ("iothub-streaming-url" = String, description = "Where to open the WebSocket"),
            ("iothub-streaming-auth-token" = String, description = "Its bearer token; valid once, for 60 s"))),
        (status = 403, description = "The device is disabled"),
        (status = 404, description = "404001: no such device. 404103: it is not online"),
        (status = 409),
        (status = 429, description = "A limit in the settings `tunnels` is reached"),
        (status = 504, description = "The device did not answer in time"))))]
pub(crate) async fn request_device(call: Call) -> HandlerResult {
    let device = call.device()?;
    request(call, device).await
}

/// Asks a module for a stream and waits for its response, with the same headers as for a device.
#[cfg_attr(test, utoipa::path(post, path = "/twins/{id}/modules/{mid}/streams/{name}",
    operation_id = "requestModuleStream",
    params(("name" = String, Path, description = "Any name of up to 128 characters; the module gets it")),
    responses(
        (status = 200, description = "The module has accepted or rejected the stream"),
        (status = 403),
        (status = 404, description = "404010: no such module. 404103: it is not online"),
        (status = 409), (status = 429), (status = 504))))]
pub(crate) async fn request_module(call: Call) -> HandlerResult {
    let module = call.module()?;
    request(call, module).await
}

/// Lists the hub's open streams, the oldest first. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/streams", operation_id = "listStreams",
    responses((status = 200, body = Vec<DeviceStream>))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let streams = call.hub().list_streams().await.into_iter();
    respond::document(&Vec::from_iter(streams.map(DeviceStream::from)))
}

/// Closes both ends of a stream. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/streams/{stream}", operation_id = "closeStream",
    params(("stream" = String, Path, description = "The stream's id")),
    responses((status = 204), (status = 404))))]
pub(crate) async fn close(call: Call) -> HandlerResult {
    let id = call.params.get("stream").parse::<StreamId>();
    let id = id.map_err(|error| ApiError::invalid(error.to_string()))?;
    if call.hub().close_stream(id).await {
        return respond::no_content();
    }
    let text = format!("there is no open stream {id}");
    Err(ApiError::new(Code::NOT_FOUND, text))
}

async fn request(call: Call, target: Identity) -> HandlerResult {
    let principal = call.principal.as_ref();
    let principal = principal.ok_or_else(|| ApiError::internal("missing caller identity"))?;
    let response_seconds = seconds(&call, RESPONSE_TIMEOUT_HEADER)?.filter(|seconds| *seconds > 0);
    let multiplex = call.headers().get(MULTIPLEX_PARAMETER);
    Record::set_subject(&call.request, &target.to_string());
    let stream = StreamCall {
        target,
        name: name(call.params.get("name"))?,
        policy: principal
            .user()
            .map_or_else(|| principal.policy.clone(), |user| format!("user {user}")),
        policy_key: principal.key(),
        connect_timeout: Duration::from_secs(seconds(&call, CONNECT_TIMEOUT_HEADER)?.unwrap_or(0)),
        response_timeout: Duration::from_secs(response_seconds.unwrap_or(STREAM_HANDSHAKE_SECONDS)),
        multiplex: multiplex.and_then(|version| version.to_str().ok()?.parse().ok()),
    };
    let ticket = roost_streams::request(call.hub(), stream, principal.credential()).await;
    let ticket = ticket.map_err(|error| ApiError::new(error.code(), error.to_string()))?;
    let mut response = HttpResponse::Ok();
    // The SDK for C compares `True` and `False` case-sensitively.
    let Some(ticket) = ticket else {
        Record::set_details(&call.request, "rejected by the device");
        return Ok(response.insert_header((ACCEPTED_HEADER, "False")).finish());
    };
    Record::set_details(&call.request, &format!("stream {}", ticket.path.stream));
    let host = Some(headers::host(&call.request)).filter(|host| !host.is_empty());
    let host = host.unwrap_or_else(|| call.edge().hub().to_string());
    response
        .insert_header((ACCEPTED_HEADER, "True"))
        .insert_header(("iothub-streaming-url", ticket.path.url(&host)))
        .insert_header(("iothub-streaming-auth-token", ticket.token));
    if let Some(version) = ticket.multiplex {
        response.insert_header((MULTIPLEX_PARAMETER, version.to_string()));
    }
    Ok(response.finish())
}

fn name(name: &str) -> Result<String, ApiError> {
    if name.chars().count() > MAX_STREAM_NAME_CHARS || name.contains(char::is_control) {
        return Err(ApiError::invalid(format!(
            "invalid stream name: must be 1 to {MAX_STREAM_NAME_CHARS} characters, without control characters"
        )));
    }
    Ok(name.to_owned())
}

fn seconds(call: &Call, header: &str) -> Result<Option<u64>, ApiError> {
    let Some(value) = call.headers().get(header) else {
        return Ok(None);
    };
    let text = String::from_utf8_lossy(value.as_bytes());
    // The SDK for C# writes a floating-point number.
    match text.trim().parse::<f64>() {
        Ok(seconds) if (0.0..=MAX_TIMEOUT_SECONDS as f64).contains(&seconds) => {
            Ok(Some(seconds.ceil() as u64))
        }
        _ => Err(ApiError::invalid(format!(
            "invalid {header} \"{text:.32}\": must be 0 to {MAX_TIMEOUT_SECONDS}"
        ))),
    }
}
