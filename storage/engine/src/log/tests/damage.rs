//! Corruption must be reported, and a torn last write must be tolerated.

use std::fs;
use std::path::PathBuf;

use super::*;
use crate::testing::{child, child_dir, copy_files, flipped_bits, reports, torn_writes};

/// RocksDB's write-ahead files, oldest first.
fn files(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(dir)
        .unwrap()
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "log"))
        .collect();
    files.sort();
    files
}

fn disposable() -> LogOptions {
    LogOptions {
        disposable: true,
        ..LogOptions::default()
    }
}

fn assert_is_damaged(dir: &Path) {
    let opened = LogStore::open(dir, disposable());
    assert!(
        matches!(opened, Err(EngineError::Corruption(_))),
        "{opened:?}"
    );
}

fn fill(dir: &Path) {
    let log = open(dir).group(GroupId(1)).unwrap();
    for index in 1..=50 {
        wait(|done| log.append(index, vec![Bytes::from(vec![index as u8; 2000])], done));
    }
}

#[test]
fn a_torn_last_write_is_truncated() {
    let dir = TempDir::new().unwrap();
    fill(dir.path());
    let newest = files(dir.path()).pop().unwrap();
    let length = fs::metadata(&newest).unwrap().len();
    fs::File::options()
        .write(true)
        .open(&newest)
        .unwrap()
        .set_len(length - 100)
        .unwrap();
    let log = open(dir.path()).group(GroupId(1)).unwrap();
    assert_eq!(bounds(&log), Some((1, 49)));
    append(&log, 50, &["again"]);
    assert_eq!(log.read(1..51, usize::MAX).unwrap().len(), 50);
}

#[test]
fn a_flipped_bit_before_the_end_is_an_error() {
    let dir = TempDir::new().unwrap();
    fill(dir.path());
    let newest = files(dir.path()).pop().unwrap();
    let mut bytes = fs::read(&newest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&newest, bytes).unwrap();
    assert_is_damaged(dir.path());
}

/// Entries whose bytes a misaligned reader would mistake for record types.
fn large_write() -> Vec<Bytes> {
    vec![Bytes::from(vec![5; 60_000]), Bytes::from(vec![1; 120_000])]
}

/// Asserts that the copy has exactly the entries 1 to `synced`, and accepts new ones.
fn assert_recovers(copy: &Path, synced: u64) {
    for last in synced..synced + 2 {
        let store = LogStore::open(copy, disposable()).unwrap();
        let log = store.group(GroupId(1)).unwrap();
        assert_eq!(bounds(&log), Some((1, last)));
        assert_eq!(
            log.read(1..last + 1, usize::MAX).unwrap().len() as u64,
            last
        );
        append(&log, last + 1, &["resumed"]);
    }
}

#[test]
fn a_large_write_that_lacks_pages_is_cut_off() {
    let dir = TempDir::new().unwrap();
    let newest = || files(dir.path()).pop().unwrap();
    let log = open(dir.path()).group(GroupId(1)).unwrap();
    append(&log, 1, &["synced", "as well"]);
    let synced = fs::read(newest()).unwrap().len();
    wait(|done| log.append(3, large_write(), done));
    for copy in torn_writes(&newest(), synced) {
        assert_recovers(copy.path(), 2);
    }
}

#[test]
fn a_torn_first_write_of_a_file_is_cut_off() {
    let dir = TempDir::new().unwrap();
    append(&open(dir.path()).group(GroupId(1)).unwrap(), 1, &["synced"]);
    let log = open(dir.path()).group(GroupId(1)).unwrap();
    wait(|done| log.append(2, vec![Bytes::from(vec![5; 40_000])], done));
    for copy in torn_writes(&files(dir.path()).pop().unwrap(), 0) {
        assert_recovers(copy.path(), 1);
    }
}

#[test]
fn a_small_write_that_lacks_one_of_two_pages_is_cut_off() {
    let dir = TempDir::new().unwrap();
    let length = || {
        fs::metadata(files(dir.path()).pop().unwrap())
            .unwrap()
            .len() as usize
    };
    let log = open(dir.path()).group(GroupId(1)).unwrap();
    let write =
        |index, bytes| wait(|done| log.append(index, vec![Bytes::from(vec![7; bytes])], done));
    write(1, 1000);
    let overhead = length() - 1000;
    // A header takes seven bytes. In the fourth round the page boundary is also a block boundary.
    for (round, on_first_page) in (1..).zip([200, 6, 4, 7, 1, 8]) {
        let room = 2 * 4096 - length() % 4096 - on_first_page;
        write(2 * round, room - overhead);
        let synced = length();
        assert_eq!(synced % 4096, 4096 - on_first_page);
        write(2 * round + 1, 600);
        for copy in torn_writes(&files(dir.path()).pop().unwrap(), synced) {
            assert_recovers(copy.path(), 2 * round);
        }
    }
}

/// Zeros in the payload must not make a flipped bit look like a torn write.
#[test]
fn a_flipped_bit_between_zeros_is_an_error() {
    let dir = TempDir::new().unwrap();
    {
        let log = open(dir.path()).group(GroupId(1)).unwrap();
        append(&log, 1, &["synced"]);
        wait(|done| log.append(2, vec![Bytes::from(vec![0; 100_000])], done));
    }
    let newest = files(dir.path()).pop().unwrap();
    let bytes = fs::read(&newest).unwrap();
    for offset in (1000..100_000).step_by(9999) {
        let mut changed = bytes.clone();
        changed[offset] ^= 0x10;
        fs::write(&newest, changed).unwrap();
        assert_is_damaged(dir.path());
    }
    fs::write(&newest, bytes).unwrap();
    assert_recovers(dir.path(), 2);
}

/// The later writes prove that the missing page had been synced.
#[test]
fn a_missing_page_before_the_last_write_is_an_error() {
    let dir = TempDir::new().unwrap();
    fill(dir.path());
    let newest = files(dir.path()).pop().unwrap();
    let bytes = fs::read(&newest).unwrap();
    // The last entry takes 2,000 bytes.
    for page in 0..(bytes.len() - 2100) / 4096 {
        let mut changed = bytes.clone();
        changed[page * 4096..(page + 1) * 4096].fill(0);
        fs::write(&newest, changed).unwrap();
        assert_is_damaged(dir.path());
    }
}

/// Keeps the log open until it is killed.
#[test]
#[ignore = "runs as the child process of another test"]
fn child_that_has_the_log_open() {
    let dir = child_dir();
    let log = open(&dir).group(GroupId(1)).unwrap();
    append(&log, 1, &["synced"]);
    println!("it is open");
    loop {
        std::thread::park();
    }
}

#[test]
fn a_log_open_in_another_process_is_not_truncated() {
    let dir = TempDir::new().unwrap();
    let test = "log::tests::damage::child_that_has_the_log_open";
    let mut child = child(test, dir.path()).spawn().unwrap();
    assert_eq!(
        reports(&mut child, "it is ").next().as_deref(),
        Some("open")
    );
    let newest = files(dir.path()).pop().unwrap();
    let mut written = fs::read(&newest).unwrap();
    written.extend([0; 100]);
    fs::write(&newest, &written).unwrap();
    let opened = LogStore::open(dir.path(), disposable());
    assert!(matches!(opened, Err(EngineError::Io(_))), "{opened:?}");
    assert_eq!(fs::read(&newest).unwrap(), written);
    child.kill().unwrap();
    child.wait().unwrap();
    assert_recovers(dir.path(), 1);
}

/// Synced entries survive, or opening the log reports corruption.
#[test]
fn a_flipped_bit_never_silently_loses_synced_entries() {
    const ENTRIES: u64 = 4;
    let dir = TempDir::new().unwrap();
    {
        let store = LogStore::open(dir.path(), disposable()).unwrap();
        let log = store.group(GroupId(1)).unwrap();
        for index in 1..=ENTRIES {
            wait(|done| log.append(index, vec![Bytes::from_static(b"acknowledged")], done));
        }
    }
    let newest = files(dir.path()).pop().unwrap();
    // The last two records, and the end of the one before.
    for (bit, copy) in flipped_bits(&newest, 100) {
        match LogStore::open(copy.path(), disposable()) {
            Err(EngineError::Corruption(_)) => {}
            opened => {
                let log = opened.unwrap().group(GroupId(1)).unwrap();
                assert_eq!(bounds(&log), Some((1, ENTRIES)), "{bit} bits from the end");
            }
        }
    }
}

#[test]
fn a_missing_file_is_an_error() {
    let options = LogOptions {
        write_buffer_bytes: 64 << 10,
        ..LogOptions::default()
    };
    // A flush can end before the store is closed. The oldest file is then obsolete, or the only one.
    for _ in 0..20 {
        let dir = TempDir::new().unwrap();
        let mut index = 1;
        {
            let store = LogStore::open(dir.path(), options.clone()).unwrap();
            let log = store.group(GroupId(1)).unwrap();
            while files(dir.path()).len() < 3 {
                wait(|done| log.append(index, vec![Bytes::from(vec![7; 10_000])], done));
                index += 1;
            }
        }
        let [oldest, _, ..] = &files(dir.path())[..] else {
            continue;
        };
        fs::remove_file(oldest).unwrap();
        let log = match LogStore::open(dir.path(), options.clone()) {
            Err(EngineError::Corruption(_)) => return,
            opened => opened.unwrap().group(GroupId(1)).unwrap(),
        };
        assert_eq!(texts(&log, 1..index).len() as u64, index - 1);
    }
    panic!("no removed file was reported");
}

/// A flush of the entries adds an edit to the manifest, which may span two pages. The files that the edit replaces are
/// kept until it is synced.
#[test]
fn a_last_edit_of_the_manifest_that_lacks_a_page_is_cut_off() {
    let dir = TempDir::new().unwrap();
    let store = open(dir.path());
    let log = store.group(GroupId(1)).unwrap();
    let current = fs::read_to_string(dir.path().join("CURRENT")).unwrap();
    let db = &store.inner.db;
    let entries = layout::family(db, layout::ENTRIES).unwrap();
    // The flush's edit is then the only one after the synced offset.
    db.set_options_cf(entries, &[("disable_auto_compactions", "true")])
        .unwrap();
    for index in 1.. {
        append(&log, index, &["synced"]);
        let crashed = TempDir::new().unwrap();
        copy_files(dir.path(), crashed.path());
        let manifest = crashed.path().join(current.trim());
        let synced = fs::metadata(&manifest).unwrap().len() as usize;
        db.flush_cf(entries).unwrap();
        copy_files(dir.path(), crashed.path());
        let length = fs::metadata(&manifest).unwrap().len() as usize;
        if synced / 4096 < (length - 1) / 4096 {
            for copy in torn_writes(&manifest, synced) {
                assert_recovers(copy.path(), index);
            }
            break;
        }
    }
}

#[test]
fn a_current_file_that_names_no_manifest_is_reported_with_its_path_and_the_cause() {
    let dir = TempDir::new().unwrap();
    drop(LogStore::open(dir.path(), LogOptions::default()).unwrap());
    let current = dir.path().join("CURRENT");
    for (content, cause) in [
        (&b"MANIFEST-000999\n"[..], "names MANIFEST-000999"),
        (b"MANIFEST-0\xff0005\n", "does not hold the name"),
        (&[0; 16], "does not hold the name"),
        (b"", "does not hold the name"),
    ] {
        std::fs::write(&current, content).unwrap();
        let error = LogStore::open(dir.path(), LogOptions::default()).unwrap_err();
        let expected = format!("storage is damaged: {} {cause}", current.display());
        assert!(error.to_string().starts_with(&expected), "{error}");
    }
}
