//! Announces and probes addresses with ARP (RFC 5227) and neighbour discovery (RFC 4861).

use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6};
use std::os::fd::AsRawFd as _;
use std::time::{Duration, Instant};

use nix::sys::socket::{LinkAddr, MsgFlags, recvfrom, sendto};
use socket2::{Domain, Protocol, Socket, Type};

use super::link::{Link, Mac};

/// The number of probes to send. A host that has the address replies within a few milliseconds.
const PROBES: usize = 3;
const PROBE_WAIT: Duration = Duration::from_millis(50);

const ETHERTYPE_ARP: u16 = 0x0806;
/// Ethernet and IPv4, the lengths of their addresses, and the operation "request".
const ARP_REQUEST: [u8; 8] = [0, 1, 8, 0, 6, 4, 0, 1];
/// Where the sender's hardware address begins in an ARP frame; its IP address follows.
const ARP_SENDER: usize = 22;

const SOLICITATION: u8 = 135;
const ADVERTISEMENT: u8 = 136;
const OVERRIDE: u8 = 0x20;
/// The types of the options with the sender's and the target's hardware address.
const SOURCE_MAC: u8 = 1;
const TARGET_MAC: u8 = 2;
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
const SOLICITED_NODE: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00, 0);

#[derive(Debug)]
pub(super) struct Neighbours {
    /// Sends frames and receives none. It stays open, because closing a packet socket takes tens of milliseconds.
    frames: Socket,
}

impl Neighbours {
    pub(super) fn open() -> io::Result<Neighbours> {
        let frames = Socket::new(Domain::PACKET, Type::RAW, None)?;
        Ok(Neighbours { frames })
    }

    /// Announces that this machine holds `ip`. Announcements are repeated, so a failure is only logged.
    pub(super) fn announce(&self, link: &Link, ip: IpAddr) {
        let sent = match ip {
            // Send an ARP request, because Linux ignores replies for a second after a change.
            IpAddr::V4(ip) => self.send_arp(link, ip, ip),
            IpAddr::V6(ip) => discovery_socket().and_then(|socket| {
                let message = discovery(ADVERTISEMENT, OVERRIDE, ip, TARGET_MAC, link.mac);
                send_discovery(&socket, link, ALL_NODES, &message)
            }),
        };
        if let Err(error) = sent {
            tracing::warn!(address = %ip, interface = link.name, %error, "an announcement was not sent");
        }
    }

    /// Returns the hardware address of another machine that answers for an address. Blocks for 150 ms if there is none.
    pub(super) fn probe(&self, link: &Link, ip: IpAddr) -> io::Result<Option<String>> {
        let mut packet = [0; 128];
        match ip {
            IpAddr::V4(ip) => {
                let protocol = Protocol::from(i32::from(ETHERTYPE_ARP.to_be()));
                let socket = Socket::new(Domain::PACKET, Type::RAW, Some(protocol))?;
                let send_probe = || self.send_arp(link, Ipv4Addr::UNSPECIFIED, ip);
                probe_with_retries(&socket, send_probe, || {
                    let (length, from) = recvfrom::<LinkAddr>(socket.as_raw_fd(), &mut packet)?;
                    let is_same_interface =
                        from.is_some_and(|from| from.ifindex() == link.address.ifindex());
                    let owner = arp_owner(&packet[..length], ip)
                        .filter(|mac| is_same_interface && *mac != link.mac);
                    Ok(owner.map(mac_text))
                })
            }
            IpAddr::V6(ip) => {
                let socket = discovery_socket()?;
                let group =
                    Ipv6Addr::from_bits(SOLICITED_NODE.to_bits() | (ip.to_bits() & 0xff_ffff));
                let message = discovery(SOLICITATION, 0, ip, SOURCE_MAC, link.mac);
                let send_probe = || send_discovery(&socket, link, group, &message);
                probe_with_retries(&socket, send_probe, || {
                    let length = (&socket).read(&mut packet)?;
                    Ok(advertised_owner(&packet[..length], ip))
                })
            }
        }
    }

    fn send_arp(&self, link: &Link, sender: Ipv4Addr, target: Ipv4Addr) -> io::Result<()> {
        let frame = arp_request(link.mac, sender, target);
        sendto(
            self.frames.as_raw_fd(),
            &frame,
            &link.address,
            MsgFlags::MSG_DONTWAIT,
        )?;
        Ok(())
    }
}

fn probe_with_retries(
    socket: &Socket,
    send_probe: impl Fn() -> io::Result<()>,
    mut receive: impl FnMut() -> io::Result<Option<String>>,
) -> io::Result<Option<String>> {
    for _ in 0..PROBES {
        send_probe()?;
        let deadline = Instant::now() + PROBE_WAIT;
        while let Some(remaining) = deadline.checked_duration_since(Instant::now()) {
            // A zero timeout would block forever.
            socket.set_read_timeout(Some(remaining.max(Duration::from_millis(1))))?;
            match receive() {
                Ok(None) => {}
                Err(error)
                    if matches!(
                        error.kind(),
                        io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
                    ) => {}
                result => return result,
            }
        }
    }
    Ok(None)
}

fn arp_request(mac: Mac, sender: Ipv4Addr, target: Ipv4Addr) -> Vec<u8> {
    let ethernet = [&[0xff; 6][..], &mac, &ETHERTYPE_ARP.to_be_bytes()].concat();
    [
        &ethernet[..],
        &ARP_REQUEST,
        &mac,
        &sender.octets(),
        &[0; 6],
        &target.octets(),
    ]
    .concat()
}

/// Returns the sender of an ARP frame, if its sender address is `ip`.
fn arp_owner(frame: &[u8], ip: Ipv4Addr) -> Option<Mac> {
    let (mac, rest) = frame.get(ARP_SENDER..)?.split_first_chunk()?;
    rest.starts_with(&ip.octets()).then_some(*mac)
}

fn discovery_socket() -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::ICMPV6))?;
    // Receivers drop messages with a lower hop limit, which a router might have forwarded.
    socket.set_multicast_hops_v6(255)?;
    socket.set_multicast_loop_v6(false)?;
    Ok(socket)
}

/// Builds a neighbour discovery message. The kernel fills in the checksum.
fn discovery(kind: u8, flags: u8, target: Ipv6Addr, option: u8, mac: Mac) -> Vec<u8> {
    [
        &[kind, 0, 0, 0, flags, 0, 0, 0][..],
        &target.octets(),
        &[option, 1],
        &mac,
    ]
    .concat()
}

fn send_discovery(socket: &Socket, link: &Link, group: Ipv6Addr, message: &[u8]) -> io::Result<()> {
    socket
        .send_to(message, &SocketAddrV6::new(group, 0, 0, link.index).into())
        .map(drop)
}

/// Returns the sender of an advertisement for this address.
fn advertised_owner(message: &[u8], ip: Ipv6Addr) -> Option<String> {
    let options = message.get(8..)?.strip_prefix(&ip.octets())?;
    let mac = options
        .strip_prefix(&[TARGET_MAC, 1])
        .and_then(<[u8]>::first_chunk);
    (message[0] == ADVERTISEMENT).then(|| {
        mac.map_or("an unknown hardware address".to_owned(), |mac| {
            mac_text(*mac)
        })
    })
}

fn mac_text(mac: Mac) -> String {
    mac.map(|byte| format!("{byte:02x}")).join(":")
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAC: Mac = [2, 0, 0, 0, 0xab, 1];

    #[test]
    fn arp_owner_returns_the_sender_of_an_announcement_but_not_of_a_probe() {
        let ip = Ipv4Addr::new(10, 0, 0, 61);
        let announcement = arp_request(MAC, ip, ip);
        assert_eq!(
            (announcement.len(), arp_owner(&announcement, ip)),
            (42, Some(MAC))
        );
        assert_eq!(
            arp_owner(&arp_request(MAC, Ipv4Addr::UNSPECIFIED, ip), ip),
            None
        );
        assert_eq!(arp_owner(&announcement[..30], ip), None);
    }

    #[test]
    fn advertised_owner_accepts_an_advertisement_but_not_a_solicitation() {
        let ip = "fd00::61".parse().unwrap();
        let advertisement = discovery(ADVERTISEMENT, OVERRIDE, ip, TARGET_MAC, MAC);
        assert_eq!(
            advertised_owner(&advertisement, ip).unwrap(),
            "02:00:00:00:ab:01"
        );
        assert_eq!(advertised_owner(&advertisement, Ipv6Addr::LOCALHOST), None);
        assert_eq!(
            advertised_owner(&discovery(SOLICITATION, 0, ip, SOURCE_MAC, MAC), ip),
            None
        );
    }
}
