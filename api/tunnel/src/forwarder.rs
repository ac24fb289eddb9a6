//! The service's end of a tunnel: opens connections to a device's targets, in as few device streams as possible.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use yamux::{Mode, Stream};

use crate::error::TunnelError;
use crate::mux::{self, MAX_CONNECTIONS, Multiplexer, Status, VERSION};
use crate::records::{self, EndCondition};
use crate::websocket::{CloseState, WebSocket};
use crate::{local, plain};

/// How long to wait for the agent's greeting. It must exceed the agent's connect timeout.
const GREETING_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a device without the agent may take to answer after the client's half-close.
const HALF_CLOSE_LINGER: Duration = Duration::from_secs(2);

/// The open tunnels to one device.
#[derive(Debug, Default)]
pub struct Forwarder {
    /// The lock is held while a new stream is requested, so that simultaneous connections share that stream.
    tunnels: Mutex<Vec<Arc<Tunnel>>>,
}

/// A stream that a device has accepted.
#[derive(Debug)]
pub struct DeviceStream {
    pub socket: WebSocket,
    /// Whether the device has agreed to carry many connections in this stream.
    pub is_multiplexed: bool,
}

/// An open connection to a target.
#[derive(Debug)]
pub struct Connection(Transport);

#[derive(Debug)]
enum Transport {
    Multiplexed(Stream, Slot),
    Plain(Box<WebSocket>),
}

/// A multiplexed device stream. It is closed when dropped.
#[derive(Debug)]
struct Tunnel {
    open_requests: mpsc::Sender<oneshot::Sender<Stream>>,
    /// Connection slots. Closed when the tunnel accepts no more connections.
    slots: Arc<Semaphore>,
    close_state: CloseState,
}

/// One connection's share of a tunnel.
#[derive(Debug)]
struct Slot {
    tunnel: Arc<Tunnel>,
    _permit: OwnedSemaphorePermit,
}

impl Forwarder {
    /// Connects to a target of the device. Calls `request` for a new stream if no open tunnel has a free slot.
    ///
    /// # Errors
    /// Returns the error from `request`, or a [`TunnelError`] if the connection cannot be opened.
    pub async fn connect<E, F>(
        &self,
        target: &str,
        request: impl Fn() -> F,
    ) -> Result<Connection, E>
    where
        E: From<TunnelError>,
        F: Future<Output = Result<DeviceStream, E>>,
    {
        loop {
            let mut tunnels = self.tunnels.lock().await;
            tunnels.retain(|tunnel| !tunnel.slots.is_closed());
            let reused = tunnels.iter().find_map(Tunnel::reserve);
            let is_reused = reused.is_some();
            let slot = match reused {
                Some(slot) => slot,
                None => {
                    let stream = request().await?;
                    if !stream.is_multiplexed {
                        return Ok(Connection(Transport::Plain(Box::new(stream.socket))));
                    }
                    let tunnel = Tunnel::start(stream.socket);
                    tunnels.push(Arc::clone(&tunnel));
                    tunnel.reserve().ok_or_else(|| tunnel.failure())?
                }
            };
            drop(tunnels);
            match slot.tunnel.open_stream(target).await {
                Ok(stream) => return Ok(Connection(Transport::Multiplexed(stream, slot))),
                Err(refused @ TunnelError::Refused(_)) => return Err(refused.into()),
                // A reused tunnel may have died unnoticed. Retrying is safe, because no data has been sent yet.
                Err(_) if is_reused => slot.tunnel.slots.close(),
                Err(error) => {
                    slot.tunnel.slots.close();
                    return Err(error.into());
                }
            }
        }
    }
}

impl Connection {
    /// Forwards a local connection until both directions have ended. A failure resets it.
    ///
    /// # Errors
    /// [`TunnelError`].
    pub async fn carry(self, mut socket: TcpStream) -> Result<(), TunnelError> {
        let _ = socket.set_nodelay(true);
        local::reset_on_close(&socket);
        let (input, output) = socket.split();
        let result = self
            .forward_until(input, output, EndCondition::BothClosed)
            .await;
        result.map(|()| local::close(socket))
    }

    /// Forwards standard input and output until the target has closed its side, and the input has ended or is idle.
    ///
    /// # Errors
    /// [`TunnelError`].
    pub async fn carry_stdio(
        self,
        input: impl AsyncRead + Unpin,
        output: impl AsyncWrite + Unpin,
    ) -> Result<(), TunnelError> {
        self.forward_until(input, output, EndCondition::RemoteClosed)
            .await
    }

    async fn forward_until(
        self,
        input: impl AsyncRead + Unpin,
        output: impl AsyncWrite + Unpin,
        until: EndCondition,
    ) -> Result<(), TunnelError> {
        match self.0 {
            Transport::Plain(socket) => {
                Box::pin(plain::forward(*socket, input, output, HALF_CLOSE_LINGER)).await
            }
            Transport::Multiplexed(stream, slot) => {
                match records::forward(stream, input, output, until).await {
                    Err(TunnelError::Reset) => Err(slot.tunnel.failure()),
                    result => result,
                }
            }
        }
    }
}

impl Tunnel {
    fn start(socket: WebSocket) -> Arc<Tunnel> {
        let (open_requests, requests) = mpsc::channel(MAX_CONNECTIONS);
        let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let close_state = socket.close_state();
        let tunnel = Arc::new(Tunnel {
            open_requests,
            slots: Arc::clone(&slots),
            close_state: close_state.clone(),
        });
        tokio::spawn(async move {
            drive(mux::multiplexer(socket, Mode::Client), requests).await;
            close_state.set_lost();
            slots.close();
        });
        tunnel
    }

    fn reserve(self: &Arc<Self>) -> Option<Slot> {
        Some(Slot {
            _permit: Arc::clone(&self.slots).try_acquire_owned().ok()?,
            tunnel: Arc::clone(self),
        })
    }

    /// Opens a yamux stream, and has the agent connect it to a target.
    async fn open_stream(&self, target: &str) -> Result<Stream, TunnelError> {
        let handshake = async {
            let (open, opened) = oneshot::channel();
            self.open_requests.send(open).await.ok()?;
            let mut stream = opened.await.ok()?;
            mux::write_greeting(&mut stream, VERSION, target)
                .await
                .ok()?;
            Some((mux::read_greeting(&mut stream).await.ok()?, stream))
        };
        match tokio::time::timeout(GREETING_TIMEOUT, handshake).await {
            Ok(Some(((status, _), stream))) if status == Status::Connected as u8 => Ok(stream),
            Ok(Some(((_, reason), _))) => Err(TunnelError::Refused(reason)),
            Ok(None) => Err(self.failure()),
            Err(_) => Err(TunnelError::TimedOut),
        }
    }

    /// Returns the error to report for a yamux stream that ended early.
    fn failure(&self) -> TunnelError {
        self.close_state.error().unwrap_or(TunnelError::Reset)
    }
}

/// Runs the multiplexer until it fails, or its [`Tunnel`] is dropped.
async fn drive(
    mut multiplexer: Multiplexer,
    mut requests: mpsc::Receiver<oneshot::Sender<Stream>>,
) {
    let mut waiting = None;
    poll_fn(|cx| {
        loop {
            if waiting.is_none() {
                match requests.poll_recv(cx) {
                    Poll::Ready(None) => return multiplexer.poll_close(cx).map(drop),
                    Poll::Ready(request) => waiting = request,
                    Poll::Pending => {}
                }
            }
            if waiting.is_some()
                && let Poll::Ready(opened) = multiplexer.poll_new_outbound(cx)
            {
                match (opened, waiting.take()) {
                    (Ok(stream), Some(request)) => drop(request.send(stream)),
                    _ => return Poll::Ready(()),
                }
            // The agent opens no streams; one that it does open is dropped, which resets it.
            } else if !matches!(ready!(multiplexer.poll_next_inbound(cx)), Some(Ok(_))) {
                return Poll::Ready(());
            }
        }
    })
    .await;
}
