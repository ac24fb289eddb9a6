//! A point-in-time view of a partition's rows. A row's *key suffix* is its key without the replica's prefix.

mod events;

use std::ops::{ControlFlow, Range};

use bytes::Bytes;
use roost_engine::{TableId, View};
use roost_model::{BatchHeader, PartitionId, SequenceNumber};

use crate::digest::Digest;
use crate::error::PartitionError;
use crate::pack;
use crate::position::Applied;
use crate::table::mark::{self, Mark};
use crate::table::partition_row::{self, PartitionRow};
use crate::table::prefix::Prefix;
use crate::table::{EVENT, PARTITION, PARTITION_TABLES, event, membership, tail, window};

/// A consistent view of a replica's rows, with its decoded partition row. It hides staged events.
#[derive(Debug)]
pub(crate) struct ReadView {
    view: View,
    prefix: Prefix,
    row: PartitionRow,
    /// The end of the events that the table of events holds.
    tail_start: SequenceNumber,
    applied: Applied,
}

impl ReadView {
    pub(crate) fn new(
        view: View,
        prefix: Prefix,
        partition: PartitionId,
    ) -> Result<Self, PartitionError> {
        let row = match view.get(PARTITION, &prefix.key(&partition_row::KEY_SUFFIX))? {
            None => PartitionRow::new(partition),
            Some(bytes) => PartitionRow::decode(partition, &bytes)?,
        };
        let membership = view
            .get(PARTITION, &prefix.key(&membership::KEY_SUFFIX))?
            .map(|bytes| membership::decode(&bytes))
            .transpose()?;
        let applied = Applied {
            position: row.position,
            membership,
        };
        let tail_start = view
            .get(PARTITION, &prefix.key(&tail::suffix(0)))?
            .map_or(Ok(row.next), |batch| {
                BatchHeader::decode(&batch).map(|header| header.base_sequence)
            })
            .map_err(|error| PartitionError::row("partition", error))?;
        Ok(Self {
            tail_start,
            view,
            prefix,
            row,
            applied,
        })
    }

    pub(crate) fn applied(&self) -> &Applied {
        &self.applied
    }

    /// Returns the sequence numbers of the retained events.
    pub(crate) fn events(&self) -> Range<SequenceNumber> {
        self.row.begin..self.row.next
    }

    /// Like [`ReadView::events`], without the tail.
    pub(crate) fn sealed_events(&self) -> Range<SequenceNumber> {
        self.row.begin..self.tail_start
    }

    /// Shows `events` and their index instead of the retained ones.
    pub(crate) fn with_events(mut self, events: Range<SequenceNumber>) -> Self {
        self.row.begin = events.start;
        self.row.next = events.end;
        self.tail_start = events.end;
        self.row.sessions_written_at = events.end;
        self
    }

    /// Returns the size of the retained records before `sequence`, rounded down to a mark.
    pub(crate) fn bytes_before(&self, sequence: SequenceNumber) -> Result<u64, PartitionError> {
        let mut bytes = self.row.appended_bytes;
        if sequence < self.tail_start {
            let (from, to) = (mark::suffix(self.row.begin), mark::suffix(sequence.next()));
            let found = self.scan(PARTITION, &from, &to, true, |suffix, value| {
                Mark::decode(suffix, value).map(ControlFlow::Break)
            })?;
            bytes = found.break_value().map_or(0, |mark| mark.bytes);
        }
        Ok(bytes.saturating_sub(self.row.trimmed_bytes))
    }

    /// Returns the key suffix at which a table's live rows begin. Rows of trimmed events may linger on disk.
    pub(crate) fn first_suffix(&self, table: TableId) -> Vec<u8> {
        if table == EVENT {
            event::suffix(self.row.begin).to_vec()
        } else {
            Vec::new()
        }
    }

    pub(crate) fn get(
        &self,
        table: TableId,
        suffix: &[u8],
    ) -> Result<Option<Bytes>, PartitionError> {
        if self.is_staged(table, suffix) {
            return Ok(None);
        }
        Ok(self
            .view
            .get(table, &self.prefix.of(table, suffix).key(suffix))?)
    }

    fn is_staged(&self, table: TableId, suffix: &[u8]) -> bool {
        match table {
            EVENT => suffix >= &event::suffix(self.tail_start)[..],
            PARTITION => window::is_after(suffix, self.row.sessions_written_at),
            _ => false,
        }
    }

    /// Calls `visit` with each row's key suffix and value, starting at `from`, until it returns `false`. Returns
    /// whether the end of the table was reached. Skips the events and their index unless `with_stream` is set.
    pub(crate) fn walk(
        &self,
        table: TableId,
        from: &[u8],
        with_stream: bool,
        mut visit: impl FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<bool, PartitionError> {
        for keys in self.prefix.key_ranges(table, from, with_stream) {
            let flow = self.scan_keys(table, keys, false, |suffix, value| {
                Ok(continue_if(visit(suffix, value)))
            })?;
            if flow.is_break() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Calls `visit` with the key suffix and value of each row in `from..to`, until it breaks. Bypasses the block
    /// cache.
    pub(crate) fn scan<T>(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
        reverse: bool,
        visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<T>, PartitionError>,
    ) -> Result<ControlFlow<T>, PartitionError> {
        let prefix = self.prefix.of(table, from);
        self.scan_keys(table, prefix.key(from)..prefix.key(to), reverse, visit)
    }

    fn scan_keys<T>(
        &self,
        table: TableId,
        keys: Range<Vec<u8>>,
        reverse: bool,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<T>, PartitionError>,
    ) -> Result<ControlFlow<T>, PartitionError> {
        let (from, mut to) = (keys.start, keys.end);
        if table == EVENT {
            to = to.min(self.prefix.stream().key(&event::suffix(self.tail_start)));
        }
        let mut result = ControlFlow::Continue(());
        let visit_row = |key: &[u8], value: &[u8]| {
            let suffix = self.prefix.suffix(key);
            if self.is_staged(table, suffix) {
                return Ok(ControlFlow::Continue(()));
            }
            let flow = visit(suffix, value)?;
            Ok::<_, PartitionError>(flow.map_break(|found| result = ControlFlow::Break(found)))
        };
        if reverse {
            self.view.scan_reverse(table, &from, &to, visit_row)?;
        } else {
            self.view.scan(table, &from, &to, visit_row)?;
        }
        Ok(result)
    }

    /// Returns a checksum of all rows. Consistent replicas at the same log position have equal checksums.
    pub(crate) fn fingerprint(&self) -> Result<u64, PartitionError> {
        let mut digest = Digest::default();
        for table in PARTITION_TABLES {
            self.walk(table, &self.first_suffix(table), true, |suffix, value| {
                add_row(&mut digest, table, suffix, value);
                true
            })?;
        }
        Ok(digest.finish())
    }
}

pub(crate) fn continue_if(condition: bool) -> ControlFlow<()> {
    if condition {
        ControlFlow::Continue(())
    } else {
        ControlFlow::Break(())
    }
}

/// Adds a row to a checksum.
pub(crate) fn add_row(digest: &mut Digest, table: TableId, suffix: &[u8], value: &[u8]) {
    let value = if table == EVENT {
        pack::comparable(value)
    } else {
        value
    };
    for number in [table.0, suffix.len(), value.len()] {
        digest.update(&(number as u64).to_le_bytes());
    }
    digest.update(suffix);
    digest.update(value);
}
