//! Opens SMTP sessions through the node's dialer, with the same TLS as other endpoints have.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use lettre::Message;
use lettre::transport::smtp::Error;
use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, AsyncTokioStream};
use lettre::transport::smtp::commands::Starttls;
use lettre::transport::smtp::extension::ClientId;
use roost_actors::sink::{Cause, SinkError};
use roost_model::HubName;
use roost_model::routing::{Endpoint, FailureKind, Secret};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::dial::{Dialer, Server};
use crate::failure::{describe, transient};
use crate::invalid::{InvalidSetting, first_url, invalid};
use crate::metered::{Meter, Metered};
use crate::tls::{self, Stream, Tls};
use crate::transport::Transport;

const QUIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The server that takes an endpoint's mails.
pub(super) struct Relay {
    server: Server,
    security: Security,
    login: Option<Credentials>,
}

enum Security {
    None,
    StartTls(Tls),
    Tls(Tls),
}

pub(super) struct Connection(Box<AsyncSmtpConnection>);

/// Why one mail was not accepted. Its connection has ended.
pub(super) struct Refusal {
    pub(super) error: SinkError,
    pub(super) is_permanent: bool,
}

impl Relay {
    pub(super) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        let url = first_url(endpoint)?;
        let (security, port) = match (url.scheme(), url.path().len() > 1, url.query()) {
            ("smtps", false, None) => (Security::Tls(Tls::parse(endpoint)?), 465),
            ("smtp", false, None) => (Security::StartTls(Tls::parse(endpoint)?), 587),
            ("smtp", false, Some("tls=none")) => (Security::None, 25),
            _ => {
                return Err(invalid(
                    "url",
                    "expected smtps://HOST, smtp://HOST or smtp://HOST?tls=none",
                ));
            }
        };
        let needs_tls = endpoint.username.is_some()
            || endpoint.ca_certificate.is_some()
            || endpoint.client_certificate.is_some();
        if needs_tls && matches!(security, Security::None) {
            return Err(invalid(
                "url",
                "a login and certificates cannot be used with tls=none",
            ));
        }
        let password = endpoint.password.as_ref().map_or("", Secret::expose);
        Ok(Self {
            server: Server::of(&url, port),
            security,
            login: endpoint
                .username
                .clone()
                .map(|name| Credentials::new(name, password.to_owned())),
        })
    }

    pub(super) fn transport(&self) -> Transport {
        match &self.security {
            Security::Tls(tls) => Transport::single(&self.server, Some(tls)),
            _ => Transport::single(&self.server, None),
        }
    }

    /// Connects, and logs in.
    pub(super) async fn open(
        &self,
        hub: &HubName,
        dialer: &Dialer,
    ) -> Result<Connection, SinkError> {
        let mut session = match &self.security {
            Security::None => greet(tls::open(dialer, &self.server, None).await?, hub).await?,
            Security::Tls(tls) => {
                greet(tls::open(dialer, &self.server, Some(tls)).await?, hub).await?
            }
            Security::StartTls(tls) => {
                self.start_tls(dialer.connect(&self.server).await?, tls, hub)
                    .await?
            }
        };
        if let Some(login) = &self.login {
            let accepted = session
                .auth(&[Mechanism::Plain, Mechanism::Login], login)
                .await;
            accepted.map_err(|error| failure("the login", &error, FailureKind::Unauthorized))?;
        }
        Ok(Connection(session))
    }

    /// lettre's own upgrade cannot use [`Tls`]. So one session on a copy of the socket asks for TLS, and a second one
    /// follows the handshake. Whatever the first has buffered is dropped with it (RFC 3207, 6).
    async fn start_tls(
        &self,
        stream: TcpStream,
        tls: &Tls,
        hub: &HubName,
    ) -> Result<Box<AsyncSmtpConnection>, SinkError> {
        let socket = stream.into_std().map_err(transient)?;
        let copy = socket
            .try_clone()
            .and_then(TcpStream::from_std)
            .map_err(transient)?;
        let mut plain = greet(copy, hub).await?;
        if !plain.can_starttls() {
            let reason = format!(
                "{} does not offer STARTTLS: use smtps://, or ?tls=none in a trusted network",
                self.server
            );
            return Err(
                SinkError::new(FailureKind::Transient, reason).with_cause(Cause::TlsHandshake)
            );
        }
        plain
            .command(Starttls)
            .await
            .map_err(|error| failure("STARTTLS", &error, FailureKind::Transient))?;
        drop(plain);
        let secure = tls
            .handshake(
                &self.server,
                TcpStream::from_std(socket).map_err(transient)?,
            )
            .await?;
        // A server does not greet again.
        let (reader, writer) = tokio::io::split(secure);
        greet(
            tokio::io::join(b"220 ready\r\n".as_slice().chain(reader), writer),
            hub,
        )
        .await
    }
}

impl Connection {
    pub(super) async fn send(&mut self, mail: &Message) -> Result<(), Refusal> {
        let sent = self.0.send(mail.envelope(), &mail.formatted()).await;
        sent.map(drop).map_err(|error| {
            let recipient = mail.envelope().to().first().map_or("", AsRef::as_ref);
            Refusal {
                // lettre itself refuses an address that the server's extensions cannot carry.
                is_permanent: error.is_permanent() || error.is_client(),
                error: failure(
                    &format!("the mail to {recipient}"),
                    &error,
                    FailureKind::Unauthorized,
                ),
            }
        })
    }

    pub(super) async fn close(mut self) {
        let _ = timeout(QUIT_TIMEOUT, self.0.abort()).await;
    }
}

impl<S: Stream> AsyncTokioStream for Metered<S> {
    fn peer_addr(&self) -> io::Result<SocketAddr> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Reads the server's greeting, and asks for its extensions.
async fn greet(
    stream: impl Stream + 'static,
    hub: &HubName,
) -> Result<Box<AsyncSmtpConnection>, SinkError> {
    let (stream, name) = (
        Box::new(Meter::default().attach(stream)),
        ClientId::Domain(hub.to_string()),
    );
    let session = Box::pin(AsyncSmtpConnection::connect_with_transport(stream, &name)).await;
    session
        .map(Box::new)
        .map_err(|error| failure("the greeting", &error, FailureKind::Transient))
}

/// `kind` applies unless a retry may help.
fn failure(step: &str, error: &Error, kind: FailureKind) -> SinkError {
    let kind = if error.is_permanent() || error.is_client() {
        kind
    } else {
        FailureKind::Transient
    };
    SinkError::new(kind, format!("{step} failed: {}", describe(error)))
}
