//! Planned failovers, and the operations that each mode accepts.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use roost_model::document::SiteRecord;
use roost_model::{Level, Timestamp};

use super::{
    TIMELINE, acquire, assert_grouping_is_irrelevant, assert_same_data, catch_up, last_index, mode,
    next_replay, pair, promote, seal, slot_names, standby_of, succeeds,
};
use crate::operation::{ChangeSlot, OperationError, Output};
use crate::tests::history::{entries, extend_history, run_history};
use crate::tests::kafka;
use crate::tests::support::{GROUP, Replica, all_hub_events, create};
use crate::{ChangeSite, DetachReason, SiteMode, SlotChange};

/// Fails over to `standby`, with writes in the entries of the seal and the promotion, and between them.
fn fail_over(primary: &mut Replica, standby: &mut Replica, epoch: u64, page_length: usize) {
    let write = |name: &str| create(&format!("{name}{epoch}")).into();
    primary.level = Level::NEWEST;
    primary.hub = Some(all_hub_events());
    let answer = primary.propose(vec![write("before"), seal(epoch).into(), write("after")]);
    assert!(matches!(
        answer[..],
        [
            Ok(Output::CreateIdentity(_)),
            Ok(Output::ChangeSite(())),
            Ok(Output::CreateIdentity(_))
        ]
    ));
    assert_eq!(
        primary.propose(vec![write("late")]),
        [Err(OperationError::Skipped)]
    );
    catch_up(standby, primary, page_length);
    assert_same_data(primary, standby);

    standby.now = primary.now;
    standby.hub = Some(all_hub_events());
    let answer = standby.propose(vec![promote(epoch, false).into(), write("early")]);
    assert!(matches!(
        answer[..],
        [Ok(Output::ChangeSite(())), Err(OperationError::Skipped)]
    ));
    let start = Some(last_index(standby));
    assert_eq!(standby.reader().slots().unwrap().lowest_index(), start);
    for (identity, _) in standby.reader().sessions().unwrap() {
        standby.detach(&identity.to_string(), DetachReason::Clean);
    }
    assert!(succeeds(standby, ChangeSite::FinishPromotion { epoch }));
    assert_eq!(mode(standby), SiteMode::Active { epoch, start });
}

#[test]
fn a_planned_failover_keeps_kafka_members_and_commits() {
    let (mut primary, mut standby) = pair();
    let group = kafka::create_group(&mut primary, "readers", 1);
    fail_over(&mut primary, &mut standby, 1, 10);
    assert!(kafka::has_members(&standby.reader(), &group));
    assert_eq!(kafka::offsets(&standby.reader(), &group), [1]);
}

#[test]
fn a_seal_keeps_only_the_standbys_slot_until_the_first_replay() {
    let (mut primary, mut standby) = pair();
    primary.run(acquire("archive"));
    fail_over(&mut primary, &mut standby, 1, 10);
    assert_eq!(
        primary.execute(acquire("other")),
        Err(OperationError::Skipped)
    );
    assert_eq!(slot_names(&primary), [SiteRecord::SLOT]);
    let advance = ChangeSlot {
        name: SiteRecord::SLOT.to_owned(),
        change: SlotChange::Advance {
            holder: SiteRecord::SLOT_HOLDER.to_owned(),
            timeline: TIMELINE,
            index: last_index(&primary),
            replicated_at: None,
        },
    };
    assert!(matches!(primary.execute(advance), Ok(Ok(()))));
    primary.assert_invariants();
    let empty = next_replay(&primary, &standby, 0);
    assert!(succeeds(&mut primary, empty));
    assert!(slot_names(&primary).is_empty());
}

#[test]
fn a_partition_with_another_timeline_stops_instead_of_following() {
    let (mut primary, _) = pair();
    let seal = ChangeSite::Seal {
        epoch: 1,
        timeline: TIMELINE + 1,
    };
    assert!(succeeds(&mut primary, seal));
    let stopped = SiteMode::Stopped {
        epoch: 1,
        replicated_at: None,
    };
    assert_eq!(mode(&primary), stopped);
    assert!(slot_names(&primary).is_empty());
}

#[test]
fn a_planned_promotion_needs_the_seal_of_the_previous_epoch() {
    let (mut primary, mut standby) = pair();
    assert!(!succeeds(&mut standby, promote(1, false)));
    assert!(!succeeds(&mut primary, seal(0)));
    assert!(succeeds(&mut primary, seal(1)));
    assert!(!succeeds(&mut primary, promote(2, false)));
    catch_up(&mut standby, &primary, 10);
    for epoch in [0, 2] {
        assert!(!succeeds(&mut standby, promote(epoch, false)));
        let finish = ChangeSite::FinishPromotion { epoch };
        assert!(!succeeds(&mut standby, finish));
    }
    assert!(succeeds(&mut standby, promote(1, false)));
}

#[test]
fn a_repeated_operation_succeeds_and_a_stale_one_fails_without_any_change() {
    let (mut primary, mut standby) = pair();
    fail_over(&mut primary, &mut standby, 1, 10);
    let before = (mode(&primary), mode(&standby));
    assert!(succeeds(&mut primary, seal(1)));
    for (operation, is_repeat) in [
        (promote(1, false), true),
        (ChangeSite::FinishPromotion { epoch: 1 }, true),
        (seal(1), false),
        (ChangeSite::Stop { epoch: 0 }, false),
        (promote(0, true), false),
    ] {
        assert_eq!(succeeds(&mut standby, operation), is_repeat);
    }
    assert_eq!((mode(&primary), mode(&standby)), before);
    standby.create("new");
    catch_up(&mut primary, &standby, 10);
    assert_same_data(&primary, &standby);
}

#[test]
fn a_stopped_standby_keeps_its_replicated_time_and_accepts_only_a_forced_promotion() {
    let (primary, mut standby) = pair();
    let replay = next_replay(&standby, &primary, 10);
    for epoch in [0, 1] {
        assert!(succeeds(&mut standby, ChangeSite::Stop { epoch }));
    }
    let stopped = SiteMode::Stopped {
        epoch: 1,
        replicated_at: Some(primary.now),
    };
    assert_eq!(mode(&standby), stopped);
    assert_eq!(standby.execute(create("new")), Err(OperationError::Skipped));
    for operation in [replay, seal(2), promote(2, false), promote(1, true)] {
        assert!(!succeeds(&mut standby, operation));
    }
    assert!(succeeds(&mut standby, promote(2, true)));
}

#[test]
fn the_mode_is_in_snapshots_and_not_in_bases() {
    let (mut primary, mut standby) = pair();
    let mut copy = Replica::new();
    copy.adopt(&standby.export());
    copy.assert_equals(&standby);
    assert_eq!(copy.execute(create("new")), Err(OperationError::Skipped));

    fail_over(&mut primary, &mut standby, 1, 10);
    // This checks each row of the base, which fails for a mode.
    let next = standby_of(&mut standby);
    assert_same_data(&next, &standby);
}

#[test]
fn the_former_primarys_replicated_time_starts_at_its_seal() {
    let (mut primary, _) = pair();
    primary.now = Timestamp(5_000_000);
    assert!(succeeds(&mut primary, seal(1)));
    let following = SiteMode::Following {
        epoch: 1,
        applied: None,
        replicated_at: primary.now,
        is_sealed: false,
        is_base: false,
    };
    assert_eq!(mode(&primary), following);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn both_sites_have_the_same_rows_through_failovers_back_and_forth(
        base in entries(30),
        rounds in prop::collection::vec((entries(40), 1usize..20, any::<bool>()), 4),
    ) {
        let mut primary = run_history(&base);
        let mut standby = standby_of(&mut primary);
        assert_same_data(&primary, &standby);
        let levels = [Level::FIRST, Level::V0_4, Level::NEWEST, Level::NEWEST];
        for ((epoch, level), (history, page_length, reopens)) in (1..).zip(levels).zip(rounds) {
            primary.level = level;
            extend_history(&mut primary, &history);
            if reopens {
                standby.switch_to(GROUP);
            }
            catch_up(&mut standby, &primary, page_length);
            assert_same_data(&primary, &standby);
            fail_over(&mut primary, &mut standby, epoch, page_length);
            std::mem::swap(&mut primary, &mut standby);
            primary.assert_invariants();
            standby.assert_invariants();
        }
        catch_up(&mut standby, &primary, 100);
        assert_same_data(&primary, &standby);
        // After an even number of failovers, the primary is the site whose log begins with the first entry.
        assert_grouping_is_irrelevant(&primary);
    }
}
