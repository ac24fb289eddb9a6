//! TCP connections at either end of a tunnel.

use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpStream;

/// Resets a connection, so that its peer does not take an interrupted transfer for a complete one.
pub(crate) fn reset(socket: TcpStream) {
    let _ = SockRef::from(&socket).set_linger(Some(Duration::ZERO));
}
