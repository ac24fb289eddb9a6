//! Compares lookups in the event index with full scans.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::LazyLock;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use roost_model::document::HistorySettings;
use roost_model::telemetry::EventQuery;
use roost_model::{ByteSize, IdentityRecord, Level, Precondition, SequenceNumber, Timestamp};

use super::backups::{TARGET, restored};
use super::support::{GROUP, PARTITION, Replica, id, one_shot};
use crate::table::{self, window};
use crate::{DeleteIdentity, TrimEvents};

/// Two devices whose hashes collide, and a device with a module.
static SENDERS: LazyLock<[String; 4]> = LazyLock::new(|| {
    let mut seen = BTreeMap::new();
    let collision = (0..u32::MAX).find_map(|number| {
        let name = format!("d{number}");
        let other = seen.insert(window::hash(name.as_bytes()), name.clone())?;
        Some([name, other, "a".to_owned(), "a/m".to_owned()])
    });
    collision.unwrap()
});

#[derive(Debug, Clone)]
enum Step {
    Send(Vec<usize>),
    Trim(usize),
    Recreate,
    Upgrade,
    Restart,
    Snapshot,
    Restore,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        24 => prop::collection::vec(0usize..4, 1..6).prop_map(Step::Send),
        3 => (0usize..20).prop_map(Step::Trim),
        1 => Just(Step::Recreate),
        4 => Just(Step::Upgrade),
        2 => Just(Step::Restart),
        1 => Just(Step::Snapshot),
        1 => Just(Step::Restore),
    ]
}

pub(super) fn fleet(level: Level) -> Replica {
    let mut replica = Replica::new();
    replica.level = level;
    for name in SENDERS.iter() {
        replica.create(name);
    }
    replica
}

pub(super) fn sender(replica: &Replica, index: usize) -> IdentityRecord {
    replica
        .reader()
        .identity(&id(&SENDERS[index]))
        .unwrap()
        .unwrap()
}

fn send(replica: &mut Replica, senders: &[usize]) {
    let records: Vec<_> = senders
        .iter()
        .map(|index| one_shot(&sender(replica, *index), "x"))
        .collect();
    assert_eq!(replica.append(&records).exceptions, []);
}

pub(super) fn query_of(replica: &Replica, sender: &IdentityRecord) -> EventQuery {
    EventQuery::of_identity(
        PARTITION,
        &sender.identity,
        sender.generation,
        replica.reader().bounds().next,
    )
}

/// Follows the cursors of a query to its end.
fn pages(
    replica: &Replica,
    mut query: EventQuery,
    budget: &HistorySettings,
) -> Vec<SequenceNumber> {
    let mut found = Vec::new();
    loop {
        let scan = replica
            .reader()
            .scan_events_within(&query, budget, 2, |sequence, _, _| {
                found.push(sequence);
                ControlFlow::Continue(())
            });
        match query.cursor(&scan.unwrap()) {
            Some(cursor) => query = query.resume(&cursor).unwrap(),
            None => return found,
        }
    }
}

pub(super) fn assert_index_equals_scan(replica: &Replica, budget: &HistorySettings) {
    let batches = replica
        .reader()
        .events(SequenceNumber::FIRST, usize::MAX, usize::MAX)
        .unwrap();
    let recent = Timestamp(replica.now.0 - 9)..Timestamp(replica.now.0 - 1);
    for times in [Timestamp::NEVER..Timestamp::MAX, recent] {
        for sender in (0..4).map(|index| sender(replica, index)) {
            let mut expected: Vec<_> = batches
                .iter()
                .filter(|batch| times.contains(&batch.header.enqueued_at))
                .flat_map(|batch| batch.iter().map(Result::unwrap))
                .filter(|(_, record)| record.generation() == sender.generation)
                .map(|(sequence, _)| sequence)
                .collect();
            for newest_first in [false, true] {
                let mut query = query_of(replica, &sender);
                query.times = times.clone();
                query.newest_first = newest_first;
                assert_eq!(pages(replica, query, budget), expected);
                expected.reverse();
            }
        }
    }
}

fn index_rows(replica: &Replica) -> Vec<(Vec<u8>, Vec<u8>)> {
    let rows = replica.partition.dump().into_iter();
    rows.filter(|(number, suffix, _)| *number == table::PARTITION.0 && suffix[0] == window::TAG)
        .map(|(_, suffix, value)| (suffix.to_vec(), value.to_vec()))
        .collect()
}

fn run(steps: Vec<Step>, budget: &HistorySettings) {
    let mut replica = fleet(Level::DOCUMENTS);
    let mut group = GROUP;
    for step in steps {
        match step {
            Step::Send(senders) => send(&mut replica, &senders),
            Step::Trim(count) => {
                let batches = replica
                    .reader()
                    .events(SequenceNumber::FIRST, count, usize::MAX)
                    .unwrap();
                let before = batches
                    .last()
                    .map_or(SequenceNumber::FIRST, |last| last.header.next_sequence());
                replica.run(TrimEvents { before });
            }
            Step::Recreate => {
                replica.run(DeleteIdentity {
                    identity: id(&SENDERS[0]),
                    precondition: Precondition::Any,
                });
                replica.create(&SENDERS[0]);
            }
            Step::Upgrade => replica.level = Level::V0_4,
            Step::Restart => replica.switch_to(group),
            Step::Snapshot => replica.adopt(&replica.export()),
            Step::Restore => {
                replica = restored(&mut replica, |_, _| {});
                group = TARGET;
            }
        }
        assert!(replica.level == Level::V0_4 || index_rows(&replica).is_empty());
        assert_index_equals_scan(&replica, budget);
    }
    if group == GROUP {
        let mut replayed = Replica::new();
        replayed
            .partition
            .apply_entries(replica.log.clone())
            .unwrap();
        replayed.assert_equals(&replica);
    }
    replica.run(TrimEvents {
        before: SequenceNumber(u64::MAX),
    });
    assert!(index_rows(&replica).is_empty());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, rng_seed: RngSeed::Fixed(8), ..ProptestConfig::default() })]

    #[test]
    fn index_lookups_match_a_full_scan(
        steps in prop::collection::vec(step(), 10..50),
        events in 1u32..9,
        bytes in 1u64..2000,
    ) {
        let budget = HistorySettings {
            max_events_per_query: events,
            max_bytes_per_query: ByteSize::new(bytes),
        };
        run(steps, &budget);
    }
}

#[test]
fn only_the_batches_of_the_device_are_read_also_after_a_restore() {
    let mut replica = fleet(Level::V0_4);
    send(&mut replica, &[2]);
    for _ in 0..30 {
        send(&mut replica, &[0]);
    }
    let device = sender(&replica, 2);
    for copy in [restored(&mut replica, |_, _| {}), replica] {
        let query = query_of(&copy, &device);
        let scan = copy.reader().scan_events_within(
            &query,
            &HistorySettings::default(),
            u64::MAX,
            |_, _, _| ControlFlow::Continue(()),
        );
        assert_eq!(scan.unwrap().bytes, one_shot(&device, "x").len() as u64);
    }
}

#[test]
fn the_search_for_a_silent_device_ends_early_and_can_be_continued() {
    let mut replica = fleet(Level::V0_4);
    send(&mut replica, &[2]);
    for _ in 0..5 {
        send(&mut replica, &[0; 7]);
    }
    let query = query_of(&replica, &sender(&replica, 2));
    let budget = HistorySettings::default();
    let scan = replica
        .reader()
        .scan_events_within(&query, &budget, 2, |_, _, _| ControlFlow::Continue(()))
        .unwrap();
    assert!(!scan.remaining.is_empty() && scan.within_budget.is_none());
    assert_eq!(pages(&replica, query, &budget), [SequenceNumber::FIRST]);
}

#[test]
fn index_rows_have_a_stable_encoding_and_a_restore_without_events_drops_them() {
    let mut replica = fleet(Level::V0_4);
    send(&mut replica, &[2; 7]);
    let postings = (
        vec![8, 27, 0, 0, 0, 0, 0, 0, 0, 0],
        vec![1, 0x5b, 0x6e, 0x8c, 0xa9, 0, 0, 0, 0],
    );
    let window = (
        vec![8, 64, 0, 0, 0, 0, 0, 0, 0, 7],
        vec![1, 0, 252, 0, 0, 0, 8],
    );
    assert_eq!(index_rows(&replica), [postings, window]);
    let target = restored(&mut replica, |source, _| {
        source.run(TrimEvents {
            before: SequenceNumber(7),
        });
    });
    assert!(index_rows(&target).is_empty());
}
