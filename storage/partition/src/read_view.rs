//! A point-in-time view of a partition's rows. A row's *key suffix* is its key without the replica's prefix.

use std::ops::{ControlFlow, Range};

use bytes::Bytes;
use roost_engine::{TableId, View};
use roost_model::{PartitionId, SequenceNumber};

use crate::digest::Digest;
use crate::error::PartitionError;
use crate::position::Applied;
use crate::table::partition_row::{self, PartitionRow};
use crate::table::prefix::Prefix;
use crate::table::{self, EVENT, PARTITION, PARTITION_TABLES, membership};

/// A consistent view of a replica's rows, with its decoded partition row.
#[derive(Debug)]
pub(crate) struct ReadView {
    view: View,
    prefix: Prefix,
    row: PartitionRow,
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
        Ok(Self {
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

    /// Returns the key suffix at which a table's live rows begin. Rows of trimmed events may linger on disk.
    pub(crate) fn first_suffix(&self, table: TableId) -> Vec<u8> {
        if table == EVENT {
            table::event::suffix(self.row.begin).to_vec()
        } else {
            Vec::new()
        }
    }

    pub(crate) fn get(
        &self,
        table: TableId,
        suffix: &[u8],
    ) -> Result<Option<Bytes>, PartitionError> {
        Ok(self.view.get(table, &self.prefix.key(suffix))?)
    }

    /// Calls `visit` with each row's key suffix and value, starting at `from`, until it returns `false`. Returns
    /// whether the end of the table was reached.
    pub(crate) fn walk(
        &self,
        table: TableId,
        from: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<bool, PartitionError> {
        let mut is_complete = true;
        self.view.scan(
            table,
            &self.prefix.key(from),
            &self.prefix.end(),
            |key, value| {
                is_complete = visit(self.prefix.suffix(key), value);
                let next = if is_complete {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                };
                Ok::<_, PartitionError>(next)
            },
        )?;
        Ok(is_complete)
    }

    /// Calls `visit` with the key suffix and value of each row in `from..to`, until it breaks. Bypasses the block
    /// cache.
    pub(crate) fn scan<T>(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
        reverse: bool,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<T>, PartitionError>,
    ) -> Result<ControlFlow<T>, PartitionError> {
        let from = self.prefix.key(from);
        let to = self.prefix.key(to);
        let mut result = ControlFlow::Continue(());
        let visit_row = |key: &[u8], value: &[u8]| {
            let flow = visit(self.prefix.suffix(key), value)?;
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
            self.walk(table, &self.first_suffix(table), |suffix, value| {
                add_row(&mut digest, table, suffix, value);
                true
            })?;
        }
        Ok(digest.finish())
    }
}

/// Adds a row to a checksum.
pub(crate) fn add_row(digest: &mut Digest, table: TableId, suffix: &[u8], value: &[u8]) {
    for number in [table.0, suffix.len(), value.len()] {
        digest.update(&(number as u64).to_le_bytes());
    }
    digest.update(suffix);
    digest.update(value);
}
