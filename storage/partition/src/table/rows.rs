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
            prefix: Prefix::new(group, pointer::read(store, group)?),
        })
    }

    pub(crate) fn get(&self, table: TableId, suffix: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.store.get(table, &self.prefix.key(suffix))
    }

    /// Writes one row of a group that is not open.
    pub(crate) fn put(
        &self,
        table: TableId,
        suffix: &[u8],
        value: &[u8],
    ) -> Result<(), PartitionError> {
        let mut batch = Batch::default();
        batch.put(table, &self.prefix.key(suffix), value);
        Ok(self.store.write(batch)?)
    }

    /// Deletes one row of a group that is not open.
    pub(crate) fn delete(&self, table: TableId, suffix: &[u8]) -> Result<(), PartitionError> {
        let mut batch = Batch::default();
        batch.delete(table, &self.prefix.key(suffix));
        Ok(self.store.write(batch)?)
    }

    /// Returns the rows from one key suffix (inclusive) to another (exclusive), ascending.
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

    /// Returns the rows from a key suffix on, to the end of the table.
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
        let from = self.prefix.key(from);
        let to = self.prefix.key(to);
        let row = self.store.last_before(table, &from, &to)?;
        Ok(row.map(|(key, value)| (self.prefix.suffix(&key).into(), value)))
    }
}
