use bytes::Bytes;
use proptest::prelude::*;

use super::history::{entries, run_history};
use super::support::{GROUP, PARTITION, Replica, id, record, settings};
use crate::{Partition, PartitionError, SnapshotError, TrimEvents};

/// Returns a replica with a row of every kind, and more than one chunk of events.
fn source() -> Replica {
    let mut replica = Replica::new();
    replica.apply(crate::Payload::Membership(Bytes::from_static(b"members")));
    for name in ["a", "a/m", "b"] {
        replica.create(name);
    }
    let epoch = replica.attach("a").epoch;
    replica.attach("b");
    let body = "x".repeat(20_000);
    for batch in 0..10 {
        let records: Vec<_> = (1..=3)
            .map(|n| record("a", epoch, batch * 3 + n, &body))
            .collect();
        replica.append(&records);
    }
    let sequence = replica.reader().bounds().begin;
    replica.run(crate::SetCheckpoint {
        group: "$Default".into(),
        sequence,
    });
    replica
}

fn staging_is_empty(replica: &Replica) -> bool {
    std::fs::read_dir(replica.staging()).map_or(true, |mut entries| entries.next().is_none())
}

#[test]
fn a_fresh_replica_equals_the_source_of_its_snapshot() {
    let source = source();
    let chunks = source.export();
    assert!(chunks.len() > 3, "{}", chunks.len());
    let mut fresh = Replica::new();
    let reader = fresh.reader();
    fresh.adopt(&chunks);
    fresh.assert_equals(&source);
    fresh.assert_invariants();
    // An existing reader sees the new data; a crash loses none of it.
    assert!(reader.identity(&id("a")).unwrap().is_some());
    assert!(staging_is_empty(&fresh));
    fresh.crashed().assert_equals(&source);
}

#[test]
fn an_empty_export_can_be_adopted() {
    let empty = Replica::new();
    let mut other = Replica::new();
    other.adopt(&empty.export());
    other.assert_equals(&empty);
    other.create("dev");
    other.assert_invariants();
}

#[test]
fn a_replica_equals_its_source_after_each_of_several_snapshots() {
    let mut source = source();
    let mut follower = Replica::new();
    for round in 0..4 {
        source.send_event("a", &format!("{round}"));
        follower.adopt(&source.export());
        follower.assert_equals(&source);
        follower = follower.crashed();
        follower.assert_equals(&source);
    }
}

#[test]
fn an_export_shows_the_moment_at_which_it_was_taken() {
    let mut source = source();
    source.partition.flusher().flush().unwrap();
    let mut export = source.partition.export().unwrap();
    let mut same = Replica::new();
    same.partition.apply_entries(source.log.clone()).unwrap();
    // The source trims and flushes while the export is open.
    source.run(TrimEvents {
        before: roost_model::SequenceNumber(1000),
    });
    source.send_event("a", "later");
    source.partition.flusher().flush().unwrap();
    let chunks: Vec<_> = std::iter::from_fn(|| export.next_chunk().unwrap()).collect();
    assert_eq!(export.applied(), same.partition.applied());
    let mut follower = Replica::new();
    follower.adopt(&chunks);
    follower.assert_equals(&same);
}

#[test]
fn an_older_snapshot_is_refused_and_changes_nothing() {
    let mut replica = source();
    let chunks = replica.export();
    replica.send_event("a", "newer");
    let before = replica.partition.dump();
    let mut import = replica.partition.import(&replica.staging()).unwrap();
    for chunk in chunks {
        import.push(chunk).unwrap();
    }
    import.finish().unwrap();
    let stale = replica.partition.adopt(import);
    assert!(
        matches!(stale, Err(PartitionError::Snapshot(SnapshotError::Stale))),
        "{stale:?}"
    );
    assert_eq!(replica.partition.dump(), before);
    replica.send_event("a", "and on");
    replica.assert_invariants();
}

#[test]
fn an_abandoned_import_leaves_no_files() {
    let source = source();
    let chunks = source.export();
    let mut replica = Replica::new();
    let mut import = replica.partition.import(&replica.staging()).unwrap();
    import.push(chunks[0].clone()).unwrap();
    let unfinished = import.finish();
    let incomplete = SnapshotError::Incomplete;
    assert_eq!(
        unfinished.unwrap_err().to_string(),
        PartitionError::from(incomplete).to_string()
    );
    assert!(replica.partition.adopt(import).is_err());
    assert!(staging_is_empty(&replica));
    replica.create("dev");
    replica.assert_invariants();
}

#[test]
fn only_one_of_two_concurrent_imports_is_adopted() {
    let source = source();
    let chunks = source.export();
    let mut replica = Replica::new();
    let mut imports = [(); 2].map(|()| replica.partition.import(&replica.staging()).unwrap());
    for import in &mut imports {
        for chunk in &chunks {
            import.push(chunk.clone()).unwrap();
        }
        import.finish().unwrap();
        import.finish().unwrap();
    }
    let [first, second] = imports;
    replica.partition.adopt(first).unwrap();
    assert!(replica.partition.adopt(second).is_err());
    replica.assert_equals(&source);
}

#[test]
fn a_stopped_replica_recovers_by_a_snapshot() {
    let source = source();
    let mut replica = Replica::new();
    let torn = crate::Payload::Command(Bytes::from_static(b"?"));
    assert!(
        replica
            .partition
            .apply_entries(vec![(replica.next_position(), torn)])
            .is_err()
    );
    replica.adopt(&source.export());
    replica.assert_equals(&source);
    replica.create("dev");
    replica.assert_invariants();
}

#[test]
fn the_snapshot_of_another_partition_is_refused() {
    let source = source();
    let dir = tempfile::TempDir::new().unwrap();
    let other = Replica::in_directory(dir);
    let number = roost_model::PartitionId(PARTITION.get() + 1);
    let group = roost_engine::GroupId(GROUP.0 + 1);
    let partition = Partition::open(other.store.clone(), group, number, settings()).unwrap();
    let mut import = partition.import(&other.staging()).unwrap();
    let refused = import.push(source.export()[0].clone());
    assert!(
        matches!(refused, Err(PartitionError::OtherPartition { .. })),
        "{refused:?}"
    );
}

#[test]
fn clearing_a_group_leaves_the_next_groups_pointer_alone() {
    let source = source();
    let mut replica = Replica::new();
    let next = roost_engine::GroupId(GROUP.0 + 1);
    let open =
        |group| Partition::open(replica.store.clone(), group, PARTITION, settings()).unwrap();
    let mut neighbour = open(next);
    let mut import = neighbour.import(&replica.staging()).unwrap();
    let mut chunks = source.export().into_iter();
    chunks.try_for_each(|chunk| import.push(chunk)).unwrap();
    import.finish().unwrap();
    neighbour.adopt(import).unwrap();
    let rows = neighbour.dump();
    drop((neighbour, open(GROUP)));
    assert_eq!(open(next).dump(), rows, "after an open");
    replica.adopt(&source.export());
    Partition::destroy(&replica.store, GROUP).unwrap();
    let open =
        |group| Partition::open(replica.store.clone(), group, PARTITION, settings()).unwrap();
    assert_eq!(open(next).dump(), rows, "after the end of the group");
}

/// A corruption of a stream in transit.
#[derive(Debug, Clone)]
enum Damage {
    Flip { chunk: usize, byte: usize, bit: u8 },
    Cut { chunk: usize, to: usize },
    Drop(usize),
    Duplicate(usize),
    Swap(usize),
    EndEarly(usize),
    ExtraChunk(Vec<u8>),
}

fn damage() -> impl Strategy<Value = Damage> {
    prop_oneof![
        (any::<usize>(), any::<usize>(), 0u8..8).prop_map(|(chunk, byte, bit)| Damage::Flip {
            chunk,
            byte,
            bit
        }),
        (any::<usize>(), any::<usize>()).prop_map(|(chunk, to)| Damage::Cut { chunk, to }),
        any::<usize>().prop_map(Damage::Drop),
        any::<usize>().prop_map(Damage::Duplicate),
        any::<usize>().prop_map(Damage::Swap),
        any::<usize>().prop_map(Damage::EndEarly),
        any::<Vec<u8>>().prop_map(Damage::ExtraChunk),
    ]
}

fn corrupt(damage: &Damage, chunks: &mut Vec<Bytes>) {
    let count = chunks.len();
    match damage {
        Damage::Flip { chunk, byte, bit } => {
            let mut bytes = chunks[chunk % count].to_vec();
            let at = byte % bytes.len();
            bytes[at] ^= 1 << bit;
            chunks[chunk % count] = bytes.into();
        }
        Damage::Cut { chunk, to } => {
            let chunk = &mut chunks[chunk % count];
            chunk.truncate(to % chunk.len());
        }
        Damage::Drop(chunk) => drop(chunks.remove(chunk % count)),
        Damage::Duplicate(chunk) => chunks.insert(chunk % count, chunks[chunk % count].clone()),
        Damage::Swap(chunk) => chunks.swap(chunk % (count - 1), chunk % (count - 1) + 1),
        Damage::EndEarly(keep) => chunks.truncate(keep % count),
        Damage::ExtraChunk(bytes) => chunks.push(bytes.clone().into()),
    }
}

#[test]
fn a_damaged_stream_is_refused_and_changes_nothing() {
    let source = source();
    let chunks = source.export();
    let mut replica = Replica::new();
    replica.create("dev");
    let before = replica.partition.dump();
    proptest!(ProptestConfig::with_cases(128), |(damage in damage())| {
        let mut damaged = chunks.clone();
        corrupt(&damage, &mut damaged);
        let mut import = replica.partition.import(&replica.staging()).unwrap();
        let result = damaged.into_iter().try_for_each(|chunk| import.push(chunk));
        let result = result.and_then(|()| import.finish());
        prop_assert!(result.is_err());
        drop(import);
        prop_assert!(staging_is_empty(&replica));
        prop_assert_eq!(&replica.partition.dump(), &before);
    });
    // The intact stream is still accepted afterwards.
    replica.adopt(&chunks);
    replica.assert_equals(&source);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn a_snapshot_in_the_middle_of_a_log_makes_no_difference(
        entries in entries(50), cut in any::<prop::sample::Index>(),
        follower_progress in any::<prop::sample::Index>(), crash in any::<bool>()
    ) {
        let reference = run_history(&entries);
        let cut = cut.index(reference.log.len());
        let mut source = Replica::new();
        source.partition.apply_entries(reference.log[..cut].to_vec()).unwrap();
        let mut follower = Replica::new();
        let applied = follower_progress.index(cut + 1);
        follower.partition.apply_entries(reference.log[..applied].to_vec()).unwrap();
        follower.adopt(&source.export());
        if crash {
            follower = follower.crashed();
        }
        follower.assert_equals(&source);
        follower.partition.apply_entries(reference.log[cut..].to_vec()).unwrap();
        follower.assert_equals(&reference);
        follower.assert_invariants();
    }
}
