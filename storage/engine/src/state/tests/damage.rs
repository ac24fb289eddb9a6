//! Detection of flipped bits.

use std::fs;
use std::pin::pin;
use std::task::{Context, Waker};

use super::*;
use crate::testing::{copy_files, flipped_bits, torn_writes};

/// Returns a store with a corrupt row in its only table file.
fn damaged(dir: &Path) -> StateStore {
    let store = open(dir);
    let rows: Vec<String> = (0..1000).map(|row| format!("row {row:04}")).collect();
    let mut batch = Batch::default();
    for row in &rows {
        batch.put(SMALL, row.as_bytes(), row.as_bytes());
    }
    store.write(batch).unwrap();
    store.flush().unwrap();
    drop(store);
    let files = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let table = files
        .filter(|file| file.extension().is_some_and(|end| end == "sst"))
        .max_by_key(|file| file.metadata().unwrap().len())
        .unwrap();
    let mut bytes = fs::read(&table).unwrap();
    // A table file starts with its first row.
    bytes[20] ^= 1;
    fs::write(&table, bytes).unwrap();
    open(dir)
}

/// Asserts that the store reports a failure and refuses writes.
fn assert_out_of_service(store: &StateStore) {
    let mut context = Context::from_waker(Waker::noop());
    assert!(pin!(store.failed()).poll(&mut context).is_ready());
    let write = store.write(Batch::default());
    assert!(matches!(write, Err(EngineError::Poisoned(_))), "{write:?}");
}

#[test]
fn a_damaged_row_puts_the_store_out_of_service_when_it_is_read() {
    let dir = TempDir::new().unwrap();
    let store = damaged(dir.path());
    let mut context = Context::from_waker(Waker::noop());
    assert!(pin!(store.failed()).poll(&mut context).is_pending());
    let read = store.get(SMALL, b"row 0000");
    assert!(matches!(read, Err(EngineError::Corruption(_))), "{read:?}");
    assert_out_of_service(&store);
}

#[test]
fn scanning_a_damaged_row_puts_the_store_out_of_service() {
    let dir = TempDir::new().unwrap();
    let store = damaged(dir.path());
    let rows: Vec<_> = store.scan(SMALL, b"", b"~").collect();
    let last = rows.last().unwrap();
    assert!(matches!(last, Err(EngineError::Corruption(_))), "{last:?}");
    assert_out_of_service(&store);
}

#[test]
fn damage_found_by_a_view_or_cursor_puts_the_store_out_of_service() {
    let dir = TempDir::new().unwrap();
    let store = damaged(dir.path());
    let read = store.view().get(SMALL, b"row 0000");
    assert!(matches!(read, Err(EngineError::Corruption(_))), "{read:?}");
    assert_out_of_service(&store);

    let dir = TempDir::new().unwrap();
    let store = damaged(dir.path());
    let walked = store.view().walk(&[(SMALL, b"", b"~")], |cursors| {
        cursors.iter().try_for_each(Cursor::check)
    });
    assert!(
        matches!(walked, Err(EngineError::Corruption(_))),
        "{walked:?}"
    );
    assert_out_of_service(&store);
}

/// The manifest lists the files: without its last record the rows of the last flush are gone.
#[test]
fn a_flipped_manifest_bit_never_silently_loses_flushed_rows() {
    let dir = TempDir::new().unwrap();
    for row in ["first", "later"] {
        let store = open(dir.path());
        put(&store, &[(SMALL, row, "flushed")]);
        store.flush().unwrap();
    }
    let current = fs::read_to_string(dir.path().join("CURRENT")).unwrap();
    for (bit, copy) in flipped_bits(&dir.path().join(current.trim()), 30) {
        match StateStore::open(copy.path(), &tables(), StateOptions::default()) {
            Err(EngineError::Corruption(_)) => {}
            opened => {
                let rows = opened.unwrap().scan(SMALL, b"", b"~").count();
                assert_eq!(rows, 2, "{bit} bits from the end");
            }
        }
    }
}

/// A flush writes an edit for each table, with the first and the last key of its new file. Long keys make the edits
/// span several pages.
#[test]
fn a_flush_with_torn_manifest_edits_is_rolled_back() {
    let dir = TempDir::new().unwrap();
    let store = open(dir.path());
    let flush = |round: u8| {
        let mut batch = Batch::default();
        for table in [SMALL, LARGE] {
            for key in 1..3 {
                batch.put(
                    table,
                    &[&[round, key][..], &[key; 3000]].concat(),
                    &[7; 400],
                );
            }
        }
        store.write(batch).unwrap();
        store.flush().unwrap();
    };
    flush(1);
    flush(2);
    let crashed = TempDir::new().unwrap();
    copy_files(dir.path(), crashed.path());
    let current = fs::read_to_string(dir.path().join("CURRENT")).unwrap();
    let manifest = crashed.path().join(current.trim());
    let synced = fs::metadata(&manifest).unwrap().len() as usize;
    flush(3);
    copy_files(dir.path(), crashed.path());
    for copy in torn_writes(&manifest, synced) {
        for flushed in [4, 5] {
            let store = open(copy.path());
            for table in [SMALL, LARGE] {
                assert_eq!(
                    store
                        .scan(table, b"", &[9])
                        .filter(|row| row.is_ok())
                        .count(),
                    flushed
                );
            }
            let mut batch = Batch::default();
            batch.put(SMALL, &[8], b"resumed");
            batch.put(LARGE, &[8], b"resumed");
            store.write(batch).unwrap();
        }
    }
}
