use bytes::Bytes;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use roost_engine::GroupId;
use roost_model::{SequenceNumber, Timestamp};

use super::history::{entries, run_history};
use super::support::{PARTITION, Replica, id};
use crate::table::{CHECKPOINT, FEEDBACK, QUEUE, QUEUE_EXPIRY};
use crate::{BackupCounts, BackupRow, PartitionBackup, TrimEvents, fork, schedule_wills};

/// A group of a hub whose events are in a shard, unlike those of the source.
pub(super) const TARGET: GroupId = GroupId(7 << 16 | 2);

/// Backs up `source` and restores it into a new replica, calling `before_page` before each batch of events.
pub(super) fn restored(
    source: &mut Replica,
    mut before_page: impl FnMut(&mut Replica, SequenceNumber),
) -> Replica {
    let mut target = Replica::new();
    let write = |rows: Vec<BackupRow>| {
        rows.iter().for_each(|row| row.check().unwrap());
        BackupRow::write_all(&rows, &target.store, TARGET).unwrap();
    };
    let mut backup = PartitionBackup::new(PARTITION);
    let mut export = source.reader().backup_rows().unwrap();
    while let Some(chunk) = export.next_chunk().unwrap() {
        write(backup.read_rows(chunk).unwrap());
    }
    loop {
        let missing = backup.missing_events();
        before_page(source, missing.start);
        let Some((page, _)) = source.reader().backup_events(missing, 1).unwrap() else {
            break;
        };
        write(backup.read_events(page).unwrap());
    }
    backup.finish_restore(&target.store, TARGET).unwrap();
    schedule_wills(&target.store, TARGET, source.now).unwrap();
    fork(
        &target.store,
        TARGET,
        PARTITION,
        Bytes::new(),
        source.now,
        0,
    )
    .unwrap();
    target.switch_to(TARGET);
    target.now = source.now;
    target.level = source.level;
    target.assert_invariants();
    let mut counts = BackupCounts::default();
    backup.count(&mut counts);
    assert_eq!(counts.events, target.bodies().len() as u64);
    target
}

pub(super) fn four_events() -> Replica {
    let mut replica = Replica::new();
    replica.create("dev");
    replica.attach("dev");
    for body in ["0", "1", "2", "3"] {
        replica.send_event("dev", body);
    }
    replica
}

#[test]
fn an_event_stored_during_a_backup_is_not_in_it() {
    let target = restored(&mut four_events(), |source, _| {
        source.send_event("dev", "late")
    });
    assert_eq!(target.bodies(), ["0", "1", "2", "3"]);
}

#[test]
fn a_trim_during_a_backup_leaves_no_gap_in_the_restored_events() {
    for (before, kept) in [(1, &["0", "1", "2", "3"][..]), (3, &["3"]), (4, &[])] {
        let target = restored(&mut four_events(), |source, at| {
            if at == SequenceNumber(1) {
                source.run(TrimEvents {
                    before: SequenceNumber(before),
                });
            }
        });
        assert_eq!(target.bodies(), kept, "trimmed up to {before}");
    }
}

#[test]
fn a_session_continues_on_a_base_that_has_lost_its_newest_events() {
    let mut source = four_events();
    let mut target = Replica::new();
    let mut base = PartitionBackup::new(PARTITION);
    let mut export = source.reader().base_rows().unwrap();
    while let Some(chunk) = export.next_chunk().unwrap() {
        BackupRow::write_all(&base.read_rows(chunk).unwrap(), &target.store, TARGET).unwrap();
    }
    assert!(!base.is_exact());
    base.trim_to_received_events(&target.store, TARGET).unwrap();
    target.switch_to(TARGET);
    assert!(target.partition.allow_session_gaps());

    source.log.clear();
    source.send_event("dev", "later");
    target.partition.apply_entries(source.log.clone()).unwrap();
    assert_eq!(target.bodies(), ["later"]);
    assert_eq!(target.reader().bounds().next, source.reader().bounds().next);
    target.assert_invariants();
}

#[test]
fn a_reader_ahead_of_the_backup_misses_no_new_event() {
    let mut target = restored(&mut four_events(), |_, _| {});
    let reader = target.reader();
    let ahead = SequenceNumber(1_000_000);
    assert!(reader.events(ahead, 10, usize::MAX).unwrap().is_empty());
    let end = reader.bounds().next;
    let restored_at = Timestamp(target.now.0 + 1);
    target.attach("dev");
    target.send_event("dev", "new");
    let found = reader.events(ahead, 10, usize::MAX).unwrap();
    assert_eq!(found[0].header.base_sequence, end);
    assert_eq!(reader.sequence_at_or_after(restored_at).unwrap(), end);
    let again = restored(&mut target, |_, _| {});
    assert_eq!(again.bodies(), ["0", "1", "2", "3", "new"]);
    target.run(TrimEvents { before: end });
    assert_eq!(target.bodies(), ["new"]);
    target.assert_invariants();
}

#[test]
fn a_restore_does_not_reuse_versions_or_entity_tags() {
    let mut source = four_events();
    source.patch_desired("dev", r#"{"kept":1}"#);
    source.create("untouched");
    let twin = |replica: &Replica, name| replica.reader().twin(&id(name)).unwrap();
    let mut target = restored(&mut source, |_, _| {});
    for name in ["dev", "untouched"] {
        assert_eq!(
            twin(&target, name).view().desired,
            twin(&source, name).view().desired
        );
        source.patch_desired(name, r#"{"lost":1}"#);
        target.patch_desired(name, r#"{"new":1}"#);
        let lost = twin(&source, name);
        let new = twin(&target, name);
        assert!(new.view().desired_version > lost.view().desired_version);
        assert_ne!(new.view().etag, lost.view().etag);
    }
}

#[test]
fn a_later_fork_of_an_old_copy_has_higher_counters_than_earlier_forks() {
    let day = |day| Timestamp::parse_iso(&format!("2025-02-{day}T00:00:00Z")).unwrap();
    let counters = |replica: &Replica| {
        let row = replica.reader().row();
        let twin = replica.reader().twin(&id("dev"));
        let version = twin.unwrap().view().desired_version;
        [row.next.get(), row.last_etag.0, row.last_epoch.0, version]
    };
    let mut old = four_events();
    old.now = day(10);
    let mut lost = restored(&mut old, |_, _| {});
    lost.now = day(25);
    let mut lost = restored(&mut lost, |_, _| {});
    lost.create("other");
    lost.attach("dev");
    lost.send_event("dev", "lost");
    lost.patch_desired("dev", r#"{"lost":1}"#);

    old.now = day(26);
    let mut target = restored(&mut old, |_, _| {});
    for (new, seen) in counters(&target).into_iter().zip(counters(&lost)) {
        assert!(new > seen, "{new} after {seen}");
    }
    let checkpoint = lost.reader().bounds().next;
    let end = target.reader().bounds().next;
    target.attach("dev");
    target.send_event("dev", "new");
    let found = target.reader().events(checkpoint, 10, usize::MAX).unwrap();
    assert_eq!(found[0].header.base_sequence, end);
    assert_eq!(target.bodies(), ["0", "1", "2", "3", "new"]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_restore_preserves_events_queues_and_invariants(entries in entries(60)) {
        let mut source = run_history(&entries);
        let target = restored(&mut source, |_, _| {});
        prop_assert_eq!(target.bodies(), source.bodies());
        let unchanged = |replica: &Replica| {
            let mut rows = replica.partition.dump();
            rows.retain(|row| [CHECKPOINT.0, QUEUE.0, QUEUE_EXPIRY.0, FEEDBACK.0].contains(&row.0));
            rows
        };
        prop_assert_eq!(unchanged(&target), unchanged(&source));
        prop_assert!(target.reader().sessions().unwrap().is_empty());
    }
}
