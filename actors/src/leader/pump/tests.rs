//! Table tests of the pump. Each row has an input and the expected action.

mod story;

use super::machine::{PROPOSALS_IN_FLIGHT, WINDOW};
use super::protocol::PumpEvent::{DeliveryFailed, Enqueued, LockFailed, QueueEmpty, Tick};
use crate::wire::error::Refused;
use story::Input::*;
use story::Scenario;

#[test]
fn without_a_receiver_messages_are_stored_and_not_locked() {
    Scenario::new().assert_rows([
        (Event(Tick), "idle"),
        (Enqueue, "enqueue"),
        (Done, "wait"),
        (Stored(1, None), "idle"),
        (Wake, "idle"),
    ]);
}

#[test]
fn a_message_for_a_caught_up_receiver_is_enqueued_and_locked_in_one_entry() {
    Scenario::caught_up().assert_rows([
        (Enqueue, "enqueue locked for 1"),
        (Done, "wait"),
        (Stored(1, Some(1)), "deliver [1] to 1"),
        (Done, "wait until 60020"),
        (Complete(1), "idle"),
    ]);
}

#[test]
fn a_new_message_does_not_overtake_a_lock_in_flight() {
    Scenario::locking().assert_rows([
        (Enqueue, "enqueue"),
        (Done, "wait"),
        (Granted(1, 1..2, None), "load [1]"),
        (Done, "deliver [1] to 1"),
        (Done, "lock 47 for 1"),
    ]);
}

#[test]
fn a_message_that_was_stored_unlocked_is_locked_by_a_later_proposal() {
    for holder in [None, Some(7)] {
        Scenario::caught_up().assert_rows([
            (Enqueue, "enqueue locked for 1"),
            (Done, "wait"),
            (Stored(1, holder), "lock 48 for 1"),
        ]);
    }
}

#[test]
fn a_refused_message_frees_its_window_slot() {
    Scenario::caught_up().assert_rows([
        (Enqueue, "enqueue locked for 1"),
        (Done, "wait"),
        (Wake, "lock 47 for 1"),
        (Event(QueueEmpty), "wait"),
        (Event(Enqueued(None)), "idle"),
        (Wake, "lock 48 for 1"),
    ]);
}

#[test]
fn proposals_fill_the_window_and_then_hold_back_commands() {
    let mut scenario = Scenario::caught_up();
    for _ in 0..WINDOW {
        scenario.assert_rows([(Enqueue, "enqueue locked for 1"), (Done, "wait")]);
    }
    for _ in WINDOW + 1..PROPOSALS_IN_FLIGHT {
        scenario.assert_rows([(Enqueue, "enqueue"), (Done, "wait")]);
    }
    scenario.assert_rows([
        (Enqueue, "enqueue"),
        (Done, "wait for outcomes"),
        (Event(Enqueued(None)), "wait"),
    ]);
}

#[test]
fn a_full_window_is_refilled_by_one_lock_proposal_at_a_time() {
    Scenario::locking().assert_rows([
        (Granted(1, 1..49, None), "load [1, …, 48]"),
        (Done, "deliver [1, …, 48] to 1"),
        (Done, "wait until 60020"),
        (Complete(7), "lock 1 for 1"),
        (Done, "wait until 60020"),
        (Abandon(8), "wait until 60020"),
    ]);
}

#[test]
fn an_abandoned_or_expired_message_is_locked_again_without_resending_others() {
    for input in [Abandon(1), At(60_000)] {
        Scenario::delivering().assert_rows([
            (Done, "wait until 60020"),
            (At(59_999), "wait until 60020"),
            (input, "lock 48 for 1"),
            (Done, "wait"),
            (Granted(1, 1..2, Some(1)), "load [1]"),
        ]);
    }
}

#[test]
fn a_new_pump_locks_earlier_messages_before_it_resends_held_ones() {
    Scenario::new().assert_rows([
        (Session(Some(1)), "load [] and all of 1"),
        (Held(2..4), "lock 46 for 1"),
        (Done, "wait until 60020"),
        (Granted(1, 1..2, Some(3)), "load [1] and all of 1"),
        (Held(2..4), "deliver [1, 2 again, 3 again] to 1"),
        (Done, "wait until 60020"),
    ]);
}

#[test]
fn a_new_pump_resends_a_full_window_without_locking() {
    Scenario::new().assert_rows([
        (Session(Some(1)), "load [] and all of 1"),
        (Held(1..49), "load [] and all of 1"),
        (Held(1..49), "deliver [1 again, …, 48 again] to 1"),
    ]);
}

#[test]
fn locks_for_a_superseded_session_are_not_delivered_to_its_successor() {
    Scenario::locking().assert_rows([
        (Session(Some(2)), "load [] and all of 2"),
        (Done, "wait"),
        (Granted(1, 1..3, Some(2)), "load [] and all of 2"),
        (Done, "lock 48 for 2"),
    ]);
}

#[test]
fn failed_deliveries_back_off_up_to_a_second_until_one_succeeds() {
    let mut scenario = Scenario::delivering();
    for at in [25, 75, 175, 375, 775, 1575, 2575, 3575] {
        let wait = &*format!("wait until {at}");
        scenario.assert_rows([
            (Event(DeliveryFailed), wait),
            (At(at - 1), wait),
            (At(at), "deliver [1] to 1"),
        ]);
    }
    scenario.assert_rows([
        (Done, "wait until 60020"),
        (Enqueue, "enqueue locked for 1"),
        (Done, "wait until 60020"),
        (Stored(2, Some(1)), "deliver [2] to 1"),
        (Event(DeliveryFailed), "wait until 3600"),
    ]);
}

#[test]
fn a_message_is_not_resent_once_it_is_settled_or_its_session_is_gone() {
    let failed = || (Event(DeliveryFailed), "wait until 25");
    Scenario::delivering().assert_rows([failed(), (Complete(1), "idle"), (At(25), "idle")]);
    Scenario::delivering().assert_rows([failed(), (Session(None), "load []"), (Done, "idle")]);
}

#[test]
fn a_message_whose_lock_expires_in_the_outbox_is_not_overtaken() {
    Scenario::delivering().assert_rows([
        (Event(DeliveryFailed), "wait until 25"),
        (At(10), "wait until 25"),
        (Enqueue, "enqueue locked for 1"),
        (Done, "wait until 25"),
        (Stored(2, Some(1)), "wait until 25"),
        (At(60_000), "lock 47 for 1"),
        (Done, "wait until 60030"),
        (Granted(1, 1..2, Some(2)), "load [1] and all of 1"),
        (Held(2..3), "deliver [1, 2 again] to 1"),
    ]);
}

#[test]
fn messages_that_others_hold_are_polled_while_there_is_a_receiver() {
    Scenario::locking().assert_rows([
        (Granted(1, 0..0, Some(1)), "load []"),
        (Done, "wait until 5000"),
        (At(5000), "lock 48 for 1"),
        (Done, "wait"),
        (Granted(1, 0..0, Some(1)), "load []"),
        (Done, "wait until 10000"),
        (Session(None), "load []"),
        (Done, "idle"),
    ]);
}

#[test]
fn a_refused_lock_or_an_unreadable_queue_stops_the_pump() {
    Scenario::locking().assert_rows([(Event(LockFailed(Refused::Unknown)), "stop")]);
    Scenario::new().assert_rows([
        (Session(Some(1)), "load [] and all of 1"),
        (Unreadable, "stop"),
    ]);
}

#[test]
fn an_unreadable_message_is_locked_again() {
    Scenario::locking().assert_rows([
        (Granted(1, 1..2, Some(1)), "load [1]"),
        (Unreadable, "lock 48 for 1"),
    ]);
}
