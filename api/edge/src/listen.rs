//! Creates listening sockets.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener};

use socket2::{Domain, Protocol, Socket, Type};

/// The maximum TCP segment size of a listener that can be reached over loopback, in bytes.
///
/// Loopback's own segments have 64 KiB. If a client shrinks its receive buffer below that after connecting, as the
/// Event Hubs client for .NET does, no segment fits its window and Linux sends only when a probe timer fires. The limit
/// must be set before the handshake, when the peer is not known yet. Paths with an MTU of up to 8,040 are unaffected.
const LOOPBACK_SEGMENT_BYTES: u32 = 8000;

/// Binds a listening socket to `address`. `all` lists every address that this listener is configured with.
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
    if needs_only_v6(address, all) {
        socket.set_only_v6(true)?;
    }
    if accepts_loopback(address) {
        // This affects only speed, and some systems refuse it.
        let _ = socket.set_tcp_mss(LOOPBACK_SEGMENT_BYTES);
    }
    socket.bind(&address.into())?;
    socket.listen(i32::try_from(backlog).unwrap_or(i32::MAX))?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}

/// Returns the remedy for an error of [`listen`].
pub fn bind_hint(error: &io::Error) -> &'static str {
    match error.kind() {
        ErrorKind::AddrInUse => "stop the program that listens there, or choose another port",
        ErrorKind::AddrNotAvailable => "choose an address that this machine has",
        ErrorKind::PermissionDenied => {
            "choose a port above 1023, or lower net.ipv4.ip_unprivileged_port_start"
        }
        _ => "check `listen` in the configuration",
    }
}

fn accepts_loopback(address: SocketAddr) -> bool {
    let ip = address.ip().to_canonical();
    ip.is_loopback() || ip.is_unspecified()
}

/// Returns whether `address` is an IPv6 address that shares its port with an IPv4 address in `all`.
fn needs_only_v6(address: SocketAddr, all: &[SocketAddr]) -> bool {
    let is_ipv4_on_same_port =
        |other: &SocketAddr| other.is_ipv4() && other.port() == address.port();
    address.is_ipv6() && address.port() != 0 && all.iter().any(is_ipv4_on_same_port)
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr, TcpStream};

    use super::*;

    #[test]
    fn only_listeners_that_accept_loopback_connections_limit_their_segments() {
        let listener = listen((Ipv4Addr::LOCALHOST, 0).into(), &[], 1).unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let bytes = Socket::from(client).tcp_mss().unwrap();
        assert!((1500..=LOOPBACK_SEGMENT_BYTES).contains(&bytes), "{bytes}");
        for (address, expected) in [
            ("[::1]:1", true),
            ("0.0.0.0:1", true),
            ("10.0.0.1:1", false),
        ] {
            assert_eq!(
                accepts_loopback(address.parse().unwrap()),
                expected,
                "{address}"
            );
        }
    }

    #[test]
    fn ipv4_and_ipv6_listeners_can_share_a_port() {
        let has_ipv6 = TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok();
        let port = listen((Ipv4Addr::LOCALHOST, 0).into(), &[], 1)
            .and_then(|free| free.local_addr())
            .unwrap()
            .port();
        let all: [SocketAddr; 2] = [
            (Ipv4Addr::UNSPECIFIED, port).into(),
            (Ipv6Addr::UNSPECIFIED, port).into(),
        ];
        assert!(!needs_only_v6(all[0], &all));
        assert!(needs_only_v6(all[1], &all));
        assert!(!needs_only_v6(all[1], &all[1..]));

        let ipv4 = listen(all[0], &all, 1).unwrap();
        let ipv6 = listen(all[1], &all, 1);
        assert_eq!(ipv6.is_ok(), has_ipv6, "{ipv6:?}");
        TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        ipv4.accept().unwrap();
        let error = listen(all[0], &all, 1).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    }
}
