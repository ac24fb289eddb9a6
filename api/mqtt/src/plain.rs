//! The plain dialect: MQTT 3.1.1 and 5 with the client's own topics, in front of [`roost_broker`].
//!
//! It uses ntex-mqtt's codecs, and one loop for both versions in place of its two dispatchers.

mod decode;
mod encode;
mod ending;
mod link;

use std::num::NonZeroU16;
use std::rc::Rc;

use ntex::io::IoBoxed;
use ntex::time::{Millis, timeout};
use roost_broker::{ConnectRequest, Connection};
use roost_edge::Refusal;
use roost_model::ErrorCode;

use self::decode::{Codec, Connect, Incoming};
use self::encode::Accepted;
use self::ending::Ending;
use self::link::Link;
use crate::connection::Worker;
use crate::dialect::Version;
use crate::slot::Certificates;
use crate::transport::Transport;

/// Transport-level information about a client.
pub(crate) struct Client {
    pub(crate) peer: Rc<str>,
    pub(crate) certificates: Option<Certificates>,
    /// The server name (SNI) from the TLS handshake.
    pub(crate) server_name: Option<String>,
}

/// Serves a connection until it closes. The read buffer must hold its complete CONNECT.
pub(crate) async fn serve(worker: Rc<Worker>, client: Client, version: Version, io: IoBoxed) {
    // Boxed, so that the handshake's state does not enlarge the connection's long-lived future.
    if let Some(link) = Box::pin(handshake(worker, client, version, io)).await {
        link.run().await;
    }
}

async fn handshake(
    worker: Rc<Worker>,
    client: Client,
    version: Version,
    io: IoBoxed,
) -> Option<Box<Link>> {
    let codec = Codec::new(version);
    let peer = Rc::clone(&client.peer);
    let mut connect = match io.decode(&codec) {
        Ok(Some(Incoming::Connect(connect))) => connect,
        other => {
            worker.metrics.refused("Protocol");
            match &other {
                Err(Ending::Hub(refusal)) => codec.refuse(&io, refusal),
                _ => codec.refuse_malformed_connect(&io),
            }
            let error = other
                .err()
                .map(|ending| ending.to_string())
                .unwrap_or_default();
            tracing::warn!(%peer, "connection refused: invalid CONNECT: {error}");
            let _ = io.shutdown().await;
            return None;
        }
    };
    let assigned_id = connect
        .request
        .client_id
        .is_empty()
        .then(|| uuid::Uuid::new_v4().simple().to_string());
    if let Some(id) = &assigned_id {
        connect.request.client_id.clone_from(id);
    }
    let id: String = connect
        .request
        .username
        .iter()
        .flat_map(|name| name.chars())
        .take(260)
        .collect();
    match attach(&worker, client, &mut connect).await {
        Ok(connection) => {
            let hub = connection.hub_label();
            tracing::debug!(hub, %peer, id = %connection.identity(), "session attached");
            codec.set_max_message_bytes(connection.max_message_bytes(), connect.max_packet_size);
            let accepted = Accepted {
                connection: &connection,
                assigned_id,
                receive_max: NonZeroU16::new(worker.max_receive).unwrap_or(NonZeroU16::MIN),
            };
            codec.accept(&io, accepted);
            Some(Link::new(worker, peer, io, codec, connection, &connect))
        }
        Err(refusal) => {
            worker.metrics.refused(refusal.code().name());
            tracing::warn!(%peer, ?id, "connection refused: {refusal}");
            codec.set_max_message_bytes(0, connect.max_packet_size);
            codec.refuse(&io, &refusal);
            let _ = io.shutdown().await;
            None
        }
    }
}

async fn attach(
    worker: &Worker,
    client: Client,
    connect: &mut Connect,
) -> Result<Box<Connection>, Refusal> {
    let unavailable = |reason| Refusal::new(ErrorCode::ServiceUnavailable, reason);
    if worker.is_stopping() {
        return Err(unavailable("the node is stopping"));
    }
    if connect.has_auth_method {
        let reason = "enhanced authentication is not supported: use a password or a certificate";
        return Err(Refusal::new(ErrorCode::InvalidOperation, reason));
    }
    let request = std::mem::take(&mut connect.request);
    // The plaintext listener treats every client as plain MQTT, so this may be a misconfigured IoT Hub device.
    let may_be_azure = worker.transport == Transport::Plaintext
        && request
            .username
            .as_ref()
            .is_some_and(|name| name.contains('/'));
    let request = ConnectRequest {
        certificates: client.certificates.and_then(Result::ok),
        server_name: client.server_name,
        peer: client.peer.to_string(),
        transport: match worker.transport {
            Transport::Tls => roost_broker::Transport::Tls,
            Transport::Tunnel => roost_broker::Transport::WebSocket,
            Transport::Plaintext => roost_broker::Transport::Plaintext,
        },
        ..request
    };
    let connected = timeout(
        Millis::from(worker.handshake_timeout),
        worker
            .broker
            .connect_with_will_expiry(request, connect.will_expiry),
    )
    .await;
    let connected = connected.map_err(|()| unavailable("the hub did not answer in time"))?;
    connected.map_err(|refusal| match refusal.code() {
        ErrorCode::IotHubUnauthorized | ErrorCode::DeviceNotFound if may_be_azure => Refusal::new(
            ErrorCode::IotHubUnauthorizedAccess,
            "unknown user name or wrong password; the dialect of IoT Hub requires TLS: use port 8883",
        ),
        _ => refusal,
    })
}
