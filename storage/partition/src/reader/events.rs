//! Reads the event stream.

use std::ops::Range;
use std::sync::atomic::Ordering;

use roost_model::body::decoded_size;
use roost_model::{BatchHeader, Record, SequenceNumber, StoredBatch, Timestamp};

use super::Reader;
use crate::error::PartitionError;
use crate::table::clock_steps::ClockSteps;
use crate::table::mark::Mark;
use crate::table::{entry, event};

/// Where the stream begins and ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EventBounds {
    /// The oldest event that is kept; `next` when there is none.
    pub begin: SequenceNumber,
    /// The sequence number of the next event.
    pub next: SequenceNumber,
    /// The enqueue time of the newest event ever stored, or `Timestamp::NEVER`. It follows a clock that is set back.
    pub last_enqueued_at: Timestamp,
}

impl EventBounds {
    pub fn is_empty(&self) -> bool {
        self.begin == self.next
    }
}

impl Reader {
    /// The size of the events that one step of a long scan reads.
    pub(crate) const STEP_BYTES: usize = 1 << 20;

    /// Returns the stream's bounds, without disk I/O.
    pub fn bounds(&self) -> EventBounds {
        let row = self.row();
        EventBounds {
            begin: row.begin,
            next: row.next,
            last_enqueued_at: row.last_enqueued_at,
        }
    }

    /// Returns the size of the retained records in bytes. It is approximate, because the stream's size is recorded only
    /// at intervals, in rows called marks.
    pub fn event_bytes(&self) -> u64 {
        let row = self.row();
        row.appended_bytes - row.trimmed_bytes
    }

    /// Returns the size of the records that were applied since the replica was opened.
    pub fn event_bytes_written(&self) -> u64 {
        self.shared.event_bytes_written.load(Ordering::Relaxed)
    }

    /// Returns whether trimmed events take up enough disk space for the next flush to compact them.
    pub fn needs_compaction(&self) -> bool {
        matches!(self.trimmed_range(), Ok(Some(_)))
    }

    /// Returns up to `max_events` events, starting at `from` or the oldest retained one, and splitting batches as
    /// needed. Stops after the batch that reaches `max_bytes`. Skips gaps left by a [fork](crate::fork()).
    ///
    /// # Errors
    /// Fails on a database error or on corrupt or missing rows.
    pub fn events(
        &self,
        from: SequenceNumber,
        max_events: usize,
        max_bytes: usize,
    ) -> Result<Vec<StoredBatch>, PartitionError> {
        self.read(|rows, row| {
            let at = from.max(row.begin);
            let mut found = Vec::new();
            if at >= row.next || max_events == 0 {
                return Ok(found);
            }
            let mut events = 0;
            let mut bytes = 0;
            for batch in self.stream(rows, row).batches_from(at) {
                let batch = batch?;
                if event::is_gap(&batch) {
                    continue;
                }
                let batch = slice_batch(batch, at, max_events - events)?;
                events += batch.header.count as usize;
                bytes += batch.records.len();
                found.push(batch);
                if events >= max_events || bytes >= max_bytes {
                    break;
                }
            }
            Ok(found)
        })
    }

    /// Takes the first events off `range`, until they have about a mebibyte, or twice that when inflated.
    pub(crate) fn take_events(
        &self,
        range: &mut Range<SequenceNumber>,
    ) -> Result<Vec<(SequenceNumber, Timestamp, Record)>, PartitionError> {
        let (mut events, mut bytes) = (Vec::new(), 0);
        // If nothing is returned, the range has only the numbers that a restore has skipped.
        let start = std::mem::replace(&mut range.start, range.end);
        for batch in self.events(start, usize::MAX, Self::STEP_BYTES)? {
            for item in &batch {
                let (sequence, record) =
                    item.map_err(|error| PartitionError::row("event", error))?;
                range.start = sequence.min(range.end);
                if sequence >= range.end || bytes > 2 * Self::STEP_BYTES {
                    return Ok(events);
                }
                bytes += decoded_size(&record);
                events.push((sequence, batch.header.enqueued_at, record));
                range.start = sequence.next();
            }
        }
        Ok(events)
    }

    /// Returns the first event that was enqueued at or after a time; the end of the stream if there is none.
    ///
    /// # Errors
    /// Fails on a database error or on corrupt or missing rows.
    pub fn sequence_at_or_after(&self, time: Timestamp) -> Result<SequenceNumber, PartitionError> {
        self.search_by_time(time, Timestamp::NEVER)
    }

    /// Like [`Self::sequence_at_or_after`], and [trusts](ClockSteps::trust_until) the dates up to a time.
    pub(crate) fn search_by_time(
        &self,
        time: Timestamp,
        trusted_until: Timestamp,
    ) -> Result<SequenceNumber, PartitionError> {
        self.read(|rows, row| {
            let mut steps: ClockSteps = entry::read(rows, &ClockSteps::key())?.unwrap_or_default();
            steps.trust_until(trusted_until);
            if steps.ordered_time(row.next, row.last_enqueued_at) < time {
                return Ok(row.next);
            }
            let stream = self.stream(rows, row);
            let is_earlier = |header: &BatchHeader| {
                let last = SequenceNumber(header.next_sequence().get() - 1);
                steps.ordered_time(last, header.enqueued_at) < time
            };
            // A pack's own header has the time of its last event, so only one pack is decompressed.
            let start =
                partition_point(row.begin..row.next, |at| stream.row_header(at), is_earlier)?;
            if start == row.next {
                return Ok(start);
            }
            let end = stream.row_header(start)?.next_sequence();
            partition_point(start..end, |at| stream.header_of(at), is_earlier)
        })
    }

    /// Returns the enqueue time of the oldest retained event.
    ///
    /// # Errors
    /// Fails on a database error or on corrupt or missing rows.
    pub fn oldest_enqueued_at(&self) -> Result<Option<Timestamp>, PartitionError> {
        self.read(|rows, row| {
            if row.begin == row.next {
                return Ok(None);
            }
            Ok(Some(
                self.stream(rows, row).header_of(row.begin)?.enqueued_at,
            ))
        })
    }

    /// Returns the first sequence number from which the retained records have at most `max_bytes`, to the precision of
    /// marks; the start of the stream if all of them fit.
    pub(crate) fn sequence_within(&self, max_bytes: u64) -> Result<SequenceNumber, PartitionError> {
        self.read(|rows, row| {
            if row.appended_bytes - row.trimmed_bytes <= max_bytes {
                return Ok(row.begin);
            }
            let mut within = row.begin;
            for mark in Mark::all(rows) {
                let mark = mark?;
                within = within.max(mark.sequence);
                if row.appended_bytes.saturating_sub(mark.bytes) <= max_bytes {
                    break;
                }
            }
            Ok(within)
        })
    }
}

/// Returns the start of the first batch or pack in `range` that is not earlier.
fn partition_point(
    mut range: Range<SequenceNumber>,
    header_at: impl Fn(SequenceNumber) -> Result<BatchHeader, PartitionError>,
    is_earlier: impl Fn(&BatchHeader) -> bool,
) -> Result<SequenceNumber, PartitionError> {
    while !range.is_empty() {
        let header = header_at(SequenceNumber(range.start.get().midpoint(range.end.get())))?;
        if is_earlier(&header) {
            range.start = header.next_sequence();
        } else {
            range.end = header.base_sequence;
        }
    }
    Ok(range.start)
}

/// Returns the part of a batch that begins at `from` and has at most `max` events. A batch that begins later is cut at
/// its end only.
fn slice_batch(
    batch: StoredBatch,
    from: SequenceNumber,
    max: usize,
) -> Result<StoredBatch, PartitionError> {
    let StoredBatch { header, records } = batch;
    let before = from.get().saturating_sub(header.base_sequence.get());
    let left = u64::from(header.count).saturating_sub(before);
    let count = u32::try_from(max).unwrap_or(u32::MAX).min(left as u32);
    let mut rest = records.clone();
    for _ in 0..before {
        skip(&mut rest)?;
    }
    let mut records = rest.clone();
    if u64::from(count) < left {
        for _ in 0..count {
            skip(&mut rest)?;
        }
        records.truncate(records.len() - rest.len());
    }
    let base = SequenceNumber(header.base_sequence.get() + before);
    let header = BatchHeader {
        base_sequence: base,
        count,
        ..header
    };
    Ok(StoredBatch { header, records })
}

fn skip(records: &mut bytes::Bytes) -> Result<(), PartitionError> {
    match Record::split(records) {
        Ok(Some(_)) => Ok(()),
        Ok(None) => Err(PartitionError::row(
            "event",
            "a batch holds too few records",
        )),
        Err(error) => Err(PartitionError::row("event", error)),
    }
}
