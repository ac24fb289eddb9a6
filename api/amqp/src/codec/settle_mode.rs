//! The roles of a link's ends, and their settlement modes.

use bytes::BytesMut;

use super::decode::Decode;
use super::encode::Encode;
use super::error::DecodeError;
use super::reader::Reader;

/// The role of a link endpoint [2.8.1].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Role {
    /// The endpoint sends deliveries.
    Sender,
    /// The endpoint receives deliveries.
    Receiver,
}

impl Encode for Role {
    fn encode(&self, out: &mut BytesMut) {
        (*self == Role::Receiver).encode(out);
    }
}

impl Decode for Role {
    fn decode(reader: &mut Reader<'_>) -> Result<Role, DecodeError> {
        Ok(if bool::decode(reader)? {
            Role::Receiver
        } else {
            Role::Sender
        })
    }
}

/// Whether the sender settles before it sends [2.8.2].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SenderSettleMode {
    /// Every delivery is sent unsettled.
    Unsettled,
    /// Every delivery is sent settled.
    Settled,
    /// The sender decides each time.
    #[default]
    Mixed,
}

impl Encode for SenderSettleMode {
    fn encode(&self, out: &mut BytesMut) {
        (*self as u8).encode(out);
    }
}

impl Decode for SenderSettleMode {
    fn decode(reader: &mut Reader<'_>) -> Result<SenderSettleMode, DecodeError> {
        Ok(match u8::decode(reader)? {
            0 => SenderSettleMode::Unsettled,
            1 => SenderSettleMode::Settled,
            2 => SenderSettleMode::Mixed,
            _ => return Err(DecodeError::InvalidValue("snd-settle-mode")),
        })
    }
}

/// Which end settles first [2.8.3].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReceiverSettleMode {
    /// The receiver settles as soon as it has processed the delivery.
    #[default]
    First,
    /// The receiver sends the outcome, and settles only after the sender has settled.
    Second,
}

impl Encode for ReceiverSettleMode {
    fn encode(&self, out: &mut BytesMut) {
        (*self as u8).encode(out);
    }
}

impl Decode for ReceiverSettleMode {
    fn decode(reader: &mut Reader<'_>) -> Result<ReceiverSettleMode, DecodeError> {
        Ok(match u8::decode(reader)? {
            0 => ReceiverSettleMode::First,
            1 => ReceiverSettleMode::Second,
            _ => return Err(DecodeError::InvalidValue("rcv-settle-mode")),
        })
    }
}
