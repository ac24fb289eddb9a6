//! Packs: consecutive batches of events that are compressed once, and then stored and copied as they are.
//!
//! ```text
//! offset  0  u8      header version, 2
//!         1  u64 LE  sequence number of the first event
//!         9  u64 LE  enqueue time of the last event
//!        17  u32 LE  number of events
//!        21  u64 LE  XXH64 of the content
//!        29  …       the content as one zstd frame
//!            u64 LE  XXH64 of all the preceding bytes
//!
//! content = { u32 LE length, batch with header version 1 } …
//! ```
//!
//! Two versions of zstd may compress the same content differently, so replicas compare only the bytes before the frame.

use std::cell::RefCell;
use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use roost_engine::EngineError;
use roost_model::{BatchError, BatchHeader, StoredBatch};
use zstd::zstd_safe::get_frame_content_size;

use crate::digest::Digest;
use crate::error::PartitionError;
use crate::zstd_contexts::{self, Checksum};

const VERSION: u8 = 2;
const FRAME_OFFSET: usize = BatchHeader::LEN + size_of::<u64>();
const ZSTD_LEVEL: i32 = 1;
/// A pack is closed at this size of its content. All replicas must use the same value.
pub(crate) const TARGET_BYTES: usize = 32 << 10;
/// The limit of a pack's content, well above the largest message.
pub(crate) const MAX_BYTES: usize = 8 << 20;

/// Consecutive batches, which may share one buffer.
pub(crate) type Batches = Arc<Vec<StoredBatch>>;

thread_local! {
    /// The pack that this thread has opened last. Reads by device or topic often ask for its batches one at a time.
    static LAST_OPENED: RefCell<(Vec<u8>, Batches)> = RefCell::default();
}

pub(crate) fn is_pack(value: &[u8]) -> bool {
    value.first() == Some(&VERSION)
}

/// Returns the size of a batch in a pack's content.
pub(crate) fn content_len(batch: &StoredBatch) -> usize {
    size_of::<u32>() + BatchHeader::LEN + batch.records.len()
}

/// Compresses consecutive batches, none of which is a gap.
pub(crate) fn encode(batches: &[StoredBatch]) -> Result<Bytes, PartitionError> {
    encode_with_level(batches, ZSTD_LEVEL)
}

fn encode_with_level(batches: &[StoredBatch], level: i32) -> Result<Bytes, PartitionError> {
    let mut content = BytesMut::with_capacity(batches.iter().map(content_len).sum());
    for batch in batches {
        content.put_u32_le((BatchHeader::LEN + batch.records.len()) as u32);
        batch.header.encode(&mut content);
        content.put_slice(&batch.records);
    }
    let frame =
        zstd_contexts::compress(&content, level, Checksum::Without).map_err(EngineError::from)?;
    let mut value = BytesMut::with_capacity(FRAME_OFFSET + frame.len() + size_of::<u64>());
    header_of(batches).ok_or_else(malformed)?.encode(&mut value);
    value.put_u64_le(Digest::of(&content));
    value.put_slice(&frame);
    value.put_u64_le(Digest::of(&value));
    Ok(value.freeze())
}

/// Returns `None` unless the batches can form a pack.
fn header_of(batches: &[StoredBatch]) -> Option<BatchHeader> {
    let mut header = BatchHeader {
        version: VERSION,
        count: 0,
        ..batches.first()?.header
    };
    for batch in batches {
        if batch.records.is_empty() || batch.header.base_sequence != header.next_sequence() {
            return None;
        }
        header.count = header.count.checked_add(batch.header.count)?;
        header.enqueued_at = batch.header.enqueued_at;
    }
    Some(header)
}

/// Reads the header of a pack or of a plain batch.
pub(crate) fn decode_header(value: &[u8]) -> Result<BatchHeader, BatchError> {
    let mut bytes: [u8; BatchHeader::LEN] = *value.first_chunk().ok_or(BatchError::Truncated)?;
    let version = bytes[0];
    if version == VERSION {
        bytes[0] = BatchHeader::VERSION;
    }
    BatchHeader::decode(&bytes).map(|header| BatchHeader { version, ..header })
}

/// Verifies a pack's checksum, and returns its frame.
pub(crate) fn verify(value: &[u8]) -> Result<&[u8], PartitionError> {
    value
        .split_last_chunk()
        .filter(|(rest, checksum)| Digest::of(rest) == u64::from_le_bytes(**checksum))
        .and_then(|(rest, _)| rest.get(FRAME_OFFSET..))
        .ok_or_else(|| PartitionError::row("event", "a pack's checksum does not match"))
}

/// Returns the bytes by which copies of a pack or a plain batch are compared. A damaged pack equals no intact one.
pub(crate) fn comparable(value: &[u8]) -> &[u8] {
    if is_pack(value) && verify(value).is_ok() {
        &value[..FRAME_OFFSET]
    } else {
        value
    }
}

/// Returns the uncompressed size of a pack or a plain batch.
pub(crate) fn unpacked_len(value: &[u8]) -> usize {
    let frame = value.get(FRAME_OFFSET..).filter(|_| is_pack(value));
    let size = frame.and_then(|frame| get_frame_content_size(frame).ok()?);
    size.map_or(value.len(), |size| size.min(MAX_BYTES as u64) as usize)
}

/// Returns the batches of a pack, or a plain batch by itself.
pub(crate) fn open(value: Bytes) -> Result<Batches, PartitionError> {
    if !is_pack(&value) {
        let batch = StoredBatch::decode(value).map_err(|error| PartitionError::row("event", error));
        return Ok(Arc::new(vec![batch?]));
    }
    LAST_OPENED.with_borrow_mut(|last| {
        if last.0 == value {
            return Ok(Arc::clone(&last.1));
        }
        let batches = Arc::new(decode(&value, verify(&value)?).ok_or_else(malformed)?);
        if unpacked_len(&value) <= 2 * TARGET_BYTES {
            *last = (value.to_vec(), Arc::clone(&batches));
        }
        Ok(batches)
    })
}

fn decode(value: &[u8], frame: &[u8]) -> Option<Vec<StoredBatch>> {
    let content = zstd_contexts::decompress(frame, unpacked_len(value));
    let mut content = Bytes::from(content.ok()?);
    if Digest::of(&content).to_le_bytes() != value[BatchHeader::LEN..FRAME_OFFSET] {
        return None;
    }
    let mut batches = Vec::new();
    while !content.is_empty() {
        let length = content.try_get_u32_le().ok()? as usize;
        let batch = (length <= content.len()).then(|| content.split_to(length))?;
        batches.push(StoredBatch::decode(batch).ok()?);
    }
    (header_of(&batches)? == decode_header(value).ok()?).then_some(batches)
}

fn malformed() -> PartitionError {
    PartitionError::row("event", "a pack is malformed")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use roost_model::{SequenceNumber, Timestamp};

    use super::*;

    fn batches() -> Vec<StoredBatch> {
        Vec::from([(5, 7, 2), (7, 9, 1)].map(|(base, at, count)| StoredBatch {
            header: BatchHeader::new(SequenceNumber(base), Timestamp(at), count),
            records: "records ".repeat(8).into(),
        }))
    }

    #[test]
    fn a_pack_of_level_10_stays_readable() {
        let golden = b"\x02\x05\0\0\0\0\0\0\0\t\0\0\0\0\0\0\0\x03\0\0\0\x07\x16\x98\xf7b\xe0f\xf3\
            (\xb5/\xfd \xb2}\x01\0\xe8U\0\0\0\x01\x05\0\x07\0\x02\0\0\0records U\0\0\0\x01\t\0\x01\x06\0\xc0\x05\x84*\
            \xcc\xa8@\xbc\xae\x1c\np\x1b\xc0\x16\xa0\xe64\x8f\x98\xc9F\xd4";
        assert_eq!(*open(Bytes::from_static(golden)).unwrap(), batches());
        assert_eq!(comparable(golden), comparable(&encode(&batches()).unwrap()));
    }

    #[test]
    fn packs_compare_by_content_and_not_by_compression() {
        let [fast, small] = [-1000, 19].map(|level| encode_with_level(&batches(), level).unwrap());
        assert_ne!(fast, small);
        assert_eq!(comparable(&fast), comparable(&small));
        assert_eq!(unpacked_len(&fast), unpacked_len(&small));
        let mut other = batches();
        other[0].records = "other".into();
        assert_ne!(comparable(&fast), comparable(&encode(&other).unwrap()));
    }

    #[test]
    fn every_flipped_bit_is_detected_even_after_the_pack_was_read() {
        let intact = encode(&batches()).unwrap();
        open(intact.clone()).unwrap();
        for bit in 0..intact.len() * 8 {
            let mut damaged = intact.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_ne!(comparable(&damaged), comparable(&intact), "bit {bit}");
            assert!(open(damaged.into()).is_err(), "bit {bit}");
        }
    }

    proptest! {
        #[test]
        fn a_changed_pack_with_a_valid_checksum_yields_no_other_batches(at in 1_usize..80, cut in 0_usize..40, new: Vec<u8>) {
            let mut value = encode(&batches()).unwrap().to_vec();
            value.truncate(value.len() - 8);
            value.splice(at.min(value.len())..(at + cut).min(value.len()), new);
            value.put_u64_le(Digest::of(&value));
            prop_assert!(open(value.into()).ok().is_none_or(|found| *found == batches()));
        }
    }
}
