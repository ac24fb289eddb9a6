//! Parses the PROXY protocol header: version 1 (a line of text) and version 2 (binary).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// The signature of version 1, including the space.
const V1_SIGNATURE: &[u8] = b"PROXY ";
/// The maximum length of a version 1 line, including CRLF.
const MAX_LINE: usize = 107;

/// The signature of version 2.
const V2_SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
/// The length of the fixed part of a version 2 header, before the addresses.
const V2_FIXED_BYTES: usize = 16;
/// The size limit for addresses and TLVs. The largest address block takes 216 bytes.
const MAX_BLOCK: usize = 4096;

/// Why a connection does not begin with a header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHeader {
    /// The connection does not start with either signature.
    #[error("it sent no PROXY header")]
    Missing,
    /// A malformed version 1 line.
    #[error("it sent a malformed PROXY header of version 1")]
    Text,
    /// A malformed version 2 header.
    #[error("it sent a malformed PROXY header of version 2")]
    Binary,
    /// The header exceeds the size limit.
    #[error("it sent a PROXY header of more than {MAX_BLOCK} bytes")]
    TooLong,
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
    matches_prefix(bytes, V1_SIGNATURE) || matches_prefix(bytes, V2_SIGNATURE)
}

fn matches_prefix(bytes: &[u8], signature: &[u8]) -> bool {
    let shared = bytes.len().min(signature.len());
    shared > 0 && bytes[..shared] == signature[..shared]
}

impl Header {
    /// Parses the header at the start of `bytes`. Returns `None` if it is incomplete.
    ///
    /// # Errors
    /// [`InvalidHeader`] as soon as the bytes are known to be invalid.
    pub(crate) fn read(bytes: &[u8]) -> Result<Option<Header>, InvalidHeader> {
        if bytes.is_empty() {
            Ok(None)
        } else if matches_prefix(bytes, V1_SIGNATURE) {
            parse_text(bytes)
        } else if matches_prefix(bytes, V2_SIGNATURE) {
            parse_binary(bytes)
        } else {
            Err(InvalidHeader::Missing)
        }
    }
}

fn parse_text(bytes: &[u8]) -> Result<Option<Header>, InvalidHeader> {
    let window = &bytes[..bytes.len().min(MAX_LINE)];
    let Some(end) = window.windows(2).position(|pair| pair == b"\r\n") else {
        return match window.len() {
            MAX_LINE => Err(InvalidHeader::Text),
            _ => Ok(None),
        };
    };
    let line = std::str::from_utf8(&window[..end]).map_err(|_| InvalidHeader::Text)?;
    Ok(Some(Header {
        client: parse_source(line)?,
        length: end + 2,
    }))
}

/// Parses the client address from a version 1 line.
fn parse_source(line: &str) -> Result<Option<SocketAddr>, InvalidHeader> {
    let mut words = line.split(' ').skip(1);
    let mut word = || words.next().ok_or(InvalidHeader::Text);
    let is_v4 = match word()? {
        "UNKNOWN" => return Ok(None),
        "TCP4" => true,
        "TCP6" => false,
        _ => return Err(InvalidHeader::Text),
    };
    let mut address = || {
        let address: IpAddr = word()?.parse().map_err(|_| InvalidHeader::Text)?;
        if address.is_ipv4() == is_v4 {
            Ok(address)
        } else {
            Err(InvalidHeader::Text)
        }
    };
    let client = address()?;
    let _server = address()?;
    let mut port = || {
        let text = word()?;
        let port: u16 = text.parse().map_err(|_| InvalidHeader::Text)?;
        // Reject a leading sign or zero.
        if port.to_string() == text {
            Ok(port)
        } else {
            Err(InvalidHeader::Text)
        }
    };
    let client_port = port()?;
    let _server_port = port()?;
    match word() {
        Err(_) => Ok(Some(SocketAddr::new(client, client_port))),
        Ok(_) => Err(InvalidHeader::Text),
    }
}

fn parse_binary(bytes: &[u8]) -> Result<Option<Header>, InvalidHeader> {
    let Some(&[command, family, high, low]) = bytes.get(V2_SIGNATURE.len()..V2_FIXED_BYTES) else {
        return Ok(None);
    };
    let is_local = match command {
        0x20 => true,
        0x21 => false,
        _ => return Err(InvalidHeader::Binary),
    };
    let length = usize::from(u16::from_be_bytes([high, low]));
    if length > MAX_BLOCK {
        return Err(InvalidHeader::TooLong);
    }
    let Some(block) = bytes.get(V2_FIXED_BYTES..V2_FIXED_BYTES + length) else {
        return Ok(None);
    };
    let client = match (is_local, family) {
        (true, _) => None,
        (false, 0x11) => Some(ipv4_source(block).ok_or(InvalidHeader::Binary)?),
        (false, 0x21) => Some(ipv6_source(block).ok_or(InvalidHeader::Binary)?),
        // Unspecified, datagram and Unix families: use the connection's own address.
        (false, 0x00 | 0x12 | 0x22 | 0x31 | 0x32) => None,
        _ => return Err(InvalidHeader::Binary),
    };
    Ok(Some(Header {
        client,
        length: V2_FIXED_BYTES + length,
    }))
}

/// Returns the source of an IPv4 block, which holds both addresses and then both ports.
fn ipv4_source(block: &[u8]) -> Option<SocketAddr> {
    let address: [u8; 4] = block.first_chunk().copied()?;
    Some((Ipv4Addr::from(address), port(block, 8)?).into())
}

fn ipv6_source(block: &[u8]) -> Option<SocketAddr> {
    let address: [u8; 16] = block.first_chunk().copied()?;
    Some((Ipv6Addr::from(address), port(block, 32)?).into())
}

/// Returns the source port at `offset`, or `None` if the block is too short for both ports.
fn port(block: &[u8], offset: usize) -> Option<u16> {
    let ports: [u8; 4] = block.get(offset..)?.first_chunk().copied()?;
    Some(u16::from_be_bytes([ports[0], ports[1]]))
}

#[cfg(test)]
mod tests;
