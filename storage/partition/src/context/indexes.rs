//! Index maintenance on twin writes.

use roost_model::TwinRef;

use super::Context;
use crate::error::PartitionError;
use crate::index;
use crate::table::{INDEX, TWIN};

impl Context<'_> {
    /// Updates an identity's index rows to match `new`. Must be called before the twin is written. Passing
    /// [`TwinRef::NEW`] removes them all.
    pub(crate) fn reindex(&mut self, key: &[u8], new: &TwinRef<'_>) -> Result<(), PartitionError> {
        if self.catalog.indexes.is_empty() {
            return Ok(());
        }
        let old = self.tx.get(TWIN, key)?;
        let old = match &old {
            None => TwinRef::NEW,
            Some(bytes) => {
                TwinRef::parse(bytes).map_err(|error| PartitionError::row("twin", error))?
            }
        };
        for index in &self.catalog.indexes {
            let entry = |twin: &TwinRef<'_>| index::entry_of(index.id, &index.path, twin, key);
            let before = entry(&old);
            let after = entry(new);
            if before == after {
                continue;
            }
            if let Some(suffix) = before {
                self.tx.delete_unread(INDEX, &suffix);
            }
            if let Some(suffix) = after {
                self.tx.put_unread(INDEX, &suffix, &[]);
            }
        }
        Ok(())
    }

    pub(crate) fn put_catalog(&mut self) {
        let (suffix, value) = self.catalog.row();
        self.tx.put_unread(INDEX, &suffix, &value);
    }
}
