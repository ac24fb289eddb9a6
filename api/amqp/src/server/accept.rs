//! The TLS handshake or tunnel preface of an accepted socket.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::{Buf as _, BytesMut};
use roost_edge::tunnel::{Preface, PrefaceError};
use roost_edge::{Arrival, ArrivalError, Protocol};
use roost_model::CertificateChain;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::net::{TcpStream, UnixStream};

use super::Server;
use crate::connection::{self, Peer};
use crate::metrics;

/// A failure to read the tunnel preface.
enum NoPreface {
    Wrong(PrefaceError),
    /// The peer disconnected before the preface was complete.
    Gone,
}

impl Server {
    pub(super) async fn over_tls(&self, mut socket: TcpStream, peer: SocketAddr) {
        // Most AMQP traffic consists of small responses.
        let _ = socket.set_nodelay(true);
        self.context.edge.wait_for_admission().await;
        let limit = self.context.config.handshake_timeout;
        let accepted = tokio::time::timeout(limit, async {
            let arrival = self
                .context
                .edge
                .proxies()
                .receive(&mut socket, peer)
                .await?;
            Ok::<_, ArrivalError>((arrival, self.acceptor.accept(socket).await))
        });
        let (peer, socket) = match accepted.await {
            Ok(Ok((arrival, Ok(socket)))) => (arrival.client, socket),
            Ok(Ok((arrival, Err(error)))) => return refuse(&arrival, &error),
            // port scanners and health checks
            Ok(Err(ArrivalError::Gone(_))) => {
                return tracing::debug!(%peer, "connection closed before its TLS handshake");
            }
            Ok(Err(error)) => {
                metrics::refused("Proxy");
                return tracing::warn!(%peer, "connection refused: {error}");
            }
            Err(_) => {
                metrics::refused("TlsHandshake");
                return tracing::warn!(%peer, "TLS handshake took too long");
            }
        };
        let shown = socket.get_ref().1.peer_certificates();
        let certificates = match shown.filter(|shown| !shown.is_empty()) {
            None => None,
            Some(shown) => match CertificateChain::new(shown) {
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
        };
        let context = Arc::clone(&self.context);
        connection::serve(socket, context, peer, self.shutdown.clone()).await;
    }

    pub(super) async fn over_web_socket(&self, mut socket: UnixStream) {
        let limit = self.context.config.handshake_timeout;
        let read = tokio::time::timeout(limit, preface(&mut socket)).await;
        match read {
            Ok(Ok((Preface { peer, chain }, rest))) => {
                let peer = Peer {
                    address: peer.into(),
                    protocol: Protocol::AmqpWebSocket,
                    certificates: chain,
                };
                let (reader, writer) = socket.into_split();
                let socket = tokio::io::join(
                    tokio::io::AsyncReadExt::chain(std::io::Cursor::new(rest), reader),
                    writer,
                );
                let context = Arc::clone(&self.context);
                connection::serve(socket, context, peer, self.shutdown.clone()).await;
            }
            Ok(Err(NoPreface::Wrong(error))) => {
                metrics::refused("Preface");
                tracing::warn!("tunnelled connection refused: {error}");
            }
            Ok(Err(NoPreface::Gone)) | Err(_) => {}
        }
    }
}

/// Logs and counts a failed TLS handshake.
fn refuse(arrival: &Arrival, error: &std::io::Error) {
    let peer = arrival.client;
    match error.kind() {
        // port scanners and health checks
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => {
            tracing::debug!(%peer, "connection closed during the TLS handshake");
        }
        _ => {
            metrics::refused("TlsHandshake");
            tracing::warn!(%peer, "TLS handshake failed: {}", arrival.failure(error));
        }
    }
}

/// Reads the preface of a tunnelled connection; also returns the bytes that were read beyond it.
async fn preface(socket: &mut (impl AsyncRead + Unpin)) -> Result<(Preface, BytesMut), NoPreface> {
    let mut bytes = BytesMut::new();
    loop {
        if let Some((preface, length)) = Preface::parse(&bytes).map_err(NoPreface::Wrong)? {
            bytes.advance(length);
            return Ok((preface, bytes));
        }
        match socket.read_buf(&mut bytes).await {
            Ok(count) if count > 0 => {}
            _ => return Err(NoPreface::Gone),
        }
    }
}
