//! Reads batches from wherever they are stored: packs, plain rows or the [tail](super::tail).

use bytes::Bytes;
use roost_model::{BatchHeader, SequenceNumber, StoredBatch};

use super::partition_row::PartitionRow;
use super::rows::Rows;
use super::tail::Tail;
use super::{EVENT, event};
use crate::error::PartitionError;
use crate::pack::{self, Batches};

/// The events that a partition row describes.
#[derive(Debug)]
pub(crate) struct Stream<'a> {
    pub(crate) rows: &'a Rows,
    pub(crate) row: &'a PartitionRow,
    /// May be newer than `row`, because batches only move from the tail to the table of events. No snapshot is needed.
    pub(crate) tail: Tail,
}

impl<'a> Stream<'a> {
    /// Opens the stream of a replica to which nothing is being applied.
    pub(crate) fn open(rows: &'a Rows, row: &'a PartitionRow) -> Result<Self, PartitionError> {
        let tail = Tail::read(rows, row)?;
        Ok(Self { rows, row, tail })
    }

    /// Returns the batches from the one that holds `from` to the end of the stream. A missing one is an error.
    pub(crate) fn batches_from(
        &self,
        from: SequenceNumber,
    ) -> impl Iterator<Item = Result<StoredBatch, PartitionError>> + use<'_, 'a> {
        let tail_start = self.tail.start_or(self.row.next);
        let mut later_rows = None;
        let mut read_row = move |at: SequenceNumber| {
            if at == from || at >= tail_start {
                return self.batches_around(at);
            }
            let scan = || {
                self.rows
                    .scan(EVENT, &event::suffix(at), &event::suffix(tail_start))
            };
            let found = later_rows.get_or_insert_with(scan).next();
            let (suffix, value) = found.ok_or(PartitionError::EventMissing(at))??;
            event::decode(&suffix, value)
        };
        let mut batches = Batches::default();
        let mut read_batch = move |at| {
            if event::find(&batches, at).is_err() {
                batches = read_row(at)?;
            }
            let mut batch = event::find(&batches, at)?.clone();
            if at != from && at != batch.header.base_sequence {
                return Err(PartitionError::EventMissing(at));
            }
            if batches.len() > 1 && at < tail_start {
                // A queued event must not keep its whole pack in memory.
                batch.records = Bytes::copy_from_slice(&batch.records);
            }
            Ok(batch)
        };
        let mut next = Some(from);
        std::iter::from_fn(move || {
            let batch = read_batch(next.filter(|at| *at < self.row.next)?);
            next = batch
                .as_ref()
                .ok()
                .map(|batch| batch.header.next_sequence());
            Some(batch)
        })
    }

    /// Returns the header of the batch that holds an event.
    pub(crate) fn header_of(&self, at: SequenceNumber) -> Result<BatchHeader, PartitionError> {
        Ok(event::find(&self.batches_around(at)?, at)?.header)
    }

    /// Returns the last point at or before an event up to which the stream can be trimmed.
    pub(crate) fn row_start(&self, at: SequenceNumber) -> Result<SequenceNumber, PartitionError> {
        Ok(self.row_header(at)?.base_sequence)
    }

    /// Like [`Self::header_of`], but returns that of the whole pack, which needs no decompression.
    pub(crate) fn row_header(&self, at: SequenceNumber) -> Result<BatchHeader, PartitionError> {
        if at >= self.tail.start_or(self.row.next) {
            return self.header_of(at);
        }
        Ok(event::row_of(self.rows, self.row.begin, at)?.0)
    }

    /// Returns the batches of the row or the tail that holds an event.
    fn batches_around(&self, at: SequenceNumber) -> Result<Batches, PartitionError> {
        if at >= self.tail.start_or(self.row.next) {
            return Ok(Batches::clone(&self.tail.batches));
        }
        pack::open(event::row_of(self.rows, self.row.begin, at)?.1)
    }
}
