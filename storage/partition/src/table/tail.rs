//! The tail of the stream: the newest batches, which do not fill a [pack] yet. Since level 10.
//!
//! They stay out of the table of events, so that its rows never change and its files never overlap. Their keys are their
//! positions in the tail. Each pack reuses those keys, so few of these rows ever reach a file.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use roost_engine::Batch;
use roost_model::{SequenceNumber, StoredBatch};

use super::partition_row::PartitionRow;
use super::rows::Rows;
use super::{EVENT, PARTITION, event};
use crate::error::PartitionError;
use crate::pack::{self, Batches};
use crate::rules::ApplyRules;

pub(crate) const TAG: u8 = 11;
/// The longest time between a pack's first and last event. Retention trims only whole packs, so it can be this late.
const MAX_SPAN: Duration = Duration::from_secs(60);

/// The tail in memory. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tail {
    pub(crate) batches: Batches,
    /// Their size as the content of a pack.
    bytes: usize,
}

/// Collects the changes of one write. A batch that is packed in the same write never gets a row in the tail.
#[derive(Debug)]
pub(crate) struct TailWriter<'a> {
    rows: &'a Rows,
    tail: Tail,
    /// The number of stored rows, and how many of them are still current.
    stored: usize,
    current: usize,
    /// The first sequence number of each row that this write adds to the table of events.
    new_rows: Vec<SequenceNumber>,
}

pub(crate) fn suffix(position: usize) -> [u8; 3] {
    let [high, low] = (position as u16).to_be_bytes();
    [TAG, high, low]
}

pub(crate) fn is_row(table: roost_engine::TableId, suffix: &[u8]) -> bool {
    table == PARTITION && suffix.first() == Some(&TAG)
}

fn corrupt() -> PartitionError {
    PartitionError::row("partition", "the newest events are corrupt")
}

// === impl Tail ===

impl Tail {
    pub(crate) fn read(rows: &Rows, row: &PartitionRow) -> Result<Self, PartitionError> {
        let mut tail = Self::default();
        for found in rows.scan(PARTITION, &[TAG], &[TAG + 1]) {
            let (suffix, value) = found?;
            tail.add_row(&suffix, value)?;
        }
        tail.check(row).map(|()| tail)
    }

    /// Adds the next stored row.
    pub(crate) fn add_row(&mut self, key: &[u8], value: Bytes) -> Result<(), PartitionError> {
        let batch = StoredBatch::decode(value).map_err(|_| corrupt())?;
        let base = batch.header.base_sequence;
        if key != suffix(self.batches.len()) || event::is_gap(&batch) || self.end_or(base) != base {
            return Err(corrupt());
        }
        self.push(batch);
        (self.bytes < pack::TARGET_BYTES)
            .then_some(())
            .ok_or_else(corrupt)
    }

    /// Checks that the tail ends the stream of `row`, and that no mark lies within it.
    pub(crate) fn check(&self, row: &PartitionRow) -> Result<(), PartitionError> {
        let is_valid = self.end_or(row.next) == row.next
            && self.start_or(row.next) >= row.begin.max(row.sessions_written_at);
        is_valid.then_some(()).ok_or_else(corrupt)
    }

    /// Returns the first event, or `next` if the tail is empty. The table of events has all earlier ones.
    pub(crate) fn start_or(&self, next: SequenceNumber) -> SequenceNumber {
        self.batches
            .first()
            .map_or(next, |batch| batch.header.base_sequence)
    }

    fn end_or(&self, next: SequenceNumber) -> SequenceNumber {
        self.batches
            .last()
            .map_or(next, |batch| batch.header.next_sequence())
    }

    pub(crate) fn record_bytes(&self) -> u64 {
        self.batches
            .iter()
            .map(|batch| batch.records.len() as u64)
            .sum()
    }

    fn push(&mut self, batch: StoredBatch) {
        self.bytes += pack::content_len(&batch);
        Arc::make_mut(&mut self.batches).push(batch);
    }
}

// === impl TailWriter ===

impl<'a> TailWriter<'a> {
    /// Begins with the tail that `rows` holds.
    pub(crate) fn new(rows: &'a Rows, tail: Tail) -> Self {
        Self {
            rows,
            stored: tail.batches.len(),
            current: tail.batches.len(),
            tail,
            new_rows: Vec::new(),
        }
    }

    /// Appends a batch to the stream, and packs the tail if it then has `pack_bytes`.
    pub(crate) fn append(
        &mut self,
        batch: StoredBatch,
        rules: ApplyRules,
        pack_bytes: usize,
        out: &mut Batch,
    ) -> Result<(), PartitionError> {
        let oldest = self.tail.batches.first().unwrap_or(&batch).header;
        if batch.header.enqueued_at.since(oldest.enqueued_at) > MAX_SPAN {
            self.spill(out);
        }
        self.tail.push(batch);
        if !rules.packs_events || self.tail.bytes > pack::MAX_BYTES {
            self.spill(out);
        } else if self.tail.bytes >= pack_bytes {
            let batches = self.take();
            let key = self.new_key(&batches[0]);
            out.put(EVENT, &key, &pack::encode(&batches)?);
        }
        Ok(())
    }

    /// Moves the tail to the table of events as plain rows.
    pub(crate) fn spill(&mut self, out: &mut Batch) {
        for batch in self.take().iter() {
            let header = event::encode_header(&batch.header);
            out.put_concatenated(EVENT, &self.new_key(batch), &header, &batch.records);
        }
    }

    /// Returns the start of the row that holds an event, unless the table of events had that row before this write.
    pub(crate) fn row_start(&self, sequence: SequenceNumber) -> Option<SequenceNumber> {
        let tail = self
            .tail
            .batches
            .iter()
            .map(|batch| &batch.header.base_sequence);
        let mut starts = self.new_rows.iter().chain(tail).copied();
        starts.rfind(|start| *start <= sequence)
    }

    /// Writes the rows of the tail that have changed.
    pub(crate) fn finish(self, out: &mut Batch) -> Tail {
        for position in self.current..self.stored.max(self.tail.batches.len()) {
            let key = self.rows.key(PARTITION, &suffix(position));
            if let Some(batch) = self.tail.batches.get(position) {
                let header = event::encode_header(&batch.header);
                out.put_concatenated(PARTITION, &key, &header, &batch.records);
            } else {
                out.delete(PARTITION, &key);
            }
        }
        self.tail
    }

    fn take(&mut self) -> Batches {
        self.current = 0;
        std::mem::take(&mut self.tail).batches
    }

    fn new_key(&mut self, first: &StoredBatch) -> Vec<u8> {
        self.new_rows.push(first.header.base_sequence);
        self.rows
            .key(EVENT, &event::suffix(first.header.base_sequence))
    }
}
