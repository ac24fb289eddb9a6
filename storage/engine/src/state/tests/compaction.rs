//! Scheduled compaction, with files of a sixty-fourth of their usual size.

use rocksdb::LiveFile;

use super::files::random_bytes;
use super::*;
use crate::state::compaction::Sizes;

const SIZES: Sizes = Sizes {
    split_bytes: 512 << 10,
    min_file_bytes: 4 << 10,
    merged_bytes: 768 << 10,
    max_files: usize::MAX,
};
const FLUSH_BYTES: usize = 128 << 10;

/// A store in which each flush appends one row to each prefix.
struct Stream {
    store: StateStore,
    prefixes: u64,
    rows: std::ops::Range<u64>,
    dir: TempDir,
}

fn key(prefix: u64, row: u64) -> Vec<u8> {
    [(prefix << 32).to_be_bytes(), row.to_be_bytes()].concat()
}

impl Stream {
    fn new(prefixes: u64) -> Self {
        let dir = TempDir::new().unwrap();
        let options = StateOptions::default();
        let store =
            StateStore::open_with(dir.path(), &tables(), options, Compaction::Scheduled).unwrap();
        let stream = Self {
            store,
            prefixes,
            rows: 0..0,
            dir,
        };
        stream.set_options(&[
            ("max_bytes_for_level_base", "65536"),
            ("max_bytes_for_level_multiplier", "10000"),
            ("target_file_size_base", "1048576"),
            ("max_compaction_bytes", "2097152"),
        ]);
        stream
    }

    fn set_options(&self, options: &[(&str, &str)]) {
        let family = self.store.family(LARGE, b"").unwrap();
        self.store.db().set_options_cf(&family, options).unwrap();
    }

    fn flush(&mut self, count: usize, bytes: usize) {
        for _ in 0..count {
            let mut batch = Batch::default();
            for prefix in 0..self.prefixes {
                let value = random_bytes(
                    self.rows.end * self.prefixes + prefix,
                    bytes / self.prefixes as usize,
                );
                batch.put(LARGE, &key(prefix, self.rows.end), &value);
            }
            self.store.write(batch).unwrap();
            self.store.flush().unwrap();
            self.rows.end += 1;
        }
    }

    fn trim(&mut self, retained: u64) {
        self.rows.start = self.rows.end.saturating_sub(retained);
        for prefix in (0..self.prefixes).filter(|_| self.rows.start > 0) {
            let (from, to) = (key(prefix, 0), key(prefix, self.rows.start));
            assert!(self.store.drop_range(LARGE, &from, &to).unwrap());
        }
    }

    fn compact_all(&self, sizes: Sizes) {
        *self.store.inner.compacted.lock() = None;
        assert!((0..200).any(|_| !self.store.compact_next_with(sizes).unwrap()));
        let rows = self.store.scan(LARGE, &key(0, 0), &key(self.prefixes, 0));
        let expected = (0..self.prefixes)
            .flat_map(|prefix| self.rows.clone().map(move |row| key(prefix, row)));
        assert!(rows.map(|row| row.unwrap().0.into_vec()).eq(expected));
    }

    fn files(&self) -> Vec<LiveFile> {
        self.store.db().live_files().unwrap()
    }

    /// Returns the bytes that compactions have written, from RocksDB's own log.
    fn rewritten_bytes(&self) -> usize {
        let log = std::fs::read_to_string(self.dir.path().join("LOG")).unwrap();
        let sizes = log.split("\"total_output_size\": ").skip(1);
        sizes
            .map(|rest| rest.split(',').next().unwrap().parse::<usize>().unwrap())
            .sum()
    }
}

#[test]
fn a_row_is_rewritten_once_however_far_compaction_falls_behind() {
    const FLUSHES: usize = 120;
    for (prefixes, flushes_per_step, retained) in [
        (8, 1, 999),
        (8, 5, 999),
        (8, 20, 999),
        (32, 5, 999),
        (8, 5, 50),
    ] {
        let mut stream = Stream::new(prefixes);
        for _ in 0..FLUSHES / flushes_per_step {
            stream.flush(flushes_per_step, FLUSH_BYTES);
            stream.trim(retained);
            stream.store.compact_next_with(SIZES).unwrap();
            assert!(stream.files().iter().filter(|file| file.level == 0).count() < 4);
        }
        stream.compact_all(SIZES);
        let ratio = stream.rewritten_bytes() as f64 / (FLUSHES * FLUSH_BYTES) as f64;
        let case = (prefixes, flushes_per_step, retained);
        assert!((0.9..1.2).contains(&ratio), "{ratio} for {case:?}");
        let live = (stream.rows.end - stream.rows.start) * FLUSH_BYTES as u64;
        assert!(stream.store.file_bytes() < live * 5 / 4, "{case:?}");
    }
}

#[test]
fn the_levels_of_automatic_compaction_are_not_rewritten() {
    let mut stream = Stream::new(8);
    stream.set_options(&[
        ("disable_auto_compactions", "false"),
        ("max_bytes_for_level_multiplier", "3"),
    ]);
    stream.flush(100, FLUSH_BYTES);
    stream
        .store
        .db()
        .wait_for_compact(&Default::default())
        .unwrap();
    stream.set_options(&[
        ("disable_auto_compactions", "true"),
        ("max_bytes_for_level_multiplier", "10000"),
    ]);
    assert!(stream.files().iter().any(|file| file.level == 4));
    let before = stream.rewritten_bytes();
    for _ in 0..10 {
        stream.flush(5, FLUSH_BYTES);
        stream.compact_all(SIZES);
    }
    assert!(stream.rewritten_bytes() - before < 75 * FLUSH_BYTES);
}

#[test]
fn small_files_are_merged_and_others_only_if_there_are_too_many() {
    let mut quiet = Stream::new(1);
    for _ in 0..100 {
        quiet.flush(1, 100);
        quiet.compact_all(SIZES);
    }
    assert!(quiet.files().len() < 32, "{:?}", quiet.files());

    let mut busy = Stream::new(4);
    for _ in 0..12 {
        busy.flush(4, FLUSH_BYTES);
        busy.compact_all(SIZES);
    }
    assert_eq!(busy.files().len(), 48);
    busy.compact_all(Sizes {
        max_files: 0,
        ..SIZES
    });
    assert_eq!(busy.files().len(), 8);
}

#[test]
fn a_large_first_flush_is_cut_and_an_erased_prefix_frees_its_files() {
    let mut stream = Stream::new(4);
    stream.flush(1, 8 * FLUSH_BYTES);
    stream.compact_all(SIZES);
    assert_eq!(stream.files().len(), 4);
    stream.prefixes = 3;
    let mut batch = Batch::default();
    batch.delete_range(LARGE, &key(3, 0), &key(4, 0));
    stream.store.write(batch).unwrap();
    stream.flush(1, 6 * FLUSH_BYTES);
    stream.compact_all(SIZES);
    assert_eq!(stream.files().len(), 6);
}

#[test]
fn the_backlog_counts_flushed_files_once_their_split_is_due() {
    let mut stream = Stream::new(2);
    put(&stream.store, &[(SMALL, "a", "1")]);
    stream.flush(11, 2 * FLUSH_BYTES);
    let idle = Backlog {
        small_files: 1,
        ..Backlog::default()
    };
    assert_eq!(stream.store.backlog(), idle);
    stream.flush(1, 2 * FLUSH_BYTES);
    assert_eq!(stream.store.backlog().large_bytes, 3 << 20);
    assert!(stream.store.compact_next().unwrap());
    assert_eq!(stream.store.backlog(), idle);
}
