//! Tables with shards.

use super::files::random_bytes;
use super::*;
use crate::table::Shard;

fn shard(prefix: &[u8; 2]) -> Shard {
    Shard {
        table: LARGE,
        prefix: u16::from_be_bytes(*prefix),
    }
}

fn sum_of_property(store: &StateStore, name: &str) -> u64 {
    let value = |family| {
        store
            .db()
            .property_int_value_cf(&family, name)
            .unwrap()
            .unwrap()
    };
    store.inner.families.all().into_iter().map(value).sum()
}

#[test]
fn a_shard_that_would_hide_rows_or_never_be_read_is_refused() {
    let dir = TempDir::new().unwrap();
    let store = open(dir.path());
    put(&store, &[(LARGE, "bb1", "row")]);
    for refused in [
        shard(b"bb"),
        Shard {
            table: SMALL,
            prefix: 1,
        },
    ] {
        assert!(matches!(
            store.create_shard(refused),
            Err(EngineError::Refused(_))
        ));
    }
    store.create_shard(shard(b"ba")).unwrap();
    assert_eq!(store.shards(), [shard(b"ba")]);
}

#[test]
fn a_scan_outlives_the_drop_of_its_shard() {
    let dir = TempDir::new().unwrap();
    let store = open(dir.path());
    store.create_shard(shard(b"aa")).unwrap();
    put(
        &store,
        &[
            (LARGE, "aa1", "1"),
            (LARGE, "aa2", "2"),
            (LARGE, "ab1", "3"),
        ],
    );
    store.flush().unwrap();
    let scan = store.scan(LARGE, b"aa", b"ab");
    store.drop_shard(shard(b"aa")).unwrap();
    assert_eq!(keys(scan), ["aa1", "aa2"]);
    assert_eq!(keys(store.scan(LARGE, b"aa", b"ac")), ["ab1"]);
}

#[test]
fn shards_can_be_created_and_dropped_during_writes_flushes_and_compactions() {
    let dir = TempDir::new().unwrap();
    let store = open(dir.path());
    store.create_shard(shard(b"aa")).unwrap();
    let mut written = 0;
    std::thread::scope(|scope| {
        let changes = scope.spawn(|| {
            for _ in 0..10 {
                store.create_shard(shard(b"bb")).unwrap();
                put(&store, &[(LARGE, "bb1", "row")]);
                store.drop_shard(shard(b"bb")).unwrap();
            }
        });
        while !changes.is_finished() {
            let key = format!("aa{written}");
            put(&store, &[(LARGE, &key, "row"), (SMALL, &key, "row")]);
            store.compact(LARGE, b"aa", b"ab").unwrap();
            store.flush().unwrap();
            written += 1;
        }
    });
    drop(store);
    let store = open(dir.path());
    assert_eq!(store.shards(), [shard(b"aa")]);
    assert_eq!(keys(store.scan(LARGE, b"aa", b"ab")).len(), written);
}

#[test]
fn quiet_shards_have_small_memtables_and_busy_ones_share_one_bound() {
    const BOUND: usize = 8 << 20;
    let dir = TempDir::new().unwrap();
    let options = StateOptions {
        total_write_buffer_bytes: BOUND,
        ..StateOptions::default()
    };
    let store = StateStore::open(dir.path(), &tables(), options).unwrap();
    for number in 0..20 {
        store.create_shard(shard(&[0, number])).unwrap();
    }
    let write_to_all = |row: u8, value: &[u8]| {
        for number in 0..20 {
            let mut batch = Batch::default();
            batch.put(LARGE, &[0, number, row], value);
            store.write(batch).unwrap();
        }
        sum_of_property(&store, "rocksdb.cur-size-active-mem-table") as usize
    };
    write_to_all(0, &random_bytes(0, 3000));
    let unflushed = sum_of_property(&store, "rocksdb.num-entries-active-mem-table");
    assert_eq!(unflushed, 20, "small rows have caused a flush");
    for row in 1..=10 {
        assert!(write_to_all(row, &random_bytes(0, 100_000)) < BOUND);
    }
}
