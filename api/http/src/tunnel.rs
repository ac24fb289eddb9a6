//! Forwards WebSockets as byte streams to a local listener.
//!
//! ```text
//! device ==TLS, WebSocket==> this listener --Unix socket--> protocol listener of the same node
//! ```
//!
//! The local stream starts with a [preface](roost_edge::tunnel) that has the device's address, certificates and cipher
//! suite; after it come the bytes of the binary messages, whose boundaries are not significant. Nothing is buffered
//! beyond one frame towards the hub and 32 messages towards the device: a side that does not read exerts back-pressure
//! on the other.
//!
//! The AMQP listener chooses how a connection ends. If it shuts down only its sending side, the WebSocket and TLS are
//! closed properly. If it closes the local stream, the device gets neither a close frame nor `close_notify`.

mod bridge;
mod registry;

use actix_web::http::StatusCode;
use actix_web::{FromRequest, HttpRequest, dev, web};
use futures::StreamExt as _;
use roost_edge::FileBudget;
use roost_edge::tunnel::preface;
use roost_model::ErrorCode;
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tokio_util::sync::CancellationToken;

pub use registry::WebSocketTunnels;

use crate::certificate;
use crate::error::{ApiError, Code};
use crate::headers::peer;
use crate::metrics;
use crate::respond::{self, HandlerResult};
use crate::transport::Abort;

/// The maximum frame size in bytes. It is raised if larger messages are allowed. SDKs put one MQTT packet into one
/// frame.
const MAX_FRAME: usize = 512 * 1024;
/// The maximum size of an MQTT packet's topic and headers.
const MAX_PACKET_OVERHEAD: usize = 65_535 + 16;

/// Completes the handshake and spawns a task that serves the connection.
///
/// Errors: 400 if the request is not a WebSocket handshake or offers no supported subprotocol; 503 if the protocol's
/// listener refuses the connection or the node is out of file descriptors.
pub(crate) async fn open(
    request: &HttpRequest,
    payload: web::Payload,
    tunnels: &WebSocketTunnels,
    files: &FileBudget,
    max_message_bytes: usize,
    shutdown: CancellationToken,
) -> HandlerResult {
    let Some((protocol, socket)) = tunnels.choose(request.headers()) else {
        let known = tunnels.protocols().collect::<Vec<_>>().join(", ");
        let text = format!("Sec-WebSocket-Protocol must offer one of: {known}");
        return Err(ApiError::invalid(text));
    };
    // Each end of the local stream needs a file descriptor. The protocol's listener acquires its own permit.
    let files = files
        .acquire("https")
        .and_then(|own| files.acquire("https").map(|_| own));
    let Some(file) = files else {
        return respond::node_is_full();
    };
    let payload = error_as_eof(request, payload).await?;
    let (response, session, messages) =
        actix_ws::handle_with_protocols(request, payload, &[&protocol]).map_err(not_a_handshake)?;
    let unavailable = |error: std::io::Error| {
        let reason = format!(
            "the listener at {} refused the connection: {error}",
            socket.display()
        );
        ApiError::new(
            ErrorCode::ServiceUnavailable,
            "this protocol is temporarily unavailable",
        )
        .because(reason)
    };
    let mut local = UnixStream::connect(socket).await.map_err(unavailable)?;
    let suite = request.conn_data().copied();
    let peer = peer(request);
    let preface = preface(&peer, certificate::client_chain(request), suite);
    local.write_all(&preface).await.map_err(unavailable)?;
    let messages = messages.max_frame_size(MAX_FRAME.max(max_message_bytes + MAX_PACKET_OVERHEAD));
    let open = metrics::tunnel_opened();
    let is_amqp = protocol.to_ascii_lowercase().starts_with("amqp");
    let abort = is_amqp.then(|| Abort::of(request));
    actix_web::rt::spawn(async move {
        bridge::relay(session, messages, local, abort, &peer, shutdown).await;
        drop((open, file));
    });
    Ok(response)
}

/// Turns a body error into a normal end. On an error the framework would drop undecoded frames, and a client that
/// disconnects abruptly has often just sent some.
async fn error_as_eof(
    request: &HttpRequest,
    payload: web::Payload,
) -> Result<web::Payload, ApiError> {
    let bytes = payload.take_while(|bytes| std::future::ready(bytes.is_ok()));
    web::Payload::from_request(request, &mut dev::Payload::from(bytes.boxed_local()))
        .await
        .map_err(not_a_handshake)
}

/// Converts the framework's handshake error to the standard format: 405 is kept, and anything else is 400.
fn not_a_handshake(error: actix_web::Error) -> ApiError {
    let text = "expected a WebSocket handshake (RFC 6455, version 13)";
    let status = error.as_response_error().status_code();
    match status {
        StatusCode::METHOD_NOT_ALLOWED => ApiError::new(Code::METHOD_NOT_ALLOWED, text),
        _ => ApiError::invalid(text),
    }
    .because(error)
}

#[cfg(test)]
mod tests;
