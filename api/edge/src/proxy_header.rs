//! Reads the PROXY protocol header: version 1 (a line of text) and version 2 (binary).

use std::net::SocketAddr;

use ppp::{HeaderResult, PartialResult as _, v1, v2};

/// The signatures of versions 1 and 2.
const SIGNATURES: [&[u8]; 2] = [b"PROXY ", v2::PROTOCOL_PREFIX];
/// The maximum length of a version 1 line, including CRLF.
const MAX_LINE: usize = 107;

/// Why a connection does not begin with a header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHeader {
    /// The connection does not start with either signature.
    #[error("it sent no PROXY header")]
    Missing,
    #[error("it sent a malformed PROXY header")]
    Malformed,
}

/// A header, and how many bytes it takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Header {
    /// The original client, or `None` if it is unknown or the connection is the proxy's own.
    pub(crate) client: Option<SocketAddr>,
    pub(crate) length: usize,
}

/// Returns whether `bytes` could be the start of a header.
pub(crate) fn is_header(bytes: &[u8]) -> bool {
    let matches = |signature: &[u8]| bytes.starts_with(signature) || signature.starts_with(bytes);
    !bytes.is_empty() && SIGNATURES.into_iter().any(matches)
}

impl Header {
    /// Parses the header at the start of `bytes`. Returns `None` if it is incomplete.
    pub(crate) fn read(bytes: &[u8]) -> Result<Option<Header>, InvalidHeader> {
        let (client, length) = match HeaderResult::parse(bytes) {
            HeaderResult::V1(Ok(line)) => (text_source(line.addresses), line.header.len()),
            HeaderResult::V2(Ok(header)) => (binary_source(&header), header.len()),
            HeaderResult::V2(Err(error)) if error.is_incomplete() => return Ok(None),
            _ if !is_header(bytes) => return Err(InvalidHeader::Missing),
            // `ppp` calls some unfinished lines invalid, and some finished ones incomplete.
            _ if bytes.len() < MAX_LINE && !bytes.contains(&b'\n') => return Ok(None),
            _ => return Err(InvalidHeader::Malformed),
        };
        Ok(Some(Header { client, length }))
    }
}

fn text_source(addresses: v1::Addresses) -> Option<SocketAddr> {
    match addresses {
        v1::Addresses::Tcp4(ip) => Some((ip.source_address, ip.source_port).into()),
        v1::Addresses::Tcp6(ip) => Some((ip.source_address, ip.source_port).into()),
        v1::Addresses::Unknown => None,
    }
}

fn binary_source(header: &v2::Header<'_>) -> Option<SocketAddr> {
    if header.command != v2::Command::Proxy || header.protocol != v2::Protocol::Stream {
        return None;
    }
    match header.addresses {
        v2::Addresses::IPv4(ip) => Some((ip.source_address, ip.source_port).into()),
        v2::Addresses::IPv6(ip) => Some((ip.source_address, ip.source_port).into()),
        v2::Addresses::Unspecified | v2::Addresses::Unix(_) => None,
    }
}

#[cfg(test)]
mod tests;
