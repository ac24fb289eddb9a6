//! Lists and resets the TCP connections to one address, through sock_diag(7).

use std::io::{self, Read as _};
use std::net::{IpAddr, SocketAddr};

use nix::libc::{
    AF_INET, AF_INET6, AF_NETLINK, IPPROTO_TCP, NETLINK_SOCK_DIAG, NLMSG_DONE, NLMSG_ERROR,
};
use roost_cluster::ClientConnection;
use rtnetlink::packet_core::{NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST};
use socket2::{Domain, Protocol, Socket, Type};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
/// The bit of `TCP_ESTABLISHED` in a set of states.
const ESTABLISHED: u32 = 1 << 1;
/// The size of `struct nlmsghdr`.
const HEADER_BYTES: usize = 16;
/// The largest datagram that the kernel sends.
const MAX_DATAGRAM_BYTES: usize = 32 << 10;

/// One socket of this machine.
#[derive(Debug, Clone, Copy)]
pub(super) struct TcpSocket {
    family: u8,
    /// `struct inet_diag_sockid`: own port, peer's port, own address, peer's address, interface, cookie.
    id: [u8; 48],
}

impl TcpSocket {
    pub(super) fn connection(&self) -> ClientConnection {
        ClientConnection {
            peer: SocketAddr::new(self.address_at(20), self.port_at(2)),
            port: self.port_at(0),
        }
    }

    fn port_at(&self, offset: usize) -> u16 {
        u16::from_be_bytes([self.id[offset], self.id[offset + 1]])
    }

    fn address_at(&self, offset: usize) -> IpAddr {
        match i32::from(self.family) {
            AF_INET => IpAddr::from(std::array::from_fn::<u8, 4, _>(|n| self.id[offset + n])),
            _ => IpAddr::from(std::array::from_fn::<u8, 16, _>(|n| self.id[offset + n]))
                .to_canonical(),
        }
    }

    /// Builds a netlink message with a `struct inet_diag_req_v2`.
    fn request(&self, kind: u16, flags: u16) -> Vec<u8> {
        let body = [
            &[self.family, IPPROTO_TCP as u8, 0, 0][..],
            &ESTABLISHED.to_ne_bytes(),
            &self.id,
        ]
        .concat();
        let length = (HEADER_BYTES + body.len()) as u32;
        [
            &length.to_ne_bytes()[..],
            &kind.to_ne_bytes(),
            &(NLM_F_REQUEST | flags).to_ne_bytes(),
            &[0; 8],
            &body,
        ]
        .concat()
    }
}

/// Lists the established connections whose local address is `ip`. Blocks.
pub(super) fn list(ip: IpAddr) -> io::Result<Vec<TcpSocket>> {
    let netlink = open()?;
    let mut found = Vec::new();
    // An IPv6 socket may have IPv4 clients.
    for family in [AF_INET as u8, AF_INET6 as u8] {
        let all = TcpSocket {
            family,
            id: [0; 48],
        };
        exchange(
            &netlink,
            &all.request(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP),
            |message| {
                let socket = message
                    .get(4..)
                    .and_then(<[u8]>::first_chunk)
                    .map(|id| TcpSocket { family, id: *id });
                found.extend(socket.filter(|socket| socket.address_at(4) == ip));
            },
        )?;
    }
    Ok(found)
}

/// Sends each peer a reset, and fails the socket for its owner.
pub(super) fn reset(sockets: &[TcpSocket]) -> io::Result<()> {
    let netlink = open()?;
    for socket in sockets {
        match exchange(&netlink, &socket.request(SOCK_DESTROY, NLM_F_ACK), |_| {}) {
            // The connection has already closed, and its ports may have been reused.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::StaleNetworkFileHandle
                ) => {}
            result => result?,
        }
    }
    Ok(())
}

fn open() -> io::Result<Socket> {
    Socket::new(
        Domain::from(AF_NETLINK),
        Type::DGRAM,
        Some(Protocol::from(NETLINK_SOCK_DIAG)),
    )
}

/// Sends `request` and passes each response body to `on_response`, until the final message with an error number or 0.
fn exchange(
    mut netlink: &Socket,
    request: &[u8],
    mut on_response: impl FnMut(&[u8]),
) -> io::Result<()> {
    netlink.send(request)?;
    let mut datagram = [0; MAX_DATAGRAM_BYTES];
    loop {
        let length = netlink.read(&mut datagram)?;
        let mut rest = &datagram[..length];
        while let [a, b, c, d, low, high, ..] = *rest {
            let length = u32::from_ne_bytes([a, b, c, d]) as usize;
            let body = rest
                .get(HEADER_BYTES..length)
                .ok_or(io::ErrorKind::InvalidData)?;
            if let NLMSG_DONE | NLMSG_ERROR = u16::from_ne_bytes([low, high]).into() {
                return match body
                    .first_chunk()
                    .map_or(0, |code| i32::from_ne_bytes(*code))
                {
                    0 => Ok(()),
                    code => Err(io::Error::from_raw_os_error(-code)),
                };
            }
            on_response(body);
            rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, TcpListener, TcpStream};

    use super::*;

    #[test]
    fn the_connections_to_one_address_are_listed() {
        let ip = IpAddr::from(Ipv4Addr::new(127, 0, 77, 61));
        let listener = TcpListener::bind((ip, 0)).unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let _accepted = listener.accept().unwrap();
        let listed: Vec<_> = list(ip)
            .unwrap()
            .iter()
            .map(TcpSocket::connection)
            .collect();
        let expected = ClientConnection {
            peer: client.local_addr().unwrap(),
            port: listener.local_addr().unwrap().port(),
        };
        assert_eq!(listed, [expected]);
    }
}
