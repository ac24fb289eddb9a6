//! A fragment: a whole record, or the part of one that fits in a block.

/// The block size. Fragments never cross block boundaries.
pub(super) const BLOCK: usize = 32 << 10;
/// Size of a fragment's header: checksum, length and kind.
pub(super) const HEADER: usize = 7;

const WHOLE: u8 = 1;
const FIRST: u8 = 2;
const MIDDLE: u8 = 3;
const LAST: u8 = 4;

/// The CRC-32C polynomial in reflected form.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// A fragment with a valid checksum.
pub(super) struct Fragment<'a> {
    kind: u8,
    pub(super) body: &'a [u8],
}

// === impl Fragment ===

impl<'a> Fragment<'a> {
    /// Parses the fragment at the start of `block`. Returns `None` if it is truncated or invalid.
    pub(super) fn read(block: &'a [u8]) -> Option<Fragment<'a>> {
        let header = Header::read(block)?;
        let body = header.body(header.length)?;
        let is_known_kind = matches!(header.kind, WHOLE | FIRST | MIDDLE | LAST);
        (is_known_kind && checksum(header.kind, body) == header.checksum).then_some(Fragment {
            kind: header.kind,
            body,
        })
    }

    /// Returns the fragment's size, including its header.
    pub(super) fn len(&self) -> usize {
        HEADER + self.body.len()
    }

    /// Returns the body if this fragment starts a record.
    pub(super) fn record(&self) -> Option<&'a [u8]> {
        matches!(self.kind, WHOLE | FIRST).then_some(self.body)
    }

    /// Whether the record ends here.
    pub(super) fn is_end(&self) -> bool {
        matches!(self.kind, WHOLE | LAST)
    }
}

/// Returns the bytes that append a record, which is smaller than a block, to a file of `length` bytes.
pub(super) fn encode_record(length: usize, record: &[u8]) -> Vec<u8> {
    let left = BLOCK - length % BLOCK;
    match left.checked_sub(HEADER) {
        None => [vec![0; left], encode(WHOLE, record)].concat(),
        Some(room) if room >= record.len() => encode(WHOLE, record),
        Some(room) => [
            encode(FIRST, &record[..room]),
            encode(LAST, &record[room..]),
        ]
        .concat(),
    }
}

fn encode(kind: u8, body: &[u8]) -> Vec<u8> {
    let length = (body.len() as u16).to_le_bytes();
    [
        &checksum(kind, body).to_le_bytes()[..],
        &length,
        &[kind],
        body,
    ]
    .concat()
}

/// Returns whether the fragment at the start of `bytes` extends past their end.
pub(super) fn is_longer_than(bytes: &[u8]) -> bool {
    Header::read(bytes).is_some_and(|header| header.body(header.length).is_none())
}

/// Returns whether flipping one bit would make the fragment at the start of `block` valid. One in 16,000 torn fragments
/// passes this test by chance.
pub(super) fn has_flipped_bit(block: &[u8]) -> bool {
    let Some(header) = Header::read(block) else {
        return false;
    };
    let mut lengths = (0..u16::BITS).map(|bit| header.length ^ (1 << bit));
    let fits = |length| {
        let body = header.body(length);
        body.is_some_and(|body| checksum(header.kind, body) == header.checksum)
    };
    if lengths.any(fits) {
        return true;
    }
    let Some(body) = header.body(header.length) else {
        return false;
    };
    let expected = checksum(header.kind, body);
    (expected ^ header.checksum).is_power_of_two()
        || is_single_bit_difference(unmask(expected) ^ unmask(header.checksum), 1 + body.len())
}

/// The header of a fragment.
struct Header<'a> {
    checksum: u32,
    length: u16,
    kind: u8,
    rest: &'a [u8],
}

// === impl Header ===

impl<'a> Header<'a> {
    fn read(block: &'a [u8]) -> Option<Header<'a>> {
        let (header, rest) = block.split_first_chunk::<HEADER>()?;
        let [c0, c1, c2, c3, l0, l1, kind] = *header;
        Some(Header {
            checksum: u32::from_le_bytes([c0, c1, c2, c3]),
            length: u16::from_le_bytes([l0, l1]),
            kind,
            rest,
        })
    }

    fn body(&self, length: u16) -> Option<&'a [u8]> {
        self.rest.get(..length.into())
    }
}

/// Computes the stored checksum. RocksDB masks CRCs, because a CRC over data that embeds CRCs is weak.
fn checksum(kind: u8, body: &[u8]) -> u32 {
    let crc = crc32c::crc32c_append(crc32c::crc32c(&[kind]), body);
    crc.rotate_right(15).wrapping_add(0xa282_ead8)
}

fn unmask(checksum: u32) -> u32 {
    checksum.wrapping_sub(0xa282_ead8).rotate_left(15)
}

/// Returns whether `difference` is the XOR of the CRCs of two `length`-byte inputs that differ in one bit. CRCs are
/// linear, so that depends only on the bit's position.
fn is_single_bit_difference(difference: u32, length: usize) -> bool {
    let mut effect = 1;
    (0..length * 8).any(|_| {
        effect = (effect >> 1) ^ if effect & 1 == 1 { POLYNOMIAL } else { 0 };
        effect == difference
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn no_fragment_of_an_appended_record_crosses_a_block() {
        for left in 1..40 {
            let bytes = encode_record(BLOCK - left, b"twelve bytes");
            let (this, next) = bytes.split_at(left.min(bytes.len()));
            let fragments = [this, next].into_iter().filter_map(Fragment::read);
            let bodies = Vec::from_iter(fragments.map(|fragment| fragment.body));
            assert_eq!(bodies.concat(), b"twelve bytes", "{left}");
        }
    }

    proptest! {
        #[test]
        fn every_flipped_bit_is_recognised(
            kind in WHOLE..=LAST,
            body in prop::collection::vec(any::<u8>(), 0..300),
            rest in prop::collection::vec(any::<u8>(), 0..20),
            position: prop::sample::Index,
        ) {
            let mut bytes = encode(kind, &body);
            let bit = position.index(bytes.len() * 8);
            bytes.extend(rest);
            prop_assert_eq!(Fragment::read(&bytes).unwrap().len(), HEADER + body.len());
            bytes[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(Fragment::read(&bytes).is_none());
            prop_assert!(has_flipped_bit(&bytes));
        }
    }

    #[test]
    fn a_missing_sector_is_not_mistaken_for_a_flipped_bit() {
        let mut bytes = encode(WHOLE, &[7; 2000]);
        bytes[600..1112].fill(0);
        assert!(Fragment::read(&bytes).is_none());
        assert!(!has_flipped_bit(&bytes));
    }
}
