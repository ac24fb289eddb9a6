//! The errors of IoT Hub's dialect: a refused CONNECT, and a refused packet.

use ntex_mqtt::v3::codec::ConnectAckReason;
use roost_edge::{Answer, Place, Refusal};
use roost_model::x509::InvalidChain;
use roost_model::{ErrorCode, Identity, InvalidId, shorten};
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
        let code = match answer {
            Answer::Connack(code) => ConnectAckReason::try_from(code).ok(),
            _ => None,
        };
        code.unwrap_or(ConnectAckReason::ServiceUnavailable)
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

/// A packet error that closes the connection, since MQTT 3.1.1 has no other way to reject a packet.
#[derive(Debug, Error)]
pub(crate) enum PacketError {
    #[error("the topic {0}")]
    ForeignTopic(ForbiddenTopic),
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
            topic: shorten(topic, 100).into(),
            prefix: own_topic(identity).into(),
        }
    }
}

impl PacketError {
    /// Returns the metric label.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::ForeignTopic(_) => "ForeignTopic",
            Self::ManyFilters(_) => "ManyFilters",
            Self::Hub(refusal) | Self::TwinUnanswered(refusal) => refusal.code().name(),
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
    fn a_long_foreign_topic_is_truncated_for_the_log() {
        let error = PacketError::ForeignTopic(forbidden_topic(&"t".repeat(60_000)));
        assert!(error.to_string().len() < 300);
    }
}
