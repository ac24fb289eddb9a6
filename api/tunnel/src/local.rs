//! TCP connections at either end of a tunnel.

use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpStream;

/// Makes any close of `socket` a reset, even on process death, so that the peer cannot mistake an interrupted transfer
/// for a complete one.
pub fn reset_on_close(socket: &TcpStream) {
    let _ = SockRef::from(socket).set_linger(Some(Duration::ZERO));
}

/// Closes a connection whose transfer is complete.
pub(crate) fn close(socket: TcpStream) {
    let _ = SockRef::from(&socket).set_linger(None);
}
