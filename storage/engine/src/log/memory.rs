//! The memory of the log database, in bytes. A property that RocksDB cannot report counts as 0.

use rocksdb::properties::{
    BLOCK_CACHE_USAGE, ESTIMATE_TABLE_READERS_MEM, PropName, SIZE_ALL_MEM_TABLES,
};

use super::{LogStore, layout};

impl LogStore {
    /// Returns the size of all memtables, including those that are being flushed.
    pub fn memtable_bytes(&self) -> usize {
        self.sum_property(SIZE_ALL_MEM_TABLES)
    }

    /// Returns the size of the blocks in the column families' caches.
    pub fn block_cache_bytes(&self) -> usize {
        self.sum_property(BLOCK_CACHE_USAGE)
    }

    /// Returns the memory that open table files take outside of the block caches.
    pub fn table_reader_bytes(&self) -> usize {
        self.sum_property(ESTIMATE_TABLE_READERS_MEM)
    }

    /// Returns the size of all groups' entries in memory, including those that are queued for writing.
    pub fn cached_entry_bytes(&self) -> usize {
        let groups: Vec<_> = self.inner.groups.lock().values().cloned().collect();
        let sizes = groups.iter().map(|group| group.tail.lock().memory_bytes());
        sizes.sum()
    }

    fn sum_property(&self, name: &PropName) -> usize {
        let db = &self.inner.db;
        let value = |family| {
            let family = layout::family(db, family).ok()?;
            db.property_int_value_cf(family, name).ok()?
        };
        let values = [layout::ENTRIES, layout::MARKS].map(value);
        values.into_iter().flatten().sum::<u64>() as usize
    }
}
