//! Mutually authenticated byte streams between nodes.
//!
//! Two implementations: [`tcp`] (mutual TLS, for production) and [`memory`] (pipes inside one
//! process that can be cut and frozen, for tests and simulation).

mod failure;
pub mod memory;
pub mod tcp;
mod tls;

use std::fmt;
use std::io;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use roost_model::{CertificateFacts, NodeId, Timestamp};
use rustls_pki_types::CertificateDer;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};

pub use self::tls::LinkCertificates;

/// An accepted connection whose handshake is still to be run, in a task of its own.
pub type Incoming = BoxFuture<'static, Result<PeerStream, TransportError>>;

/// Makes and accepts authenticated byte streams. Object-safe: used as `Arc<dyn Transport>`.
///
/// A transport is bound to its listening address when it is made, and releases it when dropped.
pub trait Transport: fmt::Debug + Send + Sync + 'static {
    /// Connects to `address` and verifies that node `to` answers there. The caller sets the time limit; dropping the
    /// future abandons the attempt.
    fn dial<'a>(
        &'a self,
        to: NodeId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<PeerStream, TransportError>>;

    /// Accepts the next connection of a peer. Cancel-safe; one caller at a time gets each connection.
    fn accept(&self) -> BoxFuture<'_, Result<Incoming, TransportError>>;

    /// Like [`accept`](Self::accept), with the dialer's address, for log lines.
    fn accept_from(&self) -> BoxFuture<'_, Result<(String, Incoming), TransportError>> {
        async move { Ok(("unknown".to_owned(), self.accept().await?)) }.boxed()
    }

    /// Returns this node's certificate, if the transport uses one.
    fn certificate(&self) -> Option<CertificateDer<'static>> {
        None
    }

    /// Returns the CAs trusted for node certificates; empty if the transport uses none.
    fn authorities(&self) -> Vec<CertificateDer<'static>> {
        Vec::new()
    }

    /// Returns the certificates that new links use, if the transport uses any.
    fn link_certificates(&self) -> Option<LinkCertificates> {
        None
    }

    /// Reloads the certificates of node `me` if their files have changed or `is_forced`. Returns whether it did.
    ///
    /// # Errors
    /// The files are unusable, or the certificate is not valid for this node. The previous ones then stay in use.
    fn refresh(&self, _me: NodeId, _is_forced: bool) -> Result<bool, TransportError> {
        Ok(false)
    }
}

/// A bidirectional byte stream.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> ByteStream for T {}

/// A connection to an authenticated peer.
pub struct PeerStream {
    io: Box<dyn ByteStream>,
    credential: Credential,
    address: String,
}

/// The identity that a peer proved when it connected.
#[derive(Debug, Clone)]
pub enum Credential {
    /// The peer holds the key of this end-entity certificate, which the cluster's CA signed.
    Certificate(CertificateDer<'static>),
    /// The transport itself has verified the peer's node id.
    Node(NodeId),
}

/// Why a connection could not be established.
#[derive(Debug, Error)]
pub enum TransportError {
    /// The network or the TLS handshake failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A peer's address is not `host:port` or has no IP address.
    #[error("no IP address for {0}")]
    Unresolved(String),
    /// A certificate or key file cannot be used.
    #[error("cannot use {path}: {reason}")]
    Certificate {
        /// The file.
        path: String,
        /// The reason.
        reason: String,
    },
    /// The transport was shut down.
    #[error("the transport is closed")]
    Closed,
}

/// Returns when a certificate expires.
pub(crate) fn not_after(certificate: &CertificateDer<'_>) -> Option<Timestamp> {
    let facts = CertificateFacts::read(certificate).ok()?;
    Some(facts.not_after)
}

// === impl PeerStream ===

impl PeerStream {
    /// `address` is for log lines only.
    pub fn new(io: impl ByteStream, credential: Credential, address: impl Into<String>) -> Self {
        PeerStream {
            io: Box::new(io),
            credential,
            address: address.into(),
        }
    }

    /// The peer's proven identity.
    pub fn credential(&self) -> &Credential {
        &self.credential
    }

    /// The other end's address, for log lines.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the underlying byte stream.
    pub fn into_io(self) -> Box<dyn ByteStream> {
        self.io
    }
}

impl fmt::Debug for PeerStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerStream")
            .field("address", &self.address)
            .finish_non_exhaustive()
    }
}

// === impl Credential ===

impl Credential {
    /// Returns the expiry time if the credential is a certificate.
    pub(crate) fn not_after(&self) -> Option<Timestamp> {
        match self {
            Credential::Certificate(certificate) => not_after(certificate),
            Credential::Node(_) => None,
        }
    }

    /// Returns whether the credential identifies `node`. A certificate must name `node-{id}.roost.internal`.
    pub fn proves(&self, node: NodeId) -> bool {
        match self {
            Credential::Certificate(certificate) => tls::is_valid_for(certificate, node),
            Credential::Node(proved) => *proved == node,
        }
    }
}
