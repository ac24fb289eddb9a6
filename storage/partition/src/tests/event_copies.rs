use bytes::Bytes;
use roost_engine::EngineError;
use roost_model::{Level, SequenceNumber};

use super::support::disk::random_text;
use super::support::{GROUP, PARTITION, Replica, id, record};
use crate::{Import, Partition, PartitionError, SnapshotError, TrimEvents};

const BODY_BYTES: usize = 20_000;

fn source(events: u64) -> Replica {
    let mut replica = Replica::new();
    replica.level = Level::V0_6;
    replica.create("a");
    replica.attach("a");
    send(&mut replica, 0, events);
    replica
}

/// Stores events of two sizes, so that windows have several batches.
fn send(replica: &mut Replica, seed: u64, events: u64) {
    for number in 0..events {
        replica.send_event("a", &random_text(seed + number, BODY_BYTES));
        replica.send_event("a", "short");
    }
}

pub(super) fn follower_of(source: &Replica) -> Replica {
    let mut follower = Replica::new();
    follower
        .partition
        .apply_entries(source.log.clone())
        .unwrap();
    (follower.level, follower.now) = (source.level, source.now);
    follower
}

pub(super) fn missing(source: &Replica, target: &Replica) -> Vec<Bytes> {
    let mut export = source.partition.export().unwrap();
    export
        .resume(&target.reader().held_events().unwrap())
        .unwrap();
    std::iter::from_fn(|| export.next_chunk().unwrap()).collect()
}

pub(super) fn receive(target: &Replica, chunks: &[Bytes]) -> Import {
    let mut import = target.partition.import(&target.staging()).unwrap();
    for chunk in chunks {
        import.push(chunk.clone()).unwrap();
    }
    import
}

/// Stages one page, which has 13 or 14 long events.
fn interrupt(source: &Replica, target: &Replica) {
    receive(target, &missing(source, target)[..2])
        .suspend()
        .unwrap();
}

/// Installs a snapshot, and returns how many long events it had.
pub(super) fn catch_up(source: &Replica, target: &mut Replica) -> u64 {
    let mut import = receive(target, &missing(source, target));
    let bytes = import.progress().received;
    import.finish().unwrap();
    target.partition.adopt(import).unwrap();
    target.assert_equals(source);
    target.assert_invariants();
    target.crashed().assert_equals(source);
    bytes / BODY_BYTES as u64
}

pub(super) fn trim(replica: &mut Replica, before: u64) {
    replica.run(TrimEvents {
        before: SequenceNumber(before),
    });
}

#[test]
fn a_returning_replica_gets_only_what_it_missed_and_then_follows_the_log() {
    let mut source = source(20);
    let mut target = follower_of(&source);
    for (events, begin) in [(5, 0), (0, 3), (20, 30)] {
        send(&mut source, 100 + begin, events);
        trim(&mut source, begin);
        assert_eq!(catch_up(&source, &mut target), events);
    }
    send(&mut source, 200, 2);
    trim(&mut source, 61);
    target.partition.apply_entries(source.log.clone()).unwrap();
    target.assert_equals(&source);
    assert_eq!(catch_up(&target, &mut Replica::new()), 16);

    let mut whole = Replica::new();
    whole.adopt(&target.export());
    whole.assert_equals(&source);
}

#[test]
fn an_interrupted_copy_is_invisible_and_continues_after_a_crash() {
    let mut source = source(10);
    let returning = follower_of(&source);
    send(&mut source, 100, 20);
    for (target, most) in [(returning, 7), (Replica::new(), 17)] {
        let visible = |replica: &Replica| (replica.export(), replica.bodies());
        let before = visible(&target);
        interrupt(&source, &target);
        let mut target = target.crashed();
        assert!(visible(&target) == before);
        assert!(catch_up(&source, &mut target) <= most);
    }
}

#[test]
fn a_copy_that_retention_overtakes_starts_at_the_oldest_event() {
    let mut source = source(5);
    let mut target = follower_of(&source);
    send(&mut source, 100, 25);
    interrupt(&source, &target);
    trim(&mut source, 50);
    assert_eq!(catch_up(&source, &mut target), 5);
    trim(&mut source, 60);
    assert_eq!(catch_up(&source, &mut target), 0);
}

#[test]
fn events_of_another_history_are_never_reused() {
    let mut source = source(20);
    let [mut diverged, mut staged, mut erased] = [(); 3].map(|()| follower_of(&source));
    send(&mut source, 100, 16);
    send(&mut diverged, 200, 15);
    send(&mut erased, 300, 3);

    interrupt(&diverged, &staged);
    assert_eq!(catch_up(&source, &mut staged), 16);
    assert_eq!(catch_up(&source, &mut diverged), 36);

    Partition::destroy_except_events(&erased.store, GROUP, PARTITION).unwrap();
    erased.switch_to(GROUP);
    assert!(erased.bodies().is_empty());
    assert_eq!(catch_up(&source, &mut erased), 16);
}

#[test]
fn an_erased_replica_that_trimmed_more_than_the_source_gets_both_ends() {
    let mut source = source(30);
    let [mut erased, mut serving] = [(); 2].map(|()| follower_of(&source));
    send(&mut source, 100, 2);
    trim(&mut serving, 40);
    assert_eq!(catch_up(&source, &mut serving), 32);

    trim(&mut erased, 40);
    Partition::destroy_except_events(&erased.store, GROUP, PARTITION).unwrap();
    erased.switch_to(GROUP);
    interrupt(&source, &erased);
    assert_eq!(catch_up(&source, &mut erased.crashed()), 22);
}

#[test]
fn an_entry_ends_a_copy_and_deletes_its_events() {
    let mut source = source(5);
    let [mut target, mut other] = [(); 2].map(|()| follower_of(&source));
    send(&mut source, 100, 20);
    interrupt(&source, &target);
    let chunks = missing(&source, &target);
    let mut import = receive(&target, &chunks[..1]);
    for replica in [&mut target, &mut other] {
        replica.send_event("a", "another history");
    }
    let late = import.push(chunks[1].clone());
    assert!(
        matches!(late, Err(PartitionError::Snapshot(SnapshotError::Stale))),
        "{late:?}"
    );
    target.assert_equals(&other);
}

#[test]
fn a_complete_copy_outlasts_the_entries_that_it_includes() {
    let mut source = source(5);
    let mut target = follower_of(&source);
    send(&mut source, 100, 2);
    let included = source.log.clone();
    send(&mut source, 200, 2);
    let mut import = receive(&target, &missing(&source, &target));
    import.finish().unwrap();
    target.partition.apply_entries(included).unwrap();
    target.partition.adopt(import).unwrap();
    target.assert_equals(&source);
}

#[test]
fn a_fork_and_a_destroyed_replica_keep_no_staged_events() {
    let mut source = source(5);
    let [mut target, mut other] = [(); 2].map(|()| follower_of(&source));
    send(&mut source, 100, 20);
    interrupt(&source, &target);
    for replica in [&mut target, &mut other] {
        crate::fork(
            &replica.store,
            GROUP,
            PARTITION,
            Bytes::new(),
            source.now,
            0,
        )
        .unwrap();
        replica.switch_to(GROUP);
    }
    target.assert_equals(&other);

    let mut new = Replica::new();
    interrupt(&source, &new);
    Partition::destroy(&new.store, GROUP).unwrap();
    new.switch_to(GROUP);
    assert_eq!(new.reader().held_events().unwrap().range(), None);
    assert!(new.partition.dump().is_empty());
}

#[test]
fn batches_are_split_only_from_level_9() {
    for (level, expected) in [(Level::V0_5, vec![6]), (Level::V0_6, vec![2, 1, 1, 2])] {
        let mut replica = source(0);
        replica.level = level;
        let epoch = replica.reader().session(&id("a")).unwrap().epoch;
        let bodies = [3000, 3000, 3000, 9000, 1, 1].map(|length| "x".repeat(length));
        let records = (1..)
            .zip(&bodies)
            .map(|(number, body)| record("a", epoch, number, body));
        replica.append(&Vec::from_iter(records));
        let batches = replica
            .reader()
            .events(SequenceNumber(0), 6, usize::MAX)
            .unwrap();
        assert_eq!(
            Vec::from_iter(batches.iter().map(|batch| batch.header.count)),
            expected
        );
        assert_eq!(replica.bodies(), bodies);
        replica.assert_invariants();
    }
}

#[test]
fn events_use_zstd_only_once_it_is_enabled() {
    let [lz4, zstd] = [false, true].map(|is_enabled| {
        let mut replica = source(0);
        if is_enabled {
            crate::enable_zstd(&replica.store).unwrap();
        }
        send(&mut replica, 0, 30);
        replica.store.flush().unwrap();
        replica.store.file_bytes()
    });
    assert!(zstd < lz4 * 3 / 4, "{zstd} and {lz4} bytes");
}

#[test]
fn a_damaged_file_is_replaced_while_the_replica_applies_entries() {
    repair_a_file_at(Level::V0_6, |length| length / 2);
    repair_a_file_at(Level::NEWEST, |length| length / 2);
    repair_a_file_at(Level::NEWEST, |_| 100);
}

fn repair_a_file_at(level: Level, damaged_offset: fn(usize) -> usize) {
    let mut source = source(0);
    source.level = level;
    send(&mut source, 0, 30);
    let mut target = Replica::new();
    catch_up(&source, &mut target);
    target.reader().fingerprint().unwrap();
    let files = std::fs::read_dir(target.dir.path().join("state")).unwrap();
    let files = files
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension() == Some("sst".as_ref()));
    let path = files
        .max_by_key(|path| path.metadata().map_or(0, |file| file.len()))
        .unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    let offset = damaged_offset(bytes.len());
    bytes[offset] ^= 1;
    std::fs::write(&path, bytes).unwrap();

    target.store.tolerate_damaged_files();
    target.store.clear_block_cache();
    crate::check_events(&target.store, GROUP, PARTITION).unwrap_err();
    let read = target.reader().fingerprint();
    assert!(
        matches!(
            read,
            Err(PartitionError::Engine(EngineError::Corruption(_)))
        ),
        "{read:?}"
    );
    send(&mut source, 100, 1);
    target.partition.apply_entries(source.log.clone()).unwrap();

    let [file] = &target.store.damaged_files()[..] else {
        panic!("one file is damaged")
    };
    assert_eq!(file.path, path);
    let mut repair = target
        .reader()
        .repair_events(file, &target.staging())
        .unwrap()
        .unwrap();
    repair.install().unwrap_err();
    while let Some((page, _)) = source
        .reader()
        .backup_events(repair.missing(), 100_000)
        .unwrap()
    {
        repair.push(page).unwrap();
    }
    let view = target.store.view();
    assert!(!repair.install().unwrap());
    drop(view);
    assert!(repair.install().unwrap());
    assert_eq!(target.store.damaged_files(), []);
    target.assert_equals(&source);
    target.crashed().assert_equals(&source);
}
