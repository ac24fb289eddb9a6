//! Feedback rows: `0, number u64 BE` for a pending record, and `1, number u64 BE` for a batch.
//!
//! A row's *key suffix* is its key without the replica's prefix.

use roost_model::{FeedbackBatch, FeedbackRecord, codec};

use crate::error::PartitionError;

const VERSION: u8 = 1;
const RECORD: u8 = 0;
const BATCH: u8 = 1;

pub(crate) fn record_suffix(number: u64) -> [u8; 9] {
    numbered_key(RECORD, number)
}

pub(crate) fn batch_suffix(number: u64) -> [u8; 9] {
    numbered_key(BATCH, number)
}

/// Returns the range of key suffixes that contains all batches.
pub(crate) fn batches() -> ([u8; 1], [u8; 1]) {
    ([BATCH], [BATCH + 1])
}

/// Returns the number at the end of a key suffix.
pub(crate) fn number_of(suffix: &[u8]) -> Result<u64, PartitionError> {
    suffix
        .last_chunk()
        .map(|bytes| u64::from_be_bytes(*bytes))
        .ok_or_else(|| PartitionError::row("feedback", "a key is missing its number"))
}

pub(crate) fn encode_record(record: &FeedbackRecord) -> Vec<u8> {
    codec::encode(VERSION, record)
}

pub(crate) fn decode_record(bytes: &[u8]) -> Result<FeedbackRecord, PartitionError> {
    codec::decode(VERSION, bytes)
        .map(|(_, record)| record)
        .map_err(|error| PartitionError::row("feedback", error))
}

pub(crate) fn encode_batch(batch: &FeedbackBatch) -> Vec<u8> {
    codec::encode(VERSION, batch)
}

pub(crate) fn decode_batch(bytes: &[u8]) -> Result<FeedbackBatch, PartitionError> {
    codec::decode(VERSION, bytes)
        .map(|(_, batch)| batch)
        .map_err(|error| PartitionError::row("feedback", error))
}

fn numbered_key(tag: u8, number: u64) -> [u8; 9] {
    let mut suffix = [tag; 9];
    suffix[1..].copy_from_slice(&number.to_be_bytes());
    suffix
}
