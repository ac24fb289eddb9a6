use bytes::Bytes;
use roost_engine::{Batch, GroupId};
use roost_model::{Level, PartitionId, Timestamp};

use super::support::{GROUP, PARTITION, Replica, create, id, settings};
use crate::operation::{OperationBatch, OperationError, OperationResult, Output};
use crate::table::{self, PARTITION_TABLES, prefix};
use crate::{Partition, PartitionError, Payload, Position};

fn operation(at: u64) -> Payload {
    let operations = vec![create(&format!("dev{at}")).into()];
    Payload::Command(
        OperationBatch {
            at: Timestamp(at),
            operations,
            hub: None,
        }
        .encode_at(Level::FIRST),
    )
}

fn at(index: u64) -> Position {
    Position { index, term: 1 }
}

/// Counts a group's rows in all of its copies.
fn rows_of(replica: &Replica, group: GroupId) -> usize {
    let from = prefix::Prefix::new(group, 0).start();
    let to = prefix::group_end(group);
    PARTITION_TABLES
        .iter()
        .map(|table| replica.store.scan(*table, &from, &to).count())
        .sum()
}

#[test]
fn entries_that_were_applied_before_are_skipped() {
    let mut replica = Replica::new();
    let entries: Vec<_> = (0..4).map(|index| (at(index), operation(index))).collect();
    replica
        .partition
        .apply_entries(entries[..2].to_vec())
        .unwrap();
    let outcomes = replica.partition.apply_entries(entries.clone()).unwrap();
    assert_eq!(
        outcomes[..2],
        [
            vec![Err(OperationError::Skipped)],
            vec![Err(OperationError::Skipped)]
        ]
    );
    assert!(matches!(outcomes[2][0], Ok(Output::CreateIdentity(_))));
    let before = replica.partition.dump();
    assert_eq!(
        replica.partition.apply_entries(entries).unwrap(),
        vec![vec![Err(OperationError::Skipped)]; 4]
    );
    assert_eq!(replica.partition.dump(), before);
    assert_eq!(
        replica.partition.apply_entries(Vec::new()).unwrap(),
        Vec::<Vec<OperationResult>>::new()
    );
}

#[test]
fn a_log_may_begin_at_index_one_but_not_later() {
    let mut replica = Replica::new();
    let gap = replica.partition.apply_entries(vec![(at(2), operation(2))]);
    assert!(
        matches!(gap, Err(PartitionError::Gap { applied: None, .. })),
        "{gap:?}"
    );
    let mut replica = Replica::new();
    replica
        .partition
        .apply_entries(vec![(at(1), operation(1))])
        .unwrap();
    let gap = replica.partition.apply_entries(vec![(at(3), operation(3))]);
    assert!(
        matches!(
            gap,
            Err(PartitionError::Gap {
                applied: Some(_),
                ..
            })
        ),
        "{gap:?}"
    );
}

#[test]
fn an_entry_that_cannot_be_read_stops_the_replica_and_writes_nothing() {
    let mut replica = Replica::new();
    replica.create("dev");
    let before = replica.partition.dump();
    let next = replica.next_position();
    let torn = Payload::Command(Bytes::from_static(&[1, 2, 3]));
    let entries = vec![(next, operation(5)), (at(next.index + 1), torn)];
    let result = replica.partition.apply_entries(entries);
    assert!(
        matches!(result, Err(PartitionError::UnreadableEntry { .. })),
        "{result:?}"
    );
    assert_eq!(replica.partition.dump(), before);
    let stopped = replica.partition.apply_entries(vec![(next, operation(5))]);
    assert!(
        matches!(stopped, Err(PartitionError::Stopped)),
        "{stopped:?}"
    );
    // After reopening, it resumes from the last applied entry.
    let store = replica.store.clone();
    replica.partition = Partition::open(store, GROUP, PARTITION, settings()).unwrap();
    assert!(
        replica
            .partition
            .apply_entries(vec![(next, operation(5))])
            .is_ok()
    );
}

#[test]
fn membership_and_blank_entries_advance_the_applied_position() {
    let mut replica = Replica::new();
    let members = Bytes::from_static(b"one, two");
    assert_eq!(replica.apply(Payload::Membership(members.clone())), []);
    assert_eq!(replica.apply(Payload::Blank), []);
    let applied = replica.partition.applied().clone();
    assert_eq!(applied.position, Some(at(1)));
    assert_eq!(applied.membership, Some((Some(at(0)), members)));
    replica.store.flush().unwrap();
    assert_eq!(replica.crashed().partition.applied(), &applied);
}

#[test]
fn groups_that_share_a_store_do_not_see_each_other() {
    let mut replica = Replica::new();
    replica.create("dev");
    let neighbour = GroupId(GROUP.0 + 1);
    let store = replica.store.clone();
    let mut other = Partition::open(store, neighbour, PartitionId(9), settings()).unwrap();
    assert_eq!(other.reader().identity(&id("dev")).unwrap(), None);
    other.apply_entries(vec![(at(0), operation(0))]).unwrap();
    assert_eq!(replica.reader().identities(None, 10).unwrap().len(), 1);
    drop(other);
    Partition::destroy(&replica.store, neighbour).unwrap();
    assert_eq!(rows_of(&replica, neighbour), 0);
    replica.assert_invariants();
}

#[test]
fn the_data_of_another_partition_is_refused() {
    let mut replica = Replica::new();
    replica.create("dev");
    let opened = Partition::open(replica.store.clone(), GROUP, PartitionId(7), settings());
    let refused = PartitionError::OtherPartition {
        expected: 7,
        found: PARTITION.get(),
    };
    assert_eq!(opened.unwrap_err().to_string(), refused.to_string());
}

#[test]
fn a_destroyed_group_reopens_empty() {
    let mut replica = Replica::new();
    replica.create("dev");
    replica.attach("dev");
    replica.send_event("dev", "1");
    Partition::destroy(&replica.store, GROUP).unwrap();
    assert_eq!(rows_of(&replica, GROUP), 0);
    let mut replica = replica.crashed();
    assert_eq!(replica.partition.applied(), &crate::Applied::default());
    assert_eq!(replica.reader().sessions().unwrap(), []);
    replica.create("dev");
    replica.assert_invariants();
}

#[test]
fn rows_of_copies_that_are_not_current_are_removed_at_open() {
    let mut replica = Replica::new();
    replica.create("dev");
    let mut batch = Batch::default();
    for copy in [1, 7, u32::MAX] {
        let stray = prefix::Prefix::new(GROUP, copy).key(b"stray");
        batch.put(table::IDENTITY, &stray, b"?");
    }
    replica.store.write(batch).unwrap();
    let before = rows_of(&replica, GROUP);
    let store = replica.store.clone();
    replica.partition = Partition::open(store, GROUP, PARTITION, settings()).unwrap();
    assert_eq!(rows_of(&replica, GROUP), before - 3);
    assert!(replica.reader().identity(&id("dev")).unwrap().is_some());
}

#[test]
fn opening_a_replica_with_a_missing_event_fails() {
    let mut replica = Replica::new();
    replica.create("dev");
    replica.attach("dev");
    replica.send_event("dev", "1");
    replica.send_event("dev", "2");
    let key =
        prefix::Prefix::new(GROUP, 0).key(&table::event::suffix(roost_model::SequenceNumber(0)));
    let mut batch = Batch::default();
    batch.delete(table::EVENT, &key);
    replica.store.write(batch).unwrap();
    let opened = Partition::open(replica.store.clone(), GROUP, PARTITION, settings());
    assert!(
        matches!(opened, Err(PartitionError::EventMissing(_))),
        "{opened:?}"
    );
}
