//! Files that other programs remove, rename or empty.

use std::fs::{self, File};
use std::path::PathBuf;

use super::*;
use crate::MissingFile;

const ACCIDENTS: [fn(&Path); 3] = [
    |path| fs::remove_file(path).unwrap(),
    |path| fs::rename(path, path.with_extension("log.1")).unwrap(),
    |path| drop(File::create(path).unwrap()),
];

/// Opens a watched log with one entry.
fn open_watched(dir: &Path) -> (LogStore, GroupLog) {
    let store = open(dir);
    store.watch_wal(dir.join("marker"));
    let log = store.group(GroupId(1)).unwrap();
    append(&log, 1, &["a"]);
    (store, log)
}

fn newest(dir: &Path, extension: &str) -> PathBuf {
    records::numbered_files(dir, extension)
        .unwrap()
        .pop()
        .unwrap()
        .1
}

fn lost_wal(dir: &Path) -> Option<PathBuf> {
    find_lost_wal(dir, &dir.join("marker")).unwrap()
}

fn stored(dir: &Path) -> Vec<String> {
    texts(&open(dir).group(GroupId(1)).unwrap(), 0..9)
}

#[test]
fn a_running_log_writes_the_entries_of_a_lost_wal_file_again() {
    for accident in ACCIDENTS {
        let dir = TempDir::new().unwrap();
        let (store, log) = open_watched(dir.path());
        let wal = newest(dir.path(), "log");
        accident(&wal);
        append(&log, 2, &["b"]);
        assert_eq!(store.check_files(), Ok(Some(MissingFile::Rewritten(wal))));
        append(&log, 3, &["c"]);
        assert_eq!(store.check_files(), Ok(None));
        drop((store, log));
        assert_eq!(lost_wal(dir.path()), None);
        assert_eq!(stored(dir.path()), ["a", "b", "c"]);
    }
}

#[test]
fn the_newest_wal_file_is_needed_only_after_a_crash() {
    for accident in ACCIDENTS {
        for has_crashed in [true, false] {
            let dir = TempDir::new().unwrap();
            let (store, log) = open_watched(dir.path());
            // RocksDB's own removal of a file is no fault.
            store.tidy().unwrap();
            assert_eq!(
                (store.check_files(), lost_wal(dir.path())),
                (Ok(None), None)
            );
            append(&log, 2, &["b"]);
            if !has_crashed {
                store.flush_and_close().unwrap();
            }
            drop((store, log));
            let wal = newest(dir.path(), "log");
            accident(&wal);
            assert_eq!(lost_wal(dir.path()), has_crashed.then_some(wal));
            assert!(has_crashed || stored(dir.path()) == ["a", "b"]);
        }
    }
}

#[test]
fn a_removed_table_file_is_rewritten_and_a_removed_current_file_is_named() {
    let dir = TempDir::new().unwrap();
    let (store, log) = open_watched(dir.path());
    store.tidy().unwrap();
    let table = newest(dir.path(), "sst");
    let content = fs::read(&table).unwrap();
    fs::remove_file(&table).unwrap();
    assert_eq!(
        store.check_files(),
        Ok(Some(MissingFile::Rewritten(table.clone())))
    );
    fs::remove_file(dir.path().join("CURRENT")).unwrap();
    assert!(
        matches!(store.check_files(), Ok(Some(MissingFile::Lost(text))) if text.contains("CURRENT"))
    );
    drop((store, log));
    let error = LogStore::open(dir.path(), LogOptions::default()).unwrap_err();
    assert!(error.to_string().contains("CURRENT is missing"), "{error}");
    assert_eq!(fs::read(table).unwrap(), content);
}
