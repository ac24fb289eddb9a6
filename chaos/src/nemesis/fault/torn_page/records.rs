//! Locates a database's writes in its write-ahead log and in its manifest (`db/log_format.h` of RocksDB).

use std::ops::Range;

/// The block size. Records do not cross block boundaries: a longer write continues in the next block.
const BLOCK: usize = 32 << 10;
/// The size of a record header, which holds the checksum, length and kind.
const HEADER: usize = 7;

const FULL: u8 = 1;
const FIRST: u8 = 2;
const MIDDLE: u8 = 3;
const LAST: u8 = 4;

/// The CRC-32C polynomial in reversed bit order.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// Returns the byte range of each write, including headers, in file order. Incomplete writes are omitted.
pub(super) fn writes(file: &[u8]) -> Vec<Range<usize>> {
    let mut writes = Vec::new();
    let mut begin = None;
    let mut at = 0;
    loop {
        let rest = BLOCK - at % BLOCK;
        if rest < HEADER {
            // The rest of the block is too short for a header, so it is zero padding.
            at += rest;
        }
        let Some([_, _, _, _, l0, l1, kind]) = file.get(at..at + HEADER) else {
            return writes;
        };
        let end = at + HEADER + usize::from(u16::from_le_bytes([*l0, *l1]));
        if *kind == 0 || end > file.len() {
            return writes;
        }
        match *kind {
            FIRST => begin = Some(at),
            MIDDLE => {}
            LAST => writes.extend(begin.take().map(|begin| begin..end)),
            _ => writes.push(at..end),
        }
        at = end;
    }
}

/// Encodes a write of `length` bytes at file offset `at`.
pub(super) fn write_at(at: usize, mut length: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut is_first = true;
    loop {
        let rest = BLOCK - (at + bytes.len()) % BLOCK;
        if rest < HEADER {
            bytes.resize(bytes.len() + rest, 0);
            continue;
        }
        let part = length.min(rest - HEADER);
        length -= part;
        let kind = match (is_first, length == 0) {
            (true, true) => FULL,
            (true, false) => FIRST,
            (false, true) => LAST,
            (false, false) => MIDDLE,
        };
        let body = vec![0xa5; part];
        bytes.extend(checksum(kind, &body).to_le_bytes());
        bytes.extend(u16::try_from(part).unwrap_or(u16::MAX).to_le_bytes());
        bytes.push(kind);
        bytes.extend(body);
        if length == 0 {
            return bytes;
        }
        is_first = false;
    }
}

/// Returns the CRC-32C of a record, masked the way RocksDB stores it.
fn checksum(kind: u8, body: &[u8]) -> u32 {
    let mut crc = u32::MAX;
    for byte in std::iter::once(&kind).chain(body) {
        crc ^= u32::from(*byte);
        for _ in 0..8 {
            let carry = if crc & 1 == 1 { POLYNOMIAL } else { 0 };
            crc = (crc >> 1) ^ carry;
        }
    }
    (!crc).rotate_right(15).wrapping_add(0xa282_ead8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_is_a_masked_crc32c() {
        // CRC-32C of "123456789" is 0xe3069283.
        let stored = 0xe306_9283_u32.rotate_right(15).wrapping_add(0xa282_ead8);
        assert_eq!(checksum(b'1', b"23456789"), stored);
    }

    #[test]
    fn encoded_writes_are_parsed_back_at_their_offsets() {
        let mut file = Vec::new();
        let mut expected = Vec::new();
        // The third write leaves five bytes free in its block, and the last write crosses two block boundaries.
        for length in [10, 0, BLOCK - 3 * HEADER - 15, 100, 2 * BLOCK] {
            let begin = file.len();
            file.extend(write_at(begin, length));
            expected.push(begin..file.len());
        }
        // The writer pads a block in front of the next write.
        expected[3].start += 5;
        assert_eq!(writes(&file), expected);
        let torn = file.len() - 1;
        assert_eq!(writes(&file[..torn]), expected[..4]);
        file.resize(file.len() + 100, 0);
        assert_eq!(writes(&file), expected);
    }
}
