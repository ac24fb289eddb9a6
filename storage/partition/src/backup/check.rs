//! Validates backup rows. Checksums detect corruption, but a hub's owner can upload a crafted file.

use bytes::Bytes;
use roost_engine::TableId;
use roost_model::StoredBatch;

use crate::error::PartitionError;
use crate::pack;
use crate::table::mark::Mark;
use crate::table::partition_row::{self, PartitionRow};
use crate::table::queue::{self, QueueHeader, RowKind};
use crate::table::route_worker::{self, StoredRouteWorker};
use crate::table::{
    CHECKPOINT, EVENT, FEEDBACK, PARTITION, QUEUE, QUEUE_EXPIRY, SESSION, checkpoint, entry, event,
    feedback, file, is_site_row, job, membership, queue_expiry, session, tail, window,
};

/// The highest accepted counter value. It is far above any real one, and low enough that counters cannot overflow.
const MAX_COUNTER: u64 = 1 << 62;

/// Checks that a row decodes. Skips identity and twin rows. `suffix` is the row's key without the replica's prefix.
pub(super) fn row(table: TableId, suffix: &Bytes, value: &Bytes) -> Result<(), PartitionError> {
    match table {
        _ if is_site_row(table, suffix) => Err(PartitionError::row(
            "partition",
            "a backup must not hold slots or the mode of a site",
        )),
        // `PartitionBackup::read_rows` has already decoded this row.
        PARTITION if suffix[..] == partition_row::KEY_SUFFIX => Ok(()),
        PARTITION if suffix[..] == membership::KEY_SUFFIX => membership::decode(value).map(drop),
        PARTITION if suffix.first() == Some(&route_worker::TAG) => {
            StoredRouteWorker::decode(value).map(drop)
        }
        PARTITION if suffix.first() == Some(&route_worker::DEAD_LETTER_TAG) => {
            route_worker::decode_dead_letter(value).map(drop)
        }
        PARTITION if suffix.first() == Some(&file::TAG) => file::check(suffix, value, MAX_COUNTER),
        PARTITION if suffix.first() == Some(&job::TAG) => job::check(suffix, value),
        PARTITION if suffix.first() == Some(&entry::TAG) => entry::check(suffix, value),
        PARTITION if suffix.first() == Some(&window::TAG) => window::check(suffix, value),
        PARTITION if tail::is_row(table, suffix) => events(&pack::open(value.clone())?),
        PARTITION => Mark::decode(suffix, value).map(drop),
        SESSION => session::decode(value).map(drop),
        CHECKPOINT => checkpoint::decode(value).map(drop),
        EVENT => events(&event::decode(suffix, value.clone())?),
        QUEUE => match queue::split_suffix(suffix).map(|(_, kind)| kind) {
            Some(RowKind::Header) => QueueHeader::decode(value).map(drop),
            Some(RowKind::Message(_)) => queue::decode_message(value).map(drop),
            Some(RowKind::Content(_)) => queue::decode_content(value).map(drop),
            Some(RowKind::DeadLetter(_)) => queue::decode_dead_letter(value).map(drop),
            None => Err(PartitionError::row("queue", "unknown kind of key")),
        },
        QUEUE_EXPIRY => queue_expiry::parse(suffix).map(drop),
        FEEDBACK if suffix[..] == feedback::record_suffix(feedback::number_of(suffix)?) => {
            feedback::decode_record(value).map(drop)
        }
        FEEDBACK => feedback::decode_batch(value).map(drop),
        _ => Ok(()),
    }
}

fn events(batches: &[StoredBatch]) -> Result<(), PartitionError> {
    for record in batches
        .iter()
        .filter(|batch| !event::is_gap(batch))
        .flatten()
    {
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
