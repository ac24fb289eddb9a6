//! Provisioning connections. They create no session, displace no device, and can use only `$dps/registrations/` topics.
//!
//! Requests are served one after the other. Responses are sent whether the client has subscribed or not: after a lost
//! connection, the SDK for Python polls without subscribing.

mod topic;

use std::num::NonZeroU16;
use std::rc::Rc;

use ntex::io::IoBoxed;
use ntex::time::{Millis, timeout};
use ntex::util::Bytes;
use ntex_mqtt::QoS;
use ntex_mqtt::v3::codec::{
    Codec, Connect, ConnectAck, ConnectAckReason, Decoded, Encoded, Packet, Publish,
    SubscribeReturnCode,
};
use roost_edge::Credential;
use roost_provisioning::{Applicant, DeviceAddress, Error, SILENCE_TIMEOUT};

use self::topic::Request;
use crate::connection::Worker;
use crate::slot::Certificates;

/// Maximum packet size in either direction, in bytes. It leaves room for a webhook's payload.
const MAX_PACKET: u32 = 192 * 1024;

/// An error that ends the connection.
struct Closed;

struct PacketIo {
    io: IoBoxed,
    codec: Codec,
}

struct Registrant {
    packets: PacketIo,
    applicant: Applicant,
    peer: Rc<str>,
    /// The QoS of responses.
    qos: QoS,
    packet_id: NonZeroU16,
}

/// Returns `true` if `username` is a provisioning address.
pub(crate) fn is_provisioning(username: &str) -> bool {
    roost_provisioning::is_provisioning_name(username)
}

/// Serves a connection until it closes. Its CONNECT must still be unread.
pub(crate) async fn serve(
    worker: Rc<Worker>,
    peer: Rc<str>,
    certificates: Option<Certificates>,
    io: IoBoxed,
) {
    let packets = PacketIo {
        io,
        codec: Codec::new(),
    };
    packets.codec.set_max_size(MAX_PACKET);
    let Ok(Decoded::Packet(Packet::Connect(connect), _)) = packets.receive().await else {
        return worker.metrics.refused("Protocol");
    };
    let (applicant, return_code) = match authenticate(&worker, &peer, &connect, certificates).await
    {
        Ok(applicant) => (Some(applicant), ConnectAckReason::ConnectionAccepted),
        Err(code) => (None, code),
    };
    // The SDK for C# fails if a session is present.
    let response = ConnectAck {
        return_code,
        session_present: false,
    };
    let sent = packets.send(Packet::ConnectAck(response)).await;
    let packets = match (applicant, sent) {
        (Some(applicant), Ok(())) => {
            let mut registrant = Registrant {
                packets,
                applicant,
                peer,
                qos: QoS::AtLeastOnce,
                packet_id: NonZeroU16::MIN,
            };
            while registrant.serve_packet().await.is_ok() {}
            registrant.packets
        }
        _ => packets,
    };
    let _ = packets.io.shutdown().await;
}

/// Checks the credential of CONNECT. A refusal is logged, and returned as its CONNACK code.
pub(crate) async fn authenticate(
    worker: &Worker,
    peer: &str,
    connect: &Connect,
    certificates: Option<Certificates>,
) -> Result<Applicant, ConnectAckReason> {
    let address = connect.username.as_deref().and_then(DeviceAddress::parse);
    let address = address.ok_or(ConnectAckReason::NotAuthorized)?;
    let credential = match (connect.password.as_deref(), certificates) {
        (Some(token), _) if !token.is_empty() => {
            Credential::Sas(String::from_utf8_lossy(token).into_owned())
        }
        (_, Some(Ok(chain))) => Credential::Certificate(chain),
        _ => Credential::None,
    };
    let applicant = match Applicant::connect(&worker.edge, address, credential, peer).await {
        Ok(applicant) => applicant,
        Err(error) if error.is_transient() => return Err(ConnectAckReason::ServiceUnavailable),
        Err(_) => return Err(ConnectAckReason::NotAuthorized),
    };
    let mut parameters = connect.username.as_deref().unwrap_or_default().split('&');
    let agent = parameters.find_map(|parameter| parameter.strip_prefix("ClientVersion="));
    applicant.set_agent(agent.unwrap_or_default());
    Ok(applicant)
}

impl PacketIo {
    async fn receive(&self) -> Result<Decoded, Closed> {
        match timeout(Millis::from(SILENCE_TIMEOUT), self.io.recv(&self.codec)).await {
            Ok(Ok(Some(decoded))) => Ok(decoded),
            _ => Err(Closed),
        }
    }

    async fn send(&self, packet: impl Into<Encoded>) -> Result<(), Closed> {
        self.io
            .send(packet.into(), &self.codec)
            .await
            .map_err(|_| Closed)
    }
}

impl Registrant {
    async fn serve_packet(&mut self) -> Result<(), Closed> {
        let response = match self.packets.receive().await? {
            Decoded::Publish(publish, first, _) => {
                return self.serve_publish(publish, &first).await;
            }
            Decoded::Packet(
                Packet::Subscribe {
                    packet_id,
                    topic_filters,
                },
                _,
            ) => {
                let status = topic_filters
                    .iter()
                    .map(|(filter, qos)| self.subscribe(filter, *qos));
                Packet::SubscribeAck {
                    packet_id,
                    status: status.collect(),
                }
            }
            Decoded::Packet(Packet::Unsubscribe { packet_id, .. }, _) => {
                Packet::UnsubscribeAck { packet_id }
            }
            Decoded::Packet(Packet::PingRequest, _) => Packet::PingResponse,
            Decoded::Packet(Packet::PublishAck { .. }, _) => return Ok(()),
            _ => return Err(Closed),
        };
        self.packets.send(response).await
    }

    fn subscribe(&mut self, filter: &str, qos: QoS) -> SubscribeReturnCode {
        if !topic::is_response_filter(filter) {
            return SubscribeReturnCode::Failure;
        }
        self.qos = if qos == QoS::AtMostOnce {
            qos
        } else {
            QoS::AtLeastOnce
        };
        SubscribeReturnCode::Success(self.qos)
    }

    async fn serve_publish(&mut self, publish: Publish, first: &[u8]) -> Result<(), Closed> {
        let mut body = first.to_vec();
        while body.len() < publish.payload_size as usize {
            let Decoded::PayloadChunk(chunk, _) = self.packets.receive().await? else {
                return Err(Closed);
            };
            body.extend_from_slice(&chunk);
        }
        let parsed = topic::parse(&publish.topic).filter(|_| publish.qos != QoS::ExactlyOnce);
        let Some((request, request_id)) = parsed else {
            let topic: String = publish.topic.chars().take(128).collect();
            let cause = format!(
                "invalid PUBLISH to {topic:?}: expected a request below $dps/registrations/, with $rid and QoS 0 or 1"
            );
            self.applicant.report(&self.peer, &Error::invalid(cause));
            return Err(Closed);
        };
        // The SDK for C# fails on a response that comes before the PUBACK.
        if let Some(packet_id) = publish.packet_id {
            self.packets.send(Packet::PublishAck { packet_id }).await?;
        }
        let result = match request {
            Request::Register => self.applicant.register(&body).await,
            Request::Poll(operation) => self.applicant.poll(operation).await,
        };
        let (status, body) = match result {
            Ok(reply) => (reply.status(), reply.body()),
            Err(error) => (
                error.code().http_status(),
                self.applicant.report(&self.peer, &error),
            ),
        };
        self.publish(topic::response(status, request_id), body)
            .await
    }

    async fn publish(&mut self, topic: String, body: String) -> Result<(), Closed> {
        self.packet_id = self.packet_id.checked_add(1).unwrap_or(NonZeroU16::MIN);
        let publish = Publish {
            dup: false,
            retain: false,
            qos: self.qos,
            topic: topic.into(),
            packet_id: (self.qos == QoS::AtLeastOnce).then_some(self.packet_id),
            payload_size: u32::try_from(body.len()).map_err(|_| Closed)?,
        };
        self.packets
            .send(Encoded::Publish(publish, Some(Bytes::from(body))))
            .await
    }
}
