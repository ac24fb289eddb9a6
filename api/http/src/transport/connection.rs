//! Serves one connection. Counts and logs those that end before a request is read, since no route sees them.

use std::cell::Cell;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::Poll;
use std::time::{Duration, Instant};

use actix_http::error::DispatchError;
use actix_tls::accept::TlsError;
use actix_web::rt::net::TcpStream;
use futures::future::LocalBoxFuture;
use roost_edge::{Arrival, ArrivalError, ProxyConfig, ServerTls};

use crate::metrics;

/// The framework's error for a failed connection.
pub(crate) type ConnectionError = TlsError<io::Error, DispatchError>;

/// The framework's clock may lag by this much, so its timeouts may fire early.
const CLOCK_RESOLUTION: Duration = Duration::from_millis(500);

tokio::task_local! {
    /// The connection that is being served.
    static CONNECTION: Rc<Connection>;
}

/// A new connection.
pub(crate) struct Accepted {
    pub(crate) socket: TcpStream,
    /// Whether it uses one of the file descriptors reserved for operators and back ends when the node has no others
    /// left.
    pub(crate) is_spare: bool,
}

/// The state of a connection outside its requests.
#[derive(Default)]
struct Connection {
    is_spare: bool,
    requested: Cell<bool>,
    has_served_device: Cell<bool>,
    /// Whether a request with a chunked body is being served.
    is_chunked: Cell<bool>,
    arrival: Cell<Option<Arrival>>,
    /// Serves the connection after a handler has taken it from the framework.
    successor: Cell<Option<LocalBoxFuture<'static, ()>>>,
    /// Closes the connection if it resolves before the next request.
    close_signal: Cell<Option<LocalBoxFuture<'static, ()>>>,
}

impl Connection {
    /// Resolves when the current close signal does. It must be polled after the requests, which set the signal.
    async fn closing(&self) {
        poll_fn(|context| {
            let Some(mut signal) = self.close_signal.take() else {
                return Poll::Pending;
            };
            let polled = signal.as_mut().poll(context);
            self.close_signal.set(Some(signal));
            polled
        })
        .await;
    }
}

/// Records that this connection has delivered a request, whose outcome is logged elsewhere.
pub(crate) fn requested() {
    // Tests call services without a connection.
    let _ = CONNECTION.try_with(|connection| {
        connection.requested.set(true);
        connection.close_signal.set(None);
    });
}

/// Notes that a device's request has succeeded, and returns whether it is the first on this connection.
pub(crate) fn note_device_request() -> bool {
    CONNECTION.try_with(|connection| connection.has_served_device.replace(true)) == Ok(false)
}

/// Records whether a request with a chunked body is being served. The framework drops it silently at an invalid chunk.
pub(crate) fn set_chunked(is_chunked: bool) {
    let _ = CONNECTION.try_with(|connection| connection.is_chunked.set(is_chunked));
}

/// Closes this connection when `signal` resolves, unless another request arrives first.
pub(crate) fn close_on(signal: LocalBoxFuture<'static, ()>) {
    let _ = CONNECTION.try_with(|connection| connection.close_signal.set(Some(signal)));
}

/// Runs `successor` once the framework is done with this connection. Until `successor` finishes, the connection still
/// counts against the connection and file limits, and a stopping listener waits for it.
pub(crate) fn continue_with(successor: LocalBoxFuture<'static, ()>) {
    let _ = CONNECTION.try_with(|connection| connection.successor.set(Some(successor)));
}

/// Returns whether this connection uses a [reserved file descriptor](Accepted::is_spare). If so, it serves only one
/// request, and none from a device.
pub(crate) fn is_spare() -> bool {
    CONNECTION.try_with(|connection| connection.is_spare) == Ok(true)
}

/// Returns the client's address, also behind a load balancer.
pub(crate) fn client() -> Option<SocketAddr> {
    Some(arrival()?.client)
}

/// Returns what the connection's first bytes have shown.
pub(crate) fn arrival() -> Option<Arrival> {
    CONNECTION
        .try_with(|connection| connection.arrival.get())
        .ok()?
}

/// Waits for a connection's first bytes, and consumes any PROXY header but no TLS data.
pub(crate) async fn read_proxy_header(
    mut socket: TcpStream,
    proxies: &ProxyConfig,
    limit: Duration,
) -> Result<TcpStream, ConnectionError> {
    let peer = socket.peer_addr().map_err(TlsError::Tls)?;
    let arrival = tokio::time::timeout(limit, proxies.receive(&mut socket, peer)).await;
    let arrival = match arrival.map_err(|_| TlsError::Timeout)? {
        Ok(arrival) => arrival,
        Err(ArrivalError::Gone(error)) => return Err(TlsError::Tls(error)),
        Err(error) => return Err(TlsError::Tls(io::Error::other(error))),
    };
    let _ = CONNECTION.try_with(|connection| connection.arrival.set(Some(arrival)));
    Ok(socket)
}

/// Responds to a plain HTTP request for a server certificate's revocation list, and then ends the connection with an
/// error that is not logged. Leaves any other connection untouched.
pub(crate) async fn serve_revocation_list(
    socket: &mut TcpStream,
    tls: &ServerTls,
    limit: Duration,
) -> Result<(), ConnectionError> {
    let Some(arrival) = arrival() else {
        return Ok(());
    };
    let served = tokio::time::timeout(limit, tls.serve_revocation_list(&arrival, socket)).await;
    match served.map_err(|_| TlsError::Timeout)? {
        Ok(false) => Ok(()),
        Ok(true) => Err(TlsError::Tls(ErrorKind::UnexpectedEof.into())),
        Err(error) => Err(TlsError::Tls(error)),
    }
}

/// Serves a connection until it closes, and logs it as refused if no valid request arrived.
pub(crate) async fn watch(
    peer: io::Result<SocketAddr>,
    is_spare: bool,
    request_timeout: Duration,
    serving: impl Future<Output = Result<(), ConnectionError>>,
) -> Result<(), ConnectionError> {
    let connection = Connection {
        is_spare,
        ..Connection::default()
    };
    let started = Instant::now();
    let connection = Rc::new(connection);
    let outcome = tokio::select! {
        biased;
        outcome = CONNECTION.scope(Rc::clone(&connection), serving) => outcome,
        () = connection.closing() => Ok(()),
    };
    if let Some(successor) = connection.successor.take() {
        successor.await;
        return Ok(());
    }
    let is_late =
        !connection.requested.get() && started.elapsed() + CLOCK_RESOLUTION >= request_timeout;
    let arrival = connection.arrival.get();
    let refused = refusal(&outcome, is_late, arrival).or_else(|| {
        let reason = "a request's chunked body is invalid or incomplete";
        connection
            .is_chunked
            .get()
            .then(|| ("Protocol", reason.to_owned()))
    });
    if let Some((kind, reason)) = refused {
        let peer = arrival.map_or(peer, |arrival| Ok(arrival.client));
        let peer = peer.map_or_else(|_| "unknown".to_owned(), |peer| peer.to_string());
        metrics::refused(kind);
        tracing::warn!(peer, "connection refused: {reason}");
    }
    outcome
}

/// Returns the label and the cause of a refusal; `None` for a connection that ended normally.
fn refusal(
    outcome: &Result<(), ConnectionError>,
    is_late: bool,
    arrival: Option<Arrival>,
) -> Option<(&'static str, String)> {
    match outcome {
        // Port scanners and health checks disconnect like this, so it is not logged.
        Err(TlsError::Tls(error))
            if matches!(
                error.kind(),
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset
            ) =>
        {
            None
        }
        Err(TlsError::Tls(error)) => Some(match arrival {
            Some(arrival) => ("TlsHandshake", format!("TLS: {}", arrival.failure(error))),
            None => ("Proxy", error.to_string()),
        }),
        Err(TlsError::Timeout) => Some(("TlsHandshake", "TLS handshake timed out".to_owned())),
        // The framework has responded with 400, or with 431 if the request head was too long.
        Err(TlsError::Service(DispatchError::Parse(error))) => {
            Some(("Protocol", format!("no request could be parsed: {error}")))
        }
        Err(TlsError::Service(DispatchError::Io(error)))
            if error.kind() == ErrorKind::InvalidData =>
        {
            Some(("Protocol", format!("invalid TLS data: {error}")))
        }
        // The framework has responded with 408.
        _ if is_late => Some((
            "RequestTimeout",
            "no request arrived before the timeout".to_owned(),
        )),
        _ => None,
    }
}
