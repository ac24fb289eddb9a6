//! Completion of flushes, and stalled writes.

use super::files::random_bytes;
use super::*;

const BUFFER: usize = 1 << 20;

/// Fails on RocksDB 11.8 without scripts/correct-rocksdb.py: it waits for one table's flush using another table's
/// memtable id, which may have been flushed long before.
#[test]
fn a_flush_does_not_return_when_only_an_earlier_one_has_finished() {
    let dir = TempDir::new().unwrap();
    let options = StateOptions {
        write_buffer_bytes: BUFFER,
        ..StateOptions::default()
    };
    let store = StateStore::open(dir.path(), &tables(), options).unwrap();
    let write = |table, key: &str, bytes| {
        let mut batch = Batch::default();
        batch.put(table, key.as_bytes(), &random_bytes(1, bytes));
        store.write(batch).unwrap();
    };
    // Make the tables' memtable ids diverge.
    for _ in 0..20 {
        write(LARGE, "flushed", 10);
        store.flush().unwrap();
    }
    for round in 0..10 {
        // Fills the buffer, which goes to the disk with the next write.
        write(SMALL, "in flight", BUFFER);
        write(LARGE, "written meanwhile", BUFFER / 2);
        store.flush().unwrap();
        for table in [SMALL, LARGE] {
            let family = &store.family(table, b"").unwrap();
            let left = store.db().property_int_value_cf(family, UNFLUSHED_BUFFERS);
            assert_eq!(left.unwrap(), Some(0), "{table:?} after {round} rounds");
        }
    }
}

#[test]
fn a_stalled_write_runs_in_the_wrapper_and_completes() {
    static STALLS: AtomicU64 = AtomicU64::new(0);
    let dir = TempDir::new().unwrap();
    let options = StateOptions {
        write_buffer_bytes: 64 << 10,
        ..StateOptions::default()
    };
    let store = StateStore::open(dir.path(), &tables(), options).unwrap();
    store.wrap_stalled_writes(|write| {
        STALLS.fetch_add(1, Ordering::Relaxed);
        write();
    });
    let value = "x".repeat(64 << 10);
    let mut written = 0;
    while STALLS.load(Ordering::Relaxed) < 3 {
        assert!(written < 10_000, "flushes keep up with every write");
        put(&store, &[(SMALL, &format!("{written:05}"), &value)]);
        written += 1;
    }
    assert_eq!(store.pending_after(), None);
    assert_eq!(keys(store.scan(SMALL, b"", b"~")).len(), written);
}
