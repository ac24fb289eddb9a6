//! Blob files for large values, and related RocksDB bugs.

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

/// Fails on RocksDB 11.8 without scripts/correct-rocksdb.py: the compaction's last table file holds only an obsolete
/// range delete, so it ends up empty and is deleted.
#[test]
fn a_compaction_writes_values_and_ends_with_an_empty_table() {
    let dir = TempDir::new().unwrap();
    let store = open(&dir.path().join("db"));
    let staging = dir.path().join("staging");
    let db = store.db();
    let family = &store.family(LARGE, b"").unwrap();
    let property = |name| db.property_int_value_cf(family, name).unwrap().unwrap();
    // Small sizes, so that the lowest level is full, the one above it is used, and each flush is compacted.
    let levels = [
        ("target_file_size_base", "65536"),
        ("max_bytes_for_level_base", "262144"),
        ("level0_file_num_compaction_trigger", "1"),
    ];
    db.set_options_cf(family, &levels).unwrap();
    for groups in [&[2, 4][..], &[5], &[6]] {
        ingest(&store, &staging, groups, 50);
    }
    // This falls within another file's key range, so it lands one level higher.
    ingest(&store, &staging, &[3], 10);
    let mut batch = Batch::default();
    batch.put(LARGE, &[1], b"row");
    batch.delete_range(LARGE, &[8], &[9]);
    store.write(batch).unwrap();
    store.flush().unwrap();
    while property("rocksdb.num-files-at-level0") > 0 {
        put(&store, &[(SMALL, "a", "the store still works")]);
    }
    let blobs = property("rocksdb.live-blob-file-size");
    assert_eq!(blobs > 0, !cfg!(uncorrected_rocksdb));
    let rows = store.scan(LARGE, b"", &[9]).map(Result::unwrap);
    assert_eq!(rows.count(), 4 * 50 + 10 + 1);
}

/// Simulates a node that switches from a patched RocksDB to an unpatched one.
#[test]
fn existing_blobs_stay_readable_after_blob_files_are_disabled() {
    let dir = TempDir::new().unwrap();
    let store = open(&dir.path().join("db"));
    let staging = dir.path().join("staging");
    let db = store.db();
    let family = &store.family(LARGE, b"").unwrap();
    let mut batch = Batch::default();
    for row in 0..10 {
        batch.put(LARGE, &[1, row], &random_bytes(row.into(), 4000));
    }
    store.write(batch).unwrap();
    store.flush().unwrap();
    db.set_options_cf(family, &[("enable_blob_files", "false")])
        .unwrap();
    ingest(&store, &staging, &[0, 2], 10);
    db.compact_range_cf(family, None::<&[u8]>, None::<&[u8]>);
    for group in 0..3 {
        for row in 0..10 {
            let value = store.get(LARGE, &[group, row]).unwrap().unwrap();
            assert!(value[..] == random_bytes(row.into(), 4000)[..]);
        }
    }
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
