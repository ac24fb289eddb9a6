//! CONNECT and CONNACK.
//!
//! Every refusal sends a CONNACK before the socket closes: the Node.js SDK treats a close without one as an
//! authorization failure and does not retry.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ntex::time::{Millis, timeout};
use ntex_mqtt::error::SpecViolation;
use ntex_mqtt::v3::codec::ConnectAckReason;
use ntex_mqtt::v5::codec::Connect;
use roost_edge::{ConnectRequest, Credential, Departure, Edge, Session};
use roost_model::limits::{MAX_CONFIGURABLE_MESSAGE_BYTES, MAX_KEEP_ALIVE_SECONDS};
use roost_model::network::peer_address;
use roost_model::{Event, Identity};

use super::feature::{FeatureState, telemetry};
use super::held::HeldEvents;
use super::subscriptions::Subscriptions;
use super::{IotHub, Link, spec_violation};
use crate::codec::{Codec, PacketIo};
use crate::connection::{Connection, Worker};
use crate::drain::Drain;
use crate::error::{ConnectRefusal, ForbiddenTopic};
use crate::transport::{Certificates, Client, Transport, truncate_id};
use crate::username::{Username, sdk_of};

/// Maximum packet size of a session in bytes: the largest configurable message, a topic, its
/// length and the packet id. The hub's own limit may change, and is checked for each packet.
const MAX_PACKET: u32 = MAX_CONFIGURABLE_MESSAGE_BYTES as u32 + 65_535 + 2 + 2;

/// Answers CONNECT. Returns the connection if it is accepted.
pub(crate) async fn accept(
    worker: Rc<Worker>,
    mut client: Client,
    mut packets: PacketIo,
    packet: &Connect,
) -> Option<Box<Connection<IotHub>>> {
    // A will with an invalid topic name gets no CONNACK (MQTT 3.1.1, 3.1.4).
    let clause = match packet.last_will.as_ref().map(|will| will.topic.as_str()) {
        Some("") => Some(SpecViolation::Will_4_7_3_1),
        Some(topic) if topic.contains(['+', '#']) => Some(SpecViolation::Will_4_7_0_1),
        _ => None,
    };
    if let Some(ending) = clause.map(spec_violation) {
        return worker
            .refuse(&client.peer, &packet.client_id, &packets, ending)
            .await;
    }
    let session = match attach(&worker, &mut client, packet).await {
        Ok(session) => session,
        Err(refusal) => {
            let code = record_refusal(&worker, &client.peer, packet, &refusal);
            return packets.refuse_v3(code).await;
        }
    };
    let hub = session.hub_label();
    tracing::debug!(hub, peer = %client.peer, id = %session.identity(), "session attached");
    packets.codec = Codec::v3(MAX_PACKET);
    packets.accept_v3(session.resumed().is_some());
    Drain::enable(&packets.io);
    let dialect = IotHub {
        subscriptions: Subscriptions::new(session.resumed().unwrap_or_default()),
        session: Arc::new(session),
        subscribing: Vec::new(),
        held: HeldEvents::default(),
        features: FeatureState::default(),
        sdk: sdk_of(packet.username.as_deref().unwrap_or_default()),
    };
    let idle_timeout = idle_timeout(packet.keep_alive);
    let link = Link::new(worker, client.peer, packets, idle_timeout);
    Some(Connection::new(link, dialect))
}

/// Checks the login of a CONNECT without opening a session. A refusal is logged, and returned as its CONNACK code.
pub(crate) async fn check_login(
    worker: &Worker,
    mut client: Client,
    packet: &Connect,
) -> Result<(), ConnectAckReason> {
    let checked: Result<_, ConnectRefusal> = async {
        if worker.is_stopping() {
            return Err(ConnectRefusal::Stopping);
        }
        let request = request(worker.transport, &mut client, packet)?;
        let edge = worker.edge.clone().for_peer(peer_address(&request.peer));
        let proof = edge.prove(request.identity, &request.host, request.credential);
        let proved = timeout(Millis::from(worker.handshake_timeout), proof).await;
        proved.map_err(|()| ConnectRefusal::Timeout)??;
        Ok(())
    }
    .await;
    checked.map_err(|refusal| record_refusal(worker, &client.peer, packet, &refusal))
}

/// Logs and counts a refusal, and returns its CONNACK code.
fn record_refusal(
    worker: &Worker,
    peer: &str,
    packet: &Connect,
    refusal: &ConnectRefusal,
) -> ConnectAckReason {
    worker.metrics.refused(refusal.label());
    let code = refusal.connack();
    let id = truncate_id(&packet.client_id);
    let code_number = u8::from(code);
    let edge = named_hub(worker, packet);
    let hub = edge.as_ref().map(Edge::hub_label);
    tracing::warn!(hub, %peer, ?id, code = code_number, "connection refused: {refusal}");
    code
}

/// Returns the hub in the user name of a refused client, for the log.
fn named_hub(worker: &Worker, packet: &Connect) -> Option<Edge> {
    let username = Username::parse(packet.username.as_deref()?, &packet.client_id).ok()?;
    worker.edge.named(&username.host).ok()
}

async fn attach(
    worker: &Worker,
    client: &mut Client,
    packet: &Connect,
) -> Result<Session, ConnectRefusal> {
    if worker.is_stopping() {
        return Err(ConnectRefusal::Stopping);
    }
    let request = request(worker.transport, client, packet)?;
    let limit = Millis::from(worker.handshake_timeout);
    let edge = worker.edge.clone().over_tls(client.tls_suite);
    let session = timeout(limit, edge.connect(request)).await;
    let session = session.map_err(|()| ConnectRefusal::Timeout)??;
    if worker.is_stopping() {
        // Refuse explicitly, or the shutdown would close the socket without a CONNACK.
        session.set_close_cause(ConnectRefusal::Stopping);
        session.detach(Departure::Clean).await;
        return Err(ConnectRefusal::Stopping);
    }
    Ok(session)
}

fn request(
    transport: Transport,
    client: &mut Client,
    packet: &Connect,
) -> Result<ConnectRequest, ConnectRefusal> {
    let identity: Identity = packet.client_id.parse()?;
    let username = packet
        .username
        .as_deref()
        .ok_or(ConnectRefusal::NoUsername)?;
    let Username {
        host,
        model_id,
        auth_chain,
    } = Username::parse(username, &packet.client_id)?;
    let will = packet
        .last_will
        .as_ref()
        .map(|will| will_event(&will.topic, &will.message, will.retain, &identity))
        .transpose()?;
    Ok(ConnectRequest {
        credential: credential(packet.password.as_deref(), client.certificates.take())?,
        identity,
        host,
        protocol: transport.protocol(),
        peer: client.peer.to_string(),
        model_id,
        clean_session: packet.clean_start,
        will,
        auth_chain,
        is_multiplexed: false,
    })
}

/// Selects the credential. A token in the password takes precedence, because gateways present their own certificate
/// while they connect devices with tokens.
fn credential(
    password: Option<&[u8]>,
    certificates: Option<Certificates>,
) -> Result<Credential, ConnectRefusal> {
    match password {
        None | Some([]) => match certificates.transpose()? {
            Some(chain) => Ok(Credential::Certificate(chain)),
            None => Ok(Credential::None),
        },
        Some(password) => {
            let text = std::str::from_utf8(password).map_err(|_| ConnectRefusal::Password)?;
            Ok(Credential::Sas(text.to_owned()))
        }
    }
}

fn will_event(
    topic: &str,
    body: &[u8],
    retain: bool,
    identity: &Identity,
) -> Result<Event, ConnectRefusal> {
    let forbidden = || ConnectRefusal::WillTopic(ForbiddenTopic::new(topic, identity));
    let bag = telemetry::parse_topic(topic, identity).ok_or_else(forbidden)?;
    Ok(telemetry::properties(bag, retain).into_event(Bytes::copy_from_slice(body)))
}

/// Returns 1.5 times the keep-alive, capped at 29.45 minutes. A keep-alive of zero gets the cap.
fn idle_timeout(keep_alive: u16) -> Duration {
    let seconds = match keep_alive {
        0 => MAX_KEEP_ALIVE_SECONDS,
        _ => keep_alive.saturating_add(keep_alive.div_ceil(2)),
    };
    Duration::from_secs(seconds.min(MAX_KEEP_ALIVE_SECONDS).into())
}

#[cfg(test)]
mod tests {
    use roost_model::CertificateChain;
    use roost_model::x509::InvalidChain;

    use super::*;

    fn packet(client_id: &str, username: &str) -> Connect {
        Connect {
            client_id: client_id.into(),
            username: Some(username.into()),
            password: Some("SharedAccessSignature sr=x".into()),
            ..Connect::default()
        }
    }

    fn parse_connect(packet: &Connect) -> Result<ConnectRequest, ConnectRefusal> {
        parse_with(None, packet)
    }

    fn parse_with(
        certificates: Option<Certificates>,
        packet: &Connect,
    ) -> Result<ConnectRequest, ConnectRefusal> {
        let mut client = Client::new("10.0.0.1:5", certificates);
        request(Transport::Tls, &mut client, packet)
    }

    #[test]
    fn a_certificate_is_used_only_without_a_password() {
        let chain = CertificateChain::from_der(vec![vec![1]]).unwrap();
        let mut packet = packet("d", "h/d");
        let parsed = parse_with(Some(Ok(chain.clone())), &packet).unwrap();
        assert!(matches!(parsed.credential, Credential::Sas(_)));
        packet.password = None;
        let parsed = parse_with(Some(Ok(chain.clone())), &packet).unwrap();
        assert_eq!(parsed.credential, Credential::Certificate(chain));
        let refused = parse_with(Some(Err(InvalidChain::TooMany(11))), &packet);
        assert!(matches!(refused, Err(ConnectRefusal::Certificates(_))));
    }

    #[test]
    fn a_connect_of_an_sdk_becomes_a_request() {
        let parsed =
            parse_connect(&packet("d/m", "h/d/m/?api-version=1&model-id=dtmi%3Aa%3B1")).unwrap();
        assert_eq!(parsed.identity.to_string(), "d/m");
        assert_eq!(
            (parsed.host.as_str(), parsed.peer.as_str()),
            ("h", "10.0.0.1:5")
        );
        assert_eq!(parsed.model_id.as_deref(), Some("dtmi:a;1"));
        assert!(!parsed.clean_session);
        assert!(matches!(parsed.credential, Credential::Sas(token) if token.starts_with("Shared")));
    }

    #[test]
    fn a_missing_or_empty_password_is_no_credential() {
        let mut packet = packet("d", "h/d");
        for password in [None, Some("".into())] {
            packet.password = password;
            assert!(matches!(
                parse_connect(&packet).unwrap().credential,
                Credential::None
            ));
        }
        packet.password = Some(ntex::util::Bytes::from_static(b"\xff"));
        assert!(matches!(
            parse_connect(&packet),
            Err(ConnectRefusal::Password)
        ));
    }

    #[test]
    fn an_invalid_connect_is_refused() {
        assert!(matches!(
            parse_connect(&packet("d e", "h/d e")),
            Err(ConnectRefusal::ClientId(_))
        ));
        assert!(matches!(
            parse_connect(&packet("", "h/")),
            Err(ConnectRefusal::ClientId(_))
        ));
        assert!(matches!(
            parse_connect(&packet("d", "h/e")),
            Err(ConnectRefusal::Username(_))
        ));
        let nameless = Connect {
            username: None,
            ..packet("d", "")
        };
        assert!(matches!(
            parse_connect(&nameless),
            Err(ConnectRefusal::NoUsername)
        ));
    }

    #[test]
    fn a_will_must_use_the_clients_telemetry_topic() {
        let will = |topic| will_event(topic, b"gone", true, &"d".parse().unwrap());
        let event = will("devices/d/messages/events/a=b").unwrap();
        let expected =
            [("a", "b"), telemetry::RETAINED].map(|(k, v)| (k.to_owned(), Some(v.to_owned())));
        assert_eq!(event.properties, expected);
        assert_eq!(event.body, "gone");
        for topic in [
            "devices/e/messages/events/",
            "$iothub/twin/GET/?$rid=1",
            "x",
        ] {
            let refused = will(topic);
            assert!(
                matches!(refused, Err(ConnectRefusal::WillTopic(_))),
                "{topic}"
            );
        }
    }

    #[test]
    fn the_idle_timeout_is_one_and_a_half_keep_alives_up_to_the_limit() {
        for (keep_alive, idle) in [
            (1, 2),
            (60, 90),
            (1178, 1767),
            (MAX_KEEP_ALIVE_SECONDS, 1767),
            (u16::MAX, 1767),
        ] {
            assert_eq!(
                idle_timeout(keep_alive),
                Duration::from_secs(idle),
                "{keep_alive}"
            );
        }
        assert_eq!(idle_timeout(0), Duration::from_secs(1767));
    }
}
