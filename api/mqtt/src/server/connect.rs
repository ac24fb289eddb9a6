//! Reads a connection's CONNECT, and passes the connection to its dialect.

use std::pin::Pin;
use std::rc::Rc;

use ntex::io::IoBoxed;
use ntex::time::{Millis, timeout};
use ntex::util::Either;
use ntex_mqtt::error::DecodeError;
use ntex_mqtt::v3::codec::ConnectAckReason;
use ntex_mqtt::v5::codec::Connect;

use crate::codec::{Codec, Incoming, PacketIo};
use crate::connection::Worker;
use crate::dialect::{DialectKind, MAX_CONNECT, Protocol, ProtocolCodec, Version};
use crate::ending::Ending;
use crate::transport::{Client, Transport, truncate_id};
use crate::{iothub, plain, provisioning};

/// Serves a connection until it closes. It is boxed, so that a connection takes only the memory of its own dialect.
pub(super) type Serving = Pin<Box<dyn Future<Output = ()>>>;

const UNSUPPORTED: Ending = Ending::Malformed(DecodeError::UnsupportedProtocolLevel);

/// Returns `None` if the connection is gone or refused.
pub(super) async fn open(worker: Rc<Worker>, client: Client, io: IoBoxed) -> Option<Serving> {
    let codec = Codec::v3(MAX_CONNECT);
    let mut packets = PacketIo { io, codec };
    let is_plaintext = worker.transport == Transport::Plaintext;
    let limit = Millis::from(worker.handshake_timeout);
    let peek = ProtocolCodec::default();
    let read = timeout(limit, read_connect(&mut packets, &peek, is_plaintext)).await;
    let id = peek.client_id.take();
    let (protocol, packet) = match read.unwrap_or(Err(Ending::ReadTimeout)) {
        Ok(read) => read,
        Err(ending) => return worker.refuse(&client.peer, &id, &packets, ending).await,
    };
    let dialect = if is_plaintext {
        DialectKind::Plain
    } else {
        DialectKind::of(&packet, protocol, client.certificates.is_some())
    };
    match (dialect, protocol) {
        (_, Protocol::Old) => {
            let code = check_old_login(&worker, client, dialect, &packet).await;
            packets.refuse_v3(code).await
        }
        (DialectKind::Plain, Protocol::Current(version)) => {
            let connection = plain::accept(worker, client, packets, &packet, version).await?;
            Some(Box::pin(connection.run()))
        }
        (DialectKind::Azure, Protocol::Current(Version::AZURE)) => {
            let connection = iothub::accept(worker, client, packets, &packet).await?;
            Some(Box::pin(connection.run()))
        }
        (DialectKind::Provisioning, _) => {
            let registrant = provisioning::accept(&worker, client, packets, &packet).await?;
            Some(Box::pin(registrant.run()))
        }
        _ => {
            worker
                .refuse(&client.peer, &id, &packets, UNSUPPORTED)
                .await
        }
    }
}

async fn read_connect(
    packets: &mut PacketIo,
    peek: &ProtocolCodec,
    is_plaintext: bool,
) -> Result<(Protocol, Box<Connect>), Ending> {
    let protocol = match packets.io.recv(peek).await {
        Ok(Some(protocol)) => protocol,
        Err(Either::Right(error)) => return Err(Ending::of_socket(Some(error))),
        _ => return Err(Ending::PeerGone(None)),
    };
    if protocol == Protocol::Unknown && is_plaintext {
        let reason = format!(
            "this port serves MQTT 3.1.1 and 5 without TLS, beginning with a CONNECT of at most {MAX_CONNECT} bytes"
        );
        return Err(Ending::protocol_error(&reason));
    } else if protocol == Protocol::Current(Version::V5) {
        packets.codec = Codec::new(Version::V5, MAX_CONNECT, 0);
    }
    match packets.io.recv(&packets.codec).await {
        Ok(Some(Incoming::Connect(packet))) => Ok((protocol, packet)),
        Ok(Some(_)) => Err(Ending::protocol_error("the first packet must be CONNECT")),
        Ok(None) | Err(Either::Right(_)) => Err(Ending::PeerGone(None)),
        Err(Either::Left(_)) if protocol == Protocol::Old => Err(UNSUPPORTED),
        Err(Either::Left(ending)) => Err(ending),
    }
}

/// Returns the CONNACK code for MQTT 3.1. It opens no session, so a connected device with the same id stays connected.
///
/// The login is checked before the version. Paho for Java tries 3.1 after any refusal of 3.1.1, and reports only the
/// second CONNACK (paho.mqtt.java#569). A refused login must therefore get the same code in both versions.
async fn check_old_login(
    worker: &Worker,
    client: Client,
    dialect: DialectKind,
    packet: &Connect,
) -> ConnectAckReason {
    let peer = Rc::clone(&client.peer);
    let refused = match dialect {
        DialectKind::Azure => iothub::check_login(worker, client, packet).await.err(),
        DialectKind::Plain => plain::check_login(worker, client, packet).await.err(),
        DialectKind::Provisioning => provisioning::authenticate(worker, client, packet)
            .await
            .err(),
    };
    refused.unwrap_or_else(|| {
        worker.metrics.refused("Protocol");
        let id = truncate_id(&packet.client_id);
        tracing::warn!(%peer, ?id, "connection refused: the client speaks MQTT 3.1; set it to 3.1.1");
        ConnectAckReason::UnacceptableProtocolVersion
    })
}
