//! WebSockets as byte streams to a local listener.
//!
//! ```text
//! device ==TLS, WebSocket==> this listener --Unix socket--> protocol listener of the same node
//! ```
//!
//! The local stream starts with `ROOST/1 <peer address>\n`, or, when the device showed a certificate, with `ROOST/1
//! <peer address> <length>\n` and `length` bytes of encoded certificates; after it come the bytes of the binary
//! messages, whose boundaries mean nothing. Nothing is buffered beyond one frame towards the hub and 32 messages
//! towards the device: a side that does not read exerts back-pressure on the other.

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
use crate::respond::{self, Answer};

/// Bytes of the largest frame, unless messages may be larger. SDKs put one MQTT packet into one frame.
const MAX_FRAME: usize = 512 * 1024;
/// Bytes of such a packet beside the message: its topic, and what stands before that.
const AROUND_MESSAGE: usize = 65_535 + 16;

/// Answers the handshake and leaves the connection to a task of its own.
///
/// Errors: 400 for a request that is no WebSocket handshake or offers no sub-protocol that the node
/// speaks, 503 when the protocol's listener does not take the connection or the node has no files for it.
pub(crate) async fn open(
    request: &HttpRequest,
    payload: web::Payload,
    tunnels: &WebSocketTunnels,
    files: &FileBudget,
    longest_message: usize,
    shutdown: CancellationToken,
) -> Answer {
    let Some((protocol, socket)) = tunnels.choose(request.headers()) else {
        let known = tunnels.protocols().collect::<Vec<_>>().join(", ");
        let text = format!("Sec-WebSocket-Protocol must offer one of: {known}");
        return Err(ApiError::invalid(text));
    };
    // Each end of the local stream is a file. The protocol's listener gets the permit for its end itself.
    let files = files
        .acquire("https")
        .and_then(|own| files.acquire("https").map(|_| own));
    let Some(file) = files else {
        return respond::node_is_full();
    };
    let payload = without_error(request, payload).await?;
    let (response, session, messages) =
        actix_ws::handle_with_protocols(request, payload, &[&protocol]).map_err(not_a_handshake)?;
    let unavailable = |error: std::io::Error| {
        let reason = format!(
            "the listener at {} took no connection: {error}",
            socket.display()
        );
        ApiError::new(
            ErrorCode::ServiceUnavailable,
            "this protocol is not served at the moment",
        )
        .because(reason)
    };
    let mut local = UnixStream::connect(socket).await.map_err(unavailable)?;
    // The device's address and certificates.
    let preface = preface(peer(request), certificate::client_chain(request));
    local.write_all(&preface).await.map_err(unavailable)?;
    let messages = messages.max_frame_size(MAX_FRAME.max(longest_message + AROUND_MESSAGE));
    let open = metrics::tunnel_opened();
    actix_web::rt::spawn(async move {
        bridge::carry(session, messages, local, shutdown).await;
        drop((open, file));
    });
    Ok(response)
}

/// The body until it ends or breaks off. With the error the framework would drop what it had not decoded by then,
/// and a client that closes its connection without a word has often just said something.
async fn without_error(
    request: &HttpRequest,
    payload: web::Payload,
) -> Result<web::Payload, ApiError> {
    let bytes = payload.take_while(|bytes| std::future::ready(bytes.is_ok()));
    web::Payload::from_request(request, &mut dev::Payload::from(bytes.boxed_local()))
        .await
        .map_err(not_a_handshake)
}

/// The framework answers a bad handshake in its own form; the status is kept where it is ours.
fn not_a_handshake(error: actix_web::Error) -> ApiError {
    let text = "this path takes WebSocket handshakes (RFC 6455, version 13)";
    let status = error.as_response_error().status_code();
    match status {
        StatusCode::METHOD_NOT_ALLOWED => ApiError::new(Code::METHOD_NOT_ALLOWED, text),
        _ => ApiError::invalid(text),
    }
    .because(error)
}

#[cfg(test)]
mod tests;
