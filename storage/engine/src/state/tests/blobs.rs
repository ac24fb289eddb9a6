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
    store.ingest(writer.finish().unwrap()).unwrap();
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

/// Opens a store with ten rows of the group 1 in a blob file.
fn open_with_blobs(dir: &Path) -> StateStore {
    let store = open(dir);
    let set_blobs = |value| {
        let family = &store.family(LARGE, b"").unwrap();
        let options = [("enable_blob_files", value)];
        store.db().set_options_cf(family, &options).unwrap();
    };
    set_blobs("true");
    let mut batch = Batch::default();
    for row in 0..10 {
        batch.put(LARGE, &[1, row], &random_bytes(row.into(), 4000));
    }
    store.write(batch).unwrap();
    store.flush().unwrap();
    set_blobs("false");
    store
}

#[test]
fn damage_is_found_in_a_table_that_has_blobs() {
    let dir = TempDir::new().unwrap();
    let store = open_with_blobs(&dir.path().join("db"));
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
    let store = open_with_blobs(&dir.path().join("db"));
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
