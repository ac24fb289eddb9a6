//! Measures the work that flushes and compactions have yet to do.

use rocksdb::properties::LEVELSTATS;

use super::compaction::Sizes;
use super::{StateStore, UNFLUSHED_BUFFERS};

/// The flushed files that await their first compaction. Sizes are rounded to 1 MiB for each column family.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Backlog {
    /// Their size in the tables with large values and their shards, where a compaction is due.
    pub large_bytes: u64,
    /// Their size in the other tables.
    pub small_bytes: u64,
    /// Their highest number in one of the other tables.
    pub small_files: u64,
    /// The highest number of full memtables of one table. RocksDB delays writes from three.
    pub unflushed_buffers: u64,
}

impl StateStore {
    /// Returns the backlog. A property that RocksDB cannot report counts as 0.
    pub fn backlog(&self) -> Backlog {
        let mut backlog = Backlog::default();
        let families = &self.inner.families;
        for (index, family) in families.all().iter().enumerate() {
            let levels = self.db().property_value_cf(family, LEVELSTATS);
            let (files, bytes) =
                parse_level_zero(&levels.ok().flatten().unwrap_or_default()).unwrap_or_default();
            if families
                .specs()
                .get(index)
                .is_some_and(|spec| !spec.large_values)
            {
                backlog.small_bytes += bytes;
                backlog.small_files = backlog.small_files.max(files as u64);
            } else if Sizes::DEFAULT.is_split_due(files, bytes) {
                backlog.large_bytes += bytes;
            }
            let buffers = self.db().property_int_value_cf(family, UNFLUSHED_BUFFERS);
            backlog.unflushed_buffers = backlog
                .unflushed_buffers
                .max(buffers.ok().flatten().unwrap_or(0));
        }
        backlog
    }
}

/// Returns the files and bytes of level 0, from a table with two lines of headings. RocksDB has the size in no numeric
/// property, and listing all files takes far longer.
fn parse_level_zero(table: &str) -> Option<(usize, u64)> {
    let mut columns = table.lines().nth(2)?.split_whitespace().skip(1);
    let files = columns.next()?.parse().ok()?;
    Some((files, columns.next()?.parse::<u64>().ok()? << 20))
}
