//! Which entries a replay applies, skips and refuses.

use std::time::Duration;

use bytes::Bytes;
use roost_model::file::BlockRecord;
use roost_model::{Level, Timestamp};

use super::{
    acquire, assert_same_data, catch_up, last_index, log_entries, mode, next_replay, pair, promote,
    seal, slot_names, succeeds,
};
use crate::operation::{Operation, OperationBatch, OperationError};
use crate::tests::files::commit;
use crate::tests::support::{Replica, append, create, id, record};
use crate::{AppendEvents, ChangeSite, FileOperation, FileWrite, LogEntry, Position, SiteMode};

fn replay(first_index: u64, entries: Vec<LogEntry>, replicated_at: Timestamp) -> ChangeSite {
    ChangeSite::Replay {
        epoch: 0,
        first_index,
        entries,
        replicated_at: Some(replicated_at),
    }
}

fn following(applied: u64, replicated_at: Timestamp) -> SiteMode {
    SiteMode::Following {
        epoch: 0,
        applied: Some(applied),
        replicated_at,
        is_sealed: false,
        is_base: false,
    }
}

fn encode(operation: impl Into<Operation>, level: Level) -> Bytes {
    let batch = OperationBatch {
        at: Timestamp(1),
        operations: vec![operation.into()],
        hub: None,
    };
    batch.encode_at(level)
}

fn entry(index: u64, operation: Bytes) -> LogEntry {
    LogEntry::new(Position { index, term: 1 }, None, operation)
}

fn has_device(replica: &Replica, name: &str) -> bool {
    replica.reader().identity(&id(name)).unwrap().is_some()
}

#[test]
fn a_standby_skips_its_own_writes() {
    let (primary, mut standby) = pair();
    assert_eq!(standby.execute(create("own")), Err(OperationError::Skipped));
    assert_eq!(
        standby.execute(acquire("archive")),
        Err(OperationError::Skipped)
    );
    assert_same_data(&primary, &standby);
}

#[test]
fn a_replay_skips_the_entries_that_it_has_and_never_lowers_the_replicated_time() {
    let (mut primary, mut standby) = pair();
    let first = last_index(&primary) + 1;
    for name in ["a", "b", "c"] {
        primary.create(name);
        primary.attach(name);
    }
    let later = Timestamp(primary.now.0 + 1);
    for (count, at) in [(2, later), (6, primary.now), (4, Timestamp(1))] {
        let entries = log_entries(&primary, first, count);
        assert!(succeeds(&mut standby, replay(first, entries, at)));
    }
    assert_eq!(mode(&standby), following(last_index(&primary), later));
    assert_same_data(&primary, &standby);
}

#[test]
fn an_event_of_the_base_is_a_duplicate_at_both_sites() {
    let (mut primary, mut standby) = pair();
    let epoch = primary.reader().session(&id("dev")).unwrap().epoch;
    primary.run(append(&[
        record("dev", epoch, 1, "resent"),
        record("dev", epoch, 2, "new"),
    ]));
    catch_up(&mut standby, &primary, 10);
    assert_eq!(standby.bodies(), ["in the base", "new"]);
}

#[test]
fn a_replay_does_not_copy_the_primarys_slots() {
    let (mut primary, mut standby) = pair();
    primary.run(acquire("archive"));
    catch_up(&mut standby, &primary, 10);
    assert!(slot_names(&standby).is_empty());
}

#[test]
fn a_gap_or_another_epoch_is_refused() {
    let (primary, mut standby) = pair();
    let next = last_index(&primary) + 1;
    let before = mode(&standby);
    let write = |index| entry(index, encode(create("new"), Level::NEWEST));
    let other_epoch = ChangeSite::Replay {
        epoch: 1,
        first_index: next,
        entries: vec![write(next)],
        replicated_at: None,
    };
    for operation in [
        other_epoch,
        replay(next + 1, Vec::new(), Timestamp::MAX),
        replay(next + 1, vec![write(next + 1)], Timestamp::MAX),
        replay(next, vec![write(next), write(next + 2)], Timestamp::MAX),
        replay(u64::MAX, vec![write(u64::MAX), write(0)], Timestamp::MAX),
    ] {
        assert!(!succeeds(&mut standby, operation));
    }
    assert_eq!(mode(&standby), before);
    assert_same_data(&primary, &standby);
}

#[test]
fn an_entry_that_cannot_be_applied_refuses_the_whole_replay_and_stops_no_replica() {
    let (mut primary, mut standby) = pair();
    let next = last_index(&primary) + 1;
    let valid = encode(create("new"), Level::NEWEST);
    let events = |count, records: &'static [u8]| {
        let records = Bytes::from_static(records);
        encode(AppendEvents { count, records }, Level::NEWEST)
    };
    let newer = Level(Level::NEWEST.0 + 1);
    for (operation, reason) in [
        (encode(create("newer"), newer), "needs level"),
        (valid.slice(..valid.len() - 1), "cannot be read"),
        (events(1, b"no record"), "malformed events"),
        (events(0, b"no record"), "malformed events"),
        (events(1, b""), "malformed events"),
    ] {
        let invalid = entry(next + 1, operation);
        let error = invalid.check_replayable(Level::NEWEST).unwrap_err();
        assert!(error.contains(reason), "{error}");
        let entries = vec![entry(next, valid.clone()), invalid];
        assert!(!succeeds(&mut standby, replay(next, entries, primary.now)));
        assert!(!has_device(&standby, "new"));
    }
    primary.create("new");
    catch_up(&mut standby, &primary, 10);
    assert_same_data(&primary, &standby);
}

#[test]
fn a_replayable_entry_lists_the_files_and_blocks_that_it_needs() {
    let commit = commit(1, 10);
    let content = commit.content;
    let committing = entry(1, encode(FileOperation::Commit(commit), Level::FIRST));
    assert_eq!(
        committing.check_replayable(Level::NEWEST),
        Ok(vec![FileWrite::Commit(content)])
    );
    let (upload, block, size) = (content.upload, BlockRecord::new(7, 1, 0), 10);
    let stage = FileOperation::Stage {
        upload,
        block,
        size,
        retention: Duration::ZERO,
    };
    assert_eq!(
        entry(1, encode(stage, Level::NEWEST)).check_replayable(Level::NEWEST),
        Ok(vec![FileWrite::Stage {
            upload,
            block,
            size
        }])
    );
    // A replay in an old log succeeds, although no operation has a level below the floor.
    assert!(committing.check_replayable(Level::FIRST).is_ok());
    let blank = entry(1, Bytes::new());
    assert_eq!(blank.check_replayable(Level::FIRST), Ok(Vec::new()));
}

#[test]
fn a_standby_is_a_base_until_its_first_replay() {
    let (mut primary, mut standby) = pair();
    let is_base = |replica| matches!(replica, SiteMode::Following { is_base: true, .. });
    assert!(is_base(mode(&standby)));
    primary.create("new");
    catch_up(&mut standby, &primary, 10);
    assert!(!is_base(mode(&standby)));
}

#[test]
fn a_replay_ends_with_the_seal() {
    let (mut primary, mut standby) = pair();
    assert!(succeeds(&mut primary, seal(1)));
    let sealed = last_index(&primary);
    primary.run(create("late"));
    catch_up(&mut standby, &primary, 10);
    assert!(matches!(
        mode(&standby),
        SiteMode::Following { applied, is_sealed: true, .. } if applied == Some(sealed)
    ));
    let rest = next_replay(&standby, &primary, 10);
    assert!(!succeeds(&mut standby, rest));
    assert!(!has_device(&standby, "late"));
}

#[test]
fn a_replay_halts_before_the_entry_in_which_the_primary_has_diverged() {
    for operation in [ChangeSite::Stop { epoch: 0 }, promote(2, true), seal(2)] {
        let (mut primary, mut standby) = pair();
        let based_at = primary.now;
        primary.create("shipped");
        let last = last_index(&primary);
        primary.propose(vec![create("unshipped").into(), operation.into()]);
        for makes_progress in [true, false] {
            let replay = next_replay(&standby, &primary, 10);
            assert_eq!(succeeds(&mut standby, replay), makes_progress);
            assert_eq!(mode(&standby), following(last, based_at));
        }
        assert!(has_device(&standby, "shipped"));
        assert!(!has_device(&standby, "unshipped"));
    }
}

#[test]
fn a_standby_remembers_the_last_operation_that_it_has_replayed() {
    let (mut primary, mut standby) = pair();
    assert_eq!(standby.reader().last_replayed().unwrap(), None);
    primary.send_event("dev", "after the base");
    let last = log_entries(&primary, last_index(&primary), 1)[0].digest();
    assert!(last.is_some());
    // The second replay has no entries.
    for _ in 0..2 {
        catch_up(&mut standby, &primary, 8);
        assert_eq!(standby.reader().last_replayed().unwrap(), last);
    }
}
