//! Rows of events: one [pack] or plain batch each, keyed by the sequence number of its first event.
//!
//! A batch without records is a *gap*: its numbers were skipped by a [fork](crate::fork()), or its events were
//! [damaged](crate::salvage) and given up. Readers step over it.

use bytes::{Bytes, BytesMut};
use roost_model::{BatchHeader, SequenceNumber, StoredBatch};

use super::EVENT;
use super::rows::Rows;
use crate::error::PartitionError;
use crate::pack::{self, Batches};

pub(crate) fn suffix(sequence: SequenceNumber) -> [u8; 8] {
    sequence.get().to_be_bytes()
}

/// Returns the number with which a key suffix begins, or 0 if it is too short.
pub(crate) fn sequence_of(suffix: &[u8]) -> SequenceNumber {
    SequenceNumber(suffix.first_chunk().copied().map_or(0, u64::from_be_bytes))
}

/// Returns the start of a row's value. The records follow it.
pub(crate) fn encode_header(header: &BatchHeader) -> BytesMut {
    let mut value = BytesMut::with_capacity(BatchHeader::LEN);
    header.encode(&mut value);
    value
}

pub(crate) fn is_gap(batch: &StoredBatch) -> bool {
    batch.records.is_empty()
}

/// Decodes a row and checks that its key matches its header.
pub(crate) fn decode(suffix: &[u8], value: Bytes) -> Result<Batches, PartitionError> {
    decode_header(suffix, &value)?;
    pack::open(value)
}

/// Like [`decode`], for the header alone.
pub(crate) fn decode_header(suffix: &[u8], value: &[u8]) -> Result<BatchHeader, PartitionError> {
    let header = pack::decode_header(value).map_err(|error| PartitionError::row("event", error))?;
    if self::suffix(header.base_sequence) != suffix {
        return Err(PartitionError::row(
            "event",
            "a batch's key does not match its header",
        ));
    }
    Ok(header)
}

/// Checks that a row is intact and begins at `next`, and advances `next` past it.
pub(crate) fn advance(
    next: &mut SequenceNumber,
    suffix: &[u8],
    value: &[u8],
) -> Result<(), PartitionError> {
    let header = decode_header(suffix, value)?;
    if header.base_sequence != *next {
        return Err(PartitionError::EventMissing(*next));
    }
    if pack::is_pack(value) {
        pack::verify(value)?;
    }
    *next = header.next_sequence();
    Ok(())
}

/// Returns the header and the value of the row that holds an event; `begin` is the oldest event that is kept.
pub(crate) fn row_of(
    rows: &Rows,
    begin: SequenceNumber,
    sequence: SequenceNumber,
) -> Result<(BatchHeader, Bytes), PartitionError> {
    let (suffix, value) = rows
        .last_before(EVENT, &suffix(begin), &suffix(sequence.next()))?
        .ok_or(PartitionError::EventMissing(sequence))?;
    let header = decode_header(&suffix, &value)?;
    if header.next_sequence() <= sequence {
        return Err(PartitionError::EventMissing(sequence));
    }
    Ok((header, value))
}

/// Returns the batch that holds an event, among consecutive ones.
pub(crate) fn find(
    batches: &[StoredBatch],
    sequence: SequenceNumber,
) -> Result<&StoredBatch, PartitionError> {
    let index = batches.partition_point(|batch| batch.header.next_sequence() <= sequence);
    batches
        .get(index)
        .filter(|batch| batch.header.base_sequence <= sequence)
        .ok_or(PartitionError::EventMissing(sequence))
}
