//! Inspects the first bytes of a connection before the TLS handshake.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::task::{Poll, ready};

use tokio::io::{AsyncReadExt as _, ReadBuf};
use tokio::net::TcpStream;

use super::ProxyConfig;
use crate::opening::DetectedProtocol;
use crate::proxy_header::{Header, InvalidHeader};

/// The number of bytes peeked at once. A ClientHello takes from 300 bytes to 2 KiB, with post-quantum keys.
const PEEK_BYTES: usize = 4096;

/// A new connection whose first bytes have arrived.
#[derive(Debug, Clone, Copy)]
pub struct Arrival {
    /// The client's address. Behind a load balancer, it is taken from the PROXY header.
    pub client: SocketAddr,
    pub(crate) opening: DetectedProtocol,
}

/// Why a connection ends before its TLS handshake.
#[derive(Debug, thiserror::Error)]
pub enum ArrivalError {
    /// The peer closed the connection without sending data, as port scanners and health checks do.
    #[error("the connection closed before the handshake: {0}")]
    Gone(#[from] io::Error),
    /// A configured proxy did not send a valid header.
    #[error(
        "{0}, although `proxy.from` names its address: let the load balancer send one \
         (`send-proxy-v2` of HAProxy), or remove the address"
    )]
    Header(#[from] InvalidHeader),
}

// === impl Arrival ===

impl Arrival {
    /// Returns the maximum plaintext size of a TLS record in bytes, if the client requested one.
    pub fn max_fragment_length(&self) -> Option<usize> {
        match self.opening {
            DetectedProtocol::Tls(hello) => hello.max_fragment_length.map(usize::from),
            _ => None,
        }
    }
}

// === impl ProxyConfig ===

impl ProxyConfig {
    /// Waits for the first bytes from `peer`, and consumes the PROXY header if one is required. TLS bytes stay unread.
    ///
    /// Has no timeout of its own, so call it within the handshake timeout.
    ///
    /// # Errors
    /// [`ArrivalError`]
    pub async fn receive(
        &self,
        socket: &mut TcpStream,
        peer: SocketAddr,
    ) -> Result<Arrival, ArrivalError> {
        let client = if self.is_proxy(peer) {
            take_header(socket).await?.unwrap_or(peer)
        } else {
            peer
        };
        let opening = peek(socket, DetectedProtocol::read).await?;
        Ok(Arrival { client, opening })
    }

    /// Like [`ProxyConfig::receive`], for buffered bytes. Also returns the header's length; `None` if more bytes are
    /// needed.
    ///
    /// # Errors
    /// [`InvalidHeader`]
    pub fn look(
        &self,
        peer: SocketAddr,
        bytes: &[u8],
    ) -> Result<Option<(Arrival, usize)>, InvalidHeader> {
        let (client, length) = if self.is_proxy(peer) {
            let Some(header) = Header::read(bytes)? else {
                return Ok(None);
            };
            (header.client.unwrap_or(peer), header.length)
        } else {
            (peer, 0)
        };
        let rest = bytes.get(length..).unwrap_or_default();
        if rest.is_empty() {
            return Ok(None);
        }
        let opening = DetectedProtocol::read(rest);
        Ok(Some((Arrival { client, opening }, length)))
    }
}

/// Consumes exactly one header and returns its client address.
async fn take_header(socket: &mut TcpStream) -> Result<Option<SocketAddr>, ArrivalError> {
    let mut header = Vec::new();
    loop {
        let consumed = header.len();
        let read = peek(socket, |bytes| {
            header.extend_from_slice(bytes);
            Header::read(&header)
        });
        let read = read.await??;
        let end = read.map_or(header.len(), |header| header.length);
        if let Some(peeked) = header.get_mut(consumed..end) {
            socket.read_exact(peeked).await?;
        }
        if let Some(read) = read {
            return Ok(read.client);
        }
    }
}

/// Waits for at least one byte and passes the available bytes to `look`, without consuming them.
async fn peek<T>(socket: &TcpStream, mut look: impl FnMut(&[u8]) -> T) -> io::Result<T> {
    poll_fn(|cx| {
        let mut space = [MaybeUninit::uninit(); PEEK_BYTES];
        let mut window = ReadBuf::uninit(&mut space);
        ready!(socket.poll_peek(cx, &mut window))?;
        Poll::Ready(match window.filled() {
            [] => Err(ErrorKind::UnexpectedEof.into()),
            bytes => Ok(look(bytes)),
        })
    })
    .await
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;

    /// Sends `chunks` in order, and returns the result of `receive` and the unread bytes.
    async fn receive_chunks(
        from: &str,
        chunks: &[&[u8]],
    ) -> (Result<Arrival, ArrivalError>, Vec<u8>) {
        let config = ProxyConfig {
            from: vec![from.parse().unwrap()],
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        client.set_nodelay(true).unwrap();
        let (mut socket, peer) = listener.accept().await.unwrap();
        let send = async {
            for chunk in chunks {
                client.write_all(chunk).await.unwrap();
                tokio::task::yield_now().await;
            }
            client.shutdown().await.unwrap();
        };
        let (arrival, ()) = tokio::join!(config.receive(&mut socket, peer), send);
        let mut rest = Vec::new();
        if arrival.is_ok() {
            socket.read_to_end(&mut rest).await.unwrap();
        }
        (arrival, rest)
    }

    const LINE: &[u8] = b"PROXY TCP4 192.0.2.7 10.0.0.1 50000 8883\r\n";

    #[tokio::test]
    async fn the_header_yields_the_client_and_tls_bytes_stay_unread() {
        for chunks in [
            &[LINE, b"\x16\x03\x01"][..],
            &[
                b"P",
                b"ROXY TCP4 192.0.2.7 10.0.0.1 ",
                b"50000 8883\r\n\x16\x03\x01",
            ],
        ] {
            let (arrival, rest) = receive_chunks("127.0.0.0/8", chunks).await;
            assert_eq!(arrival.unwrap().client.to_string(), "192.0.2.7:50000");
            assert_eq!(rest, b"\x16\x03\x01");
        }
    }

    #[tokio::test]
    async fn a_header_from_an_untrusted_peer_is_not_honoured() {
        let (arrival, rest) = receive_chunks("10.0.0.0/8", &[LINE]).await;
        let arrival = arrival.unwrap();
        assert_eq!(arrival.client.ip().to_string(), "127.0.0.1");
        assert_eq!(
            (arrival.opening, rest.as_slice()),
            (DetectedProtocol::Proxy, LINE)
        );
    }

    #[tokio::test]
    async fn a_proxy_without_a_header_is_refused() {
        let (refused, _) = receive_chunks("127.0.0.1", &[b"\x16\x03\x01"]).await;
        let refused = refused.unwrap_err();
        assert!(matches!(
            refused,
            ArrivalError::Header(InvalidHeader::Missing)
        ));
        assert!(refused.to_string().contains("proxy.from"), "{refused}");
        let (gone, _) = receive_chunks("127.0.0.1", &[&LINE[..20]]).await;
        assert!(matches!(gone, Err(ArrivalError::Gone(_))));
    }

    #[test]
    fn buffered_bytes_are_parsed_like_socket_input() {
        let config = ProxyConfig {
            from: vec!["10.0.0.5".parse().unwrap()],
        };
        let proxy = "10.0.0.5:1".parse().unwrap();
        let other = "10.0.0.6:1".parse().unwrap();
        let input = [LINE, b"\x16"].concat();
        assert!(config.look(proxy, LINE).unwrap().is_none());
        let (arrival, length) = config.look(proxy, &input).unwrap().unwrap();
        assert_eq!(arrival.client.to_string(), "192.0.2.7:50000");
        assert_eq!(length, LINE.len());
        assert!(config.look(other, b"").unwrap().is_none());
        let (arrival, length) = config.look(other, &input).unwrap().unwrap();
        assert_eq!((arrival.client, length), (other, 0));
        assert!(config.look(proxy, b"\x16").is_err());
    }
}
