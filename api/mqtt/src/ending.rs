//! Why a connection ends, with the reason codes and metric labels.

use std::io::{self, ErrorKind};

use ntex_mqtt::error::DecodeError;
use ntex_mqtt::v5::codec::DisconnectReasonCode as Code;
use roost_edge::{CloseReason, Refusal};
use roost_model::ErrorCode;
use thiserror::Error;

use crate::error::PacketError;

/// Why a connection ends.
#[derive(Debug, Error)]
pub(crate) enum Ending {
    #[error("the client disconnected")]
    Disconnected { publishes_will: bool },
    #[error("the client closed the connection")]
    PeerGone(#[source] Option<io::Error>),
    #[error("the client sent nothing for one and a half times its keep-alive")]
    KeepAlive,
    #[error("the client sends a packet too slowly")]
    ReadTimeout,
    #[error("the client has stopped reading its socket")]
    WriteTimeout,
    #[error("the node is stopping")]
    Stopping,
    #[error("the hub's disks are nearly full, and the client's messages cannot wait any longer")]
    DisksFull,
    #[error(
        "the hub's disks have space again, and the client must resend its unacknowledged messages"
    )]
    Resend,
    #[error("{}", describe(.0))]
    Malformed(#[from] DecodeError),
    /// A packet that clients do not send, with its first byte.
    #[error("unexpected packet of type {}", *.0 >> 4)]
    Unexpected(u8),
    /// Any other violation of the protocol.
    #[error("{1}")]
    Violation(Code, String),
    /// A request of a plain client was refused, and the refusal is already logged.
    #[error("{1}")]
    Refused(Code, Refusal),
    /// The broker has ended a plain session.
    #[error("{0}")]
    Hub(#[from] Refusal),
    /// A request of IoT Hub's dialect was refused.
    #[error("{0}")]
    Packet(#[from] PacketError),
    /// The hub has ended a session of IoT Hub's dialect.
    #[error("the hub closed the session: {0}")]
    Closed(CloseReason),
}

impl Ending {
    pub(crate) fn protocol_error(reason: &str) -> Self {
        Self::Violation(Code::ProtocolError, reason.to_owned())
    }

    /// Classifies the end of a socket. Invalid TLS data is a violation.
    pub(crate) fn of_socket(error: Option<io::Error>) -> Self {
        match error {
            Some(error) if error.kind() == ErrorKind::InvalidData => {
                Self::Violation(Code::MalformedPacket, error.to_string())
            }
            error => Self::PeerGone(error),
        }
    }

    pub(crate) fn is_violation(&self) -> bool {
        matches!(
            self,
            Self::Malformed(_) | Self::Unexpected(_) | Self::Violation(..)
        )
    }

    /// Returns whether the client ended the connection in an ordinary way, so that the device shows no cause.
    pub(crate) fn is_by_client(&self) -> bool {
        matches!(
            self,
            Self::Disconnected {
                publishes_will: false
            } | Self::PeerGone(_)
        )
    }

    /// Returns the reason code of an MQTT 5 DISCONNECT, or `None` if the server sends none.
    pub(crate) fn code(&self) -> Option<Code> {
        match self {
            Self::Disconnected { .. } | Self::PeerGone(_) | Self::WriteTimeout => None,
            // These end only connections of MQTT 3.1.1.
            Self::ReadTimeout
            | Self::DisksFull
            | Self::Resend
            | Self::Packet(_)
            | Self::Closed(_) => None,
            Self::KeepAlive => Some(Code::KeepAliveTimeout),
            Self::Stopping => Some(Code::ServerShuttingDown),
            Self::Malformed(DecodeError::MaxSizeExceeded { .. }) => Some(Code::PacketTooLarge),
            Self::Malformed(_) => Some(Code::MalformedPacket),
            Self::Unexpected(_) => Some(Code::ProtocolError),
            Self::Violation(code, _) | Self::Refused(code, _) => Some(*code),
            Self::Hub(refusal) => Some(disconnect_code(refusal)),
        }
    }

    /// Returns the metric label.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Disconnected { .. } => "Disconnected",
            Self::PeerGone(_) => "PeerGone",
            Self::KeepAlive => "KeepAlive",
            Self::Stopping | Self::Closed(CloseReason::Shutdown) => "Stopping",
            Self::ReadTimeout | Self::WriteTimeout => "Protocol",
            Self::Malformed(_) | Self::Unexpected(_) | Self::Violation(..) => "Protocol",
            Self::Refused(_, refusal) | Self::Hub(refusal) => match refusal.code() {
                ErrorCode::ConnectionForcefullyClosedOnNewConnection => "Superseded",
                code => code.name(),
            },
            Self::DisksFull | Self::Resend => ErrorCode::ThrottlingException.name(),
            Self::Packet(error) => error.label(),
            Self::Closed(CloseReason::Superseded) => "Superseded",
            Self::Closed(CloseReason::Revoked(code)) => code.name(),
            Self::Closed(CloseReason::TokenExpired) => "TokenExpired",
            Self::Closed(CloseReason::CertificateExpired) => "CertificateExpired",
            Self::Closed(CloseReason::Unreachable) => "Unreachable",
        }
    }
}

fn describe(error: &DecodeError) -> String {
    match error {
        DecodeError::MaxSizeExceeded { size, max_size } => {
            format!("a packet has {size} bytes; at most {max_size} are allowed")
        }
        DecodeError::InvalidClientId => "an empty client id requires a clean session".to_owned(),
        DecodeError::Utf8Error => {
            "malformed packet: a topic or another string must be UTF-8 without NUL".to_owned()
        }
        DecodeError::UnsupportedProtocolLevel => {
            "unsupported version of MQTT: set it to 3.1.1, or to 5 for a plain login".to_owned()
        }
        DecodeError::MalformedPacket => {
            "malformed packet: a flag, field or property is invalid, or a string contains NUL"
                .to_owned()
        }
        error => format!("malformed packet: {error}"),
    }
}

/// Returns the reason code for a refusal. Acknowledgement packets use the same numeric codes.
pub(crate) fn disconnect_code(refusal: &Refusal) -> Code {
    match refusal.code() {
        ErrorCode::ConnectionForcefullyClosedOnNewConnection => Code::SessionTakenOver,
        ErrorCode::IotHubUnauthorizedAccess
        | ErrorCode::IotHubUnauthorized
        | ErrorCode::IotHubNotFound
        | ErrorCode::DeviceDisabled
        | ErrorCode::DeviceNotFound
        | ErrorCode::ModuleNotFound => Code::NotAuthorized,
        ErrorCode::IotHubQuotaExceeded
        | ErrorCode::DeviceMaximumQueueDepthExceeded
        | ErrorCode::TooManyDevices
        | ErrorCode::TooManyModulesOnDevice
        | ErrorCode::ThrottlingException
        | ErrorCode::DeviceThrottlingLimitExceeded => Code::QuotaExceeded,
        ErrorCode::MessageTooLarge => Code::PacketTooLarge,
        ErrorCode::ArgumentInvalid => Code::TopicNameInvalid,
        _ if refusal.is_transient() => Code::ServerBusy,
        _ => Code::UnspecifiedError,
    }
}
