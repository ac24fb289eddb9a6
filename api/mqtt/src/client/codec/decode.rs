//! Decodes the packets that a broker sends.

use bytes::{Buf, Bytes, BytesMut};

use super::DecodeError::{self, Malformed, Unexpected};
use super::encode::Version;
use super::{BrokerLimits, NO_LIMITS, Packet};
use crate::client::{Message, QoS};

/// Takes one packet off the front of `source`. Returns `None` while it is incomplete.
///
/// [`Version::Five`] reads only CONNACK, PUBACK and DISCONNECT, and also accepts their 3.1.1 forms.
///
/// # Errors
/// The packet is too long, malformed or unexpected. An unexpected packet is consumed, so decoding can continue.
pub fn decode(
    source: &mut BytesMut,
    version: Version,
    max_packet: usize,
) -> Result<Option<Packet>, DecodeError> {
    let Some((&first, mut rest)) = source.split_first() else {
        return Ok(None);
    };
    let Some(remaining) = variable_integer(&mut rest)? else {
        return Ok(None);
    };
    let header = source.len() - rest.len();
    let total = header + remaining;
    if total > max_packet {
        return Err(DecodeError::TooLong(max_packet));
    }
    if source.len() < total {
        return Ok(None);
    }
    source.advance(header);
    packet(first, source.split_to(remaining).freeze(), version).map(Some)
}

/// Reads a variable byte integer (MQTT 5, 1.5.5). Returns `None` while it is incomplete.
fn variable_integer(source: &mut &[u8]) -> Result<Option<usize>, DecodeError> {
    let mut value = 0;
    for shift in [0, 7, 14, 21] {
        let Ok(byte) = source.try_get_u8() else {
            return Ok(None);
        };
        value |= usize::from(byte & 0x7F) << shift;
        if byte & 0x80 == 0 {
            return Ok(Some(value));
        }
    }
    Err(Malformed)
}

fn packet(first: u8, mut body: Bytes, version: Version) -> Result<Packet, DecodeError> {
    let is_five = version == Version::Five;
    let length = body.len();
    Ok(match (first, length) {
        (0x20, 2..) if is_five || length == 2 => Packet::ConnAck {
            session_present: body[0] & 1 != 0,
            code: body[1],
            limits: limits(&body[2..])?,
        },
        (0x40, 2..) if is_five || length == 2 => Packet::PubAck {
            id: body.get_u16(),
            code: body.try_get_u8().unwrap_or(0),
        },
        (0xE0, _) if is_five => Packet::Disconnect {
            code: body.try_get_u8().unwrap_or(0),
        },
        _ if is_five => return Err(Unexpected),
        (0x30..=0x3F, _) => publish(first, body)?,
        (0x90, 2..) => Packet::SubAck {
            id: body.get_u16(),
            codes: body,
        },
        (0xB0, 2) => Packet::UnsubAck(body.get_u16()),
        (0xD0, 0) => Packet::PingResp,
        (0x20 | 0x40 | 0x90 | 0xB0 | 0xD0, _) => return Err(Malformed),
        _ => return Err(Unexpected),
    })
}

/// Reads the properties of a CONNACK (MQTT 5, 3.2.2.3).
fn limits(mut rest: &[u8]) -> Result<BrokerLimits, DecodeError> {
    let mut limits = NO_LIMITS;
    if !rest.is_empty() {
        variable_integer(&mut rest)?.ok_or(Malformed)?;
    }
    while let Ok(id) = rest.try_get_u8() {
        let (width, texts) = match id {
            0x24 | 0x25 | 0x28..=0x2A => (1, 0),
            0x13 | 0x21 | 0x22 => (2, 0),
            0x11 | 0x27 => (4, 0),
            0x12 | 0x15 | 0x16 | 0x1A | 0x1C | 0x1F => (0, 1),
            0x26 => (0, 2),
            _ => return Err(Malformed),
        };
        for _ in 0..texts {
            let length = rest.try_get_u16().map_err(|_| Malformed)?;
            rest = rest.get(length.into()..).ok_or(Malformed)?;
        }
        let number = rest.try_get_uint(width).map_err(|_| Malformed)? as usize;
        match id {
            0x21 => limits.receive_maximum = number.max(1),
            0x24 => limits.has_qos_1 = number > 0,
            0x27 => limits.max_packet_bytes = number,
            _ => {}
        }
    }
    Ok(limits)
}

fn publish(first: u8, mut body: Bytes) -> Result<Packet, DecodeError> {
    let length = usize::from(body.try_get_u16().map_err(|_| Malformed)?);
    let topic = body.get(..length).ok_or(Malformed)?.to_vec();
    let topic = String::from_utf8(topic).map_err(|_| Malformed)?;
    body.advance(length);
    let id = match first & 0x06 {
        0x00 => None,
        0x02 => Some(body.try_get_u16().map_err(|_| Malformed)?),
        // No subscription of this client asks for QoS 2.
        _ => return Err(Unexpected),
    };
    let message = Message {
        topic,
        payload: body,
        qos: id.map_or(QoS::AtMostOnce, |_| QoS::AtLeastOnce),
        retain: first & 1 != 0,
        dup: first & 8 != 0,
    };
    Ok(Packet::Publish(message, id))
}
