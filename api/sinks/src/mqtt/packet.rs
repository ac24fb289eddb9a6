//! Reads a broker's responses to a client that only publishes.
//!
//! Source: OASIS MQTT 5.0, sections 2 and 3, and MQTT 3.1.1.

use std::fmt;
use std::io::{self, ErrorKind};

use bytes::Buf as _;
use roost_model::routing::FailureKind;
use tokio::io::{AsyncRead, AsyncReadExt as _};

const CONNACK: u8 = 0x20;
const PUBACK: u8 = 0x40;
const DISCONNECT: u8 = 0xE0;
const MAX_INCOMING_BYTES: usize = 64 << 10;

/// A reason code of version 5, or a return code of a CONNACK of 3.1.1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Reason(u8);

#[derive(Debug, Clone, Copy)]
pub(super) struct BrokerLimits {
    pub(super) receive_maximum: usize,
    pub(super) max_packet_bytes: usize,
    pub(super) has_qos_1: bool,
}

#[derive(Debug)]
pub(super) enum Packet {
    ConnAck(Reason, BrokerLimits),
    PubAck(u16, Reason),
    Disconnect(Reason),
    Other,
}

impl Reason {
    pub(super) const SUCCESS: Self = Self(0);
    pub(super) const OLD_UNKNOWN_VERSION: Self = Self(1);
    pub(super) const NO_SUBSCRIBERS: Self = Self(0x10);
    pub(super) const UNKNOWN_VERSION: Self = Self(0x84);
    pub(super) const NOT_AUTHORIZED: Self = Self(0x87);
    pub(super) const INVALID_TOPIC: Self = Self(0x90);
    pub(super) const INVALID_PAYLOAD: Self = Self(0x99);

    pub(super) fn kind(self) -> FailureKind {
        self.meaning().0
    }

    fn meaning(self) -> (FailureKind, &'static str) {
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
        write!(f, "{} (code {:#04x})", self.meaning().1, self.0)
    }
}

pub(super) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Packet> {
    let first = stream.read_u8().await.map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof => io::Error::other("the broker closed the connection"),
        _ => error,
    })?;
    let length = read_length(stream).await?;
    if length > MAX_INCOMING_BYTES {
        return Err(io::Error::other(format!(
            "the broker's packet exceeds {MAX_INCOMING_BYTES} bytes"
        )));
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    let reason = |index: usize| Reason(body.get(index).copied().unwrap_or(0));
    Ok(match (first, &body[..]) {
        (CONNACK, [_, _, properties @ ..]) => Packet::ConnAck(reason(1), limits(properties).await?),
        (PUBACK, [high, low, ..]) => Packet::PubAck(u16::from_be_bytes([*high, *low]), reason(2)),
        (DISCONNECT, _) => Packet::Disconnect(reason(0)),
        _ => Packet::Other,
    })
}

/// A variable byte integer [1.5.5].
async fn read_length(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<usize> {
    let mut length = 0;
    for shift in [0, 7, 14, 21] {
        let byte = stream.read_u8().await?;
        length |= usize::from(byte & 0x7F) << shift;
        if byte < 0x80 {
            return Ok(length);
        }
    }
    Err(malformed())
}

/// Reads the properties of a CONNACK [3.2.2.3]; version 3.1.1 has none.
async fn limits(mut rest: &[u8]) -> io::Result<BrokerLimits> {
    let mut limits = BrokerLimits {
        receive_maximum: u16::MAX.into(),
        max_packet_bytes: usize::MAX,
        has_qos_1: true,
    };
    if !rest.is_empty() {
        read_length(&mut rest).await?;
    }
    while let Ok(id) = rest.try_get_u8() {
        let (width, texts) = match id {
            0x24 | 0x25 | 0x28..=0x2A => (1, 0),
            0x13 | 0x21 | 0x22 => (2, 0),
            0x11 | 0x27 => (4, 0),
            0x12 | 0x15 | 0x16 | 0x1A | 0x1C | 0x1F => (0, 1),
            0x26 => (0, 2),
            _ => return Err(malformed()),
        };
        for _ in 0..texts {
            let length = rest.try_get_u16().map_err(|_| malformed())?;
            rest = rest.get(length.into()..).ok_or_else(malformed)?;
        }
        let number = rest.try_get_uint(width).map_err(|_| malformed())? as usize;
        match id {
            0x21 => limits.receive_maximum = number.max(1),
            0x24 => limits.has_qos_1 = number > 0,
            0x27 => limits.max_packet_bytes = number,
            _ => {}
        }
    }
    Ok(limits)
}

fn malformed() -> io::Error {
    io::Error::other("the broker sent a malformed packet")
}
