use proptest::prelude::*;
use roost_model::{ConnectionEpoch, Level, SequenceNumber};

use super::history::{Entry, Kind, Step, entries, run_history, run_history_at};
use super::support::{GROUP, PARTITION, Replica, id, record, settings};
use crate::{Partition, Payload, Position};

/// A fault that hits a replica after some entries.
#[derive(Debug, Clone, Copy)]
enum Fault {
    None,
    Flush,
    /// Flush, and reclaim trimmed files.
    Reclaim,
    /// Lose everything that is not durable.
    Crash,
    Reopen,
}

fn plan() -> impl Strategy<Value = Vec<(usize, usize, Fault)>> {
    let fault = prop_oneof![
        Just(Fault::None),
        Just(Fault::Flush),
        Just(Fault::Reclaim),
        Just(Fault::Crash),
        Just(Fault::Reopen),
    ];
    prop::collection::vec((1usize..12, 0usize..3, fault), 1..10)
}

/// Replays a log with different batching, repeated entries and injected faults.
fn replay(log: &[(Position, Payload)], plan: &[(usize, usize, Fault)]) -> Replica {
    let mut replica = Replica::new();
    let rest = (log.len(), 0, Fault::None);
    for (count, repeated, fault) in plan.iter().chain([&rest]) {
        let next = replica.next_position().index as usize;
        let from = next.saturating_sub(*repeated);
        let batch = log[from..log.len().min(next + count)].to_vec();
        replica.partition.apply_entries(batch).unwrap();
        match fault {
            Fault::None => {}
            Fault::Flush => replica.store.flush().unwrap(),
            Fault::Reclaim => {
                let durable = replica.partition.flusher().flush().unwrap();
                assert_eq!(durable, replica.partition.applied().position);
            }
            Fault::Crash => {
                replica = replica.crashed();
                replica.assert_invariants();
            }
            Fault::Reopen => {
                let store = replica.store.clone();
                replica.partition = Partition::open(store, GROUP, PARTITION, settings()).unwrap();
            }
        }
    }
    replica
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn a_log_leads_to_the_same_rows_however_it_is_applied(
        entries in entries(60), plan in plan()
    ) {
        for level in [Level::FIRST, Level::NEWEST] {
            let reference = run_history_at(level, &entries);
            replay(&reference.log, &plan).assert_equals(&reference);
        }
    }
}

#[test]
fn a_log_with_many_trims_replays_to_the_same_state_after_a_crash_at_any_point() {
    let operations = |steps| Entry::Operations {
        clock_step: 1,
        steps,
    };
    let round = |n: u64| {
        let percent = if n.is_multiple_of(5) { 60 } else { 0 };
        operations(vec![
            Step::Append(vec![(0, Kind::Next); 3]),
            Step::Trim { percent },
        ])
    };
    let create = operations(vec![Step::Create {
        target: 0,
        disabled: false,
    }]);
    let attach = operations(vec![Step::Attach {
        target: 0,
        node: 1,
        will: true,
    }]);
    let entries: Vec<_> = [create, attach]
        .into_iter()
        .chain((0..16).map(round))
        .collect();
    let reference = run_history(&entries);
    for point in 1..reference.log.len() {
        let plan = [(point, 0, Fault::Reclaim), (4, 0, Fault::Crash)];
        replay(&reference.log, &plan).assert_equals(&reference);
    }
}

#[test]
fn unflushed_progress_is_recovered_from_events_and_the_log() {
    let mut replica = Replica::new();
    replica.create("dev");
    let epoch = replica.attach("dev").epoch;
    replica.send_event("dev", "1");
    replica.send_event("dev", "2");
    replica.store.flush().unwrap();
    replica.send_event("dev", "3");

    let mut crashed = replica.crashed();
    let progress = |replica: &Replica| replica.reader().session(&id("dev")).unwrap().last_sequence;
    assert_eq!(progress(&crashed), 2);
    let log = crashed.log.clone();
    crashed.partition.apply_entries(log).unwrap();
    assert_eq!(progress(&crashed), 3);
    crashed.assert_equals(&replica);

    let resent = crashed.append(&[record("dev", epoch, 3, "3"), record("dev", epoch, 4, "4")]);
    assert_eq!(resent.exceptions, []);
    assert_eq!(resent.base, SequenceNumber(3));
    assert_eq!(crashed.bodies(), ["1", "2", "3", "4"]);
}

#[test]
fn epochs_are_not_reused_after_a_crash() {
    let mut replica = Replica::new();
    replica.create("dev");
    let last = (0..3).map(|_| replica.attach("dev").epoch).max().unwrap();
    replica.store.flush().unwrap();
    let mut crashed = replica.crashed();
    assert_eq!(crashed.attach("dev").epoch, ConnectionEpoch(last.get() + 1));
}
