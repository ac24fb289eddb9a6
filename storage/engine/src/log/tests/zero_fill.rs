//! Recovery of a write-ahead log that ends in zeros.

use std::fs;
use std::path::PathBuf;

use super::*;
use crate::log::zero_fill::STEP_BYTES;
use crate::testing::copy_files;

const ENTRIES: u64 = 140;
const ENTRY_BYTES: usize = 4000;

fn newest(dir: &Path) -> PathBuf {
    records::logs(dir).unwrap().pop().unwrap()
}

/// Returns the range of the zeros at the end of the newest file.
fn zeros(dir: &Path) -> Range<usize> {
    let bytes = fs::read(newest(dir)).unwrap();
    bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1..bytes.len()
}

fn filled(dir: &Path, count: u64, entry_bytes: usize) -> GroupLog {
    let log = open(dir).group(GroupId(1)).unwrap();
    for index in 1..=count {
        wait(|done| log.append(index, vec![Bytes::from(vec![7; entry_bytes])], done));
    }
    log
}

/// Returns the number of entries in a copy of an open log in whose newest file `range` is set to `byte`.
fn recover(dir: &Path, range: Range<usize>, byte: u8) -> Result<u64, EngineError> {
    let copy = TempDir::new().unwrap();
    copy_files(dir, copy.path());
    let file = newest(copy.path());
    let mut bytes = fs::read(&file).unwrap();
    bytes[range].fill(byte);
    fs::write(file, bytes).unwrap();
    let log = LogStore::open(copy.path(), LogOptions::default())?.group(GroupId(1))?;
    Ok(log.read(1..u64::MAX, usize::MAX)?.len() as u64)
}

#[test]
fn small_writes_do_not_grow_the_file() {
    let dir = TempDir::new().unwrap();
    let log = filled(dir.path(), ENTRIES, ENTRY_BYTES);
    let before = zeros(dir.path());
    assert!(before.len() < STEP_BYTES);
    append(&log, ENTRIES + 1, &["overwrites zeros"]);
    assert_eq!(zeros(dir.path()).end, before.end);
    assert_eq!(recover(dir.path(), 0..0, 0), Ok(ENTRIES + 1));
}

#[test]
fn large_writes_get_no_zeros() {
    let dir = TempDir::new().unwrap();
    let _log = filled(dir.path(), 6, STEP_BYTES / 4);
    assert!(zeros(dir.path()).is_empty());
}

#[test]
fn a_torn_write_before_zeros_is_distinguished_from_corruption() {
    let dir = TempDir::new().unwrap();
    let _log = filled(dir.path(), ENTRIES, ENTRY_BYTES);
    let end = zeros(dir.path()).start;
    let sector = |offset: usize| offset / 512 * 512..offset / 512 * 512 + 512;
    for missing in [sector(end - 1), sector(end - 2000)] {
        assert_eq!(recover(dir.path(), missing, 0), Ok(ENTRIES - 1));
    }
    for (range, byte) in [
        (end - 1..end, 6),
        (end - 100..end - 90, 0xff),
        (sector(end - 2000), 0xff),
        (sector(end - ENTRY_BYTES - 2000), 0),
    ] {
        let opened = recover(dir.path(), range.clone(), byte);
        assert!(
            matches!(opened, Err(EngineError::Corruption(_))),
            "{range:?}: {opened:?}"
        );
    }
}

#[test]
fn an_older_file_may_end_in_zeros() {
    let dir = TempDir::new().unwrap();
    let _log = filled(dir.path(), ENTRIES, ENTRY_BYTES);
    // As after a crash during the switch to the next file.
    fs::write(dir.path().join("000099.log"), b"").unwrap();
    assert_eq!(recover(dir.path(), 0..0, 0), Ok(ENTRIES));
}
