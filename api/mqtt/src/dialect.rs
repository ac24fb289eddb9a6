//! Detects a connection's dialect by peeking at its CONNECT packet.

use std::convert::Infallible;

use ntex::codec::Decoder;
use ntex::util::BytesMut;

use crate::provisioning::is_provisioning;

/// Maximum size of a CONNECT in bytes: the variable header and five length-prefixed strings (MQTT 3.1.1, 3.1). It
/// bounds the packets of unauthenticated clients.
pub(crate) const MAX_CONNECT: u32 = 10 + 5 * (2 + 65_535);

const CONNECT: u8 = 0x10;
const PROTOCOL_NAME: &[u8] = b"\0\x04MQTT";
/// Mosquitto sets this bit in the protocol level to say that it is a bridge.
const BRIDGE_BIT: u8 = 0x80;
const WILL_FLAG: u8 = 0x04;
const USERNAME_FLAG: u8 = 0x80;

/// The version of MQTT of a plain connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Version {
    V3 {
        /// The client gets none of its own messages back, and retain flags are kept.
        is_bridge: bool,
    },
    V5,
}

/// The dialect that a connection speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// The IoT Hub dialect. Its handler also refuses unparsable packets.
    Azure,
    Provisioning,
    Plain(Version),
}

/// Detects the dialect without consuming input. Clears the bridge bit, which the MQTT codecs do not support.
#[derive(Debug)]
pub(crate) struct DialectCodec {
    pub(crate) has_certificate: bool,
    /// Only the plain dialect is served without TLS.
    pub(crate) is_plaintext: bool,
}

impl Decoder for DialectCodec {
    type Item = Dialect;
    type Error = Infallible;

    fn decode(&self, source: &mut BytesMut) -> Result<Option<Dialect>, Infallible> {
        if source.first().is_some_and(|kind| *kind != CONNECT) {
            return Ok(Some(Dialect::Azure));
        }
        let mut rest = source.get(1..).unwrap_or_default();
        let Some(length) = take_length(&mut rest) else {
            return Ok((source.len() > 4).then_some(Dialect::Azure));
        };
        if length > MAX_CONNECT as usize {
            return Ok(Some(Dialect::Azure));
        }
        let Some(packet) = rest.get(..length) else {
            return Ok(None);
        };
        let level_index = source.len() - rest.len() + PROTOCOL_NAME.len();
        let dialect = self.dialect(packet).unwrap_or(Dialect::Azure);
        if matches!(dialect, Dialect::Plain(_)) {
            source[level_index] &= !BRIDGE_BIT;
        }
        Ok(Some(dialect))
    }
}

impl DialectCodec {
    fn dialect(&self, packet: &[u8]) -> Option<Dialect> {
        let ([level, flags, _, _], rest) = packet
            .strip_prefix(PROTOCOL_NAME)?
            .split_first_chunk::<4>()?;
        let version = match level & !BRIDGE_BIT {
            4 => Version::V3 {
                is_bridge: level & BRIDGE_BIT != 0,
            },
            5 => Version::V5,
            _ => return None,
        };
        let plain = Dialect::Plain(version);
        if self.is_plaintext {
            return Some(plain);
        }
        Some(match username(rest, *flags, version)? {
            b"" if self.has_certificate || version == Version::V5 => plain,
            b"" => Dialect::Azure,
            name if !name.contains(&b'/') => plain,
            name if *level == 4 && std::str::from_utf8(name).is_ok_and(is_provisioning) => {
                Dialect::Provisioning
            }
            _ => Dialect::Azure,
        })
    }
}

/// Returns the user name in what follows the keep-alive of a CONNECT; empty if there is none.
fn username(mut rest: &[u8], flags: u8, version: Version) -> Option<&[u8]> {
    let skip_properties = |rest: &mut &[u8]| {
        if version == Version::V5 {
            let length = take_length(rest)?;
            rest.split_off(..length)?;
        }
        Some(())
    };
    skip_properties(&mut rest)?;
    let _client_id = take_string(&mut rest)?;
    if flags & WILL_FLAG != 0 {
        skip_properties(&mut rest)?;
        let _topic_and_payload = (take_string(&mut rest)?, take_string(&mut rest)?);
    }
    match flags & USERNAME_FLAG {
        0 => Some(&[]),
        _ => take_string(&mut rest),
    }
}

/// Takes a variable byte integer (MQTT 5.0, 1.5.5).
fn take_length(rest: &mut &[u8]) -> Option<usize> {
    let last = rest.iter().take(4).position(|byte| byte & 0x80 == 0)?;
    let digits = rest.split_off(..=last)?;
    Some(
        digits
            .iter()
            .rev()
            .fold(0, |length, digit| (length << 7) | usize::from(digit & 0x7f)),
    )
}

fn take_string<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = u16::from_be_bytes(rest.split_off(..2)?.try_into().ok()?);
    rest.split_off(..usize::from(length))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connect(level: u8, username: &str) -> Vec<u8> {
        let properties: &[u8] = if level == 5 { &[0] } else { &[] };
        let name = [&[0, username.len() as u8], username.as_bytes()].concat();
        let body = [
            PROTOCOL_NAME,
            &[level, 0x82, 0, 60],
            properties,
            b"\0\x01c",
            &name,
        ]
        .concat();
        [vec![CONNECT, body.len() as u8], body].concat()
    }

    fn dialect(bytes: &[u8]) -> Option<Dialect> {
        let codec = DialectCodec {
            has_certificate: false,
            is_plaintext: false,
        };
        codec.decode(&mut BytesMut::from(bytes)).unwrap()
    }

    #[test]
    fn a_user_name_without_a_slash_is_plain() {
        let v3 = |is_bridge| Some(Dialect::Plain(Version::V3 { is_bridge }));
        assert_eq!(dialect(&connect(4, "lamp")), v3(false));
        assert_eq!(dialect(&connect(0x84, "lamp")), v3(true));
        assert_eq!(
            dialect(&connect(5, "lamp@hub")),
            Some(Dialect::Plain(Version::V5))
        );
        for level in [4, 5, 6] {
            assert_eq!(dialect(&connect(level, "hub/lamp")), Some(Dialect::Azure));
        }
    }

    #[test]
    fn a_part_of_a_connect_decides_nothing() {
        let bytes = connect(4, "lamp");
        assert!((0..bytes.len()).all(|end| dialect(&bytes[..end]).is_none()));
    }
}
