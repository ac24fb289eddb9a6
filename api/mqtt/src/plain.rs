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
use ntex_mqtt::v3::codec as v3;
use roost_broker::ConnectRequest;
use roost_edge::Refusal;
use roost_model::ErrorCode;

use self::decode::{Codec, Connect, Incoming, connect_v3};
use self::encode::{Accepted, connack_codes};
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
    let assigned_id = assign_client_id(&mut connect.request);
    let will_expiry = connect.will_expiry;
    let open = |request| worker.broker.connect_with_will_expiry(request, will_expiry);
    match ask_broker(&worker, client, &mut connect, open).await {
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
            codec.set_max_message_bytes(0, connect.max_packet_size);
            codec.refuse(&io, &refusal);
            let _ = io.shutdown().await;
            None
        }
    }
}

/// Checks the login of a CONNECT without opening a session. A refusal is logged, and returned as its CONNACK code.
pub(crate) async fn check_login(
    worker: &Worker,
    client: Client,
    packet: v3::Connect,
) -> Result<(), v3::ConnectAckReason> {
    let mut connect = connect_v3(packet);
    assign_client_id(&mut connect.request);
    let check = |request| worker.broker.check_login(request);
    let checked = ask_broker(worker, client, &mut connect, check).await;
    checked.map_err(|refusal| connack_codes(&refusal).0)
}

/// Gives a request without a client id a random one, and returns that.
fn assign_client_id(request: &mut ConnectRequest) -> Option<String> {
    request.client_id.is_empty().then(|| {
        request.client_id = uuid::Uuid::new_v4().simple().to_string();
        request.client_id.clone()
    })
}

/// Passes the request of `connect` to `call`, and logs and counts a refusal.
async fn ask_broker<T, F: Future<Output = Result<T, Refusal>>>(
    worker: &Worker,
    client: Client,
    connect: &mut Connect,
    call: impl FnOnce(ConnectRequest) -> F,
) -> Result<T, Refusal> {
    let peer = Rc::clone(&client.peer);
    let username = connect.request.username.as_deref().unwrap_or_default();
    let id: String = username.chars().take(260).collect();
    let result = try_ask_broker(worker, client, connect, call).await;
    result.inspect_err(|refusal| {
        worker.metrics.refused(refusal.code().name());
        tracing::warn!(%peer, ?id, "connection refused: {refusal}");
    })
}

async fn try_ask_broker<T, F: Future<Output = Result<T, Refusal>>>(
    worker: &Worker,
    client: Client,
    connect: &mut Connect,
    call: impl FnOnce(ConnectRequest) -> F,
) -> Result<T, Refusal> {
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
    let connected = timeout(Millis::from(worker.handshake_timeout), call(request)).await;
    let connected = connected.map_err(|()| unavailable("the hub did not answer in time"))?;
    connected.map_err(|refusal| match refusal.code() {
        ErrorCode::IotHubUnauthorized | ErrorCode::DeviceNotFound if may_be_azure => Refusal::new(
            ErrorCode::IotHubUnauthorizedAccess,
            "unknown user name or wrong password; the dialect of IoT Hub requires TLS: use port 8883",
        ),
        _ => refusal,
    })
}
