//! WebSockets that the HTTPS listener hands to a protocol's listener on the same node.
//!
//! The HTTPS listener copies the bytes of a WebSocket into the protocol's Unix socket. Before the first byte of the
//! protocol it writes `ROOST/1 <peer-address>\n`, so that logs and the session name the real peer. For a peer that
//! presented a certificate it writes `ROOST/1 <peer-address> <length>\n` and then `length` bytes: the chain in its
//! versioned encoding. Either line may end with ` tls=<number of the cipher suite>`.

mod listener;

use std::fmt::Display;

use roost_model::limits::MAX_CHAIN_BYTES;
use roost_model::{CertificateChain, codec};

use crate::tls::TlsSuite;
pub use listener::{TunnelError, bind};

/// The version of the chain's encoding.
const CHAIN_VERSION: u8 = 1;

/// Maximum encoded size of a chain: the certificates, plus a few bytes of framing for each.
const MAX_CHAIN: usize = MAX_CHAIN_BYTES + 128;

const MAGIC: &str = "ROOST/1 ";

/// The maximum line length, including the newline. An IPv6 address with scope and port takes 58 characters.
const MAX_LINE: usize = 128;

/// Characters reserved for the chain's length and the cipher suite.
const OPTIONAL_FIELDS_CHARS: usize = 18;

const SUITE_FIELD: &str = " tls=";

/// Encodes the preface of a connection from `peer`, with its cipher suite and any certificates that it presented.
pub fn preface(
    peer: impl Display,
    chain: Option<&CertificateChain>,
    suite: Option<TlsSuite>,
) -> Vec<u8> {
    let line = line(peer);
    let suite = suite.map_or_else(String::new, |suite| format!("{SUITE_FIELD}{}", suite.0));
    let Some(chain) = chain else {
        return format!("{line}{suite}\n").into_bytes();
    };
    let chain = codec::encode(CHAIN_VERSION, chain);
    let mut preface = format!("{line} {}{suite}\n", chain.len()).into_bytes();
    preface.extend_from_slice(&chain);
    preface
}

/// Formats the line up to and including the peer's address. Characters other than visible ASCII become `?`.
fn line(peer: impl Display) -> String {
    let mut line = String::from(MAGIC);
    let room = MAX_LINE - MAGIC.len() - OPTIONAL_FIELDS_CHARS - 1;
    let text = peer.to_string();
    line.extend(
        text.chars()
            .map(|c| if c.is_ascii_graphic() { c } else { '?' })
            .take(room),
    );
    line
}

/// The client behind a tunnelled connection.
#[derive(Debug, PartialEq, Eq)]
pub struct Preface {
    /// The client's address.
    pub peer: Box<str>,
    /// The client certificates of the TLS handshake.
    pub chain: Option<CertificateChain>,
}

/// Why a connection does not start with a valid preface.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PrefaceError {
    #[error("the connection does not begin with the WebSocket tunnel preface")]
    Unexpected,
    #[error("the WebSocket tunnel preface is longer than {MAX_LINE} bytes")]
    TooLong,
    #[error("the WebSocket tunnel preface names no peer address")]
    NoPeer,
    #[error("the WebSocket tunnel preface has an invalid certificate chain")]
    Certificates,
}

// === impl Preface ===

impl Preface {
    /// Parses the preface at the start of `source` and returns it with its length, or `None` if it is incomplete.
    ///
    /// # Errors
    /// [`PrefaceError`] at the first byte that is wrong.
    pub fn parse(source: &[u8]) -> Result<Option<(Preface, usize)>, PrefaceError> {
        parse(source)
    }

    /// Returns the cipher suite in the complete preface at the start of `source`.
    pub fn tls_suite(source: &[u8]) -> Option<TlsSuite> {
        let line = str::from_utf8(source.split(|byte| *byte == b'\n').next()?).ok()?;
        line.split_once(SUITE_FIELD)?.1.parse().ok().map(TlsSuite)
    }
}

fn parse(source: &[u8]) -> Result<Option<(Preface, usize)>, PrefaceError> {
    let head = &source[..source.len().min(MAGIC.len())];
    if !MAGIC.as_bytes().starts_with(head) {
        return Err(PrefaceError::Unexpected);
    }
    let window = &source[..source.len().min(MAX_LINE)];
    let Some(end) = window.iter().position(|&byte| byte == b'\n') else {
        return if window.len() == MAX_LINE {
            Err(PrefaceError::TooLong)
        } else {
            Ok(None)
        };
    };
    let line = window.get(MAGIC.len()..end).unwrap_or_default();
    let line = std::str::from_utf8(line).map_err(|_| PrefaceError::NoPeer)?;
    let line = line.split_once(SUITE_FIELD).map_or(line, |(line, _)| line);
    let (peer, length) = match line.split_once(' ') {
        Some((peer, length)) => (peer, Some(length)),
        None => (line, None),
    };
    if peer.is_empty() || !peer.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(PrefaceError::NoPeer);
    }
    let rest = &source[end + 1..];
    let Some((chain, length)) = length.map_or(Ok(Some((None, 0))), |text| chain(text, rest))?
    else {
        return Ok(None);
    };
    let peer = peer.into();
    Ok(Some((Preface { peer, chain }, end + 1 + length)))
}

/// Decodes the chain and returns it with its encoded length, or `None` if it is incomplete.
fn chain(
    length: &str,
    source: &[u8],
) -> Result<Option<(Option<CertificateChain>, usize)>, PrefaceError> {
    let length = length.parse().map_err(|_| PrefaceError::Certificates)?;
    if length > MAX_CHAIN {
        return Err(PrefaceError::Certificates);
    }
    let Some(bytes) = source.get(..length) else {
        return Ok(None);
    };
    let (_, chain) = codec::decode(CHAIN_VERSION, bytes).map_err(|_| PrefaceError::Certificates)?;
    Ok(Some((Some(chain), length)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_certificate_chain_after_the_preface_line_is_parsed() {
        let chain = CertificateChain::from_der(vec![vec![7; 300], vec![8; 5]]).unwrap();
        let suite = Some(TlsSuite(0xc02f));
        let mut bytes = preface("10.0.0.1:5", Some(&chain), suite);
        assert_eq!(Preface::tls_suite(&bytes), suite);
        for cut in 0..bytes.len() {
            assert_eq!(parse(&bytes[..cut]), Ok(None), "{cut}");
        }
        let length = bytes.len();
        bytes.extend_from_slice(b"\x10\x00");
        let (preface, consumed) = parse(&bytes).unwrap().unwrap();
        assert_eq!((preface.chain, consumed), (Some(chain), length));
        assert_eq!(&*preface.peer, "10.0.0.1:5");
    }

    #[test]
    fn malformed_or_oversized_chains_are_refused() {
        for bad in ["a b", "a -1", "a 0", "a 2\n\x01\x00", "a 99999999"] {
            let bytes = format!("{MAGIC}{bad}\n");
            assert_eq!(
                parse(bytes.as_bytes()),
                Err(PrefaceError::Certificates),
                "{bad}"
            );
        }
    }

    #[test]
    fn a_partial_line_is_incomplete() {
        let line = preface("10.0.0.1:5000", None, None);
        for cut in 0..line.len() {
            assert_eq!(parse(&line[..cut]), Ok(None), "{cut}");
        }
    }

    #[test]
    fn an_invalid_preface_is_refused_at_its_first_wrong_byte() {
        assert_eq!(parse(b"\x10"), Err(PrefaceError::Unexpected));
        assert_eq!(parse(b"GET / HTTP/1.1\r\n"), Err(PrefaceError::Unexpected));
        assert_eq!(parse(b"ROOST/1 \n"), Err(PrefaceError::NoPeer));
        assert_eq!(parse(b"ROOST/1 a\tb\n"), Err(PrefaceError::NoPeer));
    }

    #[test]
    fn an_overlong_line_is_refused_at_the_limit() {
        let mut line = MAGIC.as_bytes().to_vec();
        line.resize(MAX_LINE - 1, b'a');
        assert_eq!(parse(&line), Ok(None));
        line.push(b'a');
        assert_eq!(parse(&line), Err(PrefaceError::TooLong));
    }

    proptest! {
        #[test]
        fn any_bytes_are_parsed_without_a_panic(bytes: Vec<u8>) {
            let _ = parse(&bytes);
        }

        #[test]
        fn encoding_round_trips(peer in "\\PC{1,300}") {
            let line = preface(&peer, None, None);
            prop_assert!(line.len() <= MAX_LINE);
            let (read, consumed) = parse(&line).unwrap().unwrap();
            prop_assert_eq!(consumed, line.len());
            prop_assert_eq!(read.peer.as_bytes(), &line[MAGIC.len()..line.len() - 1]);
        }
    }
}
