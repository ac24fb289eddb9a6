//! Mutual TLS over TCP.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use roost_model::NodeId;
use rustls_pki_types::CertificateDer;
use tokio::io::BufReader;
use tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};

pub use super::tls::CertificatePaths;
use super::tls::{LinkCertificates, NodeTls, file_error, server_name};
use super::{Credential, Incoming, PeerStream, Transport, TransportError, failure};

/// Connections that the kernel completes before they are accepted.
const BACKLOG: u32 = 256;
/// rustls reads 4 KiB at a time, which without a buffer would each be a system call.
const READ_BUFFER_BYTES: usize = 64 << 10;

/// A bound listener, and the identity to dial and accept with.
pub struct TcpTransport {
    listener: TcpListener,
    paths: CertificatePaths,
    tls: ArcSwap<NodeTls>,
}

// === impl TcpTransport ===

impl TcpTransport {
    /// Reads the certificates and listens; port 0 picks a free one.
    ///
    /// # Errors
    /// [`TransportError::Certificate`] for an unusable file, [`TransportError::Io`] when the
    /// address cannot be bound.
    pub fn bind(listen: SocketAddr, paths: &CertificatePaths) -> Result<Self, TransportError> {
        let tls = NodeTls::read(paths)?;
        tls.check_validity(paths)?;
        let socket = socket_for(listen)?;
        socket.set_reuseaddr(true)?;
        socket.bind(listen)?;
        // Accepted sockets inherit keepalive from the listening one.
        let listener = socket.listen(BACKLOG)?;
        Ok(TcpTransport {
            listener,
            paths: paths.clone(),
            tls: ArcSwap::from_pointee(tls),
        })
    }

    /// Returns the listening address.
    ///
    /// # Errors
    /// The operating system cannot report the address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Reads the certificate files again; connections made from now on use them.
    ///
    /// # Errors
    /// [`TransportError::Certificate`]; the old certificates then stay in use.
    pub fn reload(&self) -> Result<(), TransportError> {
        self.replace(NodeTls::read(&self.paths)?)
    }

    fn replace(&self, tls: NodeTls) -> Result<(), TransportError> {
        tls.check_validity(&self.paths)?;
        self.tls.store(Arc::new(tls));
        Ok(())
    }

    async fn dial_tls(&self, to: NodeId, address: &str) -> Result<PeerStream, TransportError> {
        let tcp = connect(address).await?;
        let tls = self
            .tls
            .load_full()
            .connector
            .connect(server_name(to)?, buffered(tcp))
            .await
            .map_err(failure::explain)?;
        // The handshake checked the certificate against exactly this node's name.
        Ok(PeerStream::new(tls, Credential::Node(to), address))
    }
}

impl std::fmt::Debug for TcpTransport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TcpTransport")
            .field("listener", &self.listener)
            .finish_non_exhaustive()
    }
}

impl Transport for TcpTransport {
    fn dial<'a>(
        &'a self,
        to: NodeId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<PeerStream, TransportError>> {
        self.dial_tls(to, address).boxed()
    }

    fn accept(&self) -> BoxFuture<'_, Result<Incoming, TransportError>> {
        async move { Ok(self.accept_from().await?.1) }.boxed()
    }

    fn accept_from(&self) -> BoxFuture<'_, Result<(String, Incoming), TransportError>> {
        async move {
            let (tcp, remote) = self.listener.accept().await?;
            let incoming = handshake(self.tls.load_full(), tcp, remote).boxed();
            Ok((remote.to_string(), incoming))
        }
        .boxed()
    }

    fn certificate(&self) -> Option<CertificateDer<'static>> {
        Some(self.tls.load().certificates.chain.first()?.clone().into())
    }

    fn authorities(&self) -> Vec<CertificateDer<'static>> {
        let authorities = self.tls.load().certificates.authorities.clone();
        authorities.into_iter().map(Into::into).collect()
    }

    fn link_certificates(&self) -> Option<LinkCertificates> {
        Some(self.tls.load().certificates.clone())
    }

    fn refresh(&self, me: NodeId, is_forced: bool) -> Result<bool, TransportError> {
        if !is_forced && self.tls.load().mtimes == self.paths.mtimes() {
            return Ok(false);
        }
        // A wrong certificate would go unnoticed until the next link fails.
        let new = NodeTls::read(&self.paths)?;
        let verified = new.certificates.verify(me, &new.certificates);
        verified.map_err(file_error(&self.paths.certificate))?;
        self.replace(new).map(|()| true)
    }
}

async fn handshake(
    tls: Arc<NodeTls>,
    tcp: TcpStream,
    remote: SocketAddr,
) -> Result<PeerStream, TransportError> {
    tcp.set_nodelay(true)?;
    let accepted = tls.acceptor.accept(buffered(tcp)).await;
    let stream = accepted.map_err(failure::explain)?;
    let presented = stream
        .get_ref()
        .1
        .peer_certificates()
        .and_then(|chain| chain.first());
    let certificate =
        presented.ok_or_else(|| io::Error::other("the peer presented no certificate"))?;
    let credential = Credential::Certificate(certificate.clone().into_owned());
    Ok(PeerStream::new(stream, credential, remote.to_string()))
}

fn buffered(tcp: TcpStream) -> BufReader<TcpStream> {
    BufReader::with_capacity(READ_BUFFER_BYTES, tcp)
}

/// Resolves `address` and connects to the first IP that accepts.
async fn connect(address: &str) -> Result<TcpStream, TransportError> {
    let mut failure = TransportError::Unresolved(address.to_owned());
    for candidate in lookup_host(address).await? {
        match connect_to(candidate).await {
            Ok(tcp) => return Ok(tcp),
            Err(error) => failure = error.into(),
        }
    }
    Err(failure)
}

async fn connect_to(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = socket_for(address)?;
    socket.set_nodelay(true)?;
    socket.connect(address).await
}

fn socket_for(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()
    } else {
        TcpSocket::new_v6()
    }?;
    // The RPC layer's pings detect a dead peer much sooner. TCP keepalive covers connections that have not finished
    // their handshake.
    socket.set_keepalive(true)?;
    Ok(socket)
}
