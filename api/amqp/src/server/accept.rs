//! Sets up an accepted socket. Performs the TLS handshake or, for a WebSocket that the HTTPS listener hands over, reads
//! the preface that carries the client's address and certificates.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::BytesMut;
use roost_edge::client_exceptions::tls::needs_tls12;
use roost_edge::tunnel::{Preface, PrefaceError};
use roost_edge::{Arrival, HandshakeError, Protocol, TlsSuite};
use roost_model::CertificateChain;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::Server;
use crate::connection::{self, Peer};
use crate::metrics;

/// A failure to read the tunnel preface.
enum ReadPrefaceError {
    Invalid(PrefaceError),
    /// The peer disconnected before the preface was complete.
    Gone,
}

impl Server {
    pub(super) async fn over_tls(&self, socket: TcpStream, peer: SocketAddr) {
        let timeout = self.context.config.handshake_timeout;
        let handshake =
            |arrival: Arrival, socket: TcpStream| self.acceptor_for(&arrival).accept(socket);
        let edge = &self.context.edge;
        let (peer, socket) = match edge.accept_tls(socket, peer, timeout, handshake).await {
            Ok(accepted) => accepted,
            Err(HandshakeError::Closed) => return,
            Err(HandshakeError::Refused {
                peer,
                reason,
                cause,
            }) => {
                metrics::refused(reason);
                return tracing::warn!(%peer, "{cause}");
            }
        };
        let presented = socket.get_ref().1.peer_certificates();
        let certificates = match presented.filter(|presented| !presented.is_empty()) {
            None => None,
            Some(presented) => match CertificateChain::new(presented) {
                Ok(chain) => Some(chain),
                Err(error) => {
                    metrics::refused("Certificates");
                    return tracing::warn!(%peer, "connection refused: {error}");
                }
            },
        };
        let peer = Peer {
            address: peer.to_string().into(),
            protocol: Protocol::Amqp,
            certificates,
            tls_suite: TlsSuite::of(socket.get_ref().1),
        };
        let context = Arc::clone(&self.context);
        connection::serve(socket, linger, context, peer, self.shutdown.clone()).await;
    }

    fn acceptor_for(&self, arrival: &Arrival) -> TlsAcceptor {
        match self.context.edge.server_tls() {
            // A listener that was given another configuration keeps it.
            Some(tls)
                if needs_tls12(arrival) && Arc::ptr_eq(tls.config(), self.acceptor.config()) =>
            {
                TlsAcceptor::from(Arc::clone(tls.tls12_config()))
            }
            _ => self.acceptor.clone(),
        }
    }

    pub(super) async fn over_web_socket(&self, mut socket: UnixStream) {
        let timeout = self.context.config.handshake_timeout;
        let read = tokio::time::timeout(timeout, preface(&mut socket)).await;
        match read {
            Ok(Ok((Preface { peer, chain }, tls_suite, rest))) => {
                let peer = Peer {
                    address: peer.into(),
                    protocol: Protocol::AmqpWebSocket,
                    certificates: chain,
                    tls_suite,
                };
                // Owned halves would shut the socket down before closing it, which asks for a closing handshake.
                let (reader, writer) = socket.split();
                let socket = tokio::io::join(
                    tokio::io::AsyncReadExt::chain(std::io::Cursor::new(rest), reader),
                    writer,
                );
                let context = Arc::clone(&self.context);
                // The HTTPS listener ends the client's socket.
                let linger = |_| std::future::ready(Ok(()));
                connection::serve(socket, linger, context, peer, self.shutdown.clone()).await;
            }
            Ok(Err(ReadPrefaceError::Invalid(error))) => {
                metrics::refused("Preface");
                tracing::warn!("tunnelled connection refused: {error}");
            }
            Ok(Err(ReadPrefaceError::Gone)) | Err(_) => {}
        }
    }
}

/// Ends TCP without `close_notify`, and discards what the client still sends until it closes too.
async fn linger(socket: TlsStream<TcpStream>) -> io::Result<()> {
    let (mut socket, _) = socket.into_inner();
    socket.shutdown().await?;
    tokio::io::copy(&mut socket, &mut tokio::io::sink())
        .await
        .map(drop)
}

/// Reads the preface of a tunnelled connection; also returns the bytes that were read beyond it.
async fn preface(
    socket: &mut (impl AsyncRead + Unpin),
) -> Result<(Preface, Option<TlsSuite>, BytesMut), ReadPrefaceError> {
    let mut bytes = BytesMut::new();
    loop {
        if let Some((preface, length)) =
            Preface::parse(&bytes).map_err(ReadPrefaceError::Invalid)?
        {
            return Ok((preface, Preface::tls_suite(&bytes.split_to(length)), bytes));
        }
        match socket.read_buf(&mut bytes).await {
            Ok(count) if count > 0 => {}
            _ => return Err(ReadPrefaceError::Gone),
        }
    }
}
