//! Reclaiming the disk space of purged entries.

use std::fs;

use super::*;

fn bytes(dir: &Path) -> u64 {
    let files = fs::read_dir(dir).unwrap();
    files
        .map(|file| file.unwrap().metadata().map_or(0, |file| file.len()))
        .sum()
}

#[test]
fn compaction_frees_only_purged_entries() {
    let dir = TempDir::new().unwrap();
    let options = LogOptions {
        write_buffer_bytes: 1 << 20,
        ..LogOptions::default()
    };
    let store = LogStore::open(dir.path(), options.clone()).unwrap();
    let log = store.group(GroupId(1)).unwrap();
    for index in 1..=80 {
        wait(|done| log.append(index, vec![Bytes::from(vec![index as u8; 100_000])], done));
    }
    wait(|done| log.purge_to(78, Bytes::from_static(b"mark"), done));
    store.tidy().unwrap();
    // Reopen, because files are deleted only once unused.
    drop((log, store));
    let store = LogStore::open(dir.path(), options).unwrap();
    let log = store.group(GroupId(1)).unwrap();
    assert_eq!(bounds(&log), Some((79, 80)));
    assert_eq!(log.read(79..81, usize::MAX).unwrap().len(), 2);
    let left = bytes(dir.path());
    assert!(left < 3_000_000, "{left} bytes for two entries of 100,000");
}

#[test]
fn removing_groups_frees_their_metadata_and_disk_space_and_keeps_other_groups() {
    let dir = TempDir::new().unwrap();
    let store = LogStore::open(dir.path(), LogOptions::default()).unwrap();
    let mark = || Bytes::from_static(b"mark");
    store.destroy_group(GroupId(2), Some(mark())).unwrap();
    for (group, size) in [(1, 10), (2, 100_000), (3, 100_000), (4, 10)] {
        let log = store.group(GroupId(group)).unwrap();
        wait(|done| log.save_vote(mark(), done));
        wait(|done| log.append(1, vec![Bytes::from(vec![7; size]); 40], done));
        log.save_committed(mark());
        wait(|done| log.purge_to(1, mark(), done));
        if group == 2 {
            // One group is in table files, the other in the write-ahead log.
            store.tidy().unwrap();
        }
    }
    assert!(bytes(dir.path()) > 7_000_000);
    for _ in 0..2 {
        store.remove_groups(&[GroupId(3), GroupId(2)]).unwrap();
        let left = bytes(dir.path());
        assert!(left < 500_000, "{left} bytes");
        assert_eq!(store.groups(), [GroupId(1), GroupId(4)]);
    }
    drop(store);
    let store = LogStore::open(dir.path(), LogOptions::default()).unwrap();
    assert_eq!(store.groups(), [GroupId(1), GroupId(4)]);
    assert_eq!(bounds(&store.group(GroupId(4)).unwrap()), Some((2, 40)));
}
