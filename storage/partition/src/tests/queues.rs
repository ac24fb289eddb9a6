//! Cloud-to-device messages.

use std::time::Duration;

use bytes::Bytes;
use roost_model::queue::Fate;
use roost_model::{
    Acknowledge, DeadLetterReason, ErrorCode, Event, FeedbackStatus, Precondition, Settlement,
    Timestamp,
};

use super::support::queues::{LOCK_MILLIS, NO_SESSION, hold, limits, message, token};
use super::support::{Replica, id};
use crate::operation::Output;
use crate::{
    DeleteDeadLetters, DeleteIdentity, DetachReason, EnqueueMessage, QueueLimits, QueueStatistics,
    Rejection, ResubmitDeadLetter, SweepQueues,
};

fn with_device() -> Replica {
    let mut replica = Replica::new();
    replica.create("dev");
    replica
}

#[test]
fn messages_are_received_in_the_order_in_which_they_were_sent() {
    let mut replica = with_device();
    for body in ["a", "b", "c"] {
        replica.enqueue("dev", body);
    }
    let first = replica.lock("dev", NO_SESSION, 2);
    assert_eq!(first.messages.len(), 2);
    assert!(first.more);
    assert!(first.messages[0].0 < first.messages[1].0);
    let second = replica.lock("dev", NO_SESSION, 2);
    assert_eq!(second.messages.len(), 1);
    assert!(!second.more);
    assert_eq!(replica.lock("dev", NO_SESSION, 2).messages, []);
    assert_eq!(replica.queued_bodies("dev"), ["a", "b", "c"]);
    assert_eq!(replica.reader().queue_depth(&id("dev")).unwrap(), 3);
    replica.assert_invariants();
}

#[test]
fn a_completed_message_is_deleted_and_causes_feedback() {
    let mut replica = with_device();
    replica.enqueue("dev", "a");
    let token = replica.receive("dev");
    let fate = replica.settle("dev", token, Settlement::Complete);
    assert_eq!(fate, Ok(Fate::Completed));
    let again = replica.settle("dev", token, Settlement::Complete);
    assert_eq!(again, Err(Rejection::LockLost));
    assert_eq!(Rejection::LockLost.code().number(), 412_002);
    assert_eq!(replica.queued_bodies("dev"), [] as [&str; 0]);
    assert_eq!(
        replica.drain_feedback(),
        [("a".to_owned(), FeedbackStatus::Success)]
    );
    assert_eq!(
        replica.reader().queue_statistics(),
        QueueStatistics::default()
    );
    replica.assert_invariants();
}

#[test]
fn the_queue_depth_limit_is_enforced() {
    let mut replica = with_device();
    for body in ["a", "b", "c", "d"] {
        replica.enqueue("dev", body);
    }
    assert_eq!(replica.reject(message("dev", "e")), Rejection::QueueFull);
    assert_eq!(
        Rejection::QueueFull.code(),
        ErrorCode::DeviceMaximumQueueDepthExceeded
    );
    // A locked message counts until it is settled.
    let token = replica.receive("dev");
    assert_eq!(replica.reject(message("dev", "e")), Rejection::QueueFull);
    replica.settle("dev", token, Settlement::Complete).unwrap();
    assert_eq!(replica.enqueue("dev", "e").depth, 4);
    replica.assert_invariants();
}

#[test]
fn message_size_and_ttl_limits_are_enforced() {
    let mut replica = with_device();
    let limits = QueueLimits::default();
    let sized = |bytes: usize| {
        let content = Event {
            properties: vec![("name".into(), Some("value".into()))],
            body: Bytes::from(vec![b'x'; bytes - 9]),
            ..Event::default()
        };
        EnqueueMessage::new(id("dev"), &content, Acknowledge::None, None, limits)
    };
    replica.enqueue_with(sized(65_536));
    assert_eq!(replica.reject(sized(65_537)), Rejection::MessageTooLarge);
    let expiring = |replica: &Replica, past: u64| {
        let mut operation = message("dev", "m");
        // The entry's time will be one millisecond later.
        let latest = Timestamp(replica.now.0 + 1).saturating_add(limits.max_ttl);
        operation.expires_at = Some(Timestamp(latest.0 + past));
        operation
    };
    let longest = expiring(&replica, 0);
    replica.enqueue_with(longest);
    let too_long = expiring(&replica, 1);
    assert_eq!(replica.reject(too_long), Rejection::InvalidExpiry);
    assert_eq!(Rejection::InvalidExpiry.code().number(), 403_009);
    let by_default = replica.enqueue("dev", "default");
    let expected = replica.now.saturating_add(Duration::from_secs(3600));
    assert_eq!(by_default.message.expires_at, expected);
    replica.assert_invariants();
}

#[test]
fn a_message_to_an_unknown_identity_is_refused() {
    let mut replica = with_device();
    assert_eq!(
        replica.reject(message("nobody", "a")),
        Rejection::DeviceNotFound
    );
    assert_eq!(
        replica.reject(message("dev/mod", "a")),
        Rejection::ModuleNotFound
    );
}

#[test]
fn an_expired_lock_redelivers_without_raising_the_delivery_count() {
    let mut replica = with_device();
    replica.enqueue("dev", "a");
    let late = replica.receive("dev");
    replica.now.0 += LOCK_MILLIS - 2;
    assert_eq!(replica.lock("dev", NO_SESSION, 1).messages, []);
    let again = replica.lock("dev", NO_SESSION, 1);
    let (_, message) = &again.messages[0];
    assert!(message.was_delivered);
    assert_eq!(message.delivery_count, 0);
    let refused = replica.settle("dev", late, Settlement::Complete);
    assert_eq!(refused, Err(Rejection::LockLost));
    let fate = replica.settle("dev", token(&again, 0), Settlement::Complete);
    assert_eq!(fate, Ok(Fate::Completed));
}

#[test]
fn a_message_that_is_abandoned_too_often_becomes_a_dead_letter() {
    let mut replica = with_device();
    replica.enqueue("dev", "a");
    for count in 0..3 {
        let locked = replica.lock("dev", NO_SESSION, 1);
        assert_eq!(locked.messages[0].1.delivery_count, count);
        let fate = replica.settle("dev", token(&locked, 0), Settlement::Abandon);
        let expected = if count < 2 {
            Fate::Requeued
        } else {
            Fate::DeadLettered(DeadLetterReason::DeliveryCountExceeded)
        };
        assert_eq!(fate, Ok(expected));
    }
    assert_eq!(replica.lock("dev", NO_SESSION, 1).messages, []);
    let statuses = [("a".to_owned(), FeedbackStatus::DeliveryCountExceeded)];
    assert_eq!(replica.dead_letters("dev"), statuses);
    assert_eq!(replica.drain_feedback(), statuses);
    replica.assert_invariants();
}

#[test]
fn a_rejected_message_becomes_a_dead_letter_and_can_be_sent_again() {
    let mut replica = with_device();
    let sequence = replica.enqueue("dev", "a").sequence;
    let token = replica.receive("dev");
    replica.settle("dev", token, Settlement::Reject).unwrap();
    let rejected = [("a".to_owned(), FeedbackStatus::Rejected)];
    assert_eq!(replica.dead_letters("dev"), rejected);
    let resubmit = |sequence| ResubmitDeadLetter {
        identity: id("dev"),
        sequence,
        limits: limits(),
    };
    let nothing = replica.execute(resubmit(sequence + 1));
    assert_eq!(nothing, Ok(0));
    let outcome = replica.execute(resubmit(sequence));
    assert_eq!(outcome, Ok(1));
    replica.assert_invariants();
    assert_eq!(replica.queued_bodies("dev"), ["a"]);
    assert_eq!(replica.dead_letters("dev"), []);
    let token = replica.receive("dev");
    replica.settle("dev", token, Settlement::Complete).unwrap();
    replica.assert_invariants();
}

#[test]
fn the_oldest_dead_letter_makes_room_for_the_newest() {
    let mut replica = with_device();
    for body in ["a", "b", "c"] {
        replica.enqueue("dev", body);
        let token = replica.receive("dev");
        replica.settle("dev", token, Settlement::Reject).unwrap();
    }
    let letters = replica.dead_letters("dev");
    let bodies: Vec<_> = letters.iter().map(|(body, _)| body.as_str()).collect();
    assert_eq!(bodies, ["b", "c"]);
    replica.assert_invariants();
    let first = replica
        .reader()
        .dead_letters(&id("dev"), None, 1, 1)
        .unwrap();
    let delete = |sequence| DeleteDeadLetters {
        identity: id("dev"),
        sequence,
    };
    let outcome = replica.execute(delete(Some(first[0].sequence)));
    assert_eq!(outcome, Ok(1));
    let rest = replica.execute(delete(None));
    assert_eq!(rest, Ok(1));
    assert_eq!(replica.execute(delete(None)), Ok(0));
    assert_eq!(replica.reader().queue_statistics().dead_letters, 0);
    replica.assert_invariants();
}

#[test]
fn an_expired_message_is_not_delivered_and_causes_feedback() {
    let mut replica = with_device();
    let mut soon = message("dev", "soon");
    soon.expires_at = Some(Timestamp(replica.now.0 + 10));
    replica.enqueue_with(soon);
    replica.enqueue("dev", "later");
    replica.now.0 += 6;
    assert_eq!(replica.sweep().messages, 0);
    assert!(
        !replica
            .reader()
            .has_expired(Timestamp::NEVER, replica.now)
            .unwrap()
    );
    // The expired message is not delivered, even before a sweep.
    let locked = replica.lock("dev", NO_SESSION, 2);
    let expected = [("soon".to_owned(), FeedbackStatus::Expired)];
    assert_eq!(locked.messages.len(), 1);
    assert_eq!(replica.reader().expired_messages(), 1);
    assert_eq!(replica.dead_letters("dev"), expected);
    assert_eq!(replica.drain_feedback(), expected);
    assert_eq!(replica.sweep().messages, 0);
    replica.assert_invariants();
}

#[test]
fn a_sweep_dead_letters_expired_messages_unless_locked() {
    let mut replica = with_device();
    replica.create("other");
    let until = replica.now.0 + 100;
    for (name, body) in [("dev", "held"), ("dev", "a"), ("other", "b")] {
        let mut operation = message(name, body);
        operation.expires_at = Some(Timestamp(until));
        replica.enqueue_with(operation);
    }
    let token = replica.receive("dev");
    replica.now.0 = until;
    assert!(
        replica
            .reader()
            .has_expired(Timestamp::NEVER, replica.now)
            .unwrap()
    );
    let swept = replica.sweep_some(1);
    assert_eq!((swept.messages, swept.more), (1, true));
    assert_eq!(replica.sweep_some(5).messages, 1);
    assert_eq!(
        replica.dead_letters("dev").len() + replica.dead_letters("other").len(),
        2
    );
    replica.assert_invariants();
    // A message locked before its expiry can still be completed.
    let fate = replica.settle("dev", token, Settlement::Complete);
    assert_eq!(fate, Ok(Fate::Completed));
    replica.assert_invariants();
}

#[test]
fn a_message_that_arrives_expired_is_never_delivered() {
    let mut replica = with_device();
    let epoch = replica.attach("dev").epoch;
    let mut late = message("dev", "late");
    late.expires_at = Some(Timestamp(1));
    late.hold = Some(hold(epoch, 1));
    let message = replica.enqueue_with(late).message;
    assert_eq!((message.lock, message.expires_at), (None, replica.now));
    assert_eq!(replica.lock("dev", epoch, 1).messages, []);
    assert_eq!(
        replica.drain_feedback(),
        [("late".to_owned(), FeedbackStatus::Expired)]
    );
}

#[test]
fn a_purge_skips_locked_messages() {
    let mut replica = with_device();
    for body in ["a", "b", "c", "d"] {
        replica.enqueue("dev", body);
    }
    let token = replica.receive("dev");
    let purged = replica.purge("dev", 2);
    assert_eq!((purged.count, purged.more), (2, true));
    let purged = replica.purge("dev", 2);
    assert_eq!((purged.count, purged.more), (1, false));
    assert_eq!(replica.purge("dev", 2).count, 0);
    assert_eq!(replica.queued_bodies("dev"), ["a"]);
    replica.settle("dev", token, Settlement::Complete).unwrap();
    assert_eq!(replica.purge("dev", 2).count, 0);
    let statuses = replica.drain_feedback();
    let purged = statuses
        .iter()
        .filter(|(_, status)| *status == FeedbackStatus::Purged);
    assert_eq!((purged.count(), statuses.len()), (3, 4));
    assert_eq!(replica.dead_letters("dev"), []);
    replica.assert_invariants();
}

#[test]
fn a_message_is_locked_for_the_waiting_session_in_the_write_that_stores_it() {
    let mut replica = with_device();
    let epoch = replica.attach("dev").epoch;
    let mut operation = message("dev", "a");
    operation.hold = Some(hold(epoch, 9));
    let enqueued = replica.enqueue_with(operation.clone());
    let lock = enqueued.message.lock.unwrap();
    assert_eq!(lock.token.sequence(), enqueued.sequence);
    let held = replica
        .reader()
        .held_by(&id("dev"), epoch, replica.now, 10)
        .unwrap();
    assert_eq!(held, [(enqueued.sequence, enqueued.message)]);
    // The session was replaced, so the new message is not locked.
    replica.attach("dev");
    assert_eq!(replica.enqueue_with(operation).message.lock, None);
    replica.assert_invariants();
}

#[test]
fn a_message_locked_by_a_lost_session_is_available_to_the_next_session_at_once() {
    let mut replica = with_device();
    let first = replica.attach("dev").epoch;
    replica.enqueue("dev", "a");
    let locked = replica.lock("dev", first, 8);
    replica.detach("dev", DetachReason::Lost);
    assert_eq!(replica.lock("dev", first, 8).messages, []);
    let second = replica.attach("dev").epoch;
    let again = replica.lock("dev", second, 8);
    assert!(again.messages[0].1.was_delivered);
    let stale = replica.settle("dev", token(&locked, 0), Settlement::Complete);
    assert_eq!(stale, Err(Rejection::LockLost));
    let fate = replica.settle("dev", token(&again, 0), Settlement::Complete);
    assert_eq!(fate, Ok(Fate::Completed));
}

#[test]
fn an_ended_session_can_complete_a_message_that_was_not_locked_again() {
    let mut replica = with_device();
    let epoch = replica.attach("dev").epoch;
    replica.enqueue("dev", "a");
    let locked = replica.lock("dev", epoch, 8);
    replica.detach("dev", DetachReason::Clean);
    let fate = replica.settle("dev", token(&locked, 0), Settlement::Complete);
    assert_eq!(fate, Ok(Fate::Completed));
}

#[test]
fn a_recreated_device_has_an_empty_queue() {
    let mut replica = with_device();
    replica.create("dev/mod");
    replica.enqueue("dev", "rejected");
    let token = replica.receive("dev");
    replica.settle("dev", token, Settlement::Reject).unwrap();
    replica.enqueue("dev", "held");
    let token = replica.receive("dev");
    replica.enqueue("dev", "waits");
    replica.enqueue("dev/mod", "waits");
    // Use one entry, to cover rows that are still in the write batch.
    let delete = DeleteIdentity {
        identity: id("dev"),
        precondition: Precondition::None,
    };
    replica.propose(vec![
        message("dev", "newest").into(),
        delete.into(),
        super::support::create("dev").into(),
    ]);
    assert_eq!(replica.queued_bodies("dev"), [] as [&str; 0]);
    assert_eq!(replica.dead_letters("dev"), []);
    assert_eq!(replica.drain_feedback(), []);
    let stale = replica.settle("dev", token, Settlement::Complete);
    assert_eq!(stale, Err(Rejection::LockLost));
    assert_eq!(replica.reader().queue_statistics().queued, 0);
    replica.assert_invariants();
}

#[test]
fn a_page_of_a_queue_continues_where_the_last_one_ended() {
    let mut replica = with_device();
    for body in ["a", "b", "c"] {
        replica.enqueue("dev", body);
    }
    let reader = replica.reader();
    let page = reader.queue(&id("dev"), None, 2, usize::MAX).unwrap();
    assert_eq!(page.len(), 2);
    let rest = reader
        .queue(&id("dev"), Some(page[1].sequence), 2, 1)
        .unwrap();
    assert_eq!(&rest[0].content.body[..], b"c");
    let content = reader
        .message_content(&id("dev"), rest[0].sequence)
        .unwrap();
    assert_eq!(content.unwrap(), rest[0].content);
    assert_eq!(reader.message_content(&id("dev"), 999).unwrap(), None);
}

#[test]
fn a_sweep_may_start_from_a_future_time() {
    let mut replica = with_device();
    let sweep = SweepQueues {
        from: replica.now.saturating_add(Duration::from_secs(3600)),
        most: 1000,
        limits: limits(),
    };
    // Rows written by the same entry take a different read path.
    let enqueue = message("dev", "a");
    let outcomes = replica.propose(vec![enqueue.into(), sweep.into()]);
    let Ok(Output::SweepQueues(swept)) = &outcomes[1] else {
        panic!("not swept: {outcomes:?}");
    };
    assert_eq!((swept.messages, swept.more), (0, false));
    assert_eq!(replica.queued_bodies("dev"), ["a"]);
}
