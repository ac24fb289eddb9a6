//! A replica without peers gives up the events of damaged blocks.

use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use roost_engine::{GroupId, StateOptions, StateStore};
use roost_model::document::HistorySettings;
use roost_model::{HubId, Level, SequenceNumber};
use tempfile::TempDir;

use super::backups::restored;
use super::event_copies::{catch_up, trim};
use super::support::disk::random_text;
use super::support::{GROUP, PARTITION, Replica, one_shot, settings};
use super::telemetry::{assert_index_equals_scan, fleet, query_of, sender};
use crate::{LostEvents, Partition, WriteSessions};

/// Returns a copy whose events lie in one file below level 0, and that file's path.
fn copy_of(source: &Replica) -> (Replica, PathBuf) {
    let mut copy = Replica::new();
    catch_up(source, &mut copy);
    (copy.level, copy.now) = (source.level, source.now);
    copy.log.clone_from(&source.log);
    let path = largest_file(&copy.dir);
    (copy, path)
}

fn largest_file(dir: &TempDir) -> PathBuf {
    let files = fs::read_dir(dir.path().join("state")).unwrap();
    let path = files
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension() == Some("sst".as_ref()))
        .max_by_key(|path| path.metadata().map_or(0, |file| file.len()));
    path.unwrap()
}

fn flip(replica: &Replica, path: &Path, offsets: &[usize]) {
    let mut bytes = fs::read(path).unwrap();
    offsets.iter().for_each(|offset| bytes[*offset] ^= 1);
    fs::write(path, bytes).unwrap();
    replica.store.tolerate_damaged_files();
    replica.store.clear_block_cache();
    crate::check_events(&replica.store, GROUP, PARTITION).unwrap_err();
}

fn give_up(replica: &Replica) -> Vec<LostEvents> {
    let (reader, file) = (replica.reader(), &replica.store.damaged_files()[0]);
    assert!(!reader.needs_to_open(file));
    let listed = reader.lost_events(file).unwrap();
    let repair = reader.repair_events(file, &replica.staging());
    let mut repair = repair.unwrap().unwrap();
    assert_eq!(reader.salvage_into(&mut repair).unwrap(), listed);
    assert!(repair.install().unwrap());
    assert_eq!(replica.store.damaged_files(), []);
    listed
}

#[test]
fn only_the_events_of_damaged_blocks_are_lost_and_every_reader_passes_the_gap() {
    for level in [Level::V0_6, Level::NEWEST] {
        let mut source = fleet(level);
        for number in 0..300 {
            let body = random_text(number, 1000);
            let record = one_shot(&sender(&source, number as usize % 4), &body);
            source.append(&[record]);
        }
        for offsets in [&[10][..], &[100_000], &[45_000, 150_000]] {
            let (mut replica, path) = copy_of(&source);
            flip(&replica, &path, offsets);
            let lost = give_up(&replica);
            assert_eq!(lost.len(), offsets.len(), "{lost:?}");

            let mut expected = source.bodies();
            let time_of = |at| {
                let batches = source.reader().events(SequenceNumber(at), 1, 1).unwrap();
                batches[0].header.enqueued_at
            };
            for lost in lost.iter().rev() {
                let (start, end) = (lost.events.start.get(), lost.events.end.get());
                assert!(end - start < 50, "one block of 32 KiB: {lost:?}");
                assert_eq!(lost.not_before, start.checked_sub(1).map(time_of));
                assert_eq!(lost.not_after, time_of(end));
                expected.drain(start as usize..end as usize);
            }
            assert_eq!(replica.bodies(), expected);
            assert_eq!(replica.crashed().bodies(), expected);
            assert_index_equals_scan(&replica, &HistorySettings::default());
            assert_eq!(restored(&mut replica, |_, _| {}).bodies(), expected);
            catch_up(&replica, &mut Replica::new());

            trim(&mut replica, lost[0].events.start.get() + 10);
            assert!(replica.reader().bounds().begin > lost[0].events.start);
            catch_up(&replica, &mut Replica::new());
        }
    }
}

#[test]
fn only_the_batches_of_damaged_blobs_are_lost() {
    // One batch, several in a row, and the header of the file.
    for (damaged, lost_batches) in [
        (10_000..10_001, 1..2),
        (10_000..16_000, 3..5),
        (0..8, 20..21),
    ] {
        let mut replica = fleet(Level::V0_5);
        replica.store.flush().unwrap();
        for number in 0..20 {
            let record = one_shot(&sender(&replica, 0), &random_text(number, 800));
            replica.append(&vec![record; 3]);
        }
        let mut expected = replica.bodies();
        replica.store.flush_as_blobs(crate::table::EVENT).unwrap();
        replica.level = Level::NEWEST;
        replica.execute(WriteSessions).unwrap();
        let mut files = fs::read_dir(replica.dir.path().join("state"))
            .unwrap()
            .map(|file| file.unwrap().path());
        let path = files
            .find(|path| path.extension() == Some("blob".as_ref()))
            .unwrap();
        flip(&replica, &path, &Vec::from_iter(damaged));
        let [lost] = &give_up(&replica)[..] else {
            panic!("one range is lost");
        };
        let lost = expected.drain(lost.events.start.get() as usize..lost.events.end.get() as usize);
        assert!(lost_batches.contains(&(lost.count() / 3)));
        assert_eq!(replica.bodies(), expected);
        crate::check_events(&replica.store, GROUP, PARTITION).unwrap();
    }
}

#[test]
fn a_hub_with_a_damaged_block_can_be_erased() {
    let mut source = fleet(Level::NEWEST);
    let group = GroupId(1 << 16);
    source.switch_to(group);
    source.log.clear();
    let device = source.create("a");
    for number in 0..100 {
        source.append(&[one_shot(&device, &random_text(number, 1000))]);
    }
    let store = source.store.clone();
    store.flush().unwrap();
    store.compact(crate::table::EVENT, &[0], &[0xff]).unwrap();
    let path = largest_file(&source.dir);
    let mut bytes = fs::read(&path).unwrap();
    bytes[50_000] ^= 1;
    fs::write(&path, bytes).unwrap();
    store.tolerate_damaged_files();
    crate::check_events(&store, group, PARTITION).unwrap_err();

    crate::destroy_hub(&store, HubId(0)).unwrap();
    assert!(!path.exists());
    assert_eq!(store.damaged_files(), []);
}

#[test]
fn damage_among_trimmed_events_loses_nothing() {
    let mut source = fleet(Level::NEWEST);
    for number in 0..200 {
        source.append(&[one_shot(&sender(&source, 0), &random_text(number, 1000))]);
    }
    let (mut replica, path) = copy_of(&source);
    trim(&mut replica, 100);
    let expected = replica.bodies();
    flip(&replica, &path, &[10]);
    assert_eq!(give_up(&replica), []);
    assert_eq!(replica.bodies(), expected);
}

/// The index lacks the events that could not be read at the start, so a query must not rely on it.
fn assert_history_fails(replica: &Replica) {
    let (query, budget) = (
        query_of(replica, &sender(replica, 2)),
        HistorySettings::default(),
    );
    let visit = |_, _, _| ControlFlow::Continue(());
    let scan = replica
        .reader()
        .scan_events_within(&query, &budget, 100, visit);
    assert!(scan.is_err_and(|error| error.is_unreadable_data()));
}

#[test]
fn the_log_is_applied_after_a_start_with_damage_among_the_last_events() {
    let mut source = fleet(Level::NEWEST);
    source.attach("a");
    let body = random_text(1, 3000);
    source.send_event("a", &body);
    let (mut replica, path) = copy_of(&source);
    source.send_event("a", "acknowledged, and only in the log");
    flip(&replica, &path, &[100]);

    let store = &replica.store;
    Partition::open(store.clone(), GROUP, PARTITION, settings()).unwrap_err();
    replica.partition = Partition::open_damaged(store.clone(), GROUP, PARTITION, settings())
        .unwrap()
        .0;
    replica.partition.apply_entries(source.log.clone()).unwrap();
    (replica.log, replica.now) = (source.log.clone(), source.now);
    let file = &replica.store.damaged_files()[0];
    assert!(replica.reader().needs_to_open(file));
    assert!(replica.reader().lacks_session_progress());

    assert_history_fails(&replica);
    replica.execute(WriteSessions).unwrap();
    assert_history_fails(&replica);
    assert_eq!(give_up(&replica).len(), 1);
    let restarted = replica.crashed();
    assert_eq!(restarted.bodies(), source.bodies()[1..]);
    assert!(!restarted.reader().lacks_session_progress());
    assert_index_equals_scan(&restarted, &HistorySettings::default());
    let sessions = |replica: &Replica| replica.reader().sessions().unwrap();
    assert_eq!(sessions(&restarted), sessions(&replica));
}

/// Flips a bit in a flushed file that has the events of two partitions, and restarts as a node does.
#[test]
fn a_flushed_file_is_removed_and_only_its_damaged_block_is_missing() {
    const OTHER: GroupId = GroupId(GROUP.0 + 1);
    for place in ["start", "middle", "properties", "footer"] {
        let mut replica = Replica::new();
        let mut expected = Vec::new();
        for group in [OTHER, GROUP] {
            replica.switch_to(group);
            replica.log.clear();
            replica.level = Level::NEWEST;
            let device = replica.create("a");
            for number in 0..100 {
                replica.append(&[one_shot(&device, &random_text(number, 1000))]);
            }
            expected.push((group, replica.bodies()));
        }
        replica.store.flush().unwrap();
        let path = largest_file(&replica.dir);
        let mut bytes = fs::read(&path).unwrap();
        let first_property = bytes.windows(13).position(|it| it == b"rocksdb.block");
        let (offset, lost_events) = match place {
            "start" => (10, 1..50),
            "middle" => (120_000, 1..50),
            // "rocksdb.rlock" sorts after later keys, and that error names no file.
            "properties" => (first_property.unwrap() + 8, 90..101),
            _ => (bytes.len() - 3, 90..101),
        };
        bytes[offset] ^= 0x10;
        let copy = TempDir::new().unwrap();
        replica
            .store
            .copy_files(&copy.path().join("state"))
            .unwrap();
        let path = copy.path().join("state").join(path.file_name().unwrap());
        fs::remove_file(&path).unwrap();
        fs::write(&path, bytes).unwrap();

        let open = || {
            let path = copy.path().join("state");
            let store = StateStore::open(&path, &crate::tables(), StateOptions::default()).unwrap();
            store.tolerate_damaged_files();
            crate::recover_removed_events(&store, |_| Some(PARTITION)).unwrap();
            store
        };
        let store = open();
        for group in [GROUP, OTHER] {
            let _ = crate::check_events(&store, group, PARTITION);
        }
        drop(store);
        drop(open());
        assert!(!path.exists() && path.with_added_extension("remove").exists());

        let store = open();
        let mut lost_in_all = 0;
        for (group, mut bodies) in expected {
            let partition = Partition::open_damaged(store.clone(), group, PARTITION, settings());
            let reader = partition.unwrap().0.reader();
            for file in store.damaged_files().iter().rev() {
                let Some(mut repair) = reader.repair_events(file, copy.path()).unwrap() else {
                    continue;
                };
                crate::check_events(&store, group, PARTITION).unwrap_err();
                let [lost] = &reader.salvage_into(&mut repair).unwrap()[..] else {
                    panic!("one range is missing");
                };
                let lost = lost.events.start.get() as usize..lost.events.end.get() as usize;
                assert!(lost_events.contains(&lost.len()), "{lost:?}");
                lost_in_all += bodies.drain(lost).len();
                assert!(repair.install().unwrap());
            }
            assert_eq!(super::support::bodies(&reader), bodies);
        }
        assert!(lost_in_all > 0);
        drop(store);
        assert_eq!(open().damaged_files(), []);
        assert!(!path.with_added_extension("remove").exists());
    }
}
