//! Collects the writes of one apply call in a batch, and makes them visible to that call's reads.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use roost_engine::{Batch, TableId};

use crate::error::PartitionError;
use crate::table::rows::{Row, Rows};

/// Collects writes. Tables that operations read back (identities, checkpoints) are written with
/// [`Transaction::put`]; the others with [`Transaction::put_unread`], which keeps no second copy.
#[derive(Debug)]
pub(crate) struct Transaction<'a> {
    rows: &'a Rows,
    batch: Batch,
    written: BTreeMap<(usize, Vec<u8>), Option<Bytes>>,
    /// The ranges that [`Transaction::delete_range`] has emptied.
    cleared: Vec<(TableId, Range<Vec<u8>>)>,
    /// The size of the file content that these writes record. It is not stored.
    pub(crate) file_bytes_written: u64,
}

impl<'a> Transaction<'a> {
    pub(crate) fn new(rows: &'a Rows) -> Self {
        Self {
            rows,
            batch: Batch::default(),
            written: BTreeMap::new(),
            cleared: Vec::new(),
            file_bytes_written: 0,
        }
    }

    /// Returns the rows as they were before this transaction.
    pub(crate) fn stored(&self) -> &'a Rows {
        self.rows
    }

    /// Returns the batch, for writes that this transaction's reads will not see.
    pub(crate) fn batch_mut(&mut self) -> &mut Batch {
        &mut self.batch
    }

    pub(crate) fn into_batch(self) -> Batch {
        self.batch
    }

    pub(crate) fn get(
        &self,
        table: TableId,
        suffix: &[u8],
    ) -> Result<Option<Bytes>, PartitionError> {
        match self.written.get(&(table.0, suffix.to_vec())) {
            Some(value) => Ok(value.clone()),
            None if self.is_cleared(table, suffix) => Ok(None),
            None => Ok(self.rows.get(table, suffix)?),
        }
    }

    /// Returns the rows of a small range, ascending.
    pub(crate) fn collect(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
    ) -> Result<Vec<Bytes>, PartitionError> {
        self.rows(table, from, to)
            .map(|row| row.map(|(_, value)| value))
            .collect()
    }

    /// Lazily iterates over a range in ascending order, including this transaction's writes.
    pub(crate) fn rows(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
    ) -> impl Iterator<Item = Result<Row, PartitionError>> + use<'_, 'a> {
        let mut stored = self.rows.scan(table, from, to).peekable();
        let written = (table.0, from.to_vec())..(table.0, to.to_vec());
        let mut written = self.written.range(written).peekable();
        std::iter::from_fn(move || {
            loop {
                let order = match (stored.peek(), written.peek()) {
                    (None, None) => return None,
                    (Some(_), None) | (Some(Err(_)), _) => Ordering::Less,
                    (None, Some(_)) => Ordering::Greater,
                    (Some(Ok((suffix, _))), Some(((_, newer), _))) => (**suffix).cmp(newer),
                };
                if order.is_le() {
                    let row = stored.next();
                    if order.is_lt() {
                        return row;
                    }
                }
                if let ((_, suffix), Some(value)) = written.next()? {
                    return Some(Ok((suffix.as_slice().into(), value.clone())));
                }
            }
        })
    }

    /// Returns the first `limit` rows at or after `from`, ascending.
    pub(crate) fn first_from(
        &self,
        table: TableId,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, PartitionError> {
        let mut found = Vec::new();
        let mut stored = self.rows.scan_from(table, from).peekable();
        let mut written = self
            .written
            .range((table.0, from.to_vec())..(table.0 + 1, Vec::new()))
            .peekable();
        while found.len() < limit {
            let stored_first = match (stored.peek(), written.peek()) {
                (None, None) => break,
                (Some(_), None) | (Some(Err(_)), _) => true,
                (None, Some(_)) => false,
                (Some(Ok((stored, _))), Some(((_, written), _))) => **stored < **written,
            };
            if stored_first {
                if let Some(row) = stored.next() {
                    let (suffix, value) = row?;
                    found.push((suffix.into_vec(), value));
                }
            } else if let Some(((_, suffix), value)) = written.next() {
                let replaced =
                    |row: &Result<Row, _>| matches!(row, Ok((stored, _)) if **stored == **suffix);
                stored.next_if(replaced);
                found.extend(value.clone().map(|value| (suffix.clone(), value)));
            }
        }
        Ok(found)
    }

    pub(crate) fn put(&mut self, table: TableId, suffix: &[u8], value: impl Into<Bytes>) {
        let value = value.into();
        self.put_unread(table, suffix, &value);
        self.written.insert((table.0, suffix.to_vec()), Some(value));
    }

    pub(crate) fn delete(&mut self, table: TableId, suffix: &[u8]) {
        self.delete_unread(table, suffix);
        self.written.insert((table.0, suffix.to_vec()), None);
    }

    /// Deletes a range whose rows operations read back with [`Transaction::get`], and never scan.
    pub(crate) fn delete_range(&mut self, table: TableId, range: Range<Vec<u8>>) {
        self.delete_range_unread(table, &range.start, &range.end);
        self.written
            .retain(|(row_table, suffix), _| *row_table != table.0 || !range.contains(suffix));
        self.cleared.push((table, range));
    }

    fn is_cleared(&self, table: TableId, suffix: &[u8]) -> bool {
        let mut ranges = self
            .cleared
            .iter()
            .filter(|(row_table, _)| *row_table == table);
        ranges.any(|(_, range)| *range.start <= *suffix && *suffix < *range.end)
    }

    pub(crate) fn put_unread(&mut self, table: TableId, suffix: &[u8], value: &[u8]) {
        self.batch.put(table, &self.rows.key(table, suffix), value);
    }

    pub(crate) fn delete_unread(&mut self, table: TableId, suffix: &[u8]) {
        self.batch.delete(table, &self.rows.key(table, suffix));
    }

    pub(crate) fn delete_range_unread(&mut self, table: TableId, from: &[u8], to: &[u8]) {
        let prefix = self.rows.prefix.of(table, from);
        self.batch
            .delete_range(table, &prefix.key(from), &prefix.key(to));
    }
}
