//! MQTT errors: CONNACK codes, and reasons for closing a connection.

use ntex_mqtt::MqttProtocolError;
use ntex_mqtt::error::PayloadError;
use ntex_mqtt::v3::codec::ConnectAckReason;
use ntex_mqtt::v5::codec::DisconnectReasonCode;
use roost_edge::{Answer, CloseReason, Place, Refusal};
use roost_model::x509::InvalidChain;
use roost_model::{ErrorCode, Identity, InvalidId};
use thiserror::Error;

use crate::azure::own_topic;
use crate::username::UsernameError;

/// Why CONNECT is refused.
#[derive(Debug, Error)]
pub(crate) enum ConnectRefusal {
    #[error("the client id is not a device or module id: {0}")]
    ClientId(#[from] InvalidId),
    #[error("there is no user name")]
    NoUsername,
    #[error(transparent)]
    Username(#[from] UsernameError),
    #[error("the password is not valid UTF-8")]
    Password,
    #[error("the client certificates cannot be used: {0}")]
    Certificates(#[from] InvalidChain),
    #[error("the will topic {0}")]
    WillTopic(ForbiddenTopic),
    #[error("{0}")]
    Hub(#[from] Refusal),
    #[error("the hub did not answer in time")]
    Timeout,
    #[error("the node is stopping")]
    Stopping,
}

impl ConnectRefusal {
    /// Returns the CONNACK code from the table of refusals.
    pub(crate) fn connack(&self) -> ConnectAckReason {
        let answer_for = |code| Refusal::new(code, self.to_string()).answer(Place::MqttConnect);
        let answer = match self {
            Self::Hub(refusal) => refusal.answer(Place::MqttConnect),
            Self::Timeout | Self::Stopping => answer_for(ErrorCode::ServiceUnavailable),
            _ => answer_for(ErrorCode::IotHubUnauthorized),
        };
        connack_of(answer)
    }

    /// Returns the metric label.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::ClientId(_) => "ClientId",
            Self::NoUsername | Self::Username(_) => "Username",
            Self::Password => "Password",
            Self::Certificates(_) => "Certificates",
            Self::WillTopic(_) => "WillTopic",
            Self::Hub(refusal) => refusal.code().name(),
            Self::Timeout => "Timeout",
            Self::Stopping => "Stopping",
        }
    }
}

/// Converts an answer for [`Place::MqttConnect`], which is always a CONNACK code.
fn connack_of(answer: Answer) -> ConnectAckReason {
    let code = match answer {
        Answer::Connack(code) => ConnectAckReason::try_from(code).ok(),
        _ => None,
    };
    code.unwrap_or(ConnectAckReason::ServiceUnavailable)
}

/// A packet error that closes the connection, since MQTT 3.1.1 has no other way to reject a packet.
#[derive(Debug, Error)]
pub(crate) enum PacketError {
    #[error("the topic {0}")]
    ForeignTopic(ForbiddenTopic),
    #[error("the payload did not arrive: {0}")]
    Payload(#[from] PayloadError),
    #[error("too many topic filters in one packet: {0}")]
    ManyFilters(usize),
    #[error("the hub refused the message: {0}")]
    Hub(#[from] Refusal),
    #[error("a twin request has no result: {0}")]
    TwinUnanswered(Refusal),
}

/// A topic to which a client may not publish, with the prefix of its telemetry topic as a hint.
#[derive(Debug, Error)]
#[error(
    "{topic:?} is not allowed for this device or module: publish telemetry to {prefix}/messages/events/"
)]
pub(crate) struct ForbiddenTopic {
    topic: Box<str>,
    prefix: Box<str>,
}

impl ForbiddenTopic {
    /// Creates the error, truncating `topic` for the log.
    pub(crate) fn new(topic: &str, identity: &Identity) -> Self {
        Self {
            topic: topic.chars().take(100).collect(),
            prefix: own_topic(identity).into(),
        }
    }
}

impl PacketError {
    fn label(&self) -> &'static str {
        match self {
            Self::ForeignTopic(_) => "ForeignTopic",
            Self::Payload(_) => "Payload",
            Self::ManyFilters(_) => "ManyFilters",
            Self::Hub(refusal) | Self::TwinUnanswered(refusal) => refusal.code().name(),
        }
    }
}

/// A control packet that exceeds the size limit. It passes through ntex-mqtt as an I/O error.
#[derive(Debug, Error)]
#[error("{} has more than {limit} bytes", packet_name(*.kind))]
pub(crate) struct PacketTooLong {
    /// The packet type (MQTT 3.1.1, 2.2.1).
    pub(crate) kind: u8,
    pub(crate) limit: u32,
}

fn packet_name(kind: u8) -> String {
    match kind {
        8 => "a SUBSCRIBE packet".to_owned(),
        10 => "an UNSUBSCRIBE packet".to_owned(),
        _ => format!("a packet of type {kind}"),
    }
}

/// Why a session ended.
#[derive(Debug, Error)]
pub(crate) enum Ending {
    #[error("the client disconnected")]
    Disconnected,
    #[error("the client closed the connection")]
    PeerGone(#[source] Option<std::io::Error>),
    #[error("the client sent nothing for one and a half times its keep-alive")]
    KeepAlive,
    #[error("{0}")]
    Protocol(MqttProtocolError),
    #[error("QoS 2 is not supported on IoT Hub topics: publish with QoS 0 or 1")]
    UnsupportedQos,
    #[error("{0}")]
    Packet(PacketError),
    /// The client sent an oversized packet or invalid TLS data.
    #[error("{0}")]
    InvalidData(std::io::Error),
    #[error("the hub closed the session: {0}")]
    Hub(CloseReason),
    #[error("the node is stopping")]
    Stopping,
}

impl Ending {
    /// Classifies a transport error. ntex-mqtt reports all of them as a lost peer, even if this side closed the
    /// connection.
    pub(crate) fn of_socket(error: Option<std::io::Error>) -> Self {
        match error {
            Some(error) if error.kind() == std::io::ErrorKind::InvalidData => {
                Self::InvalidData(error)
            }
            error => Self::PeerGone(error),
        }
    }

    /// Returns the metric label.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Disconnected => "Disconnected",
            Self::PeerGone(_) => "PeerGone",
            Self::KeepAlive => "KeepAlive",
            Self::Protocol(_) | Self::UnsupportedQos | Self::InvalidData(_) => "Protocol",
            Self::Packet(error) => error.label(),
            Self::Hub(CloseReason::Superseded) => "Superseded",
            Self::Hub(CloseReason::Revoked(code)) => code.name(),
            Self::Hub(CloseReason::TokenExpired) => "TokenExpired",
            Self::Hub(CloseReason::CertificateExpired) => "CertificateExpired",
            Self::Hub(CloseReason::Unreachable) => "Unreachable",
            Self::Hub(CloseReason::Shutdown) | Self::Stopping => "Stopping",
        }
    }

    /// Returns `true` if a message was refused before it reached the hub, which records its own refusals.
    pub(crate) fn is_refused_message(&self) -> bool {
        matches!(
            self,
            Self::UnsupportedQos | Self::Packet(PacketError::ForeignTopic(_))
        )
    }

    /// Returns `true` if the will must not be published: the client sent DISCONNECT or the hub moved its session. This
    /// includes a takeover, which is how devices renew their tokens.
    pub(crate) fn is_clean(&self) -> bool {
        matches!(
            self,
            Self::Disconnected
                | Self::Stopping
                | Self::Hub(CloseReason::Superseded | CloseReason::Shutdown)
        )
    }
}

impl From<MqttProtocolError> for Ending {
    fn from(error: MqttProtocolError) -> Self {
        match error {
            MqttProtocolError::KeepAliveTimeout => Self::KeepAlive,
            MqttProtocolError::ProtocolViolation(violation)
                if violation.reason() == DisconnectReasonCode::QosNotSupported =>
            {
                Self::UnsupportedQos
            }
            error => Self::Protocol(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn forbidden_topic(topic: &str) -> ForbiddenTopic {
        ForbiddenTopic::new(topic, &"d/m".parse().unwrap())
    }

    #[test]
    fn a_transient_refusal_gets_connack_3_and_any_other_connack_5() {
        assert_eq!(
            ConnectRefusal::Timeout.connack(),
            ConnectAckReason::ServiceUnavailable
        );
        assert_eq!(
            ConnectRefusal::Stopping.connack(),
            ConnectAckReason::ServiceUnavailable
        );
        assert_eq!(
            ConnectRefusal::NoUsername.connack(),
            ConnectAckReason::NotAuthorized
        );
        assert_eq!(
            ConnectRefusal::WillTopic(forbidden_topic("x")).connack(),
            ConnectAckReason::NotAuthorized
        );
    }

    #[test]
    fn throttling_and_server_errors_get_connack_3_and_client_errors_connack_5() {
        let connack_for = |code| ConnectRefusal::from(Refusal::new(code, "test")).connack();
        for code in [
            ErrorCode::IotHubQuotaExceeded,
            ErrorCode::ServiceUnavailable,
            ErrorCode::ThrottlingException,
            ErrorCode::ServerError,
        ] {
            assert_eq!(
                connack_for(code),
                ConnectAckReason::ServiceUnavailable,
                "{code}"
            );
        }
        for code in [
            ErrorCode::DeviceNotFound,
            ErrorCode::ModuleNotFound,
            ErrorCode::IotHubUnauthorized,
            ErrorCode::IotHubNotFound,
            ErrorCode::DeviceDisabled,
        ] {
            assert_eq!(connack_for(code), ConnectAckReason::NotAuthorized, "{code}");
        }
    }

    #[test]
    fn only_a_disconnect_takeover_or_shutdown_suppresses_the_will() {
        assert!(Ending::Disconnected.is_clean());
        assert!(Ending::Hub(CloseReason::Superseded).is_clean());
        assert!(Ending::Stopping.is_clean());
        assert!(!Ending::PeerGone(None).is_clean());
        assert!(!Ending::KeepAlive.is_clean());
        assert!(!Ending::Hub(CloseReason::TokenExpired).is_clean());
        assert!(!Ending::from(MqttProtocolError::ReadTimeout).is_clean());
    }

    #[test]
    fn a_publish_at_qos_2_is_a_refused_message() {
        let violation = ntex_mqtt::error::SpecViolation::Connack_3_2_2_11;
        let ending = Ending::from(MqttProtocolError::spec(violation));
        assert!(ending.is_refused_message());
        assert!(ending.to_string().contains("QoS 0 or 1"));
        assert_eq!(ending.label(), "Protocol");
        assert!(!Ending::from(MqttProtocolError::ReadTimeout).is_refused_message());
    }

    #[test]
    fn a_long_foreign_topic_is_truncated_for_the_log() {
        let error = PacketError::ForeignTopic(forbidden_topic(&"t".repeat(60_000)));
        assert!(error.to_string().len() < 300);
    }
}
