//! Both forms of the PROXY protocol header: a line of text, and binary.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// How version 1 begins, the blank included.
const TEXT: &[u8] = b"PROXY ";
/// The longest line of version 1, its end included.
const MAX_LINE: usize = 107;

/// How version 2 begins.
const BINARY: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
/// The length of what stands before the addresses in version 2.
const FIXED: usize = 16;
/// Bytes of addresses and additions that are read; the longest address takes 216.
const MAX_BLOCK: usize = 4096;

/// Why a connection does not begin with a header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHeader {
    /// It begins otherwise.
    #[error("it sent no PROXY header")]
    Missing,
    /// A line that the protocol does not know.
    #[error("it sent a damaged PROXY header of version 1")]
    Text,
    /// Binary values that the protocol does not know.
    #[error("it sent a damaged PROXY header of version 2")]
    Binary,
    /// Nobody needs that much.
    #[error("it sent a PROXY header of more than {MAX_BLOCK} bytes")]
    TooLong,
}

/// A header, and how many bytes it takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Header {
    /// The client for whom the connection was made; none when the proxy made it for itself, or does not
    /// know.
    pub(crate) client: Option<SocketAddr>,
    pub(crate) length: usize,
}

/// Whether bytes begin as a header does, as far as they go.
pub(crate) fn is_header(bytes: &[u8]) -> bool {
    begins(bytes, TEXT) || begins(bytes, BINARY)
}

fn begins(bytes: &[u8], with: &[u8]) -> bool {
    let shared = bytes.len().min(with.len());
    shared > 0 && bytes[..shared] == with[..shared]
}

impl Header {
    /// The header at the front of `bytes`; none while it is incomplete.
    ///
    /// # Errors
    /// [`InvalidHeader`] as soon as it is certain.
    pub(crate) fn read(bytes: &[u8]) -> Result<Option<Header>, InvalidHeader> {
        if bytes.is_empty() {
            Ok(None)
        } else if begins(bytes, TEXT) {
            text(bytes)
        } else if begins(bytes, BINARY) {
            binary(bytes)
        } else {
            Err(InvalidHeader::Missing)
        }
    }
}

fn text(bytes: &[u8]) -> Result<Option<Header>, InvalidHeader> {
    let window = &bytes[..bytes.len().min(MAX_LINE)];
    let Some(end) = window.windows(2).position(|pair| pair == b"\r\n") else {
        return match window.len() {
            MAX_LINE => Err(InvalidHeader::Text),
            _ => Ok(None),
        };
    };
    let line = std::str::from_utf8(&window[..end]).map_err(|_| InvalidHeader::Text)?;
    Ok(Some(Header {
        client: source(line)?,
        length: end + 2,
    }))
}

/// The client in a line of version 1.
fn source(line: &str) -> Result<Option<SocketAddr>, InvalidHeader> {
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
        match address.is_ipv4() == is_v4 {
            true => Ok(address),
            false => Err(InvalidHeader::Text),
        }
    };
    let (client, _) = (address()?, address()?);
    let mut port = || {
        let text = word()?;
        let port: u16 = text.parse().map_err(|_| InvalidHeader::Text)?;
        // Neither signs nor zeros in front.
        match port.to_string() == text {
            true => Ok(port),
            false => Err(InvalidHeader::Text),
        }
    };
    let (port, _) = (port()?, port()?);
    match word() {
        Err(_) => Ok(Some(SocketAddr::new(client, port))),
        Ok(_) => Err(InvalidHeader::Text),
    }
}

fn binary(bytes: &[u8]) -> Result<Option<Header>, InvalidHeader> {
    let Some(&[command, family, high, low]) = bytes.get(BINARY.len()..FIXED) else {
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
    let Some(block) = bytes.get(FIXED..FIXED + length) else {
        return Ok(None);
    };
    let client = match (is_local, family) {
        (true, _) => None,
        (false, 0x11) => Some(v4(block).ok_or(InvalidHeader::Binary)?),
        (false, 0x21) => Some(v6(block).ok_or(InvalidHeader::Binary)?),
        // Unspecified, datagrams, and sockets of Unix: the connection's own address counts.
        (false, 0x00 | 0x12 | 0x22 | 0x31 | 0x32) => None,
        _ => return Err(InvalidHeader::Binary),
    };
    Ok(Some(Header {
        client,
        length: FIXED + length,
    }))
}

/// Both addresses, then both ports.
fn v4(block: &[u8]) -> Option<SocketAddr> {
    let address: [u8; 4] = block.first_chunk().copied()?;
    Some((Ipv4Addr::from(address), port(block, 8)?).into())
}

fn v6(block: &[u8]) -> Option<SocketAddr> {
    let address: [u8; 16] = block.first_chunk().copied()?;
    Some((Ipv6Addr::from(address), port(block, 32)?).into())
}

/// The client's port, if the server's is there as well.
fn port(block: &[u8], at: usize) -> Option<u16> {
    let ports: [u8; 4] = block.get(at..)?.first_chunk().copied()?;
    Some(u16::from_be_bytes([ports[0], ports[1]]))
}

#[cfg(test)]
mod tests;
