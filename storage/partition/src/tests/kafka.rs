//! The entries of Kafka groups, and their positions after a restore.

use roost_engine::GroupId as RaftGroup;
use roost_model::kafka::{Commit, Commits, GroupId};
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::{ETag, Level, PartitionId, SequenceNumber, Timestamp, codec, partition_of};

use super::backups::{four_events, restored};
use super::repartition::restore_repartitioned;
use super::support::{PARTITION, Replica, id};
use crate::operation::CommitEntries;
use crate::table::entry;
use crate::{Gaps, Reader, TrimEvents, begin_stream_at};

/// Years after a new replica's time.
const RESTORED_AT: Timestamp = Timestamp::from_secs(1_800_000_000);

/// Stores a group with members, and with a commit in partition 0.
pub(super) fn create_group(replica: &mut Replica, name: &str, offset: i64) -> GroupId {
    let group = GroupId::parse(name).unwrap();
    let commit = Commit {
        offset,
        metadata: String::new(),
        committed_at: replica.now,
    };
    let commits = Commits {
        partitions: [(PartitionId(0), commit)].into(),
        active_at: replica.now,
    };
    let transaction = Transaction::default()
        .put(group.members_key(), "opaque")
        .put(group.commits_key(), commits.to_bytes());
    replica.level = Level::NEWEST;
    replica.execute(CommitEntries(transaction)).unwrap();
    group
}

pub(super) fn has_members(reader: &Reader, group: &GroupId) -> bool {
    reader.entry(&group.members_key()).unwrap().is_some()
}

pub(super) fn offsets(reader: &Reader, group: &GroupId) -> Vec<i64> {
    let all = commits(reader, group).partitions.into_values();
    all.map(|commit| commit.offset).collect()
}

fn commits(reader: &Reader, group: &GroupId) -> Commits {
    let stored = reader.entry(&group.commits_key()).unwrap().unwrap();
    Commits::from_bytes(&stored.value).unwrap()
}

/// Returns whether only skipped numbers lie between `offset` and the beginning of the stream.
fn has_lost_nothing(replica: &Replica, offset: u64) -> bool {
    let range = SequenceNumber(offset)..replica.reader().row().begin;
    assert!(!range.is_empty());
    let stored = replica.reader().entry(&Gaps::key()).unwrap().unwrap();
    let (_, gaps): (_, Gaps) = codec::decode(1, &stored.value).unwrap();
    gaps.contains(&range)
}

fn trim_all(replica: &mut Replica) {
    let before = replica.reader().bounds().next;
    replica.run(TrimEvents { before });
}

#[test]
fn of_the_rows_of_groups_only_commits_are_decoded() {
    let row = entry::encode(ETag(1), b"opaque");
    for (keyspace, tag, is_valid) in [
        (Keyspace::Audit, 15, true),
        (Keyspace::KafkaMembers, 29, true),
        (Keyspace::KafkaCommits, 30, false),
    ] {
        let key = Key::new(keyspace, "g");
        let suffix = entry::suffix(&key);
        assert_eq!(suffix, [entry::TAG, tag, b'g']);
        assert_eq!(entry::check(&suffix, &row).is_ok(), is_valid);
    }
}

#[test]
fn a_restore_drops_members_and_restarts_the_expiry_of_commits() {
    let mut source = four_events();
    let group = create_group(&mut source, "readers", 2);
    let mut expected = commits(&source.reader(), &group);
    expected.active_at = RESTORED_AT;
    source.now = RESTORED_AT;
    let target = restored(&mut source, |_, _| {});
    assert!(!has_members(&target.reader(), &group));
    assert_eq!(commits(&target.reader(), &group), expected);
}

#[test]
fn groups_with_a_position_start_at_the_beginning_of_added_partitions() {
    let mut source = four_events();
    let readers = create_group(&mut source, "readers", 0);
    let idle = create_group(&mut source, "not/a device id", -1);
    source.now = RESTORED_AT;
    let hub = restore_repartitioned(&[&source], 3);
    let reader = |index: u16| hub.partitions[usize::from(index)].reader();
    let begin = |index: u16| reader(index).row().begin.get() as i64;
    let coordinator = reader(partition_of(&id("readers").device, 3).get());
    assert_eq!(offsets(&coordinator, &readers), [0, begin(1), begin(2)]);
    assert!(!has_members(&coordinator, &readers));
    assert_eq!(offsets(&reader(0), &idle), [-1]);
}

#[test]
fn skipped_numbers_are_not_lost_events_after_two_restores_without_events() {
    let mut source = four_events();
    source.level = Level::NEWEST;
    trim_all(&mut source);
    let mut first = restored(&mut source, |_, _| {});
    let second = restored(&mut first, |_, _| {});
    for target in [&first, &second] {
        assert!(has_lost_nothing(target, 4));
        assert!(!has_lost_nothing(target, 3));
    }
}

#[test]
fn a_position_in_a_gap_is_valid_until_an_event_after_it_is_deleted() {
    let mut source = four_events();
    source.level = Level::NEWEST;
    let mut target = restored(&mut source, |_, _| {});
    trim_all(&mut target);
    assert!(has_lost_nothing(&target, 1000));
    target.attach("dev");
    target.send_event("dev", "new");
    trim_all(&mut target);
    assert!(!has_lost_nothing(&target, 1000));
}

#[test]
fn the_numbers_before_the_first_event_are_a_gap_until_an_event_is_deleted() {
    for first in [0, 1 << 40] {
        let mut replica = Replica::new();
        replica.level = Level::V0_6;
        let (group, first) = (RaftGroup(9), SequenceNumber(first));
        begin_stream_at(&replica.store, group, PARTITION, first).unwrap();
        replica.switch_to(group);
        replica.create("dev");
        replica.attach("dev");
        // The first window closes after seven events.
        for _ in 0..10 {
            replica.send_event("dev", "reading");
        }
        for deleted in [0, 1, 8] {
            let before = SequenceNumber(first.get() + deleted);
            replica.run(TrimEvents { before });
            let gaps = replica.reader().gaps_from_start().unwrap();
            let lost = gaps.count_events(SequenceNumber::FIRST..before);
            assert_eq!(lost.min(1), deleted.min(1), "{first} {deleted}");
        }
    }
}
