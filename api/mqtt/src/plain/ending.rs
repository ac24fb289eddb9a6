//! The close reasons of plain connections, and their MQTT 5 reason codes.

use ntex_mqtt::error::DecodeError;
use ntex_mqtt::v5::codec::DisconnectReasonCode as Code;
use roost_edge::Refusal;
use roost_model::ErrorCode;
use thiserror::Error;

/// Why a plain connection ends.
#[derive(Debug, Error)]
pub(super) enum Ending {
    #[error("the client disconnected")]
    Disconnected { publishes_will: bool },
    #[error("the client closed the connection")]
    PeerGone,
    #[error("the client sent nothing for one and a half times its keep-alive")]
    KeepAlive,
    #[error("the client has stopped reading its socket")]
    WriteTimeout,
    #[error("the node is stopping")]
    Stopping,
    /// The client violated the protocol.
    #[error("{1}")]
    Violation(Code, String),
    /// A request of the client was refused, and the refusal is already logged.
    #[error("{1}")]
    Refused(Code, Refusal),
    /// The hub has ended the session.
    #[error("{0}")]
    Hub(#[from] Refusal),
}

impl Ending {
    pub(super) fn protocol_error(reason: &str) -> Self {
        Self::Violation(Code::ProtocolError, reason.to_owned())
    }

    /// Returns the reason code of the server's DISCONNECT, or `None` if it sends none.
    pub(super) fn code(&self) -> Option<Code> {
        match self {
            Self::Disconnected { .. } | Self::PeerGone | Self::WriteTimeout => None,
            Self::KeepAlive => Some(Code::KeepAliveTimeout),
            Self::Stopping => Some(Code::ServerShuttingDown),
            Self::Violation(code, _) | Self::Refused(code, _) => Some(*code),
            Self::Hub(refusal) => Some(disconnect_code(refusal)),
        }
    }

    /// Returns the metric label.
    pub(super) fn label(&self) -> &'static str {
        match self {
            Self::Disconnected { .. } => "Disconnected",
            Self::PeerGone => "PeerGone",
            Self::KeepAlive => "KeepAlive",
            Self::Stopping => "Stopping",
            Self::Violation(..) | Self::WriteTimeout => "Protocol",
            Self::Refused(_, refusal) | Self::Hub(refusal) => match refusal.code() {
                ErrorCode::ConnectionForcefullyClosedOnNewConnection => "Superseded",
                code => code.name(),
            },
        }
    }
}

impl From<DecodeError> for Ending {
    fn from(error: DecodeError) -> Self {
        match error {
            DecodeError::MaxSizeExceeded { size, max_size } => Self::Violation(
                Code::PacketTooLarge,
                format!("a packet has {size} bytes; at most {max_size} are allowed"),
            ),
            DecodeError::InvalidClientId => Self::Hub(Refusal::new(
                ErrorCode::IotHubFormatError,
                "an empty client id requires a clean session",
            )),
            DecodeError::Utf8Error => Self::Violation(
                Code::MalformedPacket,
                "malformed packet: a topic or another string must be UTF-8 without NUL".to_owned(),
            ),
            error => Self::Violation(Code::MalformedPacket, format!("malformed packet: {error}")),
        }
    }
}

/// Returns the reason code for a refusal. Acknowledgement packets use the same numeric codes.
pub(super) fn disconnect_code(refusal: &Refusal) -> Code {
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
