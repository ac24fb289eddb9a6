//! Takes an accepted socket through admission, the PROXY header and the TLS handshake.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use roost_model::feed::{Category, Operation, Severity};
use tokio::net::TcpStream;

use super::Edge;
use crate::proxy::{Arrival, ArrivalError};
use crate::tls::TlsSuite;

/// Why a connection ended before its TLS handshake was complete.
#[derive(Debug)]
pub enum HandshakeError {
    /// The peer closed it, as port scanners and health checks do.
    Closed,
    Refused {
        peer: SocketAddr,
        /// The label for the server's metric of refusals.
        reason: &'static str,
        cause: String,
    },
}

impl Edge {
    /// Sets the cipher suite of the client that this handle serves. Handles selected from it inherit the suite.
    #[must_use]
    pub fn over_tls(mut self, suite: Option<TlsSuite>) -> Edge {
        self.tls_suite = suite;
        self
    }

    /// Adds an operation to the feed, with the client's TLS version and cipher suite.
    pub fn record_connection(&self, operation: Operation) {
        self.client().record(match self.tls_suite {
            Some(suite) => suite.add_to(operation),
            None => operation,
        });
    }

    /// Records a client whose TLS library is too old for a handshake. It has named no hub, so the first hub's feed shows it.
    pub fn record_outdated_tls(&self, arrival: &Arrival) {
        if let Some(cause) = arrival.outdated_tls() {
            let operation = Operation::new(Category::Connections, "tlsHandshake")
                .via("tls", &arrival.client.to_string());
            self.client()
                .record(operation.because(Severity::Error, cause));
        }
    }

    /// Waits for admission, and then reads the PROXY header and runs `handshake` within `timeout`. Returns the client's
    /// address and the stream.
    ///
    /// # Errors
    /// [`HandshakeError`]
    pub async fn accept_tls<S, F: Future<Output = io::Result<S>>>(
        &self,
        mut socket: TcpStream,
        peer: SocketAddr,
        timeout: Duration,
        handshake: impl FnOnce(Arrival, TcpStream) -> F,
    ) -> Result<(SocketAddr, S), HandshakeError> {
        // Most responses are small.
        let _ = socket.set_nodelay(true);
        self.wait_for_admission().await;
        let accepted = tokio::time::timeout(timeout, async {
            let arrival = self.proxies().receive(&mut socket, peer).await?;
            self.record_outdated_tls(&arrival);
            Ok::<_, ArrivalError>((arrival, handshake(arrival, socket).await))
        });
        let (peer, reason, cause) = match accepted.await {
            Ok(Ok((arrival, Ok(stream)))) => return Ok((arrival.client, stream)),
            Ok(Ok((arrival, Err(error)))) if !is_closed(&error) => {
                let cause = format!("TLS handshake failed: {}", arrival.failure(&error));
                (arrival.client, "TlsHandshake", cause)
            }
            Ok(Ok(_) | Err(ArrivalError::Gone(_))) => {
                tracing::debug!(%peer, "connection closed before the end of its TLS handshake");
                return Err(HandshakeError::Closed);
            }
            Ok(Err(error)) => (peer, "Proxy", format!("connection refused: {error}")),
            Err(_) => (
                peer,
                "TlsHandshake",
                "TLS handshake took too long".to_owned(),
            ),
        };
        Err(HandshakeError::Refused {
            peer,
            reason,
            cause,
        })
    }
}

fn is_closed(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset
    )
}
