//! Access to a replica's stored rows.
//!
//! A row's *key suffix* is its key without the replica's prefix.

use bytes::Bytes;
use roost_engine::{Batch, EngineError, GroupId, StateStore, TableId};

use super::pointer;
use super::prefix::Prefix;
use crate::error::PartitionError;

/// Key suffix and value of a row.
pub(crate) type Row = (Box<[u8]>, Bytes);

/// Reads rows by their key suffixes.
#[derive(Debug, Clone)]
pub(crate) struct Rows {
    pub(crate) store: StateStore,
    pub(crate) prefix: Prefix,
}

impl Rows {
    /// Returns the rows of a group's current copy.
    pub(crate) fn current(store: &StateStore, group: GroupId) -> Result<Self, PartitionError> {
        Ok(Self {
            store: store.clone(),
            prefix: pointer::read(store, group)?,
        })
    }

    pub(crate) fn key(&self, table: TableId, suffix: &[u8]) -> Vec<u8> {
        self.prefix.of(table, suffix).key(suffix)
    }

    /// Estimates the size on disk of the flushed rows of `tables`, with or without the events and their index.
    pub(crate) fn disk_bytes(
        &self,
        tables: &[TableId],
        with_stream: bool,
    ) -> Result<u64, EngineError> {
        let mut bytes = 0;
        for table in tables {
            for keys in self.prefix.key_ranges(*table, &[], with_stream) {
                bytes += self
                    .store
                    .approximate_size(*table, &keys.start, &keys.end)?;
            }
        }
        Ok(bytes)
    }

    pub(crate) fn get(&self, table: TableId, suffix: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.store.get(table, &self.key(table, suffix))
    }

    /// Writes one row of a group that is not open.
    pub(crate) fn put(
        &self,
        table: TableId,
        suffix: &[u8],
        value: &[u8],
    ) -> Result<(), PartitionError> {
        let mut batch = Batch::default();
        batch.put(table, &self.key(table, suffix), value);
        Ok(self.store.write(batch)?)
    }

    /// Deletes one row of a group that is not open.
    pub(crate) fn delete(&self, table: TableId, suffix: &[u8]) -> Result<(), PartitionError> {
        let mut batch = Batch::default();
        batch.delete(table, &self.key(table, suffix));
        Ok(self.store.write(batch)?)
    }

    /// Returns the rows from one key suffix (inclusive) to another (exclusive), ascending.
    pub(crate) fn scan<'s>(
        &'s self,
        table: TableId,
        from: &[u8],
        to: &[u8],
    ) -> impl Iterator<Item = Result<Row, PartitionError>> + use<'s> {
        let prefix = self.prefix.of(table, from);
        let (from, to) = (prefix.key(from), prefix.key(to));
        self.scan_keys(table, &from, &to)
    }

    /// Returns the rows from a key suffix on, to the end of the table.
    pub(crate) fn scan_from<'s>(
        &'s self,
        table: TableId,
        from: &[u8],
    ) -> impl Iterator<Item = Result<Row, PartitionError>> + use<'s> {
        let ranges = self.prefix.key_ranges(table, from, true).into_iter();
        ranges.flat_map(move |keys| self.scan_keys(table, &keys.start, &keys.end))
    }

    fn scan_keys<'s>(
        &'s self,
        table: TableId,
        from: &[u8],
        to: &[u8],
    ) -> impl Iterator<Item = Result<Row, PartitionError>> + use<'s> {
        let prefix = self.prefix;
        self.store.scan(table, from, to).map(move |row| {
            let (key, value) = row?;
            Ok((prefix.suffix(&key).into(), value))
        })
    }

    /// Returns the last row at or after `from` and before `to`.
    pub(crate) fn last_before(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
    ) -> Result<Option<Row>, EngineError> {
        let prefix = self.prefix.of(table, from);
        let (from, to) = (prefix.key(from), prefix.key(to));
        let row = self.store.last_before(table, &from, &to)?;
        Ok(row.map(|(key, value)| (self.prefix.suffix(&key).into(), value)))
    }
}
