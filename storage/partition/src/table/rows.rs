//! Access to a replica's stored rows.
//!
//! A row's *tail* is its key without the replica's prefix.

use bytes::Bytes;
use roost_engine::{Batch, EngineError, GroupId, StateStore, TableId};

use super::pointer;
use super::prefix::Prefix;
use crate::error::PartitionError;

/// Tail and value of a row.
pub(crate) type Row = (Box<[u8]>, Bytes);

/// Reads rows by their tails.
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
            prefix: Prefix::new(group, pointer::read(store, group)?),
        })
    }

    pub(crate) fn get(&self, table: TableId, tail: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.store.get(table, &self.prefix.key(tail))
    }

    /// Writes one row of a group that is not open.
    pub(crate) fn put(
        &self,
        table: TableId,
        tail: &[u8],
        value: &[u8],
    ) -> Result<(), PartitionError> {
        let mut batch = Batch::default();
        batch.put(table, &self.prefix.key(tail), value);
        Ok(self.store.write(batch)?)
    }

    /// Deletes one row of a group that is not open.
    pub(crate) fn delete(&self, table: TableId, tail: &[u8]) -> Result<(), PartitionError> {
        let mut batch = Batch::default();
        batch.delete(table, &self.prefix.key(tail));
        Ok(self.store.write(batch)?)
    }

    /// Returns the rows from one tail (inclusive) to another (exclusive), ascending.
    pub(crate) fn scan<'s>(
        &'s self,
        table: TableId,
        from: &[u8],
        to: &[u8],
    ) -> impl Iterator<Item = Result<Row, PartitionError>> + use<'s> {
        let from = self.prefix.key(from);
        let to = self.prefix.key(to);
        self.scan_keys(table, &from, &to)
    }

    /// Returns the rows from a tail on, to the end of the table.
    pub(crate) fn scan_from<'s>(
        &'s self,
        table: TableId,
        from: &[u8],
    ) -> impl Iterator<Item = Result<Row, PartitionError>> + use<'s> {
        let from = self.prefix.key(from);
        self.scan_keys(table, &from, &self.prefix.end())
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
            Ok((prefix.tail(&key).into(), value))
        })
    }

    /// Returns the last row at or after `from` and before `to`.
    pub(crate) fn last_before(
        &self,
        table: TableId,
        from: &[u8],
        to: &[u8],
    ) -> Result<Option<Row>, EngineError> {
        let from = self.prefix.key(from);
        let to = self.prefix.key(to);
        let row = self.store.last_before(table, &from, &to)?;
        Ok(row.map(|(key, value)| (self.prefix.tail(&key).into(), value)))
    }
}
