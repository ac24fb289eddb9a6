//! The packets of MQTT 3.1.1 that a client sends and receives, and those of MQTT 5 that a publisher needs.

mod decode;
pub(super) mod encode;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use thiserror::Error;

pub use self::decode::decode;
use super::Message;

/// A packet from the broker.
#[derive(Debug, PartialEq, Eq)]
pub enum Packet {
    ConnAck {
        session_present: bool,
        code: u8,
        limits: BrokerLimits,
    },
    /// A message, with its packet id for QoS 1.
    Publish(Message, Option<u16>),
    PubAck {
        id: u16,
        code: u8,
    },
    SubAck {
        id: u16,
        codes: Bytes,
    },
    UnsubAck(u16),
    PingResp,
    Disconnect {
        code: u8,
    },
}

/// The limits that a broker advertises in an MQTT 5 CONNACK.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerLimits {
    pub receive_maximum: usize,
    pub max_packet_bytes: usize,
    pub has_qos_1: bool,
}

const NO_LIMITS: BrokerLimits = BrokerLimits {
    receive_maximum: u16::MAX as usize,
    max_packet_bytes: usize::MAX,
    has_qos_1: true,
};

/// An error in a packet from the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum DecodeError {
    #[error("a packet is longer than {0} bytes")]
    TooLong(usize),
    #[error("a packet's length or content is malformed")]
    Malformed,
    #[error("unexpected packet from the broker")]
    Unexpected,
}

/// Why a packet can't be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum EncodeError {
    #[error("a string is longer than 65535 bytes")]
    TextTooLong,
    #[error("the packet is longer than 268435455 bytes")]
    PacketTooLong,
    #[error("all 65535 packet ids are in use")]
    NoPacketId,
}
