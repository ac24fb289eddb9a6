//! Moves the end of the event stream ahead, with everything that points to it.

use roost_engine::Batch;
use roost_model::{BatchHeader, ETag, SequenceNumber, StoredBatch, Timestamp};

use crate::error::PartitionError;
use crate::salvage;
use crate::table::alarm::{self, AlarmCursor};
use crate::table::mark::{self, Mark};
use crate::table::partition_row::PartitionRow;
use crate::table::route_worker::{self, StoredRouteWorker};
use crate::table::routes::RoutesHead;
use crate::table::rows::Rows;
use crate::table::stream::Stream;
use crate::table::tail::{Tail, TailWriter};
use crate::table::window::{OpenWindow, Window};
use crate::table::{EVENT, PARTITION, entry, event};

/// Makes `next` the sequence number of the next event.
pub(super) fn jump_to(
    rows: &Rows,
    row: &mut PartitionRow,
    next: SequenceNumber,
    at: Timestamp,
    batch: &mut Batch,
) -> Result<(), PartitionError> {
    advance_route_workers(rows, row, next, at, batch)?;
    advance_alarm_cursors(rows, row, next, batch)?;
    close_window(rows, row, next, batch)?;
    let mut tail = TailWriter::new(rows, Tail::read(rows, row)?);
    tail.spill(batch);
    tail.finish(batch);
    skip_event_numbers(rows, row, next, batch);
    Ok(())
}

/// Advances caught-up route workers to `next`, so that skipped numbers count as neither pending nor lost.
fn advance_route_workers(
    rows: &Rows,
    row: &PartitionRow,
    next: SequenceNumber,
    at: Timestamp,
    batch: &mut Batch,
) -> Result<(), PartitionError> {
    // Forget the routing's version, because the restored routing may be older than this partition's data.
    if let Some(head) = entry::read::<RoutesHead>(rows, &RoutesHead::key())? {
        let etag = ETag::default();
        let key = rows.prefix.key(&entry::suffix(&RoutesHead::key()));
        batch.put(
            PARTITION,
            &key,
            &entry::encode_internal(&RoutesHead { etag, ..head }),
        );
    }
    for mut worker in StoredRouteWorker::all(rows)? {
        worker.routing = ETag::default();
        worker.record.skip_to(row.begin, at);
        if worker.record.next >= row.next {
            worker.record.next = next;
        }
        batch.put(
            PARTITION,
            &rows.prefix.key(&route_worker::suffix(worker.id)),
            &worker.encode(),
        );
    }
    Ok(())
}

/// Does the same for the cursors of the alarm rules.
fn advance_alarm_cursors(
    rows: &Rows,
    row: &PartitionRow,
    next: SequenceNumber,
    batch: &mut Batch,
) -> Result<(), PartitionError> {
    for suffix in alarm::cursor_keys().iter().map(entry::suffix) {
        let Some(stored) = rows.get(PARTITION, &suffix)? else {
            continue;
        };
        let cursor: AlarmCursor = entry::decode_internal(&stored)?;
        if cursor.next >= row.next {
            let advanced = entry::encode_internal(&AlarmCursor { next, ..cursor });
            batch.put(PARTITION, &rows.prefix.key(&suffix), &advanced);
        }
    }
    Ok(())
}

fn start_of_last_batches(row: &PartitionRow) -> SequenceNumber {
    row.sessions_written_at.max(row.begin).min(row.next)
}

/// Visits the batches since the sessions were written. Known damage among them does not prevent a rescue.
pub(super) fn read_last_batches(
    rows: &Rows,
    row: &PartitionRow,
    visit: impl FnMut(&StoredBatch) -> Result<(), PartitionError>,
) -> Result<(), PartitionError> {
    let is_damaged = !rows.store.damaged_files().is_empty();
    let stream = Stream::open(rows, row)?;
    salvage::read_batches(&stream, start_of_last_batches(row), is_damaged, visit)
}

/// Stores the event index's open window (the range of events that is not indexed on disk yet), extended over the
/// sequence numbers that are skipped up to `next`.
///
/// Does nothing in a partition without stored windows.
fn close_window(
    rows: &Rows,
    row: &PartitionRow,
    next: SequenceNumber,
    batch: &mut Batch,
) -> Result<(), PartitionError> {
    if Window::up_to(rows, row.next).next().transpose()?.is_none() {
        return Ok(());
    }
    let mut window = OpenWindow::new(start_of_last_batches(row));
    read_last_batches(rows, row, |stored| {
        window.add(&stored.header, &stored.records);
        Ok(())
    })?;
    window.range.end = next;
    // This window has no topic postings at any level. Logs hold forced failovers, so its bytes must not change.
    for (suffix, value) in window.into_rows(false) {
        batch.put(PARTITION, &rows.key(PARTITION, &suffix), &value);
    }
    Ok(())
}

/// Fills the stream up to `next` with gap batches, which use up sequence numbers but hold no events. They carry the
/// last event's time, so that retention drops them with it.
pub(super) fn skip_event_numbers(
    rows: &Rows,
    row: &mut PartitionRow,
    next: SequenceNumber,
    batch: &mut Batch,
) {
    let end = Mark {
        sequence: next,
        bytes: row.appended_bytes,
    };
    if row.begin == row.next {
        row.begin = next;
        row.next = next;
    } else {
        while row.next < next {
            let count = u32::try_from(next.get() - row.next.get()).unwrap_or(u32::MAX);
            let gap = BatchHeader::new(row.next, row.last_enqueued_at, count);
            let value = event::encode_header(&gap);
            batch.put(EVENT, &rows.key(EVENT, &event::suffix(row.next)), &value);
            row.next = gap.next_sequence();
        }
        batch.put(
            PARTITION,
            &rows.prefix.key(&mark::suffix(next)),
            &end.encode(),
        );
    }
    row.sessions_written_at = end.sequence;
    row.sessions_written_bytes = end.bytes;
}
