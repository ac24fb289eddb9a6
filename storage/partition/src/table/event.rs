//! Rows of events: one batch each, keyed by the sequence number of its first event.
//!
//! A batch without records is a *gap*: its numbers were skipped by a [fork](crate::fork()), and readers step over it.

use bytes::{Bytes, BytesMut};
use roost_model::{BatchHeader, SequenceNumber, StoredBatch};

use super::EVENT;
use super::rows::Rows;
use crate::error::PartitionError;

pub(crate) fn suffix(sequence: SequenceNumber) -> [u8; 8] {
    sequence.get().to_be_bytes()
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
pub(crate) fn decode(suffix: &[u8], value: Bytes) -> Result<StoredBatch, PartitionError> {
    decode_header(suffix, &value)?;
    StoredBatch::decode(value).map_err(|error| PartitionError::row("event", error))
}

/// Like [`decode`], for the header alone.
pub(crate) fn decode_header(suffix: &[u8], value: &[u8]) -> Result<BatchHeader, PartitionError> {
    let header = BatchHeader::decode(value).map_err(|error| PartitionError::row("event", error))?;
    if self::suffix(header.base_sequence) != suffix {
        return Err(PartitionError::row(
            "event",
            "a batch's key does not match its header",
        ));
    }
    Ok(header)
}

/// Checks that a row begins at `next`, and advances `next` past it.
pub(crate) fn advance(
    next: &mut SequenceNumber,
    suffix: &[u8],
    value: &[u8],
) -> Result<(), PartitionError> {
    let header = decode_header(suffix, value)?;
    if header.base_sequence != *next {
        return Err(PartitionError::EventMissing(*next));
    }
    *next = header.next_sequence();
    Ok(())
}

/// Returns the batches whose first event is in `from..to`, ascending.
pub(crate) fn scan(
    rows: &Rows,
    from: SequenceNumber,
    to: SequenceNumber,
) -> impl Iterator<Item = Result<StoredBatch, PartitionError>> + use<'_> {
    rows.scan(EVENT, &suffix(from), &suffix(to)).map(|row| {
        let (suffix, value) = row?;
        decode(&suffix, value)
    })
}

/// Returns the batch that holds an event; `begin` is the oldest event that is kept.
pub(crate) fn batch_of(
    rows: &Rows,
    begin: SequenceNumber,
    sequence: SequenceNumber,
) -> Result<StoredBatch, PartitionError> {
    let from = suffix(begin);
    let to = suffix(sequence.next());
    let (suffix, value) = rows
        .last_before(EVENT, &from, &to)?
        .ok_or(PartitionError::EventMissing(sequence))?;
    let batch = decode(&suffix, value)?;
    if batch.header.next_sequence() <= sequence {
        return Err(PartitionError::EventMissing(sequence));
    }
    Ok(batch)
}
