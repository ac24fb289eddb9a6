//! Classifies the first bytes of a connection, to explain a failed handshake better than the TLS library's error does.

mod hello;

use crate::proxy_header::is_header;

pub(crate) use hello::{CertificateTypes, Hello};

/// The protocol detected in a connection's first bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DetectedProtocol {
    /// TLS, with the client's capabilities.
    Tls(Hello),
    /// An SSL 2 hello, as sent by some pre-2010 libraries.
    OldSsl,
    /// A header of the PROXY protocol.
    Proxy,
    /// The named protocol, without TLS.
    Plain(&'static str),
    /// Unrecognized bytes.
    Other,
}

/// Prefixes of HTTP requests.
const HTTP: [&[u8]; 7] = [
    b"GET ",
    b"POST ",
    b"PUT ",
    b"HEAD ",
    b"PATCH ",
    b"DELETE ",
    b"OPTIONS ",
];

impl DetectedProtocol {
    /// Classifies the first bytes, which may be truncated at any point.
    pub(crate) fn read(bytes: &[u8]) -> DetectedProtocol {
        match bytes {
            [0x16, 3, ..] => DetectedProtocol::Tls(Hello::read(bytes)),
            // A two-byte record length, then CLIENT-HELLO.
            [0x80..=0xff, _, 1, ..] => DetectedProtocol::OldSsl,
            bytes if is_header(bytes) => DetectedProtocol::Proxy,
            // CONNECT, whose protocol is called MQTT, or MQIsdp before 3.1.1.
            [0x10, ..]
                if bytes
                    .windows(3)
                    .take(12)
                    .any(|name| matches!(name, b"MQT" | b"MQI")) =>
            {
                DetectedProtocol::Plain("MQTT")
            }
            [b'A', b'M', b'Q', b'P', ..] => DetectedProtocol::Plain("AMQP"),
            bytes if HTTP.iter().any(|method| bytes.starts_with(method)) => {
                DetectedProtocol::Plain("HTTP")
            }
            _ => DetectedProtocol::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_protocol_is_detected_from_the_first_bytes() {
        for (bytes, opening) in [
            (b"PROXY TCP4 127.0.0.1".as_slice(), DetectedProtocol::Proxy),
            (b"\r\n\r\n\0\r\nQUIT\n\x21\x11", DetectedProtocol::Proxy),
            (
                b"\x10\x0e\0\x04MQTT\x04\x02",
                DetectedProtocol::Plain("MQTT"),
            ),
            (
                b"\x10\x8e\x01\0\x06MQIsdp\x03",
                DetectedProtocol::Plain("MQTT"),
            ),
            (b"AMQP\x03\x01\0\0", DetectedProtocol::Plain("AMQP")),
            (
                b"GET /devices HTTP/1.1\r\n",
                DetectedProtocol::Plain("HTTP"),
            ),
            (b"\x80\x2e\x01\x03\x01", DetectedProtocol::OldSsl),
            (b"\x16\x03\x01", DetectedProtocol::Tls(Hello::default())),
            (b"SSH-2.0-OpenSSH", DetectedProtocol::Other),
            (b"\x10", DetectedProtocol::Other),
        ] {
            assert_eq!(DetectedProtocol::read(bytes), opening, "{bytes:?}");
        }
    }
}
