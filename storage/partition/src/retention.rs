//! How long events are kept. The leader proposes the result as [`TrimEvents`](crate::TrimEvents).

use std::time::Duration;

use roost_model::{SequenceNumber, Timestamp};

use crate::error::PartitionError;
use crate::reader::Reader;

/// Returns the first event that is at most `age` old.
///
/// # Errors
/// Fails on a database error or on corrupt or missing rows.
pub fn first_within_age(
    reader: &Reader,
    now: Timestamp,
    age: Duration,
) -> Result<SequenceNumber, PartitionError> {
    let oldest_allowed = now.saturating_sub(age);
    match reader.oldest_enqueued_at()? {
        Some(oldest) if oldest < oldest_allowed || oldest.is_ahead_of(now) => {
            reader.search_by_time(oldest_allowed, now)
        }
        _ => Ok(reader.bounds().begin),
    }
}

/// Returns the point to which events must be trimmed so that none precedes `first`, and the rest has approximately at
/// most `max_bytes`. Returns `None` if there is nothing to trim.
///
/// Only whole packs and batches are trimmed. The stream's size is recorded only at intervals ([`crate::Cadence`]), so the size
/// limit never removes the newest events.
///
/// # Errors
/// Fails on a database error or on corrupt or missing rows.
pub fn trim_point(
    reader: &Reader,
    first: SequenceNumber,
    max_bytes: u64,
) -> Result<Option<SequenceNumber>, PartitionError> {
    let begin = reader.bounds().begin;
    let point = first.max(reader.sequence_within(max_bytes)?);
    let point = reader.read(|rows, row| {
        if row.begin < point && point < row.next {
            reader.stream(rows, row).row_start(point)
        } else {
            Ok(point)
        }
    })?;
    Ok((point > begin).then_some(point))
}
