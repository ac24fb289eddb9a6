//! Completion of flushes, and stalled writes.

use super::files::noise;
use super::*;

const BUFFER: usize = 1 << 20;

/// RocksDB 11.8 fails here if it is not corrected, see scripts/correct-rocksdb.py: it waits for the buffer of one table
/// by the number of another one's, which may be on the disk long before.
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
        batch.put(table, key.as_bytes(), &noise(1, bytes));
        store.write(batch).unwrap();
    };
    // The numbers of the tables' buffers are far apart then.
    for _ in 0..20 {
        write(LARGE, "flushed", 10);
        store.flush().unwrap();
    }
    for round in 0..10 {
        // Fills the buffer, which goes to the disk with the next write.
        write(SMALL, "under way", BUFFER);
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
    assert_eq!(keys(store.scan(SMALL, b"", b"~")).len(), written);
}
