//! TCP connections at either end of a tunnel.

use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpStream;

/// Lets every end of a connection be a reset, the death of the process included, so that its peer does not take an
/// interrupted transfer for a complete one.
pub fn reset_on_close(socket: &TcpStream) {
    let _ = SockRef::from(socket).set_linger(Some(Duration::ZERO));
}

/// Closes a connection whose transfer is complete.
pub(crate) fn close(socket: TcpStream) {
    let _ = SockRef::from(&socket).set_linger(None);
}
