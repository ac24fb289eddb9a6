//! Table-driven and model-based tests of the message lifecycle.

use proptest::prelude::*;

use super::*;
use crate::id::{ConnectionEpoch, Generation, Identity};
use crate::time::Timestamp;

const MAX_DELIVERIES: u8 = 3;
const SESSION: ConnectionEpoch = ConnectionEpoch(7);
const NEWER: ConnectionEpoch = ConnectionEpoch(8);
const NO_SESSION: ConnectionEpoch = ConnectionEpoch(0);

fn message(expires_at: u64) -> QueuedMessage {
    QueuedMessage {
        generation: Generation(1),
        enqueued_at: Timestamp(0),
        expires_at: Timestamp(expires_at),
        delivery_count: 0,
        acknowledge: Acknowledge::Full,
        message_id: Some("m".into()),
        was_delivered: false,
        lock: None,
    }
}

fn lock(seed: u64, until: u64, receiver: ConnectionEpoch) -> Lock {
    Lock {
        token: LockToken::new(1, 0, seed),
        until: Timestamp(until),
        receiver,
    }
}

fn locked(expires_at: u64, lock: Lock) -> QueuedMessage {
    let mut message = message(expires_at);
    assert!(!message.hand_out(lock));
    message
}

#[test]
fn availability_depends_on_lock_and_expiry() {
    use Availability::{Expired, Held, Ready};
    let online = Some(SESSION);
    let offline = None;
    let table = [
        ("queued", message(100), 99, offline, Ready),
        ("queued, expired", message(100), 100, offline, Expired),
        (
            "held by the session",
            locked(100, lock(1, 50, SESSION)),
            49,
            online,
            Held,
        ),
        (
            "locked past the message's expiry",
            locked(40, lock(1, 50, SESSION)),
            45,
            online,
            Held,
        ),
        (
            "lock expired",
            locked(100, lock(1, 50, SESSION)),
            50,
            online,
            Ready,
        ),
        (
            "lock and message expired",
            locked(40, lock(1, 50, SESSION)),
            50,
            online,
            Expired,
        ),
        (
            "its session is over",
            locked(100, lock(1, 50, SESSION)),
            10,
            offline,
            Ready,
        ),
        (
            "its session is replaced",
            locked(100, lock(1, 50, SESSION)),
            10,
            Some(NEWER),
            Ready,
        ),
        (
            "session ended, message expired",
            locked(10, lock(1, 50, SESSION)),
            10,
            offline,
            Expired,
        ),
        (
            "held by a request",
            locked(100, lock(1, 50, NO_SESSION)),
            49,
            offline,
            Held,
        ),
        (
            "held by a request, session",
            locked(100, lock(1, 50, NO_SESSION)),
            49,
            online,
            Held,
        ),
        (
            "a request's lock expired",
            locked(100, lock(1, 50, NO_SESSION)),
            50,
            offline,
            Ready,
        ),
    ];
    for (case, message, at, current, expected) in table {
        assert_eq!(
            message.availability(Timestamp(at), current),
            expected,
            "{case}"
        );
    }
}

#[test]
fn each_settlement_has_the_expected_outcome() {
    use DeadLetterReason::{DeliveryCountExceeded, Rejected};
    let held = lock(1, 50, SESSION);
    let right = held.token;
    let wrong = LockToken::new(1, 0, 2);
    let table = [
        (
            "complete",
            right,
            Settlement::Complete,
            49,
            0,
            Ok(Fate::Completed),
        ),
        (
            "complete late",
            right,
            Settlement::Complete,
            50,
            0,
            Err(LockLost),
        ),
        (
            "wrong token",
            wrong,
            Settlement::Complete,
            10,
            0,
            Err(LockLost),
        ),
        (
            "reject",
            right,
            Settlement::Reject,
            49,
            0,
            Ok(Fate::DeadLettered(Rejected)),
        ),
        (
            "reject late",
            right,
            Settlement::Reject,
            50,
            0,
            Err(LockLost),
        ),
        (
            "abandon",
            right,
            Settlement::Abandon,
            49,
            0,
            Ok(Fate::Requeued),
        ),
        (
            "abandon once more",
            right,
            Settlement::Abandon,
            49,
            1,
            Ok(Fate::Requeued),
        ),
        (
            "abandon at the limit",
            right,
            Settlement::Abandon,
            49,
            2,
            Ok(Fate::DeadLettered(DeliveryCountExceeded)),
        ),
        (
            "abandon late",
            right,
            Settlement::Abandon,
            50,
            0,
            Err(LockLost),
        ),
    ];
    for (case, token, settlement, at, before, expected) in table {
        let mut message = locked(1000, held);
        message.delivery_count = before;
        let original = message.clone();
        let outcome = message.settle(token, settlement, Timestamp(at), MAX_DELIVERIES);
        assert_eq!(outcome, expected, "{case}");
        if outcome.is_err() {
            assert_eq!(message, original, "{case}");
        }
        let counted = settlement == Settlement::Abandon && outcome.is_ok();
        assert_eq!(message.delivery_count, before + u8::from(counted), "{case}");
    }
}

#[test]
fn an_unlocked_message_cannot_be_settled() {
    let token = LockToken::new(1, 0, 1);
    for settlement in [
        Settlement::Complete,
        Settlement::Abandon,
        Settlement::Reject,
    ] {
        let settled = message(100).settle(token, settlement, Timestamp(1), MAX_DELIVERIES);
        assert_eq!(settled, Err(LockLost));
    }
}

#[test]
fn later_deliveries_are_redeliveries() {
    let mut message = message(100);
    assert!(!message.hand_out(lock(1, 10, NO_SESSION)));
    assert!(message.hand_out(lock(2, 20, NO_SESSION)));
    let late = message.settle(
        LockToken::new(1, 0, 1),
        Settlement::Complete,
        Timestamp(5),
        9,
    );
    assert_eq!(late, Err(LockLost));
}

#[test]
fn feedback_carries_the_message_id_and_outcome() {
    let identity: Identity = "d".parse().unwrap();
    for status in FeedbackStatus::ALL {
        let record = message(1)
            .feedback(&identity, status, Timestamp(5))
            .unwrap();
        assert_eq!(record.original_message_id.as_deref(), Some("m"));
        assert_eq!((record.status, record.at), (status, Timestamp(5)));
        let mut no_feedback = message(1);
        no_feedback.acknowledge = Acknowledge::None;
        assert_eq!(no_feedback.feedback(&identity, status, Timestamp(5)), None);
    }
    assert!(
        DeadLetterReason::ALL
            .iter()
            .all(|reason| reason.status() != FeedbackStatus::Success)
    );
}

#[test]
fn a_feedback_batch_is_dropped_after_too_many_abandons() {
    let held = lock(1, 50, NO_SESSION);
    let mut batch = FeedbackBatch {
        at: Timestamp(0),
        expires_at: Timestamp(100),
        delivery_count: 0,
        lock: None,
        records: Vec::new(),
    };
    assert!(batch.is_available(Timestamp(99)) && !batch.is_available(Timestamp(100)));
    for last in [false, false, true] {
        batch.lock = Some(held);
        assert!(!batch.is_available(Timestamp(49)) && batch.is_available(Timestamp(50)));
        let outcome = batch.settle(
            held.token,
            Settlement::Abandon,
            Timestamp(1),
            MAX_DELIVERIES,
        );
        let expected = if last {
            BatchFate::Dropped
        } else {
            BatchFate::Kept
        };
        assert_eq!(outcome, Ok(expected));
    }
    batch.lock = Some(held);
    let late = batch.settle(
        held.token,
        Settlement::Complete,
        Timestamp(50),
        MAX_DELIVERIES,
    );
    assert_eq!(late, Err(LockLost));
    let done = batch.settle(
        held.token,
        Settlement::Complete,
        Timestamp(49),
        MAX_DELIVERIES,
    );
    assert_eq!(done, Ok(BatchFate::Dropped));
}

/// An operation on a message.
#[derive(Debug, Clone, Copy)]
enum Step {
    Wait(u8),
    Receive { by_session: bool, seconds: u8 },
    Settle { settlement: Settlement, stale: bool },
    Reconnect,
    Disconnect,
}

fn step() -> impl Strategy<Value = Step> {
    let settlement = prop_oneof![
        Just(Settlement::Complete),
        Just(Settlement::Abandon),
        Just(Settlement::Reject)
    ];
    prop_oneof![
        (0u8..40).prop_map(Step::Wait),
        (any::<bool>(), 1u8..60).prop_map(|(by_session, seconds)| Step::Receive {
            by_session,
            seconds
        }),
        (settlement, prop::bool::weighted(0.2))
            .prop_map(|(settlement, stale)| Step::Settle { settlement, stale }),
        Just(Step::Reconnect),
        Just(Step::Disconnect),
    ]
}

/// A reference model of the lock, its holder and the abandon count.
#[derive(Debug, Default)]
struct Model {
    lock: Option<(u64, u64)>,
    holder: Option<u64>,
    abandoned: u8,
}

proptest! {
    #[test]
    fn a_message_matches_the_reference_model(expires in 1u64..200, steps in prop::collection::vec(step(), 0..40)) {
        let mut message = message(expires);
        let mut model = Model::default();
        let mut at = 0u64;
        let mut session = Some(1u64);
        let mut seed = 0u64;
        for step in steps {
            let current = session.map(ConnectionEpoch);
            match step {
                Step::Wait(time) => at += u64::from(time),
                Step::Reconnect => session = Some(session.unwrap_or(1) + 1 + seed),
                Step::Disconnect => session = None,
                Step::Receive { by_session, seconds } => {
                    let held = model.lock.is_some_and(|(_, until)| at < until)
                        && (model.holder.is_none() || model.holder == session);
                    let expected = if held {
                        Availability::Held
                    } else if at >= expires {
                        Availability::Expired
                    } else {
                        Availability::Ready
                    };
                    prop_assert_eq!(message.availability(Timestamp(at), current), expected);
                    let receiver = if by_session { session } else { None };
                    if expected == Availability::Ready && (!by_session || session.is_some()) {
                        seed += 1;
                        let until = at + u64::from(seconds);
                        let epoch = ConnectionEpoch(receiver.unwrap_or(0));
                        prop_assert_eq!(message.hand_out(lock(seed, until, epoch)), seed > 1);
                        (model.lock, model.holder) = (Some((seed, until)), receiver);
                    }
                }
                Step::Settle { settlement, stale } => {
                    let token = LockToken::new(1, 0, if stale { seed + 100 } else { seed });
                    let allowed = !stale && model.lock.is_some_and(|(_, until)| at < until);
                    let outcome = message.settle(token, settlement, Timestamp(at), MAX_DELIVERIES);
                    prop_assert_eq!(outcome.is_ok(), allowed);
                    let Ok(outcome) = outcome else { continue };
                    if settlement == Settlement::Abandon {
                        model.lock = None;
                        model.abandoned += 1;
                    }
                    prop_assert_eq!(message.delivery_count, model.abandoned);
                    let is_requeued = settlement == Settlement::Abandon && model.abandoned < MAX_DELIVERIES;
                    prop_assert_eq!(outcome == Fate::Requeued, is_requeued);
                    if !is_requeued {
                        return Ok(());
                    }
                }
            }
        }
    }
}
