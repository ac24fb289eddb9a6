//! The plain dialect: MQTT 3.1.1 and 5 with the client's own topics, in front of [`roost_broker`].

mod convert;
mod publish;
mod session;

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ntex::time::{Millis, timeout};
use ntex_mqtt::v3::codec::ConnectAckReason;
use ntex_mqtt::v5::codec::Connect;
use roost_broker::{ConnectRequest, Will};
use roost_edge::Refusal;
use roost_model::ErrorCode;
use roost_model::limits::MAX_CONFIGURABLE_MESSAGE_BYTES;

use crate::codec::{Codec, PacketIo, connack_codes};
use crate::connection::{self, Connection, Worker};
use crate::dialect::Version;
use crate::transport::{Client, Transport, truncate_id};

/// A message that is too large is read and dropped up to this size. A disconnect would make its sender reconnect and
/// resend it forever.
const MAX_DROPPED_BYTES: usize = 4 << 20;
/// Bytes reserved in a packet for the topic and other header fields.
const HEADER_BYTES: usize = 65_535 + 16;
/// Maximum size in bytes of packets other than CONNECT and PUBLISH. Clients send thousands of filters in one packet.
const MAX_CONTROL_PACKET: u32 = 1 << 20;

type Link = connection::Link<Plain>;

/// The session of a plain client.
pub(crate) struct Plain {
    connection: Box<roost_broker::Connection>,
    aliases: BTreeMap<NonZeroU16, String>,
    /// Whether CONNECT has asked for a session that outlives the connection.
    wants_session: bool,
}

/// Answers CONNECT. Returns the connection if it is accepted.
pub(crate) async fn accept(
    worker: Rc<Worker>,
    client: Client,
    mut packets: PacketIo,
    packet: &Connect,
    version: Version,
) -> Option<Box<Connection<Plain>>> {
    let peer = Rc::clone(&client.peer);
    let tls_suite = client.tls_suite;
    let will = packet.last_will.as_ref();
    let will_expiry = convert::lifetime(will.and_then(|will| will.message_expiry_interval));
    let request = match will.map(convert::will).transpose() {
        Ok(will) => request(&worker, client, packet, will),
        Err(ending) => {
            return worker
                .refuse(&peer, &packet.client_id, &packets, ending)
                .await;
        }
    };
    let assigned_id = packet
        .client_id
        .is_empty()
        .then(|| request.client_id.clone());
    let max_packet = (MAX_DROPPED_BYTES.max(MAX_CONFIGURABLE_MESSAGE_BYTES) + HEADER_BYTES) as u32;
    packets.codec = Codec::new(version, max_packet, MAX_CONTROL_PACKET);
    packets.codec.set_max_outbound_bytes(packet.max_packet_size);
    let opening = worker.broker.connect(request, will_expiry, tls_suite);
    let mut connection = match ask_broker(&worker, &peer, packet, opening).await {
        Ok(connection) => connection,
        Err(refusal) => {
            packets.refuse(&refusal);
            let _ = packets.io.shutdown().await;
            return None;
        }
    };
    let hub = connection.hub_label();
    tracing::debug!(hub, %peer, id = %connection.identity(), "session attached");
    packets.codec.max_payload_bytes = connection.max_message_bytes();
    packets.accept(&connection, assigned_id, worker.max_receive);
    connection.set_receive_maximum(packet.receive_max);
    if !packets.codec.is_v5() {
        connection.limit_qos_2_in_flight();
    }
    let keep_alive = NonZeroU16::new(packet.keep_alive).unwrap_or(NonZeroU16::MAX);
    let idle_timeout = Duration::from_millis(1500) * u32::from(keep_alive.get());
    let dialect = Plain {
        connection,
        aliases: BTreeMap::new(),
        wants_session: packet.session_expiry_interval_secs > 0,
    };
    let link = Link::new(worker, peer, packets, idle_timeout);
    Some(Connection::new(link, dialect))
}

/// Checks the login of a CONNECT without opening a session. A refusal is logged, and returned as its CONNACK code.
pub(crate) async fn check_login(
    worker: &Worker,
    client: Client,
    packet: &Connect,
) -> Result<(), ConnectAckReason> {
    let peer = Rc::clone(&client.peer);
    // Only the properties of MQTT 5 can make the conversion fail.
    let will = packet
        .last_will
        .as_ref()
        .and_then(|will| convert::will(will).ok());
    let checking = worker
        .broker
        .check_login(request(worker, client, packet, will));
    let checked = ask_broker(worker, &peer, packet, checking).await;
    checked.map_err(|refusal| connack_codes(&refusal).0)
}

/// Converts a CONNECT. A client without an id gets a random one.
fn request(
    worker: &Worker,
    client: Client,
    packet: &Connect,
    will: Option<Will>,
) -> ConnectRequest {
    ConnectRequest {
        username: packet.username.as_deref().map(str::to_owned),
        password: packet.password.as_deref().map(Bytes::copy_from_slice),
        certificates: client.certificates.and_then(Result::ok),
        server_name: client.server_name,
        client_id: match packet.client_id.as_str() {
            "" => uuid::Uuid::new_v4().simple().to_string(),
            id => id.to_owned(),
        },
        clean_start: packet.clean_start,
        session_expiry: convert::seconds(packet.session_expiry_interval_secs),
        will,
        peer: client.peer.to_string(),
        transport: match worker.transport {
            Transport::Tls => roost_broker::Transport::Tls,
            Transport::Tunnel => roost_broker::Transport::WebSocket,
            Transport::Plaintext => roost_broker::Transport::Plaintext,
        },
    }
}

/// Runs `call` if the node can accept `packet`, and logs and counts a refusal.
async fn ask_broker<T>(
    worker: &Worker,
    peer: &str,
    packet: &Connect,
    call: impl Future<Output = Result<T, Refusal>>,
) -> Result<T, Refusal> {
    let unavailable = |reason| Err(Refusal::new(ErrorCode::ServiceUnavailable, reason));
    let result = if worker.is_stopping() {
        unavailable("the node is stopping")
    } else if packet.auth_method.is_some() {
        let reason = "enhanced authentication is not supported: use a password or a certificate";
        Err(Refusal::new(ErrorCode::InvalidOperation, reason))
    } else {
        let answered = timeout(Millis::from(worker.handshake_timeout), call).await;
        answered.unwrap_or_else(|()| unavailable("the hub did not answer in time"))
    };
    let username = packet.username.as_deref().unwrap_or_default();
    // The plaintext listener treats every client as plain MQTT, so this may be a misconfigured IoT Hub device.
    let may_be_azure = worker.transport == Transport::Plaintext && username.contains('/');
    let result = result.map_err(|refusal| match refusal.code() {
        ErrorCode::IotHubUnauthorized | ErrorCode::DeviceNotFound if may_be_azure => Refusal::new(
            ErrorCode::IotHubUnauthorizedAccess,
            "unknown user name or wrong password; the dialect of IoT Hub requires TLS: use port 8883",
        ),
        _ => refusal,
    });
    result.inspect_err(|refusal| {
        let id = truncate_id(username);
        worker.metrics.refused(refusal.code().name());
        tracing::warn!(%peer, ?id, "connection refused: {refusal}");
    })
}
