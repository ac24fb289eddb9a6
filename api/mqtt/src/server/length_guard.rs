//! Ends a connection at the header of a packet that is too long for its kind.
//!
//! ntex-mqtt has one size limit for all packets, which must allow the longest PUBLISH. It decodes other packets in one
//! go, on the thread that serves all devices, and a SUBSCRIBE of that length can have a million filters.

use std::cell::Cell;
use std::io::{self, ErrorKind};

use ntex::io::{FilterBuf, FilterLayer};

use crate::dialect::Dialect;
use crate::error::PacketTooLong;

/// Maximum size in bytes of packets other than CONNECT and PUBLISH. Specific to Roost; it fits the longest legal
/// filter.
const MAX_CONTROL_PACKET: u32 = 128 << 10;
/// Like [`MAX_CONTROL_PACKET`], for the plain dialect, whose clients send thousands of filters in one packet.
const MAX_PLAIN_CONTROL_PACKET: u32 = 1 << 20;
const CONNECT: u8 = 1;
const PUBLISH: u8 = 3;

/// A pass-through filter that tracks the fixed headers (MQTT 3.1.1, 2.2) of incoming packets.
#[derive(Debug)]
pub(super) struct LengthGuard {
    next: Cell<NextByte>,
    limit: u32,
}

/// The meaning of the next byte.
#[derive(Debug, Clone, Copy, Default)]
enum NextByte {
    #[default]
    Kind,
    Length {
        kind: u8,
        length: u32,
        shift: u8,
    },
    Body {
        remaining: u32,
    },
}

impl LengthGuard {
    pub(super) fn new(dialect: &Dialect) -> Self {
        let limit = match dialect {
            Dialect::Plain(_) => MAX_PLAIN_CONTROL_PACKET,
            Dialect::Azure | Dialect::Provisioning => MAX_CONTROL_PACKET,
        };
        Self {
            next: Cell::default(),
            limit,
        }
    }

    fn scan(&self, mut bytes: &[u8]) -> io::Result<()> {
        while let [byte, rest @ ..] = bytes {
            let next;
            (next, bytes) = match self.next.get() {
                NextByte::Kind => (
                    NextByte::Length {
                        kind: byte >> 4,
                        length: 0,
                        shift: 0,
                    },
                    rest,
                ),
                NextByte::Length {
                    kind,
                    length,
                    shift,
                } => {
                    let length = length | u32::from(byte & 0x7f) << shift;
                    if length > self.limit && ![CONNECT, PUBLISH].contains(&kind) {
                        let reason = PacketTooLong {
                            kind,
                            limit: self.limit,
                        };
                        return Err(io::Error::new(ErrorKind::InvalidData, reason));
                    }
                    // The length has at most four bytes; ntex-mqtt rejects a fifth.
                    if byte & 0x80 != 0 && shift < 21 {
                        (
                            NextByte::Length {
                                kind,
                                length,
                                shift: shift + 7,
                            },
                            rest,
                        )
                    } else {
                        (NextByte::Body { remaining: length }, rest)
                    }
                }
                NextByte::Body { remaining } => match bytes.get(remaining as usize..) {
                    Some(after_body) => (NextByte::Kind, after_body),
                    None => (
                        NextByte::Body {
                            remaining: remaining - bytes.len() as u32,
                        },
                        &[][..],
                    ),
                },
            };
            self.next.set(next);
        }
        Ok(())
    }
}

impl FilterLayer for LengthGuard {
    fn process_read_buf(&self, buffers: &FilterBuf<'_>) -> io::Result<()> {
        let Some(new) = buffers.with_read_src(Option::take) else {
            return Ok(());
        };
        self.scan(&new)?;
        buffers.with_read_buffers(|_, unread| {
            if unread.is_empty() {
                *unread = new
            } else {
                unread.extend_from_slice(&new)
            }
        });
        Ok(())
    }

    fn process_write_buf(&self, buffers: &FilterBuf<'_>) -> io::Result<()> {
        buffers.with_write_buffers(|written, output| written.move_to(output));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Ending;

    #[test]
    fn only_a_long_control_packet_is_refused_however_the_bytes_arrive() {
        let too_long = [0x82, 0x81, 0x80, 0x08];
        // A ping, a SUBSCRIBE at the limit, and a longer PUBLISH whose payload looks like an oversized SUBSCRIBE.
        let legal = [
            vec![0xc0, 0, 0x82, 0x80, 0x80, 0x08],
            vec![0; MAX_CONTROL_PACKET as usize],
            vec![0x30, 0x80, 0x80, 0x10],
            too_long.repeat(1 << 16),
        ]
        .concat();
        for size in [1, 2, 3, 4096, legal.len()] {
            let guard = LengthGuard::new(&Dialect::Azure);
            let scan = |bytes: &[u8]| bytes.chunks(size).try_for_each(|chunk| guard.scan(chunk));
            scan(&legal).unwrap();
            let ending = Ending::of_socket(scan(&too_long).err()).to_string();
            assert_eq!(
                ending, "a SUBSCRIBE packet has more than 131072 bytes",
                "in pieces of {size}"
            );
        }
    }
}
