//! Provisioning connections. They create no session, displace no device, and can use only `$dps/registrations/` topics.
//!
//! Requests are served one after the other. Responses are sent whether the client has subscribed or not: after a lost
//! connection, the SDK for Python polls without subscribing.

mod topic;

use std::num::NonZeroU16;
use std::rc::Rc;

use ntex::time::{Millis, timeout};
use ntex::util::{Bytes, Either};
use ntex_mqtt::QoS;
use ntex_mqtt::v3::codec::{ConnectAckReason, Packet, SubscribeReturnCode};
use ntex_mqtt::v5::codec::Connect;
use roost_broker::AckKind;
use roost_edge::Credential;
use roost_model::shorten;
use roost_provisioning::{Applicant, DeviceAddress, Error, SILENCE_TIMEOUT};

use self::topic::Request;
use crate::codec::{Codec, Inbound, Incoming, PacketIo};
use crate::connection::Worker;
use crate::ending::Ending;
use crate::transport::Client;

/// Maximum size of a request in bytes.
const MAX_PACKET: u32 = 192 * 1024;

/// An error that ends the connection.
struct Closed;

/// An accepted connection.
pub(crate) struct Registrant {
    packets: PacketIo,
    applicant: Applicant,
    peer: Rc<str>,
    /// The QoS of responses.
    qos: QoS,
    packet_id: NonZeroU16,
}

/// Answers CONNECT. Returns the connection if it is accepted.
pub(crate) async fn accept(
    worker: &Worker,
    client: Client,
    mut packets: PacketIo,
    connect: &Connect,
) -> Option<Registrant> {
    let peer = Rc::clone(&client.peer);
    let applicant = match authenticate(worker, client, connect).await {
        Ok(applicant) => applicant,
        Err(code) => return packets.refuse_v3(code).await,
    };
    packets.codec = Codec::v3(MAX_PACKET);
    // The SDK for C# fails if a session is present.
    packets.accept_v3(false);
    Some(Registrant {
        packets,
        applicant,
        peer,
        qos: QoS::AtLeastOnce,
        packet_id: NonZeroU16::MIN,
    })
}

/// Checks the credential of CONNECT. A refusal is logged, and returned as its CONNACK code.
pub(crate) async fn authenticate(
    worker: &Worker,
    client: Client,
    connect: &Connect,
) -> Result<Applicant, ConnectAckReason> {
    let peer = &client.peer;
    let address = connect.username.as_deref().and_then(DeviceAddress::parse);
    let address = address.ok_or(ConnectAckReason::NotAuthorized)?;
    let credential = match (connect.password.as_deref(), client.certificates) {
        (Some(token), _) if !token.is_empty() => {
            Credential::Sas(String::from_utf8_lossy(token).into_owned())
        }
        (_, Some(Ok(chain))) => Credential::Certificate(chain),
        _ => Credential::None,
    };
    let edge = worker.edge.clone().over_tls(client.tls_suite);
    let applicant = match Applicant::connect(&edge, address, credential, peer).await {
        Ok(applicant) => applicant,
        Err(error) if error.is_transient() => return Err(ConnectAckReason::ServiceUnavailable),
        Err(_) => return Err(ConnectAckReason::NotAuthorized),
    };
    let mut parameters = connect.username.as_deref().unwrap_or_default().split('&');
    let agent = parameters.find_map(|parameter| parameter.strip_prefix("ClientVersion="));
    applicant.set_agent(agent.unwrap_or_default());
    Ok(applicant)
}

impl Registrant {
    pub(crate) async fn run(mut self) {
        while self.serve_packet().await.is_ok() {}
        let _ = self.packets.io.shutdown().await;
    }

    async fn serve_packet(&mut self) -> Result<(), Closed> {
        self.flush().await?;
        let packet = self.packets.io.recv(&self.packets.codec);
        let received = tokio::select! {
            biased;
            _ = self.applicant.edge().left_primary() => return Err(Closed),
            received = timeout(Millis::from(SILENCE_TIMEOUT), packet) => received,
        };
        let packet = match received {
            Ok(Ok(Some(packet))) => packet,
            Ok(Err(Either::Left(ending))) => return Err(self.close(&ending)),
            Ok(Err(Either::Right(error))) => {
                return Err(self.close(&Ending::of_socket(Some(error))));
            }
            Ok(Ok(None)) | Err(()) => return Err(Closed),
        };
        match packet {
            Incoming::Publish(publish) => self.serve_publish(publish).await?,
            Incoming::Subscribe(packet_id, filters) => {
                let status = filters
                    .iter()
                    .map(|(filter, options)| self.subscribe(filter, options.qos))
                    .collect();
                self.packets
                    .send_v3(Packet::SubscribeAck { packet_id, status });
            }
            Incoming::Unsubscribe(id, _) => self.packets.unsubscribed(id, &[]),
            Incoming::Ping => self.packets.pong(),
            Incoming::Ack(AckKind::Ack, _) | Incoming::PublishHeader(_) | Incoming::Progress => {}
            Incoming::Disconnect { .. } => return Err(Closed),
            _ => {
                let cause = "unexpected packet: a registration has one CONNECT, and no QoS 2";
                return Err(self.close(&Ending::protocol_error(cause)));
            }
        }
        Ok(())
    }

    /// Logs why the connection ends, if the client has violated the protocol.
    fn close(&self, ending: &Ending) -> Closed {
        if ending.is_violation() {
            let error = Error::invalid(ending.to_string());
            self.applicant.report(&self.peer, &error);
        }
        Closed
    }

    async fn flush(&self) -> Result<(), Closed> {
        self.packets.io.flush(true).await.map_err(|_| Closed)
    }

    fn subscribe(&mut self, filter: &str, qos: u8) -> SubscribeReturnCode {
        if !topic::is_response_filter(filter) {
            return SubscribeReturnCode::Failure;
        }
        self.qos = if qos == 0 {
            QoS::AtMostOnce
        } else {
            QoS::AtLeastOnce
        };
        SubscribeReturnCode::Success(self.qos)
    }

    async fn serve_publish(&mut self, publish: Inbound) -> Result<(), Closed> {
        let parsed = topic::parse(&publish.topic)
            .filter(|(_, id)| publish.qos < 2 && !id.contains(['+', '#']));
        let Some((request, request_id)) = parsed else {
            let topic = shorten(&publish.topic, 128);
            let cause = format!(
                "invalid PUBLISH to {topic:?}: expected a request below $dps/registrations/, with $rid, no wildcard and QoS 0 or 1"
            );
            return Err(self.close(&Ending::protocol_error(&cause)));
        };
        // The SDK for C# fails on a response that comes before the PUBACK.
        if let Some(packet_id) = publish.packet_id {
            self.packets.acknowledge(packet_id, 1, None);
            self.flush().await?;
        }
        let result = match request {
            Request::Register => self.applicant.register(&publish.payload).await,
            Request::Poll(operation) => self.applicant.poll(operation).await,
        };
        let (status, body) = match result {
            Ok(reply) => (reply.status(), reply.body()),
            Err(error) => (
                error.code().http_status(),
                self.applicant.report(&self.peer, &error),
            ),
        };
        self.packet_id = self.packet_id.checked_add(1).unwrap_or(NonZeroU16::MIN);
        let packet_id = (self.qos == QoS::AtLeastOnce).then_some(self.packet_id);
        let topic = topic::response(status, request_id);
        let sent = self
            .packets
            .publish_v3(topic, Bytes::from(body), packet_id, false);
        sent.map_err(|_| Closed)
    }
}
