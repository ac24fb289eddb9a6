//! Sizes of the databases, and the RocksDB options made from them.

use std::time::Duration;

use rocksdb::{
    BlockBasedOptions, Cache, CompactionPri, DBCompressionType, DBRecoveryMode, Env, Options,
    WriteBufferManager,
};
use rustix::process::{Resource, getrlimit};

use crate::table::TableSpec;

/// Files are synced incrementally in steps of this size, so that a log fsync never waits behind a whole file.
const SYNC_STEP_BYTES: u64 = 1 << 20;

/// The ceiling of the auto-tuned rate limit for flushes and compactions, in bytes per second. The rate falls to a
/// twentieth when idle, and grows by 5 % every 0.4 s on demand. An unthrottled flush delays every fsync, by half a
/// second and more on a slow disk; a flush that cannot keep up with clients stalls all writes for seconds.
/// The rate starts at half the ceiling, so that the flush during crash recovery is not slowed.
const MAX_BACKGROUND_RATE: i64 = 1280 << 20;
/// The log's write rate, in bytes per second, while memtable flushes are behind. It is half the minimum flush rate, so
/// that flushes can catch up. This slows a flooding client, whereas a write stop would block all clients for a second.
const DELAYED_WRITE_RATE: i64 = MAX_BACKGROUND_RATE / 40;
/// The refill period of the rate limiter. RocksDB tunes the rate after a hundred of them.
const REFILL_PERIOD: Duration = Duration::from_millis(4);
/// Compactions get priority over flushes once in this many times; RocksDB's default.
const BACKGROUND_FAIRNESS: i32 = 10;

/// The number of databases: log and state. Each runs one flush at a time, on shared threads.
const DATABASES: i32 = 2;
/// The state database runs two compactions at a time, so that the small tables never wait for that of events. The log
/// runs one.
const STATE_COMPACTIONS: i32 = 2;
/// The threads among which a large compaction of flushed files is divided.
const SUBCOMPACTIONS: u32 = 4;
/// The flushed files of a small table at which RocksDB slows all writes, down to 16 KiB/s. The caller slows its own
/// long before, by [`Backlog`](crate::Backlog).
const TABLE_SLOWDOWN_FILES: i32 = 200;

/// The format version of table files, the default of RocksDB 11.8. A node that is rolled back must be able to
/// read them, so this is raised one release after the library is upgraded.
const TABLE_FORMAT: i32 = 7;

/// The step by which a shard's memtable grows. With RocksDB's 1 MiB, a hundred shards of a few rows each would use up
/// [`StateOptions::total_write_buffer_bytes`] and cause flush after flush.
const SHARD_ARENA_BYTES: usize = 64 << 10;

/// [`LogOptions::disposable`] as an option string, because RocksDB's C interface has no setters for these.
const DISPOSABLE: &str =
    "avoid_flush_during_shutdown=true;max_file_opening_threads=1;info_log_level=FATAL_LEVEL";

/// The length of the key prefix that a group's entries share. Metadata keys, such as a vote's, have the same length.
const LOG_PREFIX_BYTES: usize = 5;
/// The length of the key prefix that the rows of a replica share.
pub(crate) const STATE_PREFIX_BYTES: usize = 8;

/// The size of the first level of a log's or an event table's files. Each compaction of flushed files rewrites that
/// level. Most log entries are purged before they reach it; events leave it in files of a few megabytes or more.
const LOG_LEVEL_BYTES: u64 = 128 << 20;
const EVENT_LEVEL_BYTES: u64 = 64 << 20;
/// The same for other tables. Flushes are small and frequent, and with RocksDB's 256 MiB every fourth one would rewrite
/// the index of 30 million events.
const TABLE_LEVEL_BYTES: u64 = 32 << 20;
/// The size of the blocks in which events are compressed together.
const EVENT_BLOCK_BYTES: usize = 32 << 10;
/// The manifest is rewritten at this size, or at six times that of its live content. RocksDB's default is 1 GiB.
const MANIFEST_BYTES: usize = 8 << 20;

/// Who starts the compactions of tables with large values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compaction {
    /// RocksDB does, which under lasting load rewrites the same rows many times.
    Automatic,
    /// The caller does, with [`StateStore::compact_next`](crate::StateStore::compact_next).
    Scheduled,
}

/// Options of the log database. Sizes are in bytes.
#[derive(Debug, Clone)]
pub struct LogOptions {
    /// Size of the memtable. Most entries are purged before it is flushed.
    pub write_buffer_bytes: usize,
    /// Total size of the read cache for durable entries. Each group gets an equal share.
    /// Entries that are not durable yet are kept in any case and do not count.
    pub cache_bytes: usize,
    /// Capacity of the flusher's queue; when it is full, changes block (back-pressure).
    pub queue_bytes: usize,
    /// Whether the files are thrown away when the process exits, as in a simulation. Closing flushes nothing then.
    pub disposable: bool,
}

/// Options of the state database. Sizes are in bytes.
#[derive(Debug, Clone)]
pub struct StateOptions {
    /// Size of the cache for blocks and large values, which all tables share.
    pub cache_bytes: usize,
    /// All tables are flushed when one table has this many unflushed bytes.
    pub write_buffer_bytes: usize,
    /// All tables are flushed when tables and shards together have this many unflushed bytes.
    pub total_write_buffer_bytes: usize,
    /// Like [`LogOptions::disposable`].
    pub disposable: bool,
}

// === impl LogOptions ===

impl Default for LogOptions {
    fn default() -> LogOptions {
        LogOptions {
            write_buffer_bytes: 64 << 20,
            cache_bytes: 32 << 20,
            queue_bytes: 64 << 20,
            disposable: false,
        }
    }
}

impl LogOptions {
    pub(crate) fn database(&self) -> Result<Options, rocksdb::Error> {
        let slowed = format!("delayed_write_rate={DELAYED_WRITE_RATE}");
        let mut options = base(self.disposable)?.get_options_from_string(slowed)?;
        // Flushes the votes together with the entries, so that they keep no old WAL files alive.
        options.set_max_total_wal_size(self.write_buffer_bytes as u64);
        options.set_enable_pipelined_write(false);
        // `records` truncates a torn write before the database opens. Any other corruption must be an error, because a
        // log that silently ends early could lose acknowledged entries. Torn writes and corruption are distinguishable
        // only in fresh files, so WAL files are not recycled (RocksDB ignores `recycle_log_file_num` in this mode).
        options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
        // Detects a log file that is missing or truncated, other than the newest one.
        options.set_track_and_verify_wals_in_manifest(true);
        Ok(options)
    }

    pub(crate) fn entries(&self) -> Options {
        append_only(self.family(), LOG_PREFIX_BYTES, LOG_LEVEL_BYTES)
    }

    pub(crate) fn family(&self) -> Options {
        let mut blocks = BlockBasedOptions::default();
        blocks.set_format_version(TABLE_FORMAT);
        // A small cache suffices: only a lagging follower reads from files, and it reads each entry once.
        blocks.set_block_cache(&Cache::new_lru_cache(4 << 20));
        let mut options = with_insert_hints(LOG_PREFIX_BYTES);
        options.set_block_based_table_factory(&blocks);
        options.set_write_buffer_size(self.write_buffer_bytes);
        // With more than three memtables, RocksDB slows writes down one memtable before it would stop them.
        options.set_max_write_buffer_number(4);
        options.set_compression_type(DBCompressionType::None);
        options
    }
}

// === impl StateOptions ===

impl Default for StateOptions {
    fn default() -> StateOptions {
        StateOptions {
            cache_bytes: 128 << 20,
            write_buffer_bytes: 64 << 20,
            total_write_buffer_bytes: 128 << 20,
            disposable: false,
        }
    }
}

impl StateOptions {
    pub(crate) fn database(&self) -> Result<Options, rocksdb::Error> {
        let mut options = base(self.disposable)?;
        // Without a write-ahead log, atomic flushes keep the tables consistent after a crash.
        options.set_atomic_flush(true);
        options.set_max_background_jobs(1 + STATE_COMPACTIONS);
        options.set_max_subcompactions(SUBCOMPACTIONS);
        Ok(options)
    }

    /// Creates the manager that limits and counts the memory of all memtables.
    pub(crate) fn write_buffers(&self) -> WriteBufferManager {
        WriteBufferManager::new_write_buffer_manager(self.total_write_buffer_bytes, false)
    }

    pub(crate) fn table(&self, spec: &TableSpec, cache: &Cache, compaction: Compaction) -> Options {
        let mut blocks = BlockBasedOptions::default();
        blocks.set_format_version(TABLE_FORMAT);
        blocks.set_block_cache(cache);
        blocks.set_cache_index_and_filter_blocks(true);
        blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
        let mut options = with_insert_hints(STATE_PREFIX_BYTES);
        if spec.large_values {
            options = append_only(options, STATE_PREFIX_BYTES, EVENT_LEVEL_BYTES);
            blocks.set_block_size(EVENT_BLOCK_BYTES);
            // Releases up to 0.5 wrote blob files. Each is deleted once no row refers to it.
            options.set_blob_cache(cache);
            if compaction == Compaction::Scheduled {
                // This also lifts the table's limits on flushed files.
                options.set_disable_auto_compactions(true);
                options.set_target_file_size_base(EVENT_LEVEL_BYTES);
                // From 4 MiB to 4 TiB, this leaves one level between level 0 and the last.
                options.set_max_bytes_for_level_base(4 << 20);
                options.set_max_bytes_for_level_multiplier(1e6);
            }
        } else {
            blocks.set_bloom_filter(10.0, false);
            options.set_max_bytes_for_level_base(TABLE_LEVEL_BYTES);
            options.set_target_file_size_base(TABLE_LEVEL_BYTES / 2);
            options.set_level_zero_slowdown_writes_trigger(TABLE_SLOWDOWN_FILES);
            options.set_level_zero_stop_writes_trigger(2 * TABLE_SLOWDOWN_FILES);
            // With a limit, RocksDB runs a second compaction only once the first is far behind.
            options.set_soft_pending_compaction_bytes_limit(0);
        }
        options.set_block_based_table_factory(&blocks);
        options.set_write_buffer_size(self.write_buffer_bytes);
        options.set_max_write_buffer_number(4);
        options.set_compression_type(DBCompressionType::Lz4);
        options
    }
}

/// Adapts the options of a table to one of its shards.
pub(crate) fn for_shard(mut options: Options) -> Options {
    options.set_arena_block_size(SHARD_ARENA_BYTES);
    options
}

/// Returns how many files the two databases keep open in a process with this limit of open files. Scans and compactions
/// open a few more while they run.
pub fn max_open_files(process_limit: Option<u64>) -> usize {
    usize::from(open_files_per_database(process_limit)) * DATABASES as usize
}

/// Returns one database's limit of open files, beyond which it closes and reopens them. RocksDB's minimum is 20.
fn open_files_per_database(process_limit: Option<u64>) -> u16 {
    (process_limit.unwrap_or(u64::MAX) / 32).clamp(20, 512) as u16
}

/// Returns options that make each memtable insert start its search at the previous insert with the same key prefix.
fn with_insert_hints(prefix_bytes: usize) -> Options {
    let hints = format!("memtable_insert_with_hint_prefix_extractor=capped:{prefix_bytes}");
    // Hints affect only speed.
    Options::default()
        .get_options_from_string(hints)
        .unwrap_or_default()
}

/// Tunes a column family in which each key prefix grows at its end and is deleted from its start.
///
/// Compaction cuts its files at each prefix. They then overlap no older ones, and move down without being rewritten.
fn append_only(mut options: Options, prefix_bytes: usize, level_bytes: u64) -> Options {
    // Without the delay of twenty years, the end of any snapshot rewrites each new file to clear its sequence numbers.
    let text = format!(
        "sst_partitioner_factory={{id=SstPartitionerFixedPrefixFactory;length={prefix_bytes}}};\
         bottommost_file_compaction_delay=630720000"
    );
    let mut options = options.get_options_from_string(text).unwrap_or(options);
    options.set_max_bytes_for_level_base(level_bytes);
    // Moves the largest files and the widest range deletes first, so that a quiet prefix makes no small files.
    options.set_compaction_pri(CompactionPri::ByCompensatedSize);
    // These bound the disk space that a compaction needs.
    options.set_target_file_size_base(level_bytes / 4);
    options.set_max_compaction_bytes(2 * level_bytes);
    // Such tables are read by scans, which many flushed files hardly slow down.
    options.set_level_zero_file_num_compaction_trigger(12);
    options.set_level_zero_slowdown_writes_trigger(64);
    options.set_level_zero_stop_writes_trigger(96);
    options
}

fn base(disposable: bool) -> Result<Options, rocksdb::Error> {
    // Preallocation takes 70 MiB for each new file, which can be the last space of a nearly full disk.
    let mut options = Options::default().get_options_from_string("allow_fallocate=false")?;
    if disposable {
        options = options.get_options_from_string(DISPOSABLE)?;
    } else {
        let step = REFILL_PERIOD.as_micros() as i64;
        options.set_auto_tuned_ratelimiter(MAX_BACKGROUND_RATE, step, BACKGROUND_FAIRNESS);
    }
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_paranoid_checks(true);
    options.set_max_background_jobs(2);
    // By default both databases share one flush thread and one compaction thread, so the state database would stall
    // while a long log is compacted.
    let mut threads = Env::new()?;
    threads.set_background_threads(1 + STATE_COMPACTIONS);
    threads.set_high_priority_background_threads(DATABASES);
    let open_files = open_files_per_database(getrlimit(Resource::Nofile).current);
    options.set_max_open_files(open_files.into());
    // Each shard of the table cache rounds its share up, so RocksDB's 64 shards would exceed a small limit.
    options.set_table_cache_num_shard_bits((open_files / 8).ilog2() as i32);
    options.set_bytes_per_sync(SYNC_STEP_BYTES);
    options.set_max_manifest_file_size(MANIFEST_BYTES);
    options.set_keep_log_file_num(4);
    options.set_max_log_file_size(4 << 20);
    options.set_stats_dump_period_sec(0);
    Ok(options)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;
    use std::sync::mpsc;
    use std::time::Instant;

    use rocksdb::CompactionDecision;

    use super::*;

    #[test]
    fn the_state_and_the_log_are_compacted_concurrently() {
        let compact = |options: Options| {
            std::thread::spawn(move || {
                let dir = tempfile::tempdir().unwrap();
                let database = rocksdb::DB::open(&options, dir.path()).unwrap();
                for _ in 0..2 {
                    database.put("key", "value").unwrap();
                    database.flush().unwrap();
                }
                database.compact_range(None::<&str>, None::<&str>);
            })
        };
        let (started, compacting) = mpsc::sync_channel(8);
        let (hold, held) = mpsc::sync_channel::<()>(0);
        let mut log = LogOptions::default().database().unwrap();
        let mut state = StateOptions::default().database().unwrap();
        let log_started = started.clone();
        log.set_compaction_filter("log", move |_, _: &[u8], _: &[u8]| {
            log_started.send("log").unwrap();
            held.recv().unwrap_err();
            CompactionDecision::Remove
        });
        state.set_compaction_filter("state", move |_, _: &[u8], _: &[u8]| {
            started.send("state").unwrap();
            CompactionDecision::Remove
        });
        let log = compact(log);
        assert_eq!(compacting.recv(), Ok("log"));
        let state = compact(state);
        let second = compacting.recv_timeout(Duration::from_secs(60));
        drop(hold);
        assert_eq!(second, Ok("state"));
        log.join().and(state.join()).unwrap();
    }

    #[test]
    fn a_new_log_takes_no_space_ahead_of_its_entries() {
        let dir = tempfile::tempdir().unwrap();
        let options = LogOptions::default().database().unwrap();
        let database = rocksdb::DB::open(&options, dir.path()).unwrap();
        database.put("key", "value").unwrap();
        let files = std::fs::read_dir(dir.path()).unwrap();
        let bytes: u64 = files
            .map(|file| file.unwrap().metadata().unwrap().blocks() * 512)
            .sum();
        assert!(bytes < 2 << 20, "{bytes} bytes");
    }

    #[test]
    fn rocksdb_accepts_insert_hints() {
        let dir = tempfile::tempdir().unwrap();
        let mut options = LogOptions::default().family();
        options.create_if_missing(true);
        drop(rocksdb::DB::open(&options, dir.path()).unwrap());
        let expected = "memtable_insert_with_hint_prefix_extractor=rocksdb.CappedPrefix.5";
        let is_saved = std::fs::read_dir(dir.path())
            .unwrap()
            .filter_map(|file| std::fs::read_to_string(file.unwrap().path()).ok())
            .any(|text| text.contains(expected));
        assert!(is_saved);
    }

    #[test]
    fn a_flush_is_rate_limited() {
        let dir = tempfile::tempdir().unwrap();
        let mut options = LogOptions::default().database().unwrap();
        options.set_compression_type(DBCompressionType::None);
        let database = rocksdb::DB::open(&options, dir.path()).unwrap();
        // RocksDB starts at half the rate, and retunes on the first write after a hundred refill periods.
        std::thread::sleep(101 * REFILL_PERIOD);
        let min_rate = MAX_BACKGROUND_RATE as usize / 20;
        let start = Instant::now();
        for number in 0..16_u8 {
            let value = vec![number; min_rate / 8];
            database.put([number], value).unwrap();
        }
        database.flush().unwrap();
        let elapsed = start.elapsed();
        let bound = Duration::from_secs(1);
        assert!(
            elapsed > bound,
            "a rate-limited flush should take about 2 s, but took {elapsed:?}"
        );
    }
}
