//! The files of large values, and the blob files of releases up to 0.5.

use super::files::random_bytes;
use super::*;

/// Ingests one file with rows of all `groups`. As with a snapshot, the values start out inline in the table file.
fn ingest(store: &StateStore, dir: &Path, groups: &[u8], rows: u8) {
    let mut writer = store.bulk_writer(dir).unwrap();
    for group in groups {
        for row in 0..rows {
            let value = random_bytes(row.into(), 4000);
            writer.put(LARGE, &[*group, row], &value).unwrap();
        }
    }
    store.ingest(&[], writer.finish().unwrap()).unwrap();
}

#[test]
fn a_quiet_prefix_does_not_keep_the_files_of_a_busy_one() {
    let dir = TempDir::new().unwrap();
    let store = open(dir.path());
    let key = |prefix: u64, row: u64| [prefix.to_be_bytes(), row.to_be_bytes()].concat();
    for row in 0..4 {
        let mut batch = Batch::default();
        batch.put(LARGE, &key(1, row), &random_bytes(row, 1 << 20));
        batch.put(LARGE, &key(2, row), &random_bytes(row, 300));
        store.write(batch).unwrap();
        store.flush().unwrap();
    }
    store.compact(LARGE, &key(0, 0), &key(3, 0)).unwrap();
    let drop_busy = || store.drop_range(LARGE, &key(1, 0), &key(1, 4)).unwrap();
    let view = store.view();
    assert!(!drop_busy() && store.file_bytes() > 4 << 20);
    drop(view);
    assert!(drop_busy() && store.file_bytes() < 10_000);
    assert_eq!(store.scan(LARGE, &key(0, 0), &key(3, 0)).count(), 4);
}

/// Opens a store with ten rows in a blob file.
fn open_with_blobs(dir: &Path, key: fn(u8) -> Vec<u8>) -> StateStore {
    let store = open(dir);
    let mut batch = Batch::default();
    for row in 0..10 {
        batch.put(LARGE, &key(row), &random_bytes(row.into(), 4000));
    }
    store.write(batch).unwrap();
    store.flush_as_blobs(LARGE).unwrap();
    store
}

#[test]
fn damage_is_found_in_a_table_that_has_blobs() {
    let dir = TempDir::new().unwrap();
    let store = open_with_blobs(&dir.path().join("db"), |row| vec![1, row]);
    ingest(&store, &dir.path().join("staging"), &[2], 10);
    let mut files = store.db().live_files().unwrap().into_iter();
    let file = files.find(|file| file.start_key == Some(vec![2, 0]));
    let path = format!("{}{}", store.db().path().display(), file.unwrap().name);
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[20] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    store.clear_block_cache();
    store.check_before_compaction(LARGE, &[2], &[3]).unwrap();
    let found = store.check_range(LARGE, &[2], &[3]);
    assert!(
        matches!(found, Err(EngineError::Corruption(_))),
        "{found:?}"
    );
}

#[test]
fn existing_blobs_stay_readable_until_their_rows_are_dropped() {
    let dir = TempDir::new().unwrap();
    let store = open_with_blobs(&dir.path().join("db"), |row| vec![1, row]);
    let staging = dir.path().join("staging");
    let db = store.db();
    let family = &store.family(LARGE, b"").unwrap();
    ingest(&store, &staging, &[0, 2], 10);
    db.compact_range_cf(family, None::<&[u8]>, None::<&[u8]>);
    for group in 0..3 {
        for row in 0..10 {
            let value = store.get(LARGE, &[group, row]).unwrap().unwrap();
            assert!(value[..] == random_bytes(row.into(), 4000)[..]);
        }
    }
    let blobs = || {
        db.property_int_value_cf(family, "rocksdb.num-blob-files")
            .unwrap()
    };
    assert_eq!(blobs(), Some(1));
    assert!(store.drop_range(LARGE, &[1], &[2]).unwrap());
    assert_eq!(blobs(), Some(0));
}

/// Unpatched RocksDB 11.8 never deletes this file.
#[test]
fn a_blob_file_that_a_crash_left_unfinished_is_deleted() {
    let dir = TempDir::new().unwrap();
    drop(open(dir.path()));
    let unfinished = dir.path().join("000002.blob");
    std::fs::write(&unfinished, random_bytes(1, 4000)).unwrap();
    let _store = open(dir.path());
    assert_eq!(unfinished.exists(), cfg!(uncorrected_rocksdb));
}

#[test]
fn rows_with_damaged_blobs_are_missing_until_they_are_replaced() {
    let key = |row: u8| vec![0, 0, 0, 0, 0, 0, 0, 1, row];
    // One value, two neighbours, and the header of the file.
    for (offsets, first, last) in [
        (&[10_000][..], 2, 2),
        (&[10_000, 14_000], 2, 3),
        (&[0], 0, 9),
    ] {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("db");
        drop(open_with_blobs(&path, key));
        let (_, blob) = crate::records::numbered_files(&path, "blob")
            .unwrap()
            .remove(0);
        let mut bytes = std::fs::read(&blob).unwrap();
        offsets.iter().for_each(|offset| bytes[*offset] ^= 1);
        std::fs::write(&blob, bytes).unwrap();
        let reopen = || {
            let store = open(&path);
            store.tolerate_damaged_files();
            store
        };
        reopen().get(LARGE, &key(last)).unwrap_err();

        let store = reopen();
        // This search does not depend on the text of RocksDB's error.
        let range = KeyRange::new(
            store.db(),
            store.family(LARGE, &key(0)).unwrap(),
            &[],
            &key(10),
        );
        let ends = [Direction::Forward, Direction::Reverse].map(|it| range.damaged_key(it));
        assert_eq!(ends, [first, last].map(|row| Some(key(row))));
        drop(range);
        store.check_range(LARGE, &key(0), &key(9)).unwrap_err();
        let [damaged] = &store.damaged_files()[..] else {
            panic!("{:?}", store.damaged_files());
        };
        assert_eq!(
            (&damaged.first_key, &damaged.last_key),
            (&key(first), &key(last))
        );
        assert_eq!(damaged.path == blob, cfg!(not(uncorrected_rocksdb)));
        // As when events are given up, one row replaces all.
        let mut repair = store.repair_file(damaged, dir.path()).unwrap();
        repair.put(&key(first), b"gap").unwrap();
        assert!(repair.install().unwrap());
        store.check_range(LARGE, &key(0), &key(9)).unwrap();
        let rows = store.scan(LARGE, &key(0), &key(10)).map(Result::unwrap);
        assert_eq!(rows.count(), usize::from(10 - (last - first)));
        drop((repair, store));
        assert_eq!(reopen().damaged_files(), []);
    }
}
