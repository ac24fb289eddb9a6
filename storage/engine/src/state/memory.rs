//! The memory of the state database, in bytes. A property that RocksDB cannot report counts as 0.

use rocksdb::properties::ESTIMATE_TABLE_READERS_MEM;

use super::StateStore;

impl StateStore {
    /// Returns the size of all memtables, including those that are being flushed or that a scan still reads.
    pub fn memtable_bytes(&self) -> usize {
        self.inner.families.memtable_bytes()
    }

    /// Returns the size of the blocks, indexes, filters and large values in the cache.
    pub fn block_cache_bytes(&self) -> usize {
        self.inner.cache.get_usage()
    }

    /// Evicts all blocks that are not in use, so that the next reads verify the files.
    pub fn clear_block_cache(&self) {
        let mut cache = self.inner.cache.clone();
        cache.set_capacity(0);
        cache.set_capacity(self.inner.options.cache_bytes);
    }

    /// Returns the memory that open table files take outside of the block cache.
    pub fn table_reader_bytes(&self) -> usize {
        let families = self.inner.families.all();
        let sizes = families.iter().filter_map(|family| {
            self.db()
                .property_int_value_cf(family, ESTIMATE_TABLE_READERS_MEM)
                .ok()?
        });
        sizes.sum::<u64>() as usize
    }
}
