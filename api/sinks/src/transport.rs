//! The servers that an endpoint dials, and a check that they can be reached.

use std::time::Duration;

use futures::future::join_all;
use roost_actors::sink::{Cause, SinkError};
use roost_model::routing::FailureKind;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;
use url::Url;

use crate::dial::{Dialer, Server};
use crate::tls::{self, Tls};

/// Only this many servers of a list are checked.
const MAX_SERVERS: usize = 16;
/// The timeout for a TCP connection, and again for its TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for an alert. In TLS 1.3, a server refuses a client's certificate only after the handshake.
const ALERT_WAIT: Duration = Duration::from_millis(500);

/// An endpoint's servers.
#[derive(Default)]
pub(crate) struct Transport {
    pub(crate) servers: Vec<Server>,
    /// `None` without TLS, and if the protocol negotiates TLS itself.
    pub(crate) tls: Option<Tls>,
}

/// How far a connection to one server came.
pub(crate) enum Reached {
    Nothing(SinkError),
    /// TCP is connected. The value is the result of the TLS handshake, if there was one.
    Server(Option<Result<(), SinkError>>),
}

impl Transport {
    pub(crate) fn single(server: &Server, tls: Option<&Tls>) -> Self {
        Self {
            servers: vec![server.clone()],
            tls: tls.cloned(),
        }
    }

    pub(crate) fn http(url: &Url, tls: &Tls) -> Self {
        match url.scheme() {
            "https" => Self::single(&Server::of(url, 443), Some(tls)),
            _ => Self::single(&Server::of(url, 80), None),
        }
    }

    /// Opens and closes a connection to each server.
    pub(crate) async fn reach_all(&self, dialer: &Dialer) -> Vec<(&Server, Reached)> {
        let servers = self.servers.iter().take(MAX_SERVERS);
        let attempts = Vec::from_iter(servers.map(|server| self.reach(server, dialer)));
        self.servers.iter().zip(join_all(attempts).await).collect()
    }

    async fn reach(&self, server: &Server, dialer: &Dialer) -> Reached {
        let timed_out = |context: &str| {
            let reason = format!("{context} {server}: no answer within {CONNECT_TIMEOUT:?}");
            SinkError::new(FailureKind::Timeout, reason)
        };
        let stream = match timeout(CONNECT_TIMEOUT, dialer.connect(server)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(failure)) => return Reached::Nothing(failure),
            Err(_) => {
                let failure = timed_out("cannot connect to").with_cause(Cause::Unreachable);
                return Reached::Nothing(failure);
            }
        };
        let Some(tls) = &self.tls else {
            return Reached::Server(None);
        };
        let handshake = Box::pin(async {
            let mut stream = tls.handshake(server, stream).await?;
            let read = timeout(ALERT_WAIT, stream.read_u8()).await;
            // rustls reports alerts as invalid data. A server that merely closes an idle connection has refused nothing.
            if let Ok(Err(error)) = read
                && error.kind() == std::io::ErrorKind::InvalidData
            {
                return Err(tls::failure(server, &error));
            }
            let _ = stream.shutdown().await;
            Ok(())
        });
        let secured = timeout(CONNECT_TIMEOUT, handshake).await;
        Reached::Server(Some(secured.unwrap_or_else(|_| Err(timed_out("TLS with")))))
    }
}

impl Reached {
    pub(crate) fn is_usable(&self) -> bool {
        matches!(self, Self::Server(None | Some(Ok(()))))
    }
}
