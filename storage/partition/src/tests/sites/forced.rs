//! The fork of an open replica, and the mode after the fork of a closed one.

use bytes::Bytes;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use roost_engine::Batch;
use roost_model::job::JobId;
use roost_model::kv::ForkPoint;
use roost_model::{Level, Timestamp};

use super::{
    assert_grouping_is_irrelevant, assert_same_data, catch_up, last_index, memory, mode,
    next_replay, pair, promote, seal, succeeds,
};
use crate::operation::{Operation, OperationError, Output};
use crate::table::partition_row::PartitionRow;
use crate::table::rows::Rows;
use crate::table::{self, entry};
use crate::tests::history::{entries, extend_history};
use crate::tests::jobs::spec_starting_at;
use crate::tests::kafka;
use crate::tests::plain::connect;
use crate::tests::support::{GROUP, PARTITION, Replica, attach, create, id};
use crate::{
    CatalogOperation, ChangeSite, Gaps, JobOperation, SiteMode, Slots, fork, save_last_messages,
};

const EPOCH: u64 = 2;
const STEP: ChangeSite = ChangeSite::Fork { epoch: EPOCH };
const FORKED: SiteMode = SiteMode::Active {
    epoch: EPOCH,
    start: None,
};

fn fork_offline(replica: &mut Replica, at: Timestamp) {
    save_last_messages(&replica.store, GROUP, PARTITION).unwrap();
    let store = &replica.store;
    fork(store, GROUP, PARTITION, Bytes::new(), at, 0).unwrap();
    // Add the one row that only a forced failover writes.
    let rows = Rows::current(&replica.store, GROUP).unwrap();
    let row = PartitionRow::read(&rows, PARTITION).unwrap();
    let point = ForkPoint {
        epoch: row.last_epoch,
        etag: row.last_etag,
    };
    let key = rows.prefix.key(&entry::suffix(&ForkPoint::key()));
    let mut batch = Batch::default();
    batch.put(table::PARTITION, &key, &entry::encode_internal(&point));
    replica.store.write(batch).unwrap();
    replica.switch_to(GROUP);
}

/// Runs the remaining steps at the time `at`, and reopens the replica after each. Returns their number.
fn finish_fork(replica: &mut Replica, at: Timestamp) -> usize {
    let mut steps = 0;
    while mode(replica) != FORKED {
        assert_eq!(
            replica.execute(create("early")),
            Err(OperationError::Skipped)
        );
        replica.now = Timestamp(at.0 - 1);
        assert!(succeeds(replica, STEP));
        steps += 1;
        let before = memory(&replica.reader());
        replica.switch_to(GROUP);
        assert_eq!(memory(&replica.reader()), before);
        replica.assert_invariants();
    }
    steps
}

/// Forks a replica online, and a copy offline. Returns that copy, and the number of steps.
fn fork_both_ways(online: &mut Replica) -> (Replica, usize) {
    let at = Timestamp(online.now.0 + 1000);
    let mut offline = Replica::new();
    offline.adopt(&online.export());
    fork_offline(&mut offline, at);
    assert!(succeeds(online, promote(EPOCH, true)));
    let steps = finish_fork(online, at);
    assert_same_data(online, &offline);
    (offline, steps)
}

#[test]
fn a_fork_of_many_devices_takes_more_steps_and_ends_like_an_offline_one() {
    let mut replica = Replica::new();
    replica.level = Level::NEWEST;
    let creates = (0..4100).map(|number| create(&format!("dev{number}")).into());
    let created = replica.propose(creates.collect());
    let attaches = created.iter().map(|outcome| match outcome {
        Ok(Output::CreateIdentity(record)) => Operation::from(attach(record)),
        other => panic!("not created: {other:?}"),
    });
    replica.propose(attaches.collect());
    connect(&mut replica, "dev1/client", |_| {});
    // The keys of the last device's rows are beyond the first step.
    for name in ["dev1", "dev1/client", "dev999"] {
        replica.send_event(name, "event");
    }
    let job = JobId::parse("update").unwrap();
    replica.run(JobOperation::Catalog(CatalogOperation::Create {
        id: job.clone(),
        spec: Box::new(spec_starting_at(Timestamp::NEVER)),
        partitions: 1,
        max_active: 1,
    }));

    let (_, steps) = fork_both_ways(&mut replica);
    let (_, fewest_steps) = fork_both_ways(&mut pair().0);
    assert_eq!(steps, fewest_steps + 2);
    let reader = replica.reader();
    assert!(reader.sessions().unwrap().is_empty());
    assert!(reader.identity(&id("dev1/client")).unwrap().is_none());
    assert!(reader.job(&job).unwrap().unwrap().is_paused);
    assert_grouping_is_irrelevant(&replica);
}

#[test]
fn a_forced_failover_takes_one_more_step_to_drop_kafka_members() {
    let (mut replica, _) = pair();
    let group = kafka::create_group(&mut replica, "readers", 1);
    let (_, steps) = fork_both_ways(&mut replica);
    // Nodes of release 0.5 take 7 steps.
    assert_eq!((steps, fork_both_ways(&mut pair().0).1), (8, 7));
    assert!(!kafka::has_members(&replica.reader(), &group));
    assert_eq!(kafka::offsets(&replica.reader(), &group), [1]);
}

#[test]
fn the_fork_point_and_the_gap_are_stored_only_from_level_9() {
    for level in [Level::V0_5, Level::V0_6] {
        let mut replica = Replica::new();
        replica.level = level;
        replica.propose(vec![promote(EPOCH, true).into()]);
        for _ in 0..10 {
            replica.propose(vec![STEP.into()]);
        }
        assert_eq!(mode(&replica), FORKED);
        for key in [ForkPoint::key(), Gaps::key()] {
            let stored = replica.reader().entry(&key).unwrap();
            assert_eq!(stored.is_some(), level == Level::V0_6);
        }
    }
}

#[test]
fn a_forced_promotion_deletes_the_slots_with_their_timeline() {
    let (mut primary, _) = pair();
    assert!(succeeds(&mut primary, promote(EPOCH, true)));
    assert_eq!(primary.reader().slots().unwrap(), Slots::default());
}

#[test]
fn a_repeated_promotion_or_step_does_not_fork_again() {
    let (mut primary, _) = pair();
    let (offline, _) = fork_both_ways(&mut primary);
    assert!(succeeds(&mut primary, promote(EPOCH, true)));
    assert!(succeeds(&mut primary, STEP));
    assert!(!succeeds(&mut primary, ChangeSite::Fork { epoch: 0 }));
    assert_eq!(mode(&primary), FORKED);
    assert_same_data(&primary, &offline);
}

#[test]
fn a_fork_sees_a_replay_in_the_entry_of_its_promotion() {
    let (mut primary, mut standby) = pair();
    primary.create("new");
    primary.attach("new");
    primary.send_event("new", "last");
    let mut operations = vec![next_replay(&standby, &primary, 10), promote(EPOCH, true)];
    operations.extend([STEP; 10]);
    standby.level = Level::NEWEST;
    standby.propose(operations.into_iter().map(Operation::from).collect());
    let at = Timestamp(primary.now.0 + 1000);
    finish_fork(&mut standby, at);
    fork_offline(&mut primary, at);
    assert_same_data(&standby, &primary);
}

#[test]
fn a_rescue_stops_a_standby_and_completes_a_planned_promotion() {
    let (mut primary, mut standby) = pair();
    let at = primary.now;
    let mut rescued = Replica::new();
    rescued.adopt(&standby.export());
    fork_offline(&mut rescued, at);
    let stopped = SiteMode::Stopped {
        epoch: 0,
        replicated_at: Some(at),
    };
    assert_eq!(mode(&rescued), stopped);

    assert!(succeeds(&mut primary, seal(1)));
    catch_up(&mut standby, &primary, 10);
    assert!(succeeds(&mut standby, promote(1, false)));
    let start = Some(last_index(&standby));
    for _ in 0..2 {
        fork_offline(&mut standby, at);
        assert_eq!(mode(&standby), SiteMode::Active { epoch: 1, start });
    }
}

#[test]
fn a_forced_promotion_continues_after_a_rescue() {
    let (primary, mut standby) = pair();
    assert!(succeeds(&mut standby, promote(EPOCH, true)));
    assert!(succeeds(&mut standby, STEP));
    let forking = mode(&standby);
    fork_offline(&mut standby, primary.now);
    assert_eq!(mode(&standby), forking);
    finish_fork(&mut standby, primary.now);
    standby.create("new");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn an_online_fork_gives_the_rows_of_an_offline_one(before in entries(60), after in entries(30)) {
        let mut online = Replica::new();
        online.level = Level::NEWEST;
        extend_history(&mut online, &before);
        let (mut offline, _) = fork_both_ways(&mut online);
        let forked = online.log.len();
        extend_history(&mut online, &after);
        for (_, payload) in &online.log[forked..] {
            offline.apply(payload.clone());
        }
        assert_same_data(&online, &offline);
        online.assert_invariants();
        // That replica is never reopened, so it also depends on the catalog in memory.
        assert_grouping_is_irrelevant(&online);
    }
}
