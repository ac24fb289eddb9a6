//! Middleware for the metrics and log lines of requests.

mod mask;

use std::time::Instant;

use actix_web::body::{BoxBody, EitherBody, MessageBody};
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::header::{CONTENT_RANGE, HeaderValue};
use actix_web::http::{ConnectionType, Method, StatusCode};
use actix_web::middleware::Next;
use actix_web::{HttpMessage, HttpRequest, ResponseError};
use roost_edge::Edge;

pub(crate) use self::mask::mask_tokens;
use crate::error::{ApiError, Code};
use crate::headers::peer;
use crate::metrics;
use crate::transport::{Abort, connection};

/// The maximum length of a logged path. It is enough for two ids with every character encoded.
const MAX_LOGGED_PATH_CHARS: usize = 1_000;

/// Marks a response with an error status that must not be logged or rewritten as a refusal.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ExpectedErrorStatus;

/// The size of the file in a range request, which a 416 response must state (RFC 9110, section 15.5.17).
#[derive(Debug, Clone, Copy)]
pub(crate) struct FileSize(pub(crate) u64);

/// Marks a request that only the primary of this hub's two sites serves.
pub(crate) struct PrimaryOnly(pub(crate) Edge);

/// The template of the route that answered a request, for metrics and the log.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RouteLabel(pub(crate) &'static str);

impl RouteLabel {
    pub(crate) fn set(request: &HttpRequest, template: &'static str) {
        request.extensions_mut().insert(RouteLabel(template));
    }
}

/// Counts every request and logs refusals. Rewrites the framework's own errors, which clients cannot parse, into the
/// standard format.
pub(crate) async fn observe<B: MessageBody + 'static>(
    request: ServiceRequest,
    next: Next<B>,
) -> Result<ServiceResponse<EitherBody<B, BoxBody>>, actix_web::Error> {
    let started = Instant::now();
    connection::requested();
    connection::set_chunked(request.chunked().unwrap_or(false));
    let response = next.call(request).await;
    connection::set_chunked(false);
    let mut response = response?;
    let status = response.status();
    let is_unavailable = status == StatusCode::SERVICE_UNAVAILABLE;
    // The Java SDKs would not notice the refusal, and would retry only after their timeout.
    let is_failed_upgrade = is_unavailable && response.request().head().upgrade();
    if is_failed_upgrade {
        Abort::of(response.request()).request();
    }
    // A client of a standby must look the hub's name up again, which it does only for a new connection.
    if connection::is_spare()
        || is_failed_upgrade
        || (is_unavailable && is_at_standby(response.request()))
    {
        let head = response.response_mut().head_mut();
        head.set_connection_type(ConnectionType::Close);
    }
    close_at_failover(response.request());
    if status == StatusCode::RANGE_NOT_SATISFIABLE
        && let Some(range) = unsatisfied_range(response.request())
    {
        response.headers_mut().insert(CONTENT_RANGE, range);
    }
    metrics::record_request(
        label(response.request()),
        method(response.request().method()),
        status.as_u16(),
        started.elapsed(),
    );
    let is_refusal = status.is_client_error() || status.is_server_error();
    if !is_refusal
        || response
            .response()
            .extensions()
            .contains::<ExpectedErrorStatus>()
    {
        return Ok(response.map_into_left_body());
    }
    if let Some(error) = response
        .response()
        .error()
        .and_then(|e| e.as_error::<ApiError>())
    {
        log(response.request(), status, error);
        return Ok(response.map_into_left_body());
    }
    let reason = response
        .response()
        .error()
        .map(ToString::to_string)
        .unwrap_or_default();
    let text = status
        .canonical_reason()
        .unwrap_or("the request was refused");
    let error = ApiError::new(Code::from_status(status), text).because(reason);
    log(response.request(), status, &error);
    Ok(response
        .into_response(error.error_response())
        .map_into_right_body())
}

/// Closes a client's connection once this site is no longer the primary. Otherwise its next request would be refused
/// here although the hub's name has moved, and not every SDK repeats that request.
fn close_at_failover(request: &HttpRequest) {
    let marker = request.extensions_mut().remove::<PrimaryOnly>();
    if let Some(PrimaryOnly(edge)) = marker {
        connection::close_on(Box::pin(async move {
            edge.left_primary().await;
        }));
    }
}

/// Returns whether this site is not the primary of the request's hub.
fn is_at_standby(request: &HttpRequest) -> bool {
    let extensions = request.extensions();
    extensions
        .get::<Edge>()
        .is_some_and(|edge| !edge.is_primary())
}

fn unsatisfied_range(request: &HttpRequest) -> Option<HeaderValue> {
    let size = request.extensions().get::<FileSize>()?.0;
    HeaderValue::try_from(format!("bytes */{size}")).ok()
}

fn log(request: &HttpRequest, status: StatusCode, error: &ApiError) {
    let peer = peer(request);
    let method = request.method();
    let reason = mask_tokens(&error.to_string());
    let path = mask_tokens(request.path());
    let path = format!("{path:.MAX_LOGGED_PATH_CHARS$}");
    let code = error.code().number;
    let tracking = error.tracking().id();
    let extensions = request.extensions();
    let hub = extensions.get::<Edge>().map(Edge::hub_label);
    if status.is_server_error() {
        tracing::warn!(hub, peer, %method, path, code, tracking, %reason, "request failed");
    } else if status == StatusCode::BAD_REQUEST && request.head().upgrade() {
        // Libraries for MQTT and AMQP do not show the response to their user.
        tracing::warn!(hub, peer, path, code, tracking, %reason, "WebSocket refused");
    } else if status == StatusCode::BAD_REQUEST && request.chunked().unwrap_or(false) {
        // After an invalid chunk, the framework sends no response.
        tracing::warn!(hub, peer, %method, path, code, tracking, %reason, "chunked request refused");
    } else {
        tracing::info!(hub, peer, %method, path, code, tracking, %reason, "request refused");
    }
}

fn label(request: &HttpRequest) -> &'static str {
    request
        .extensions()
        .get::<RouteLabel>()
        .map_or("unknown", |label| label.0)
}

/// Maps a method to a fixed set of labels, because clients can send arbitrary methods.
fn method(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::HEAD => "HEAD",
        Method::PUT => "PUT",
        Method::POST => "POST",
        Method::DELETE => "DELETE",
        Method::PATCH => "PATCH",
        _ => "other",
    }
}
