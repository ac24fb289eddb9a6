//! The stream's time when the clock is set back.

use std::time::Duration;

use roost_model::{Level, Timestamp};

use super::support::{Replica, id};
use crate::retention::first_within_age;

const DAY: u64 = 86_400_000;
const START: u64 = 20_000 * DAY;

/// Stores one event on each of these days after [`START`], or before it.
fn stream(days: &[i64]) -> Replica {
    let mut replica = Replica::new();
    (replica.level, replica.now) = (Level::NEWEST, day(0));
    replica.create("dev");
    replica.attach("dev");
    for &number in days {
        replica.now = day(number);
        replica.send_event("dev", "");
        replica.assert_invariants();
    }
    replica
}

fn day(number: i64) -> Timestamp {
    Timestamp(START.saturating_add_signed(number * DAY as i64))
}

fn first_from(replica: &Replica, number: i64) -> u64 {
    replica
        .reader()
        .sequence_at_or_after(day(number))
        .unwrap()
        .get()
}

/// Returns the first event that a retention of two days keeps.
fn first_kept(replica: &Replica, today: i64) -> u64 {
    let age = Duration::from_millis(2 * DAY);
    first_within_age(&replica.reader(), day(today), age)
        .unwrap()
        .get()
}

#[test]
fn events_after_a_corrected_clock_have_their_own_time_and_expire_by_it() {
    let replica = stream(&[0, 365, 1, 2, 3]);
    let batches = replica
        .reader()
        .events(Default::default(), 9, usize::MAX)
        .unwrap();
    let dates = batches.iter().map(|batch| batch.header.enqueued_at.0 - 1);
    assert!(dates.eq([0, 365, 1, 2, 3].map(|number| day(number).0)));
    assert_eq!(
        [0, 1, 2, 3, 4].map(|number| first_from(&replica, number)),
        [0, 1, 3, 4, 5]
    );
    assert_eq!(
        [2, 3, 4, 5].map(|today| first_kept(&replica, today)),
        [0, 1, 3, 4]
    );
}

#[test]
fn a_clock_that_was_behind_for_a_while_makes_no_event_expire_early() {
    for days in [&[0, 1, -365][..], &[0, 1, -365, 2]] {
        let replica = stream(days);
        assert_eq!(
            [2, 3, 4].map(|today| first_kept(&replica, today)),
            [0, 1, 3]
        );
    }
    let replica = stream(&[0, 1, -365, 2]);
    assert_eq!(
        [0, 1, 2].map(|number| first_from(&replica, number)),
        [0, 1, 3]
    );
}

#[test]
fn a_sessions_last_message_follows_the_corrected_clock_also_after_a_restart() {
    let mut replica = stream(&[365, 1]);
    let last = |replica: &Replica| replica.reader().last_message_at(&id("dev").device).unwrap();
    assert_eq!(last(&replica), replica.now);
    replica.switch_to(super::support::GROUP);
    assert_eq!(last(&replica), replica.now);
}

#[test]
fn the_first_entry_after_the_upgrade_repairs_a_stream_that_is_dated_ahead() {
    let mut replica = Replica::new();
    (replica.level, replica.now) = (Level::FLOOR, day(365));
    replica.create("dev");
    replica.attach("dev");
    replica.send_event("dev", "");
    replica.now = day(0);
    replica.send_event("dev", "");
    assert!(replica.reader().bounds().last_enqueued_at > day(365));
    replica.level = Level::NEWEST;
    replica.create("other");
    assert_eq!(replica.reader().bounds().last_enqueued_at, replica.now);
    assert_eq!([1, 3].map(|today| first_kept(&replica, today)), [0, 2]);
}
