//! An authenticated connection to a broker, which carries one request at a time.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::{SystemRandom, generate};
use roost_actors::sink::Destination;
use roost_model::routing::FailureKind;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};

use super::error::{Cause, Code, Error};
use super::protocol::{
    ApiVersions, InitProducerId, Produce, Request, SaslAuthenticate, SaslHandshake, SaslResponse,
};
use super::sasl::Login;
use super::settings::Settings;
use crate::dial::{Dialer, Server};
use crate::failure::describe;
use crate::tls::Stream;

/// The timeout for connecting, and for requests without records. Event Hubs recommends more than 20 s.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(25);
/// The maximum size of a response. The metadata of one topic needs about 50 bytes for each partition.
const MAX_RESPONSE_BYTES: u32 = 4 << 20;
/// The first bytes of a TLS record with an alert.
const TLS_ALERT: [u8; 2] = [21, 3];
/// A connection is not reused after this time. Azure silently drops one that is idle for 240 s.
const MAX_IDLE_TIME: Duration = Duration::from_secs(180);

/// What is needed to connect to any broker of an endpoint.
pub(super) struct Client {
    pub(super) settings: Settings,
    dialer: Dialer,
    /// The `client.id`, to which quotas can apply.
    id: String,
}

pub(super) struct Connection {
    pub(super) server: Server,
    client: Arc<Client>,
    stream: Box<dyn Stream>,
    versions: BTreeMap<i16, RangeInclusive<i16>>,
    /// The number of requests so far, which is also the last one's correlation id.
    requests: i32,
    used_at: Instant,
    /// When the SASL session was opened, and for how long it may be used.
    session: Option<(Instant, Duration)>,
}

// === impl Client ===

impl Client {
    pub(super) fn new(settings: Settings, destination: &Destination, dialer: &Dialer) -> Arc<Self> {
        Arc::new(Self {
            settings,
            dialer: dialer.clone(),
            id: format!(
                "roost-{}-{}",
                destination.hub.short(),
                destination.partition
            ),
        })
    }

    /// Connects and logs in, without a timeout.
    pub(super) async fn open(self: &Arc<Self>, server: &Server) -> Result<Connection, Error> {
        let stream = self.dialer.connect(server).await;
        let stream =
            stream.map_err(|failure| Error::of_transport(Cause::Network(failure.kind), failure))?;
        let stream: Box<dyn Stream> = match &self.settings.tls {
            Some(tls) => Box::pin(tls.handshake(server, stream))
                .await
                .map_err(|failure| Error::of_transport(Cause::Tls, failure))?,
            None => Box::new(stream),
        };
        let mut connection = Connection {
            server: server.clone(),
            client: Arc::clone(self),
            stream,
            versions: BTreeMap::from([(ApiVersions::KEY, ApiVersions::VERSIONS)]),
            requests: 0,
            used_at: Instant::now(),
            session: None,
        };
        connection.versions = connection.call(&ApiVersions).await?;
        if let Some(login) = &self.settings.login {
            connection.log_in(login).await?;
        }
        Ok(connection)
    }

    /// Connects to a broker at its advertised address. An error says so unless the URL has the same address.
    pub(super) async fn open_advertised(
        self: &Arc<Self>,
        broker: i32,
        server: &Server,
        limit: Duration,
    ) -> Result<Connection, Error> {
        let error = match within(limit, server, Box::pin(self.open(server))).await {
            Ok(connection) => return Ok(connection),
            Err(error) => error,
        };
        let kind = match error.cause {
            _ if self.settings.servers.contains(server) => return Err(error),
            Cause::Network(kind) => kind,
            Cause::Tls | Cause::Protocol => FailureKind::Transient,
            _ => return Err(error),
        };
        let reason = format!(
            "broker {broker} advertises {server}, which cannot be used: {error}; \
             check that the broker is running, and its advertised.listeners"
        );
        Err(Error {
            cause: Cause::Advertised(kind),
            reason,
            ..error
        })
    }
}

/// Limits the time of an exchange with `server`.
pub(super) async fn within<T>(
    limit: Duration,
    server: &Server,
    exchange: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let result = timeout(limit, exchange).await;
    result.unwrap_or_else(|_| Err(Error::timeout(server, limit)))
}

// === impl Connection ===

impl Connection {
    /// Returns `false` once the connection was idle too long, or its SASL session is about to end.
    pub(super) fn is_reusable(&self) -> bool {
        self.used_at.elapsed() < MAX_IDLE_TIME
            && (self.session).is_none_or(|(began_at, lifetime)| began_at.elapsed() < lifetime)
    }

    /// Sends a request and reads its response. After an error or a cancellation, the connection must be dropped.
    pub(super) async fn call<R: Request>(&mut self, request: &R) -> Result<R::Response, Error> {
        let version = self.version_of::<R>()?;
        self.requests = self.requests.wrapping_add(1);
        let Some(frame) = request.encode(version, self.requests, &self.client.id) else {
            let reason = format!("cannot encode a {} request", R::NAME);
            return Err(Error::new(Cause::Protocol, reason));
        };
        let response = self.exchange(frame).await;
        let response = response.map_err(|error| self.explain(&error, R::KEY == Produce::KEY))?;
        self.used_at = Instant::now();
        R::decode(version, self.requests, response).ok_or_else(|| {
            let reason = format!("{} sent a malformed {} response", self.server, R::NAME);
            Error::new(Cause::Protocol, reason)
        })
    }

    fn version_of<R: Request>(&self) -> Result<i16, Error> {
        let offered = self.versions.get(&R::KEY);
        let (oldest, newest) = R::VERSIONS.into_inner();
        let mut known = (oldest..=newest).rev();
        let common = known.find(|version| offered.is_some_and(|all| all.contains(version)));
        common.ok_or_else(|| {
            let (server, name) = (&self.server, R::NAME);
            if R::KEY == InitProducerId::KEY && self.versions.contains_key(&Produce::KEY) {
                let reason = format!(
                    "{server} does not support {name} requests: the broker must allow idempotent producers \
                     (in Redpanda, set enable_idempotence)"
                );
                return Error::new(Cause::NoIdempotence, reason);
            }
            let reason = format!(
                "{server} does not support {name} requests of version {oldest} to {newest}: check that the port is a broker's listener"
            );
            Error::new(Cause::Protocol, reason)
        })
    }

    async fn exchange(&mut self, frame: Vec<u8>) -> io::Result<Vec<u8>> {
        self.stream.write_all(&frame).await?;
        self.stream.flush().await?;
        drop(frame);
        let length = self.stream.read_u32().await?;
        if length.to_be_bytes().starts_with(&TLS_ALERT) {
            return Err(io::Error::other("the response is a TLS alert"));
        }
        if length > MAX_RESPONSE_BYTES {
            let reason = format!("the response exceeds {MAX_RESPONSE_BYTES} bytes");
            return Err(io::Error::other(reason));
        }
        let mut response = vec![0; length as usize];
        self.stream.read_exact(&mut response).await?;
        Ok(response)
    }

    /// Describes a broken connection. A listener that requires TLS or SASL just closes it, or sends a TLS alert that
    /// reads as a length, so the hint depends on which request failed.
    fn explain(&self, error: &io::Error, has_records: bool) -> Error {
        let (server, settings) = (&self.server, &self.client.settings);
        let reason = match error.kind() {
            io::ErrorKind::UnexpectedEof => format!("{server} closed the connection"),
            _ => format!("the connection to {server} failed: {}", describe(error)),
        };
        let tls_error = error
            .get_ref()
            .and_then(|inner| inner.downcast_ref::<rustls::Error>());
        let (cause, hint) = match self.requests {
            1 if settings.tls.is_none() => (
                Cause::Protocol,
                "; if the broker requires TLS, use kafkas://",
            ),
            // In TLS 1.3, the server checks the client's certificate after the client's handshake has ended.
            1 if matches!(tls_error, Some(rustls::Error::AlertReceived(_))) => {
                (Cause::ClientCertificate, "")
            }
            1 if !settings.has_client_certificate => (
                Cause::ClientCertificate,
                "; if the broker requires a client certificate, give --client-certificate",
            ),
            2 if settings.login.is_none() => (
                Cause::MissingLogin,
                "; if the broker requires SASL, give a username and a password",
            ),
            _ if has_records => (
                Cause::Network(FailureKind::Transient),
                "; if this repeats, set --max-message-size below the broker's socket.request.max.bytes",
            ),
            _ => (Cause::Network(FailureKind::Transient), ""),
        };
        Error::new(cause, reason + hint)
    }

    async fn log_in(&mut self, login: &Login) -> Result<(), Error> {
        let began_at = Instant::now();
        self.select_mechanism(login.mechanism).await?;
        let random = generate::<[u8; 24]>(&SystemRandom::new()).map_err(|_| {
            let cause = Cause::Network(FailureKind::InternalError);
            Error::new(cause, "cannot generate random bytes")
        })?;
        let (first, scram) = login.start(URL_SAFE_NO_PAD.encode(random.expose()));
        let mut response = self.authenticate(login, first).await?;
        if let Some(scram) = scram {
            let challenge = std::mem::take(&mut response.challenge);
            let proof = spawn_blocking(move || scram.prove(&challenge)).await;
            let Ok(Some(proof)) = proof else {
                let reason = format!("{} sent an invalid SCRAM challenge", self.server);
                return Err(Error::new(Cause::Mechanism, reason));
            };
            response = self.authenticate(login, proof.message.clone()).await?;
            if !proof.is_confirmed_by(&response.challenge) {
                let reason = format!("{} did not prove that it knows the password", self.server);
                return Err(Error::new(Cause::Credentials, reason));
            }
        }
        // A new connection replaces this one before the broker would close it.
        self.session = (response.lifetime).map(|lifetime| (began_at, lifetime / 5 * 4));
        Ok(())
    }

    async fn select_mechanism(&mut self, mechanism: &'static str) -> Result<(), Error> {
        let (code, offered) = self.call(&SaslHandshake(mechanism)).await?;
        let server = &self.server;
        match code {
            Code::NONE => Ok(()),
            Code::ILLEGAL_SASL_STATE => Err(Error::new(
                Cause::UnexpectedLogin,
                format!(
                    "{server} does not use SASL: remove the username, or give the port of a SASL listener"
                ),
            )),
            _ => Err(Error::new(
                Cause::Mechanism,
                format!(
                    "{server} does not offer the mechanism {mechanism}, but {} ({code})",
                    offered.join(", ")
                ),
            )),
        }
    }

    async fn authenticate(
        &mut self,
        login: &Login,
        message: String,
    ) -> Result<SaslResponse, Error> {
        let response = self.call(&SaslAuthenticate(message)).await?;
        if response.code == Code::NONE {
            return Ok(response);
        }
        let reason = format!(
            "{} rejected the user name or password for {}: {}",
            self.server, login.mechanism, response.error
        );
        Err(Error::new(Cause::Credentials, reason))
    }
}
