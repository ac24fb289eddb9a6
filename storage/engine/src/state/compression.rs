//! Switches tables from LZ4 to zstd, which releases before 0.6 cannot read.

use rocksdb::Options;

use super::StateStore;
use crate::error::EngineError;
use crate::table::TableId;

/// All levels use zstd, because RocksDB assumes a file's compression from its level when it moves the file down.
const ZSTD: [(&str, &str); 2] = [("compression", "kZSTD"), ("compression_opts", "{level=1}")];

impl StateStore {
    /// Makes flushes, compactions and bulk writers use zstd for a table and its shards, until the store is closed.
    ///
    /// # Errors
    /// Fails if the new options cannot be saved. The call can be repeated.
    pub fn enable_zstd(&self, table: TableId) -> Result<(), EngineError> {
        let _family_set = self.freeze_family_set();
        self.inner.zstd_tables.lock().insert(table);
        self.db().set_options_cf(&self.family(table, &[])?, &ZSTD)?;
        for shard in self.shards().iter().filter(|shard| shard.table == table) {
            let family = self.family(table, &shard.prefix.to_be_bytes())?;
            self.db().set_options_cf(&family, &ZSTD)?;
        }
        Ok(())
    }

    /// Returns the options for a new file or shard of a table.
    pub(super) fn table_options(&self, table: TableId) -> Result<Options, EngineError> {
        let inner = &*self.inner;
        let mut options =
            inner
                .options
                .table(inner.families.spec(table)?, &inner.cache, inner.compaction);
        if inner.zstd_tables.lock().contains(&table) {
            let text = ZSTD
                .map(|(name, value)| format!("{name}={value}"))
                .join(";");
            options = options.get_options_from_string(text)?;
        }
        Ok(options)
    }
}
