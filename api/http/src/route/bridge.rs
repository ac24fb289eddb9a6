//! `/bridges`: the WebSocket of one end of a device stream.

use actix_http::ws;
use actix_web::HttpResponse;
use actix_web::http::header::{AUTHORIZATION, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL};
use roost_edge::ClientKind;
use roost_model::ErrorCode;
use roost_model::device_stream::{BridgePath, Side};
use tokio::io::AsyncWriteExt as _;

use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::filter;
use crate::headers::peer;
use crate::respond::HandlerResult;
use crate::transport::{Takeover, connection};

/// Opens one end of a device stream. The hub relays messages with their types and boundaries.
#[cfg_attr(test, utoipa::path(get, path = "/bridges/{hub}/{node}/{stream}/{side}", operation_id = "openBridge",
    params(
        ("hub" = u16, Path, description = "Clients use the URL as the hub gave it"),
        ("node" = u64, Path),
        ("Authorization" = String, Header, description = "`Bearer` and this end's token")),
    responses(
        (status = 101),
        (status = 401, description = "The token is wrong, used or expired"),
        (status = 404), (status = 503))))]
pub(crate) async fn open(mut call: Call) -> HandlerResult {
    let head = handshake_response(&call)?;
    let unknown = || ApiError::new(Code::NOT_FOUND, "this is not the URL of a device stream");
    let segments = ["hub", "node", "stream", "side"].map(|name| call.params.get(name));
    let path = BridgePath::from_segments(segments).ok_or_else(unknown)?;
    let mut hubs = call.edge().all_hubs().into_iter();
    let edge = hubs.find(|edge| edge.cluster_hub().id() == path.hub);
    let edge = edge.ok_or_else(unknown)?;
    call.set_edge(edge.clone());
    edge.check_primary()?;
    let kind = match path.side {
        Side::Service => ClientKind::Service,
        Side::Device => ClientKind::Device,
    };
    filter::check(&call.request, &edge, kind)?;
    let hub = edge.client().clone();
    let stream = hub.join_stream(path, bearer_token(&call)?, peer(&call.request));
    let stream = stream.await;
    // Always report the actual reason, because retrying with the same token would not help.
    let stream = stream.map_err(|error| ApiError::new(error.code(), error.to_string()))?;
    let socket = Takeover::take(&call.request);
    let mut socket = socket.ok_or_else(|| ApiError::internal("the connection has no TLS"))?;
    let shutdown = call.shutdown().clone();
    let stop = async move {
        tokio::select! {
            () = shutdown.cancelled() => edge.client().sessions_drained().await,
            _ = edge.left_primary() => {}
        }
    };
    connection::continue_with(Box::pin(async move {
        // The relay detects a broken connection itself, and notifies the other end.
        let _ = socket.write_all(head.as_bytes()).await;
        let _ = socket.flush().await;
        roost_streams::relay(hub, stream, path.side, socket, stop).await;
    }));
    // This response only feeds the metrics: the framework no longer owns the connection.
    Ok(HttpResponse::SwitchingProtocols().finish())
}

/// Builds the handshake response. It echoes the first subprotocol, only because some clients require that.
fn handshake_response(call: &Call) -> Result<String, ApiError> {
    ws::verify_handshake(call.request.head()).map_err(|error| {
        ApiError::invalid("expected a WebSocket handshake (RFC 6455, version 13)").because(error)
    })?;
    let key = call.headers().get(SEC_WEBSOCKET_KEY);
    let accept = ws::hash_key(key.map_or(&[], |key| key.as_bytes()));
    let offered = call.headers().get(SEC_WEBSOCKET_PROTOCOL);
    let protocol = offered.and_then(|offered| offered.to_str().ok()?.split(',').next());
    let protocol = protocol.map(str::trim).filter(|name| !name.is_empty());
    Ok(format!(
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
        Sec-WebSocket-Accept: {}\r\n{}\r\n",
        String::from_utf8_lossy(&accept),
        protocol.map_or_else(String::new, |name| format!(
            "Sec-WebSocket-Protocol: {name}\r\n"
        )),
    ))
}

fn bearer_token(call: &Call) -> Result<&str, ApiError> {
    let value = call.headers().get(AUTHORIZATION);
    match value.and_then(|value| value.to_str().ok()?.split_once(' ')) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("Bearer") => Ok(token.trim()),
        _ => Err(ApiError::new(
            ErrorCode::IotHubUnauthorized,
            "the Authorization header must be \"Bearer\" and the stream's token",
        )),
    }
}
