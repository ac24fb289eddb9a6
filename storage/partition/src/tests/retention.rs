use std::time::Duration;

use roost_model::{SequenceNumber, Timestamp};

use super::support::disk::random_text;
use super::support::{GROUP, Replica, record};
use crate::operation::Output;
use crate::{Partition, TrimEvents, TrimmedRange};
use crate::{PartitionError, Reader, retention};

/// Ten batches of three events, one second apart.
fn ten_batches() -> Replica {
    let mut replica = Replica::new();
    replica.create("dev");
    let epoch = replica.attach("dev").epoch;
    for batch in 0..10 {
        replica.now.0 += 999;
        let records: Vec<_> = (1..=3)
            .map(|n| {
                record(
                    "dev",
                    epoch,
                    batch * 3 + n,
                    &format!("{}", batch * 3 + n - 1),
                )
            })
            .collect();
        replica.append(&records);
    }
    replica
}

fn trim(replica: &mut Replica, before: u64) -> u64 {
    replica
        .execute(TrimEvents {
            before: SequenceNumber(before),
        })
        .unwrap()
        .begin
        .get()
}

#[test]
fn trimming_removes_whole_batches_and_is_monotonic() {
    let mut replica = ten_batches();
    assert_eq!(trim(&mut replica, 8), 6);
    assert_eq!(replica.reader().bounds().begin, SequenceNumber(6));
    assert_eq!(replica.bodies()[0], "6");
    assert_eq!(trim(&mut replica, 2), 6);
    assert_eq!(trim(&mut replica, 8), 6);
    assert_eq!(trim(&mut replica, 9), 9);
    replica.assert_invariants();
}

#[test]
fn a_read_of_trimmed_events_starts_at_the_oldest_retained_one() {
    let mut replica = ten_batches();
    trim(&mut replica, 12);
    let batches = replica
        .reader()
        .events(SequenceNumber(1), 1, usize::MAX)
        .unwrap();
    assert_eq!(batches[0].header.base_sequence, SequenceNumber(12));
}

#[test]
fn the_stream_continues_after_a_full_trim() {
    let mut replica = ten_batches();
    assert_eq!(trim(&mut replica, 1000), 30);
    assert!(replica.reader().bounds().is_empty());
    assert_eq!(replica.reader().event_bytes(), 0);
    assert_eq!(replica.reader().oldest_enqueued_at().unwrap(), None);
    replica.send_event("dev", "on");
    assert_eq!(replica.bodies(), ["on"]);
    replica.assert_invariants();
    let reopened = replica.crashed();
    reopened.assert_invariants();
}

#[test]
fn session_progress_survives_trimming() {
    let mut replica = ten_batches();
    trim(&mut replica, 1000);
    replica.store.flush().unwrap();
    let reopened = replica.crashed();
    reopened.assert_equals(&replica);
    let session = &reopened.reader().sessions().unwrap()[0].1;
    assert_eq!(session.last_sequence, 30);
}

#[test]
fn appends_and_trims_can_share_an_entry() {
    let mut replica = Replica::new();
    replica.create("dev");
    let epoch = replica.attach("dev").epoch;
    let events = |from: u64| {
        let records: Vec<_> = (from..from + 20)
            .map(|n| record("dev", epoch, n, &format!("{n}")))
            .collect();
        super::support::append(&records)
    };
    let trim = |before| TrimEvents {
        before: SequenceNumber(before),
    };
    let operations = vec![
        events(1).into(),
        events(21).into(),
        trim(25).into(),
        events(41).into(),
        trim(45).into(),
        trim(30).into(),
    ];
    let outcomes = replica.propose(operations);
    let starts: Vec<_> = outcomes
        .iter()
        .filter_map(|outcome| match outcome {
            Ok(Output::TrimEvents(trimmed)) => Some(trimmed.begin.get()),
            _ => None,
        })
        .collect();
    assert_eq!(starts, [20, 40, 40]);
    assert_eq!(replica.bodies().len(), 20);
    replica.assert_invariants();
}

pub(super) fn trim_point(
    reader: &Reader,
    now: Timestamp,
    age: Duration,
    max_bytes: u64,
) -> Result<Option<SequenceNumber>, PartitionError> {
    retention::trim_point(
        reader,
        retention::first_within_age(reader, now, age)?,
        max_bytes,
    )
}

#[test]
fn retention_by_age_finds_the_first_event_that_is_young_enough() {
    let replica = ten_batches();
    let reader = replica.reader();
    let newest = reader.bounds().last_enqueued_at;
    let keep =
        |seconds| trim_point(&reader, newest, Duration::from_secs(seconds), u64::MAX).unwrap();
    assert_eq!(keep(100), None);
    assert_eq!(keep(9), None);
    assert_eq!(keep(8), Some(SequenceNumber(3)));
    assert_eq!(keep(0), Some(SequenceNumber(27)));
    let later = newest.saturating_add(Duration::from_secs(60));
    let all = trim_point(&reader, later, Duration::from_secs(1), u64::MAX).unwrap();
    assert_eq!(all, Some(SequenceNumber(30)));
}

#[test]
fn retention_by_size_keeps_the_newest_events() {
    let mut replica = ten_batches();
    let reader = replica.reader();
    let total = reader.event_bytes();
    let keep = |bytes| trim_point(&reader, Timestamp(0), Duration::MAX, bytes).unwrap();
    assert_eq!(keep(total), None);
    let half = keep(total / 2).unwrap();
    assert!((15..=24).contains(&half.get()), "{half}");
    // The last mark follows the ninth batch.
    assert_eq!(keep(0), Some(SequenceNumber(27)));
    let begin = trim(&mut replica, half.get());
    assert_eq!(begin, half.get());
    assert!(reader.event_bytes() <= total / 2);
    assert_eq!(
        trim_point(&reader, Timestamp(0), Duration::MAX, total / 2).unwrap(),
        None
    );
    replica.assert_invariants();
}

#[test]
fn nothing_is_trimmed_from_an_empty_stream() {
    let mut replica = Replica::new();
    let far = Timestamp(u64::MAX);
    assert_eq!(
        trim_point(&replica.reader(), far, Duration::ZERO, 0).unwrap(),
        None
    );
    assert_eq!(trim(&mut replica, 10), 0);
}

#[test]
fn trimmed_events_are_back_after_a_crash_before_the_flush() {
    let mut replica = ten_batches();
    let flusher = replica.partition.flusher();
    let position = flusher.flush().unwrap();
    assert_eq!(position, replica.partition.applied().position);
    trim(&mut replica, 1000);
    let before = replica.crashed();
    assert_eq!(before.reader().bounds().begin, SequenceNumber(0));
    assert_eq!(before.bodies().len(), 30);
    before.assert_invariants();
    flusher.flush().unwrap();
    let after = replica.crashed();
    assert!(after.reader().bounds().is_empty());
    after.assert_equals(&replica);
}

#[test]
fn a_large_trim_frees_disk_space_without_more_writes() {
    let mut replica = Replica::new();
    replica.create("dev");
    let epoch = replica.attach("dev").epoch;
    for sequence in 1..=300 {
        let body = random_text(sequence, 80_000);
        replica.append(&[record("dev", epoch, sequence, &body)]);
    }
    let flusher = replica.partition.flusher();
    flusher.flush().unwrap();
    let full = replica.disk_bytes();
    trim(&mut replica, 1000);
    assert!(replica.reader().needs_compaction());
    flusher.flush().unwrap();
    assert!(!replica.reader().needs_compaction());
    replica.await_disk_bytes_below(full / 4);
}

#[test]
fn the_events_of_a_replica_that_was_erased_beside_a_view_are_freed_later() {
    let mut replica = Replica::new();
    replica.create("dev");
    let epoch = replica.attach("dev").epoch;
    for sequence in 1..=60 {
        replica.append(&[record(
            "dev",
            epoch,
            sequence,
            &random_text(sequence, 80_000),
        )]);
    }
    let Replica {
        partition,
        store,
        dir: _dir,
        ..
    } = replica;
    drop(partition);
    let erased = || TrimmedRange::of_erased(&store, GROUP).unwrap();
    Partition::destroy_except_events(&store, GROUP, super::support::PARTITION).unwrap();
    assert!(erased().is_none(), "staged events must stay");
    let view = store.view();
    Partition::destroy(&store, GROUP).unwrap();
    let range = erased().unwrap();
    assert!(!range.drop_files().unwrap());
    drop(view);
    assert!(range.drop_files().unwrap());
    range.compact(false).unwrap();
    assert!(erased().is_none() && store.file_bytes() < 1 << 20);
}
