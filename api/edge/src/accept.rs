//! Accepting connections, for all protocols.
//!
//! The frameworks' own accept threads accept sockets as fast as they arrive, so a burst would exhaust the file
//! descriptors before a worker could close any. Here each socket is admitted or closed before the next is accepted.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use socket2::{SockRef, Socket};
use tokio::io::Interest;
use tokio::net::UnixStream;
use tokio::sync::Mutex;

use crate::listen::listen;

/// The listen backlog of [`Acceptor::bind`].
const BACKLOG: u32 = 4096;
/// Backoff after an error that would recur immediately, such as running out of file descriptors.
const ERROR_BACKOFF: Duration = Duration::from_millis(500);

/// A listening socket that worker threads share. It closes once all its clones and [`Acceptor`]s are dropped.
#[derive(Debug, Clone)]
pub struct Listener {
    socket: Arc<Socket>,
    /// Held while waiting for a connection. The lock is fair, so workers get connections in turn.
    accept_lock: Arc<Mutex<()>>,
}

/// A [`Listener`] on one worker's runtime.
#[derive(Debug)]
pub struct Acceptor {
    /// The listening socket. It is only polled for readiness, so `UnixStream` can wrap either a TCP or a Unix listener.
    socket: UnixStream,
    accept_lock: Arc<Mutex<()>>,
}

// === impl Listener ===

impl Listener {
    /// Takes ownership of a listening TCP or Unix socket.
    pub fn new(socket: impl Into<OwnedFd>) -> Listener {
        Listener {
            socket: Arc::new(Socket::from(socket.into())),
            accept_lock: Arc::default(),
        }
    }

    /// Registers the socket with the caller's runtime.
    ///
    /// # Errors
    /// Any I/O error from configuring or registering the socket.
    pub fn register(self) -> io::Result<Acceptor> {
        self.socket.set_nonblocking(true)?;
        Ok(Acceptor {
            socket: UnixStream::from_std(OwnedFd::from(self.socket.try_clone()?).into())?,
            accept_lock: self.accept_lock,
        })
    }
}

// === impl Acceptor ===

impl Acceptor {
    /// Binds a socket as [`listen()`] does, on the caller's runtime. Also returns its address, with port 0 resolved.
    ///
    /// # Errors
    /// Any I/O error, such as the address being in use.
    pub fn bind(address: SocketAddr, all: &[SocketAddr]) -> io::Result<(SocketAddr, Acceptor)> {
        let socket = listen(address, all, BACKLOG)?;
        Ok((socket.local_addr()?, Listener::new(socket).register()?))
    }

    /// Returns the next connection for which `admit` returns a permit, as a non-blocking socket. Others are closed
    /// immediately. Errors are logged and retried. Cancel-safe.
    pub async fn accept<P>(&self, admit: impl Fn() -> Option<P>) -> (OwnedFd, P) {
        let _guard = self.accept_lock.lock().await;
        loop {
            // A flood of connections must not starve the worker's established ones.
            tokio::task::coop::consume_budget().await;
            let accept = || {
                let (socket, _) = SockRef::from(&self.socket).accept()?;
                socket.set_nonblocking(true).map(|()| socket)
            };
            match self.socket.async_io(Interest::READABLE, accept).await {
                Ok(socket) => {
                    if let Some(permit) = admit() {
                        return (socket.into(), permit);
                    }
                }
                Err(error) if is_connection_error(&error) => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot accept connections");
                    tokio::time::sleep(ERROR_BACKOFF).await;
                }
            }
        }
    }
}

fn is_connection_error(error: &io::Error) -> bool {
    use ErrorKind::{ConnectionAborted, ConnectionReset, Interrupted};
    matches!(
        error.kind(),
        ConnectionAborted | ConnectionReset | Interrupted
    )
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::io::Read as _;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn a_connection_without_a_permit_is_closed_and_the_next_one_accepted() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let acceptor = Listener::new(listener).register().unwrap();
        let [mut first, second] = [(); 2].map(|()| TcpStream::connect(address).unwrap());
        let has_room = Cell::new(false);
        let (socket, ()) = acceptor
            .accept(|| has_room.replace(true).then_some(()))
            .await;
        assert_eq!(first.read(&mut [0]).unwrap(), 0);
        let peer = TcpStream::from(socket).peer_addr().unwrap();
        assert_eq!(peer, second.local_addr().unwrap());
    }
}
