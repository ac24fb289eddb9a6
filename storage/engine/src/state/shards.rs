//! Creating and dropping the shards of a table.

use super::StateStore;
use super::range::end_of;
use crate::error::EngineError;
use crate::options::for_shard;
use crate::table::Shard;

impl StateStore {
    /// Creates a shard unless it exists; durable on return. Blocks until flushes and manual compactions in progress
    /// have finished.
    ///
    /// Reads and writes still specify the table. The shard is selected by the key, or by the first key of a range, so a
    /// range must not cross a shard boundary.
    ///
    /// # Errors
    /// [`EngineError::Refused`] when the table has no large values, or has rows with the prefix already; any other
    /// error puts the store out of service.
    pub fn create_shard(&self, shard: Shard) -> Result<(), EngineError> {
        let inner = &*self.inner;
        if self.has_shard(shard) {
            return Ok(());
        }
        let _family_set = inner.family_set.write();
        if self.has_shard(shard) {
            return Ok(());
        }
        inner.failure.check()?;
        let spec = inner.families.spec(shard.table)?;
        if !spec.large_values || self.has_rows_in(shard)? {
            return Err(EngineError::refused(format!(
                "table {} cannot get shard {}: that needs large values and an unused key prefix",
                spec.name, shard.prefix
            )));
        }
        let options = for_shard(self.table_options(shard.table)?);
        self.poison_on_error(inner.families.create_shard(shard, &options))
    }

    /// Drops a shard with its rows, if it exists; durable on return, and so is everything that was written before.
    /// Open [`View`](super::View)s lose the rows, too. The files are deleted at once, or when the scans and the
    /// compaction that are reading them end.
    ///
    /// # Errors
    /// [`EngineError`] when the change could not be written; the store is out of service then.
    pub fn drop_shard(&self, shard: Shard) -> Result<(), EngineError> {
        self.flush()?;
        let _family_set = self.inner.family_set.write();
        if !self.has_shard(shard) {
            return Ok(());
        }
        let prefix = shard.prefix.to_be_bytes();
        self.forget_missing_rows(shard.table, |key| key.starts_with(&prefix));
        self.poison_on_error(self.inner.families.drop_shard(shard))
    }

    /// Whether a shard exists.
    pub fn has_shard(&self, shard: Shard) -> bool {
        self.inner.families.has_shard(shard)
    }

    /// The shards of all tables, ascending.
    pub fn shards(&self) -> Vec<Shard> {
        self.inner.families.shards()
    }

    fn has_rows_in(&self, shard: Shard) -> Result<bool, EngineError> {
        let prefix = shard.prefix.to_be_bytes();
        Ok(self
            .first_from(shard.table, &prefix, &end_of(&prefix))?
            .is_some())
    }
}
