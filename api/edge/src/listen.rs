//! Sockets of the listeners.

use std::io;
use std::net::{SocketAddr, TcpListener};

use socket2::{Domain, Protocol, Socket, Type};

/// Binds a listening socket to `address`, one of the listener's addresses `all`.
///
/// An IPv6 socket also accepts IPv4, unless `all` has an IPv4 address with the same port. This lets `0.0.0.0:8883` and
/// `[::]:8883` coexist.
///
/// # Errors
/// Any I/O error, such as the address being in use.
pub fn listen(address: SocketAddr, all: &[SocketAddr], backlog: u32) -> io::Result<TcpListener> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::STREAM,
        Some(Protocol::TCP),
    )?;
    // Lets a restarted node bind while old connections are in TIME_WAIT.
    socket.set_reuse_address(true)?;
    let is_ipv4_on_same_port =
        |other: &SocketAddr| other.is_ipv4() && other.port() == address.port();
    if address.is_ipv6() && address.port() != 0 && all.iter().any(is_ipv4_on_same_port) {
        socket.set_only_v6(true)?;
    }
    socket.bind(&address.into())?;
    socket.listen(i32::try_from(backlog).unwrap_or(i32::MAX))?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr, TcpStream};

    use super::*;

    #[test]
    fn both_families_listen_at_one_port() {
        if listen((Ipv6Addr::UNSPECIFIED, 0).into(), &[], 1).is_err() {
            // A machine without IPv6.
            return;
        }
        let port = listen((Ipv4Addr::LOCALHOST, 0).into(), &[], 1)
            .and_then(|free| free.local_addr())
            .unwrap()
            .port();
        let all: [SocketAddr; 2] = [
            (Ipv4Addr::UNSPECIFIED, port).into(),
            (Ipv6Addr::UNSPECIFIED, port).into(),
        ];
        let listeners = all.map(|address| listen(address, &all, 1).unwrap());
        TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        listeners[0].accept().unwrap();
        let error = listen(all[0], &all, 1).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    }
}
