use std::ops::ControlFlow;
use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;
use roost_model::document::HistorySettings;
use roost_model::telemetry::EventQuery;
use roost_model::{Level, SequenceNumber, Timestamp};

use super::backups::{TARGET, restored};
use super::event_copies::{catch_up, follower_of, missing, receive, trim};
use super::history::{entries, run_history_at};
use super::support::{GROUP, PARTITION, Replica, bodies, id};
use crate::table::{EVENT, tail};
use crate::{
    BackupRow, Partition, PartitionBackup, PartitionError, PartitionSettings, SnapshotError,
    compression, pack, page,
};

/// Four events of this size fill a pack.
const BODY_BYTES: usize = 9000;

/// Returns a replica with packs of the real size.
fn replica() -> Replica {
    let mut replica = Replica::new();
    reopen(&mut replica, GROUP);
    replica
}

fn reopen(replica: &mut Replica, group: roost_engine::GroupId) {
    replica.partition = Partition::open(
        replica.store.clone(),
        group,
        PARTITION,
        PartitionSettings::default(),
    )
    .unwrap();
}

fn source(events: u64) -> Replica {
    let mut source = replica();
    source.level = Level::NEWEST;
    source.create("a");
    source.attach("a");
    send(&mut source, events);
    source
}

fn body(number: u64) -> String {
    format!("{number:<BODY_BYTES$}")
}

fn send(replica: &mut Replica, events: u64) {
    for _ in 0..events {
        replica.send_event("a", &body(replica.reader().bounds().next.get()));
    }
}

/// Returns a letter for each row of the stream: `P` for a pack, `b` for a plain batch and `t` for one in the tail.
fn layout(replica: &Replica) -> String {
    let (mut sealed, mut open) = (String::new(), String::new());
    for (table, suffix, value) in replica.partition.dump() {
        if table == EVENT.0 {
            sealed.push(if pack::is_pack(&value) { 'P' } else { 'b' });
        } else if table == 0 && suffix[0] == tail::TAG {
            open.push('t');
        }
    }
    sealed + &open
}

/// Copies a base as it is written now, or else as release 0.6 has written it.
fn copy_base(source: &Replica, accepts_packs: bool) -> Replica {
    let (mut target, reader) = (replica(), source.reader());
    let mut base = PartitionBackup::new(PARTITION);
    let mut export = reader.base_rows().unwrap();
    let mut rows = Vec::new();
    while let Some(chunk) = export.next_chunk().unwrap() {
        rows.extend(base.read_rows(chunk).unwrap());
    }
    let mut range = base.missing_events();
    if !accepts_packs {
        range.end = reader.bounds().next;
    }
    while let Some((mut page, next)) = reader.backup_events(range.clone(), 1).unwrap() {
        if !accepts_packs {
            page = page::unpack(&page, range.end).unwrap();
        }
        rows.extend(base.read_events(page).unwrap());
        range.start = next;
    }
    assert!(base.is_exact());
    rows.iter().for_each(|row| row.check().unwrap());
    BackupRow::write_all(&rows, &target.store, TARGET).unwrap();
    reopen(&mut target, TARGET);
    (target.level, target.now) = (source.level, source.now);
    target
}

#[test]
fn events_are_packed_from_level_10_unless_they_arrive_slowly() {
    let mut source = source(0);
    for (level, seconds, events, expected) in [
        (Level::V0_6, 0, 5, "bbbbb"),
        (Level::V0_7, 0, 6, "bbbbbPtt"),
        (Level::V0_7, 59, 3, "bbbbbPPt"),
        (Level::V0_7, 61, 1, "bbbbbPPbt"),
        // A new leader may not have learned of the upgrade yet.
        (Level::V0_6, 0, 1, "bbbbbPPbbb"),
        (Level::V0_7, 0, 7, "bbbbbPPbbbPttt"),
    ] {
        source.level = level;
        source.now.0 += seconds * 1000;
        send(&mut source, events);
        assert_eq!(layout(&source), expected);
    }
    source.assert_invariants();
    let (reader, end) = (source.reader(), SequenceNumber(23));
    for at in 0..end.get() {
        let batches = reader.events(SequenceNumber(at), 99, usize::MAX).unwrap();
        let found = batches
            .iter()
            .flatten()
            .map(|record| record.unwrap().1.event().unwrap().body);
        assert!(found.eq((at..end.get()).map(body)));
        assert_eq!(
            reader
                .sequence_at_or_after(batches[0].header.enqueued_at)
                .unwrap()
                .get(),
            at
        );
        for newest_first in [false, true] {
            let mut query = EventQuery::of_devices(PARTITION, vec![id("a").device], end);
            (query.sequences.start, query.newest_first) = (SequenceNumber(at), newest_first);
            let mut found = Vec::new();
            let visit = |sequence: SequenceNumber, _, _| {
                found.insert(if newest_first { 0 } else { found.len() }, sequence.get());
                ControlFlow::Continue(())
            };
            reader
                .scan_events_within(&query, &HistorySettings::default(), u64::MAX, visit)
                .unwrap();
            assert_eq!(found, Vec::from_iter(at..end.get()));
        }
    }
}

#[test]
fn retention_trims_a_pack_only_when_its_last_event_has_expired() {
    let mut source = source(11);
    let first = source.reader().oldest_enqueued_at().unwrap().unwrap();
    for (expired, point, expected) in [
        (3, None, "PPttt"),
        (7, Some(4), "Pbbb"),
        (9, Some(9), "bb"),
        (11, Some(11), ""),
    ] {
        let now = Timestamp(first.0 + expired);
        let found =
            super::retention::trim_point(&source.reader(), now, Duration::ZERO, u64::MAX).unwrap();
        assert_eq!(found, point.map(SequenceNumber));
        trim(&mut source, expired);
        assert_eq!(source.reader().bounds().begin.get(), point.unwrap_or(0));
        assert_eq!(layout(&source), expected);
        source.assert_invariants();
    }
}

#[test]
fn a_reader_misses_nothing_while_events_are_packed_and_trimmed() {
    let mut source = source(0);
    let reader = source.reader();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for round in 0..200 {
                send(&mut source, 7);
                trim(&mut source, (round * 7_u64).saturating_sub(round % 20));
            }
        });
        while !writer.is_finished() {
            let end = reader.bounds().next.get();
            let found = Vec::from_iter(
                bodies(&reader)
                    .iter()
                    .map(|body| body.trim().parse::<u64>().unwrap()),
            );
            assert!(found.is_sorted_by(|a, b| a + 1 == *b), "{found:?}");
            assert!(
                found
                    .last()
                    .map_or(reader.bounds().begin.get(), |last| last + 1)
                    >= end
            );
        }
    });
}

#[test]
fn a_staged_pack_does_not_hide_or_repeat_the_tail() {
    let mut source = source(6);
    let [mut by_log, mut by_snapshot] = [(); 2].map(|()| {
        let mut target = replica();
        catch_up(&source, &mut target);
        target
    });
    let before = source.bodies();
    send(&mut source, 7);
    for target in [&by_log, &by_snapshot] {
        let fingerprint = target.reader().fingerprint().unwrap();
        receive(target, &missing(&source, target)[..2])
            .suspend()
            .unwrap();
        assert_eq!(layout(target), "PPPtt");
        assert_eq!(target.crashed().bodies(), before);
        assert_eq!(target.reader().fingerprint().unwrap(), fingerprint);
    }
    by_log
        .partition
        .apply_entries(source.log[..9].to_vec())
        .unwrap();
    assert_eq!(layout(&by_log), "Pttt");
    assert_eq!(catch_up(&source, &mut by_snapshot), 0);
}

#[test]
fn a_backup_has_its_own_events_of_a_pack_that_was_filled_meanwhile() {
    for later in [0, 5] {
        let target = restored(&mut source(6), |source, _| send(source, later));
        assert!(target.bodies().into_iter().eq((0..6).map(body)));
        assert!(layout(&target).starts_with("Pbb"));
    }
}

#[test]
fn replaying_the_log_on_a_base_yields_the_same_packs() {
    let mut source = source(6);
    let [mut new, mut old] = [true, false].map(|accepts_packs| copy_base(&source, accepts_packs));
    send(&mut source, 15);
    for target in [&mut new, &mut old] {
        target.partition.apply_entries(source.log.clone()).unwrap();
    }
    new.assert_equals(&source);
    assert_eq!(layout(&old), "bbbbPPPPt");
    assert_eq!(old.bodies(), source.bodies());

    // Neither copy can continue the other from within the first pack.
    trim(&mut old, 2);
    let mut import = new.partition.import(&new.staging()).unwrap();
    let pushed = import.push(missing(&old, &new).remove(0));
    assert!(matches!(
        pushed,
        Err(PartitionError::Snapshot(SnapshotError::Stale))
    ));
    Partition::destroy_except_events(&old.store, TARGET, PARTITION).unwrap();
    reopen(&mut old, TARGET);
    old.adopt(&missing(&source, &old));
    old.assert_equals(&source);
}

#[test]
fn a_page_passes_packs_on_as_they_are_and_may_start_within_one() {
    let source = source(400);
    let reader = source.reader();
    let page = |from| -> Bytes {
        let range = SequenceNumber(from)..SequenceNumber(400);
        reader.backup_events(range, 1 << 20).unwrap().unwrap().0
    };
    let frame = compression::compress(&page(0)).unwrap();
    assert!(frame.windows(page(0).len()).any(|bytes| bytes == page(0)));
    assert!(page::unpacked_len(&page(0)) > 400 * BODY_BYTES);
    assert!(
        page::rows(&page(2))
            .map(|row| row.header.base_sequence.get())
            .eq(2..4)
    );
    assert!(compression::compress(&page(2)).unwrap().len() < BODY_BYTES / 10);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn a_history_with_small_packs_survives_copies_and_a_restore(entries in entries(60), cuts: [prop::sample::Index; 2]) {
        let mut source = run_history_at(Level::NEWEST, &entries);
        source.assert_invariants();
        let mut cuts = cuts.map(|cut| cut.index(entries.len()) + 1);
        cuts.sort_unstable();
        let [early, later] = cuts.map(|cut| run_history_at(Level::NEWEST, &entries[..cut]));
        let mut target = follower_of(&early);
        catch_up(&later, &mut target);
        target.partition.apply_entries(source.log.clone()).unwrap();
        target.assert_equals(&source);
        prop_assert_eq!(restored(&mut source, |_, _| {}).bodies(), source.bodies());
    }
}
