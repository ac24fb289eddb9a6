//! Forwards the connections of one stream to their targets.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::timeout;
use yamux::{Mode, Stream};

use super::allowed::Allowed;
use crate::mux::{self, MAX_AGENT_CONNECTIONS, Status, VERSION};
use crate::records::{self, EndCondition};
use crate::websocket::WebSocket;
use crate::{local, plain};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long targets may take to read the data received before the tunnel ended.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);

/// The status and message with which a connection is refused.
type Refusal = (Status, String);

/// Serves a stream opened by `roost tunnel`, which carries many connections.
pub(super) async fn multiplexed(socket: WebSocket, allowed: &[Allowed], id: &str) {
    tracing::info!(stream = id, "tunnel opened");
    let close_state = socket.close_state();
    let allowed = Arc::<[Allowed]>::from(allowed);
    let mut multiplexer = mux::multiplexer(socket, Mode::Server);
    let slots = Arc::new(Semaphore::new(MAX_AGENT_CONNECTIONS));
    let mut connections = JoinSet::new();
    while let Some(Ok(stream)) = poll_fn(|cx| multiplexer.poll_next_inbound(cx)).await {
        while connections.try_join_next().is_some() {}
        let slot = Arc::clone(&slots).try_acquire_owned().ok();
        connections.spawn(serve_connection(
            stream,
            Arc::clone(&allowed),
            id.to_owned(),
            slot,
        ));
    }
    drop(multiplexer);
    close_state.set_lost();
    if let Some(ended) = close_state.error() {
        tracing::info!(stream = id, "{ended}");
    }
    let _ = timeout(DRAIN_TIMEOUT, connections.join_all()).await;
}

/// Serves a stream opened by an Azure SDK, which carries one connection. The stream's name selects the target; an
/// unknown name selects the first allowed target.
pub(super) async fn single(socket: WebSocket, allowed: &[Allowed], id: &str, name: &str) {
    let named = allowed.iter().find(|target| target.name == name);
    let Some(target) = named.or(allowed.first()) else {
        return;
    };
    match connect(target, id).await {
        Ok(mut local) => {
            let (input, output) = local.split();
            match Box::pin(plain::forward(socket, input, output, Duration::ZERO)).await {
                Ok(()) => local::close(local),
                Err(error) => tracing::info!(stream = id, "{error}"),
            }
        }
        Err((_, reason)) => tracing::warn!(stream = id, "{reason}"),
    }
}

async fn serve_connection(
    mut stream: Stream,
    allowed: Arc<[Allowed]>,
    id: String,
    slot: Option<OwnedSemaphorePermit>,
) {
    let Ok(Ok((version, name))) = timeout(CONNECT_TIMEOUT, mux::read_greeting(&mut stream)).await
    else {
        return;
    };
    let connected = match allowed.iter().find(|target| target.name == name) {
        _ if version != VERSION => {
            let reason = format!("the agent speaks version {VERSION}, not {version}");
            Err((Status::UnknownVersion, reason))
        }
        _ if slot.is_none() => Err((Status::Busy, "the tunnel has too many connections".into())),
        Some(target) => connect(target, &id).await,
        None => {
            let names = Vec::from_iter(allowed.iter().map(|target| &*target.name)).join(", ");
            let reason = format!("{name:?} is not allowed at the device; its agent allows {names}");
            Err((Status::NotAllowed, reason))
        }
    };
    let mut local = match connected {
        Ok(local) => local,
        Err((status, reason)) => {
            tracing::warn!(stream = id, "{reason}");
            let _ = mux::write_greeting(&mut stream, status as u8, &reason).await;
            return;
        }
    };
    // A failed write shows as a reset below.
    let _ = mux::write_greeting(&mut stream, Status::Connected as u8, "").await;
    let (input, output) = local.split();
    match records::forward(stream, input, output, EndCondition::BothClosed).await {
        Ok(()) => local::close(local),
        Err(error) => tracing::info!(stream = id, name, "{error}"),
    }
}

async fn connect(target: &Allowed, id: &str) -> Result<TcpStream, Refusal> {
    let address = &target.address;
    let connect_error =
        |cause: &dyn std::fmt::Display| format!("the device cannot connect to {address}: {cause}");
    match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(socket)) => {
            tracing::info!(
                stream = id,
                name = target.name,
                address,
                "connection opened"
            );
            let _ = socket.set_nodelay(true);
            local::reset_on_close(&socket);
            Ok(socket)
        }
        Ok(Err(error)) => Err((Status::Unreachable, connect_error(&error))),
        Err(_) => Err((Status::TimedOut, connect_error(&"timed out"))),
    }
}
