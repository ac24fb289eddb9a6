//! Reads the events around damaged blocks and missing rows, and puts [gaps](crate::table::event) in place of the others.

pub(crate) mod removed_files;

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use roost_engine::EngineError;
use roost_model::{BatchHeader, SequenceNumber, StoredBatch, Timestamp};

use crate::error::PartitionError;
use crate::table::mark::Mark;
use crate::table::rows::Rows;
use crate::table::stream::Stream;
use crate::table::{EVENT, event};

/// Consecutive events that a replica cannot read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostEvents {
    pub events: Range<SequenceNumber>,
    /// The enqueue time of the event before them, if that can be read.
    pub not_before: Option<Timestamp>,
    /// The enqueue time of the event after them, or of the partition's last event.
    pub not_after: Timestamp,
}

/// Visits the batches from the start of a row to the end of the stream. If `skips_damage` is set, those that cannot be
/// read are gaps.
pub(crate) fn read_batches(
    stream: &Stream<'_>,
    mut from: SequenceNumber,
    skips_damage: bool,
    mut visit: impl FnMut(&StoredBatch) -> Result<(), PartitionError>,
) -> Result<(), PartitionError> {
    if skips_damage {
        let end = stream.tail.start_or(stream.row.next);
        read_rows(stream, from..end, |suffix, value| {
            event::decode(suffix, value)?
                .iter()
                .try_for_each(&mut visit)
        })?;
        from = end;
    }
    stream
        .batches_from(from)
        .try_for_each(|batch| visit(&batch?))
}

/// Passes the key suffix and value of each row that begins in `range` to `visit`. A row must begin at its start.
///
/// Looks rows up one by one, because a scan also fails at a damaged block that follows its last row.
pub(crate) fn read_rows(
    stream: &Stream<'_>,
    range: Range<SequenceNumber>,
    mut visit: impl FnMut(&[u8], Bytes) -> Result<(), PartitionError>,
) -> Result<Vec<LostEvents>, PartitionError> {
    let (mut at, mut lost) = (range.start, Vec::new());
    let before = (at > stream.row.begin).then(|| stream.header_of(SequenceNumber(at.get() - 1)));
    let mut not_before = before.and_then(Result::ok).map(|header| header.enqueued_at);
    while at < range.end {
        let (start, suffix) = (at, event::suffix(at));
        let found = stream.rows.get(EVENT, &suffix);
        if !is_damaged(&found)
            && let Some(value) = found?
        {
            not_before = Some(event::decode_header(&suffix, &value)?.enqueued_at);
            event::advance(&mut at, &suffix, &value)?;
            visit(&suffix, value)?;
            continue;
        }
        let (end, not_after) = next_readable(stream, at)?;
        for next in gap_ends(stream.rows, at..end)? {
            if at < range.end {
                let count = u32::try_from(next.get() - at.get());
                let count = count.map_err(|_| PartitionError::EventMissing(at))?;
                let gap = event::encode_header(&BatchHeader::new(at, not_after, count));
                visit(&event::suffix(at), gap.freeze())?;
                at = next;
            }
        }
        lost.push(LostEvents {
            events: start..at,
            not_before,
            not_after,
        });
    }
    Ok(lost)
}

fn is_damaged(found: &Result<Option<Bytes>, EngineError>) -> bool {
    matches!(found, Err(EngineError::Corruption(_)))
}

/// Returns the number and the enqueue time of the first event after the damaged blocks at `start`.
fn next_readable(
    stream: &Stream<'_>,
    start: SequenceNumber,
) -> Result<(SequenceNumber, Timestamp), PartitionError> {
    let end = stream.tail.start_or(stream.row.next);
    let suffix = |number: u64| event::suffix(SequenceNumber(number));
    let fails = |number: u64| is_damaged(&stream.rows.get(EVENT, &suffix(number)));
    // Only the keys of damaged blobs fail, not the numbers between them. The read of `start` has located its neighbours.
    let (key, prefix) = (
        stream.rows.key(EVENT, &suffix(start.get())),
        stream.rows.prefix.stream(),
    );
    let mut damaged = stream.rows.store.damaged_files().into_iter();
    let blobs = damaged.find(|it| it.is_blob() && it.first_key <= key && key <= it.last_key);
    let start = blobs.map_or(start, |it| event::sequence_of(prefix.suffix(&it.last_key)));
    // The steps grow slowly, so that they do not pass an intact block between two damaged ones.
    let (mut low, mut high) = (start.get(), start.get() + 1);
    while high < end.get() && fails(high) {
        (low, high) = (high, end.get().min(high + 1 + (high - start.get()) / 16));
    }
    while low + 1 < high {
        let middle = low.midpoint(high);
        if fails(middle) {
            low = middle;
        } else {
            high = middle;
        }
    }
    let mut rows = stream.rows.scan(EVENT, &suffix(high), &event::suffix(end));
    let batches = match rows.next().transpose()? {
        Some((suffix, value)) => event::decode(&suffix, value)?,
        None => stream.tail.batches.clone(),
    };
    Ok(batches
        .first()
        .map_or((end, stream.row.last_enqueued_at), |batch| {
            (batch.header.base_sequence, batch.header.enqueued_at)
        }))
}

/// Returns the ends of the gaps that cover `range`. A row must begin at each mark, which trims and copies rely on, and
/// at the start of each damaged file, because those are replaced one at a time.
fn gap_ends(
    rows: &Rows,
    range: Range<SequenceNumber>,
) -> Result<BTreeSet<SequenceNumber>, PartitionError> {
    let mut ends = BTreeSet::from([range.end]);
    for mark in Mark::all(rows) {
        ends.insert(mark?.sequence);
    }
    let prefix = rows.prefix.stream();
    for file in rows.store.damaged_files() {
        if file.first_key.starts_with(&prefix.start()) {
            ends.insert(event::sequence_of(prefix.suffix(&file.first_key)));
        }
    }
    ends.retain(|end| range.start < *end && *end <= range.end);
    Ok(ends)
}
