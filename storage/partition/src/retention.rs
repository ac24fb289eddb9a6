//! How long events are kept.

use std::time::Duration;

use roost_model::{SequenceNumber, Timestamp};

use crate::error::PartitionError;
use crate::reader::Reader;

/// Returns the point to which events must be trimmed to satisfy `max_age` and, approximately, `max_bytes`, if any. The
/// leader proposes it as [`TrimEvents`](crate::TrimEvents).
///
/// Only whole packs and batches are trimmed. The stream's size is recorded only at intervals ([`crate::Cadence`]), so the size
/// limit never removes the newest events.
///
/// # Errors
/// Fails on a database error or on corrupt or missing rows.
pub fn trim_point(
    reader: &Reader,
    now: Timestamp,
    max_age: Duration,
    max_bytes: u64,
) -> Result<Option<SequenceNumber>, PartitionError> {
    let begin = reader.bounds().begin;
    let oldest_allowed = now.saturating_sub(max_age);
    let by_age = match reader.oldest_enqueued_at()? {
        Some(oldest) if oldest < oldest_allowed => reader.sequence_at_or_after(oldest_allowed)?,
        _ => begin,
    };
    let point = by_age.max(reader.sequence_within(max_bytes)?);
    let point = reader.read(|rows, row| {
        if row.begin < point && point < row.next {
            reader.stream(rows, row).row_start(point)
        } else {
            Ok(point)
        }
    })?;
    Ok((point > begin).then_some(point))
}
