//! Reads a broker's responses to a client that only publishes.
//!
//! Source: OASIS MQTT 5.0, sections 2 and 3, and MQTT 3.1.1.

use std::fmt;
use std::io;

use bytes::BytesMut;
use roost_model::routing::FailureKind;
use roost_mqtt::client::{DecodeError, Packet, Version, decode};
use tokio::io::{AsyncRead, AsyncReadExt as _};

const READ_BYTES: usize = 8 << 10;
const MAX_INCOMING_BYTES: usize = 64 << 10;

/// An MQTT 5 reason code, or an MQTT 3.1.1 CONNACK return code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Reason(pub(super) u8);

impl Reason {
    pub(super) const SUCCESS: Self = Self(0);
    pub(super) const V3_UNKNOWN_VERSION: Self = Self(1);
    pub(super) const NO_SUBSCRIBERS: Self = Self(0x10);
    pub(super) const UNKNOWN_VERSION: Self = Self(0x84);
    pub(super) const NOT_AUTHORIZED: Self = Self(0x87);
    pub(super) const INVALID_TOPIC: Self = Self(0x90);
    pub(super) const INVALID_PAYLOAD: Self = Self(0x99);

    pub(super) fn kind(self) -> FailureKind {
        self.kind_and_text().0
    }

    fn kind_and_text(self) -> (FailureKind, &'static str) {
        use FailureKind::{InternalError, Throttled, Transient, Unauthorized};
        match self.0 {
            1 | 0x84 => (InternalError, "unsupported protocol version"),
            2 | 0x85 => (Unauthorized, "client id rejected"),
            3 | 0x88 | 0x8B => (Transient, "server unavailable"),
            4 | 0x86 => (Unauthorized, "bad user name or password"),
            5 | 0x87 | 0x8A => (Unauthorized, "not authorized"),
            0x89 => (Throttled, "server busy"),
            0x8E => (Transient, "another client has the same id"),
            0x90 => (InternalError, "invalid topic"),
            0x95 => (Transient, "packet too large"),
            0x96 | 0x97 | 0x9F => (Throttled, "rate or quota exceeded"),
            0x99 => (InternalError, "invalid payload"),
            _ => (Transient, "unspecified"),
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (code {:#04x})", self.kind_and_text().1, self.0)
    }
}

/// Reads the next packet. Returns `None` for one that does not concern a publisher.
pub(super) async fn read(
    stream: &mut (impl AsyncRead + Unpin),
    buffer: &mut BytesMut,
) -> io::Result<Option<Packet>> {
    let problem = loop {
        match decode(buffer, Version::Five, MAX_INCOMING_BYTES) {
            Ok(None) => buffer.reserve(READ_BYTES),
            Ok(packet) => return Ok(packet),
            Err(DecodeError::Unexpected) => return Ok(None),
            Err(DecodeError::TooLong(limit)) => {
                break format!("the broker's packet exceeds {limit} bytes");
            }
            Err(DecodeError::Malformed) => break "the broker sent a malformed packet".to_owned(),
        }
        match stream.read_buf(buffer).await {
            Ok(1..) => {}
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => return Err(error),
            _ => break "the broker closed the connection".to_owned(),
        }
    };
    Err(io::Error::other(problem))
}
