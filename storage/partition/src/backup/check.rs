//! Validates backup rows. Checksums detect corruption, but a hub's owner can upload a crafted file.

use bytes::Bytes;
use roost_engine::TableId;

use crate::error::PartitionError;
use crate::table::lane::{self, StoredLane};
use crate::table::mark::Mark;
use crate::table::partition_row::{self, PartitionRow};
use crate::table::queue::{self, QueueHeader, RowKind};
use crate::table::{
    CHECKPOINT, EVENT, FEEDBACK, PARTITION, QUEUE, QUEUE_EXPIRY, SESSION, checkpoint, entry, event,
    feedback, file, job, membership, queue_expiry, session, window,
};

/// The highest accepted counter value. It is far above any real one, and low enough that counters cannot overflow.
const MAX_COUNTER: u64 = 1 << 62;

/// Checks that a row decodes. Skips identity and twin rows. `tail` is the row's key without the replica's prefix.
pub(super) fn row(table: TableId, tail: &Bytes, value: &Bytes) -> Result<(), PartitionError> {
    match table {
        // `PartitionBackup::read_rows` has already decoded this row.
        PARTITION if tail[..] == partition_row::TAIL => Ok(()),
        PARTITION if tail[..] == membership::TAIL => membership::decode(value).map(drop),
        PARTITION if tail.first() == Some(&lane::TAG) => StoredLane::decode(value).map(drop),
        PARTITION if tail.first() == Some(&lane::DEAD_LETTER_TAG) => {
            lane::decode_dead_letter(value).map(drop)
        }
        PARTITION if tail.first() == Some(&file::TAG) => file::check(tail, value, MAX_COUNTER),
        PARTITION if tail.first() == Some(&job::TAG) => job::check(tail, value),
        PARTITION if tail.first() == Some(&entry::TAG) => entry::check(tail, value),
        PARTITION if tail.first() == Some(&window::TAG) => window::check(tail, value),
        PARTITION => Mark::decode(tail, value).map(drop),
        SESSION => session::decode(value).map(drop),
        CHECKPOINT => checkpoint::decode(value).map(drop),
        EVENT => events(tail, value),
        QUEUE => match queue::split_tail(tail).map(|(_, kind)| kind) {
            Some(RowKind::Header) => QueueHeader::decode(value).map(drop),
            Some(RowKind::Message(_)) => queue::decode_message(value).map(drop),
            Some(RowKind::Content(_)) => queue::decode_content(value).map(drop),
            Some(RowKind::DeadLetter(_)) => queue::decode_dead_letter(value).map(drop),
            None => Err(PartitionError::row("queue", "unknown kind of key")),
        },
        QUEUE_EXPIRY => queue_expiry::parse(tail).map(drop),
        FEEDBACK if tail[..] == feedback::record_tail(feedback::number_of(tail)?) => {
            feedback::decode_record(value).map(drop)
        }
        FEEDBACK => feedback::decode_batch(value).map(drop),
        _ => Ok(()),
    }
}

fn events(tail: &[u8], value: &Bytes) -> Result<(), PartitionError> {
    let batch = event::decode(tail, value.clone())?;
    if event::is_gap(&batch) {
        return Ok(());
    }
    for record in &batch {
        let (_, record) = record.map_err(|error| PartitionError::row("event", error))?;
        let decoded = record.identity().and_then(|_| record.event());
        decoded.map_err(|error| PartitionError::row("event", error))?;
    }
    Ok(())
}

/// Refuses counters that would overflow, which would stop every replica.
pub(super) fn counters(row: &PartitionRow) -> Result<(), PartitionError> {
    let position = row.position.map_or(0, |last| last.index.max(last.term));
    let counters = [
        position,
        row.next.get(),
        row.appended_bytes,
        row.last_epoch.get(),
        row.last_generation.get(),
        row.last_etag.0,
        row.last_message,
        row.feedback_next,
    ];
    let is_ordered = row.begin <= row.next
        && row.trimmed_bytes <= row.appended_bytes
        && row.feedback_begin <= row.feedback_next;
    if is_ordered && counters.iter().all(|counter| *counter <= MAX_COUNTER) {
        Ok(())
    } else {
        Err(PartitionError::row(
            "partition",
            "its counters are out of range",
        ))
    }
}
