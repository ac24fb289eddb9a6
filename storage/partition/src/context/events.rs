//! Appends to and trims the event stream.

use bytes::Bytes;
use roost_model::{BatchError, BatchHeader, Record, SequenceNumber, StoredBatch, Timestamp};

use super::Context;
use crate::error::PartitionError;
use crate::pack;
use crate::table::clock_steps::ClockSteps;
use crate::table::mark::{self, Mark};
use crate::table::window::{self, OpenWindow, Window};
use crate::table::{self, EVENT, PARTITION, SESSION};

/// Under `ApplyRules::splits_batches`, only a batch of one record is larger. A device's history reads a whole batch for
/// each message.
const MAX_BATCH_BYTES: usize = 8 << 10;
/// Packs shrink with a short cadence, because each mark ends the open one.
const MIN_PACKS_PER_WINDOW: u64 = 32;

impl Context<'_> {
    /// Sets the stream's time back to that of the log entry, if it is further ahead than skew explains.
    pub(crate) fn follow_clock(&mut self) -> Result<(), PartitionError> {
        if !self.rules.follows_clock {
            return Ok(());
        }
        self.sessions.write().set_time(self.at);
        let last = self.row.last_enqueued_at;
        if !last.is_ahead_of(self.at) && !self.at.is_ahead_of(last) {
            return Ok(());
        }
        let before: ClockSteps = self.entry(&ClockSteps::key())?.unwrap_or_default();
        let mut steps = before.clone();
        self.row.last_enqueued_at = steps.follow(self.row.begin..=self.row.next, last, self.at);
        if steps != before {
            self.put_entry(&ClockSteps::key(), &steps);
            // Ends the open pack, which would otherwise wait for the former time.
            self.write_sessions();
        }
        Ok(())
    }

    /// Returns the enqueue time for new events: the envelope's time, unless the stream's is later.
    pub(crate) fn enqueue_time(&self) -> Timestamp {
        self.at.max(self.row.last_enqueued_at)
    }

    /// Stores `count` encoded records and returns the first sequence number.
    pub(crate) fn store_events(
        &mut self,
        count: u32,
        records: &[u8],
    ) -> Result<SequenceNumber, PartitionError> {
        let base = self.row.next;
        let (mut left, mut rest) = (count, records);
        if self.rules.splits_batches && records.len() > MAX_BATCH_BYTES {
            let (mut taken, mut bytes) = (0, 0);
            for (_, record) in Record::frames(records) {
                if taken > 0 && bytes + record.len() > MAX_BATCH_BYTES {
                    self.store_batch(taken, &rest[..bytes])?;
                    (left, rest) = (left - taken, &rest[bytes..]);
                    (taken, bytes) = (0, 0);
                }
                (taken, bytes) = (taken + 1, bytes + record.len());
            }
        }
        self.store_batch(left, rest)?;
        self.tally.stored(count, records.len());
        let row = &self.row;
        if row.next.get() - row.sessions_written_at.get() >= self.cadence.events
            || row.appended_bytes - row.sessions_written_bytes >= self.cadence.bytes
        {
            self.write_sessions();
        }
        Ok(base)
    }

    fn store_batch(&mut self, count: u32, records: &[u8]) -> Result<(), PartitionError> {
        debug_assert!(count > 0, "two batches would have the same key");
        let base = self.row.next;
        let header = BatchHeader::new(base, self.enqueue_time(), count);
        let next = base
            .checked_add(u64::from(count))
            .ok_or(PartitionError::Records(BatchError::SequenceOverflow))?;
        let batch = StoredBatch {
            header,
            records: Bytes::copy_from_slice(records),
        };
        let pack_bytes =
            pack::TARGET_BYTES.min((self.cadence.bytes / MIN_PACKS_PER_WINDOW) as usize);
        self.tail
            .append(batch, self.rules, pack_bytes, self.tx.batch_mut())?;
        self.open_window.write().add(&header, records);
        self.row.next = next;
        self.row.last_enqueued_at = header.enqueued_at;
        self.row.appended_bytes += records.len() as u64;
        Ok(())
    }

    /// Writes the dirty session rows and a [`Mark`], and closes the current window (a range of events) of the
    /// per-device event index.
    pub(crate) fn write_sessions(&mut self) {
        // Trims and copies rely on a row that starts at each mark.
        self.tail.spill(self.tx.batch_mut());
        let tx = &mut self.tx;
        self.sessions.write().write_dirty(|key, state| {
            tx.put_unread(SESSION, key, &table::session::encode(state));
        });
        let mark = Mark {
            sequence: self.row.next,
            bytes: self.row.appended_bytes,
        };
        self.tx
            .put_unread(PARTITION, &mark::suffix(mark.sequence), &mark.encode());
        self.new_marks.push(mark);
        self.row.sessions_written_at = mark.sequence;
        self.row.sessions_written_bytes = mark.bytes;
        let closed = std::mem::replace(
            &mut *self.open_window.write(),
            OpenWindow::new(mark.sequence),
        );
        debug_assert_eq!(closed.range.end, mark.sequence);
        if self.rules.indexes_events && !closed.range.is_empty() {
            for (suffix, value) in closed.into_rows(self.rules.indexes_topics) {
                self.tx.put(PARTITION, &suffix, value);
            }
        }
    }

    /// Deletes the event index's windows that end at or before `end`. Deletes by key, because a range tombstone for
    /// each bucket at every trim would slow down reads of the whole table.
    fn trim_windows(&mut self, end: SequenceNumber) -> Result<(), PartitionError> {
        let from = window::suffix(self.row.begin);
        let to = window::suffix(end.next());
        let rows: Vec<_> = self
            .tx
            .rows(PARTITION, &from, &to)
            .collect::<Result<_, _>>()?;
        for (suffix, value) in rows {
            for suffix in Window::decode(&suffix, &value)?.suffixes() {
                self.tx.delete(PARTITION, &suffix);
            }
        }
        Ok(())
    }

    /// Deletes all packs and plain batches that end at or before `before`.
    pub(crate) fn trim(&mut self, before: SequenceNumber) -> Result<(), PartitionError> {
        let end = self.row_boundary(before)?;
        let begin = self.row.begin;
        if end <= begin {
            return Ok(());
        }
        if end > self.row.sessions_written_at {
            // The events from which the sessions' progress is recovered are about to be trimmed.
            self.write_sessions();
        }
        if let Some(mark) = self.mark_at_or_before(end)? {
            self.row.trimmed_bytes = self.row.trimmed_bytes.max(mark.bytes);
        }
        self.tx.delete_range_unread(
            EVENT,
            &table::event::suffix(begin),
            &table::event::suffix(end),
        );
        let marks = (mark::suffix(begin), mark::suffix(end.next()));
        self.tx.delete_range_unread(PARTITION, &marks.0, &marks.1);
        self.trim_windows(end)?;
        self.trim_deleted_devices(end)?;
        self.row.begin = end;
        Ok(())
    }

    /// Returns the last boundary between rows at or before `sequence`.
    fn row_boundary(&self, sequence: SequenceNumber) -> Result<SequenceNumber, PartitionError> {
        if sequence >= self.row.next {
            return Ok(self.row.next);
        }
        if sequence <= self.row.begin {
            return Ok(self.row.begin);
        }
        if let Some(start) = self.tail.row_start(sequence) {
            return Ok(start);
        }
        match table::event::row_of(self.tx.stored(), self.row.begin, sequence) {
            // Leaders propose only boundaries, so a replica with a damaged block trims the same events as the others.
            Err(error) if error.is_unreadable_data() => Ok(sequence),
            row => Ok(row?.0.base_sequence),
        }
    }

    fn mark_at_or_before(&self, sequence: SequenceNumber) -> Result<Option<Mark>, PartitionError> {
        let new = self
            .new_marks
            .partition_point(|mark| mark.sequence <= sequence);
        match new.checked_sub(1).and_then(|last| self.new_marks.get(last)) {
            Some(mark) => Ok(Some(*mark)),
            None => Mark::at_or_before(self.tx.stored(), sequence),
        }
    }
}
