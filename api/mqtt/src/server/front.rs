//! What lies between a listener and MQTT: admission, TLS, or the preface of a tunnel.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use ntex::io::types::PeerAddr;
use ntex::io::{Io, IoBoxed, Layer};
use ntex::service::Pipeline;
use ntex::time::{Millis, timeout};
use ntex::util::Either;
use ntex_tls::rustls::{PeerCertChain, TlsAcceptor, TlsServerFilter};
use ntex_tls::{Servername, TlsCipher};
use roost_edge::tunnel::Preface;
use roost_edge::{Arrival, ArrivalError, TlsSuite};
use roost_model::CertificateChain;
use rustls::PeerIncompatible;

use super::connect::{Serving, open};
use crate::connection::Worker;
use crate::preface::{PrefaceCodec, arrival};
use crate::transport::{Certificates, Client, Transport};

const RECORD_HEADER_BYTES: usize = 5;

type Tls = Pipeline<Io, Io<Layer<TlsServerFilter>>, std::io::Error>;

/// Prepares the accepted sockets of one listener.
pub(super) struct Front {
    pub(super) worker: Rc<Worker>,
    tls: Tls,
    config: Arc<rustls::ServerConfig>,
}

impl Front {
    pub(super) fn new(config: Arc<rustls::ServerConfig>, worker: Rc<Worker>) -> Self {
        let tls = Pipeline::new((), TlsAcceptor::new(Arc::clone(&config)));
        Self {
            worker,
            tls,
            config,
        }
    }

    /// Waits until a TLS listener may start another handshake.
    pub(super) async fn ready(&self) {
        if self.worker.transport == Transport::Tls {
            // This cannot fail.
            let _ = self.tls.ready().await;
        }
    }

    /// Takes a connection up to its CONNACK. Returns `None` if it is gone or refused.
    pub(super) async fn open(self: Rc<Self>, io: Io) -> Option<Serving> {
        let (client, io) = match self.worker.transport {
            Transport::Tls => self.accept_tls(io).await?,
            Transport::Tunnel => (self.read_preface(&io).await?, io.into()),
            Transport::Plaintext => {
                let peer = self.admit(&io).await?.client.to_string();
                (Client::new(peer, None), io.into())
            }
        };
        open(Rc::clone(&self.worker), client, io).await
    }

    async fn accept_tls(&self, io: Io) -> Option<(Client, IoBoxed)> {
        let arrival = self.admit(&io).await?;
        self.worker.edge.record_outdated_tls(&arrival);
        if let Some(alert) = arrival.alert() {
            // Send the alert here: ntex drops alerts about bytes that were read before its TLS filter was added.
            let reason = rustls::Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon);
            let error = std::io::Error::new(ErrorKind::InvalidData, reason);
            self.refuse_tls(&arrival, &error);
            let _ = io.encode_slice(&alert);
            let _ = io.shutdown().await;
            return None;
        }
        let accepting = match arrival.max_fragment_length() {
            Some(bytes) => self.with_record_limit(bytes).call_static(io),
            None => self.tls.call_static(io),
        };
        let accepted = accepting.await;
        let io = accepted
            .map_err(|error| self.refuse_tls(&arrival, &error))
            .ok()?;
        let mut client = Client::new(arrival.client.to_string(), certificates(&io));
        client.server_name = io.query::<Servername>().as_ref().map(|name| name.0.clone());
        client.tls_suite = io
            .query::<TlsCipher>()
            .as_ref()
            .map(|suite| TlsSuite(suite.id));
        Some((client, io.into()))
    }

    /// Returns an acceptor that limits records to `bytes` of plaintext. Rustls ignores the client's
    /// `max_fragment_length`, and small devices cannot buffer larger records.
    fn with_record_limit(&self, bytes: usize) -> Tls {
        let mut config = rustls::ServerConfig::clone(&self.config);
        config.max_fragment_size = Some(bytes + RECORD_HEADER_BYTES);
        Pipeline::new((), TlsAcceptor::from(config))
    }

    /// Reads what the HTTPS listener knows about a WebSocket that it hands over.
    async fn read_preface(&self, io: &Io) -> Option<Client> {
        let limit = Millis::from(self.worker.handshake_timeout);
        match timeout(limit, io.recv(&PrefaceCodec)).await {
            Ok(Ok(Some((Preface { peer, chain }, tls_suite)))) => {
                return Some(Client {
                    tls_suite,
                    ..Client::new(peer, chain.map(Ok))
                });
            }
            Ok(Err(Either::Left(error))) => {
                self.worker.metrics.refused("Preface");
                tracing::warn!("tunnelled connection refused: {error}");
            }
            // The peer disconnected or timed out before the preface.
            Ok(Ok(None) | Err(Either::Right(_))) | Err(()) => {}
        }
        None
    }

    /// Waits for admission and for the connection's first bytes. Returns `None` if it is closed or refused.
    async fn admit(&self, io: &Io) -> Option<Arrival> {
        // Only a closed socket has no peer address.
        let PeerAddr(peer) = io.query::<PeerAddr>().get()?;
        let worker = &self.worker;
        tokio::select! {
            () = worker.edge.wait_for_admission() => {}
            // A closed connection must not use up an admission slot.
            _ = io.on_disconnect() => {
                tracing::debug!(%peer, "connection closed before its TLS handshake");
                return None;
            }
        }
        let limit = Millis::from(worker.handshake_timeout);
        match timeout(limit, arrival(io, worker.edge.proxies(), peer)).await {
            Ok(Ok(arrival)) => return Some(arrival),
            Ok(Err(error)) => self.refuse_arrival(peer, &error),
            Err(()) if worker.transport == Transport::Plaintext => {
                worker.refuse_silence(&peer.to_string());
            }
            Err(()) => {
                worker.metrics.refused("TlsHandshake");
                tracing::warn!(%peer, "TLS handshake failed: the client sent nothing in time");
            }
        }
        None
    }

    fn refuse_arrival(&self, peer: SocketAddr, error: &ArrivalError) {
        match error {
            // Port scanners and health checks cause this.
            ArrivalError::Gone(_) => {
                tracing::debug!(%peer, "connection closed before its TLS handshake");
            }
            ArrivalError::Header(_) => {
                self.worker.metrics.refused("Proxy");
                tracing::warn!(%peer, "connection refused: {error}");
            }
        }
    }

    fn refuse_tls(&self, arrival: &Arrival, error: &std::io::Error) {
        let peer = arrival.client;
        match error.kind() {
            // Port scanners and health checks cause this.
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::NotConnected => {
                tracing::debug!(%peer, "connection closed during the TLS handshake");
            }
            _ => {
                self.worker.metrics.refused("TlsHandshake");
                tracing::warn!(%peer, "TLS handshake failed: {}", arrival.failure(error));
            }
        }
    }
}

/// Returns the client certificates, if any. A resumed TLS session has those of the original handshake.
fn certificates(io: &Io<Layer<TlsServerFilter>>) -> Option<Certificates> {
    let presented = io.query::<PeerCertChain<'_>>();
    let presented = presented
        .as_ref()
        .filter(|presented| !presented.0.is_empty())?;
    Some(CertificateChain::new(&presented.0))
}
