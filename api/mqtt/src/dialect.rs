//! Tells a connection's MQTT version and dialect (IoT Hub, provisioning or plain MQTT) from its CONNECT packet.

use std::cell::RefCell;
use std::convert::Infallible;

use ntex::codec::Decoder;
use ntex::util::BytesMut;
use ntex_mqtt::v5::codec::Connect;
use roost_edge::client_exceptions::mqtt::replace_zero_bytes;
use roost_provisioning::is_provisioning_name;

use crate::username::Username;

/// Maximum size of a CONNECT in bytes: the variable header and five length-prefixed strings (MQTT 3.1.1, 3.1). It
/// bounds the packets of unauthenticated clients.
pub(crate) const MAX_CONNECT: u32 = 10 + 5 * (2 + 65_535);

const CONNECT: u8 = 0x10;
const PROTOCOL_NAME: &[u8] = b"\0\x04MQTT";
const OLD_PROTOCOL_NAME: &[u8] = b"\0\x06MQIsdp";
/// Mosquitto sets this bit in the protocol level to identify itself as a bridge.
const BRIDGE_BIT: u8 = 0x80;

/// What a connection's first packet speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Current(Version),
    /// MQTT 3.1, which is refused.
    Old,
    Unknown,
}

/// The MQTT version of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Version {
    V3 {
        /// Whether the client is a bridge, which does not receive its own messages and sees the original retain flags.
        is_bridge: bool,
    },
    V5,
}

/// The dialect that a connection speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DialectKind {
    Azure,
    Provisioning,
    Plain,
}

/// Peeks at a CONNECT, and rewrites what ntex-mqtt cannot decode: it clears the bridge bit, repairs NetX Duo's user
/// name, and turns MQTT 3.1 into 3.1.1, which differs only in the protocol's name and level. Consumes no input.
#[derive(Debug, Default)]
pub(crate) struct ProtocolCodec {
    /// The client id as far as it can be read, for the log if the packet is malformed.
    pub(crate) client_id: RefCell<String>,
}

impl Version {
    /// The only version that IoT Hub and its provisioning service accept.
    pub(crate) const AZURE: Self = Self::V3 { is_bridge: false };
}

impl Decoder for ProtocolCodec {
    type Item = Protocol;
    type Error = Infallible;

    fn decode(&self, source: &mut BytesMut) -> Result<Option<Protocol>, Infallible> {
        let mut rest = source.get(1..).unwrap_or_default();
        let length = match (source.first(), take_length(&mut rest)) {
            (None | Some(&CONNECT), None) if source.len() <= 4 => return Ok(None),
            (Some(&CONNECT), Some(length)) if length <= MAX_CONNECT as usize => length,
            _ => return Ok(Some(Protocol::Unknown)),
        };
        let Some((packet, following)) = rest.split_at_checked(length) else {
            return Ok(None);
        };
        if let Some([_level, fields @ ..]) = packet.strip_prefix(OLD_PROTOCOL_NAME) {
            let body = [PROTOCOL_NAME, &[4], fields].concat();
            let rewritten = [&fixed_header(body.len())[..], &body, following].concat();
            source.clear();
            source.extend_from_slice(&rewritten);
            return Ok(Some(Protocol::Old));
        }
        let version = match packet.strip_prefix(PROTOCOL_NAME) {
            Some([level, ..]) if level & !BRIDGE_BIT == 4 => Version::V3 {
                is_bridge: level & BRIDGE_BIT != 0,
            },
            Some([level, ..]) if level & !BRIDGE_BIT == 5 => Version::V5,
            _ => return Ok(Some(Protocol::Unknown)),
        };
        let level_index = source.len() - rest.len() + PROTOCOL_NAME.len();
        source[level_index] &= !BRIDGE_BIT;
        let fields = &mut source[level_index + 1..level_index + length - PROTOCOL_NAME.len()];
        let id = client_id(fields, version).unwrap_or_default();
        self.client_id
            .replace(String::from_utf8_lossy(id).into_owned());
        if version == Version::AZURE
            && let Some(name) = username(fields)
        {
            replace_zero_bytes(name);
        }
        Ok(Some(Protocol::Current(version)))
    }
}

impl DialectKind {
    /// Returns the dialect of a client that uses TLS.
    pub(crate) fn of(packet: &Connect, protocol: Protocol, has_certificate: bool) -> Self {
        let may_register = matches!(protocol, Protocol::Old | Protocol::Current(Version::AZURE));
        match packet.username.as_deref().unwrap_or_default() {
            "" if has_certificate || protocol == Protocol::Current(Version::V5) => Self::Plain,
            "" => Self::Azure,
            name if !name.contains('/') => Self::Plain,
            name if may_register && is_provisioning_name(name) => Self::Provisioning,
            name if is_azure_login(name, packet, has_certificate) => Self::Azure,
            _ => Self::Plain,
        }
    }
}

/// Returns whether a user name with a slash is an IoT Hub login rather than a plain MQTT name such as `site/1`. Any
/// single indication is enough, so that a device with a malformed name or token still gets the IoT Hub dialect's error.
fn is_azure_login(name: &str, packet: &Connect, has_certificate: bool) -> bool {
    let password = String::from_utf8_lossy(packet.password.as_deref().unwrap_or_default());
    let names_hub = |parsed: Username| {
        has_certificate || parsed.host.contains('.') || parsed.host == "localhost"
    };
    password.is_empty()
        || password.contains("SharedAccess")
        || password.contains("sig=")
        || name.contains("api-version=")
        || Username::parse(name, &packet.client_id).is_ok_and(names_hub)
}

/// Returns the client id in the fields that follow a CONNECT's protocol level (MQTT 5.0, 3.1.2.11 and 3.1.3.1).
fn client_id(fields: &[u8], version: Version) -> Option<&[u8]> {
    let mut rest = fields.get(3..)?;
    if version == Version::V5 {
        let properties = take_length(&mut rest)?;
        rest = rest.get(properties..)?;
    }
    let (length, rest) = rest.split_first_chunk()?;
    rest.get(..usize::from(u16::from_be_bytes(*length)))
}

/// Returns the user name in the fields that follow a CONNECT's protocol level (MQTT 3.1.1, 3.1.2.3 and 3.1.3).
fn username(mut fields: &mut [u8]) -> Option<&mut [u8]> {
    let flags = fields.split_off_mut(..3)?[0];
    let (has_username, has_will) = (flags & 0x80 != 0, flags & 0x04 != 0);
    let mut strings = std::iter::from_fn(move || {
        let length = fields.split_off_mut(..2)?;
        fields.split_off_mut(..usize::from(u16::from_be_bytes([length[0], length[1]])))
    });
    strings
        .nth(if has_will { 3 } else { 1 })
        .filter(|_| has_username)
}

/// Takes a variable byte integer (MQTT 5.0, 1.5.5).
pub(crate) fn take_length(rest: &mut &[u8]) -> Option<usize> {
    let last = rest.iter().take(4).position(|byte| byte & 0x80 == 0)?;
    let digits = rest.split_off(..=last)?;
    Some(
        digits
            .iter()
            .rev()
            .fold(0, |length, digit| (length << 7) | usize::from(digit & 0x7f)),
    )
}

/// Encodes the fixed header of a CONNECT (MQTT 3.1.1, 2.2.3).
fn fixed_header(mut length: usize) -> Vec<u8> {
    let mut header = vec![CONNECT];
    while length >= 0x80 {
        header.push(length.to_le_bytes()[0] | 0x80);
        length >>= 7;
    }
    header.push(length.to_le_bytes()[0]);
    header
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connect(name: &[u8], level: u8, fields: usize) -> Vec<u8> {
        let body = [name, &[level], &vec![7; fields]].concat();
        [fixed_header(body.len()), body].concat()
    }

    #[test]
    fn a_complete_connect_yields_its_protocol_and_is_rewritten_for_the_codec() {
        let bridge = Protocol::Current(Version::V3 { is_bridge: true });
        for (name, level, protocol, new_level) in [
            (PROTOCOL_NAME, 4, Protocol::Current(Version::AZURE), 4),
            (PROTOCOL_NAME, 0x84, bridge, 4),
            (PROTOCOL_NAME, 5, Protocol::Current(Version::V5), 5),
            (PROTOCOL_NAME, 6, Protocol::Unknown, 6),
            (OLD_PROTOCOL_NAME, 3, Protocol::Old, 4),
            (OLD_PROTOCOL_NAME, 0x83, Protocol::Old, 4),
        ] {
            // With 119 and 120 bytes of fields, the length of MQTT 3.1 takes one byte less afterwards.
            for fields in [6, 119, 120, 300] {
                let packet = connect(name, level, fields);
                for end in 0..packet.len() {
                    let mut bytes = BytesMut::from(&packet[..end]);
                    assert_eq!(ProtocolCodec::default().decode(&mut bytes), Ok(None));
                }
                let mut bytes = BytesMut::from(&packet[..]);
                assert_eq!(
                    ProtocolCodec::default().decode(&mut bytes),
                    Ok(Some(protocol))
                );
                assert_eq!(bytes[..], connect(PROTOCOL_NAME, new_level, fields)[..]);
            }
        }
        assert_eq!(fixed_header(321), [CONNECT, 0xc1, 2]);
    }

    #[test]
    fn a_login_is_plain_unless_it_has_a_slash_and_resembles_iot_hubs() {
        for (username, password, is_azure) in [
            ("lamp@hub", "", false),
            ("hub/lamp", "", true),
            ("site/1", "secret", false),
            ("site/c", "secret", false),
            ("site/1", "SharedAccessSignature sr=x", true),
            ("hub.example/c", "secret", true),
            ("hub/other/?api-version=2021-04-12", "secret", true),
        ] {
            let mut packet = Connect::default().client_id("c");
            packet.username = Some(username.into());
            packet.password = Some(password.into());
            for version in [Version::AZURE, Version::V5] {
                let dialect = DialectKind::of(&packet, Protocol::Current(version), false);
                assert_eq!(dialect == DialectKind::Azure, is_azure, "{username}");
            }
        }
    }
}
