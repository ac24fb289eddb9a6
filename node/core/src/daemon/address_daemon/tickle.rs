//! Makes idle clients notice that their connection's other end is gone.
//!
//! A bare ACK with a wrong sequence number makes a client answer with an ACK that has the right numbers. This machine
//! has no such connection, so its kernel responds with a reset. Samba's CTDB calls this technique a "tickle".

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use roost_cluster::ClientConnection;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::time::sleep;

/// The number of ACKs per burst, and the pause after each burst. Together they allow 10,000 ACKs per second.
const BURST: usize = 100;
const BURST_INTERVAL: Duration = Duration::from_millis(10);
/// The ACKs are sent again after the address is announced a second time, in case the first was lost.
const REPEAT_DELAY: Duration = Duration::from_millis(1200);

/// Sends the tickles from an address that this machine holds, in a task of its own.
pub(super) fn start(ip: IpAddr, connections: Vec<ClientConnection>) -> io::Result<()> {
    let local = SocketAddr::new(ip, 0);
    let socket = Socket::new(Domain::for_address(local), Type::RAW, Some(Protocol::TCP))?;
    socket.bind(&local.into())?;
    socket.set_nonblocking(true)?;
    tokio::spawn(async move {
        for pause in [Duration::ZERO, REPEAT_DELAY] {
            sleep(pause).await;
            for burst in connections.chunks(BURST) {
                for connection in burst {
                    let peer = SocketAddr::new(connection.peer.ip(), 0);
                    // An unreachable client detects the lost connection through its keep-alive.
                    let _ = socket.send_to(&bare_ack(ip, *connection), &peer.into());
                }
                sleep(BURST_INTERVAL).await;
            }
        }
    });
    Ok(())
}

/// Builds a TCP header with sequence and acknowledgement number 0 (RFC 9293, 3.1).
fn bare_ack(local: IpAddr, ClientConnection { peer, port }: ClientConnection) -> Vec<u8> {
    // A header of five 32-bit words, with only the ACK flag set.
    const DATA_OFFSET_AND_FLAGS: [u8; 2] = [5 << 4, 0x10];
    const WINDOW: [u8; 2] = [0x04, 0];
    const CHECKSUM: usize = 16;
    let ports = [port.to_be_bytes(), peer.port().to_be_bytes()].concat();
    let mut header = [
        &ports[..],
        &[0; 8],
        &DATA_OFFSET_AND_FLAGS,
        &WINDOW,
        &[0; 4],
    ]
    .concat();
    // The pseudo headers of both families reduce to the addresses, the protocol and the length.
    let summed = [
        octets(local),
        octets(peer.ip()),
        vec![0, 6, 0, header.len() as u8],
        header.clone(),
    ]
    .concat();
    header[CHECKSUM..][..2].copy_from_slice(&checksum(&summed).to_be_bytes());
    header
}

fn octets(ip: IpAddr) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => ip.octets().into(),
        IpAddr::V6(ip) => ip.octets().into(),
    }
}

/// Computes the Internet checksum (RFC 1071) of an even number of bytes.
fn checksum(bytes: &[u8]) -> u16 {
    let words = bytes
        .as_chunks()
        .0
        .iter()
        .map(|word| u16::from_be_bytes(*word));
    !words.fold(0, |sum: u16, word| {
        let (sum, carry) = sum.overflowing_add(word);
        sum + u16::from(carry)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_is_that_of_the_example_in_rfc_1071() {
        assert_eq!(
            checksum(&[0x00, 0x01, 0xf2, 0x03, 0xf4, 0xf5, 0xf6, 0xf7]),
            !0xddf2
        );
    }
}
