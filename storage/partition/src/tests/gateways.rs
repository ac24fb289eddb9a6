//! The time of the last message of gateways and their children.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

use roost_model::{GatewayGrant, GatewayProof, Grant, Level, Record, Timestamp};

use super::support::{GROUP, Replica, create, edge, id, record};
use crate::DetachReason;
use crate::operation::RecordRelays;

/// Creates the gateway `g`, attaches its child `c`, and returns the gateway's scope.
fn gateway_with_child(level: Level) -> (Replica, String) {
    let mut replica = Replica::new();
    replica.level = level;
    let mut gateway = create("g");
    gateway.draft.edge = Some(edge());
    replica.run(gateway);
    let gateway = replica.reader().identity(&id("g")).unwrap().unwrap();
    let scope = gateway.device_scope.unwrap();
    let grant = GatewayGrant {
        gateway: id("g").device,
        scopes: vec![scope.clone()],
        proof: GatewayProof::Session(replica.attach("g").epoch),
    };
    replica.create("c");
    replica.attach_with("c", |attach| attach.grant = Grant::Gateway(Box::new(grant)));
    (replica, scope)
}

/// Stores a notice about `c`, twice as after a failover, and checks that it is stored like a message.
fn send_notice(replica: &mut Replica) {
    let session = replica.reader().session(&id("c")).unwrap();
    let plain = record("c", session.epoch, session.last_sequence + 1, "offline");
    let mut flagged = plain.to_vec();
    Record::flag_as_notice(&mut flagged);
    let appended = replica.append(&[flagged.clone().into(), flagged.into()]);
    assert_eq!(appended.exceptions, []);
    let batches = replica
        .reader()
        .events(appended.base, usize::MAX, usize::MAX)
        .unwrap();
    let stored = batches.iter().flat_map(|batch| batch.iter());
    let stored = Vec::from_iter(stored.map(|record| record.unwrap().1.raw().clone()));
    assert_eq!(stored, [plain]);
}

fn last_message_at(replica: &Replica, name: &str) -> Timestamp {
    replica.reader().last_message_at(&id(name).device).unwrap()
}

#[test]
fn a_notice_is_not_a_childs_message_even_after_a_restart() {
    let (mut replica, _) = gateway_with_child(Level::V0_5);
    send_notice(&mut replica);
    assert_eq!(last_message_at(&replica, "c"), Timestamp::NEVER);

    replica.send_event("c", "reading");
    let sent = replica.now;
    send_notice(&mut replica);
    assert_eq!(last_message_at(&replica, "c"), sent);
    replica.assert_invariants();

    replica.switch_to(GROUP);
    assert_eq!(last_message_at(&replica, "c"), sent);
    replica.detach("c", DetachReason::Clean);
    assert_eq!(last_message_at(&replica, "c"), sent);
}

#[test]
fn a_notice_counts_as_a_message_below_level_8() {
    let (mut replica, _) = gateway_with_child(Level::V0_4);
    send_notice(&mut replica);
    assert_eq!(last_message_at(&replica, "c"), replica.now);
}

#[test]
fn a_relayed_message_counts_for_the_gateway_once_it_is_reported() {
    let (mut replica, scope) = gateway_with_child(Level::V0_5);
    assert!(replica.reader().take_relays().is_empty());
    replica.send_event("c", "reading");
    let sent = replica.now;
    let relays = replica.reader().take_relays();
    assert_eq!(relays, [(scope.clone(), sent)]);
    assert!(replica.reader().take_relays().is_empty());

    let earlier_gateway = format!("{scope}0");
    replica
        .execute(RecordRelays(vec![(earlier_gateway, sent)]))
        .unwrap();
    assert_eq!(last_message_at(&replica, "g"), Timestamp::NEVER);
    for at in [sent, Timestamp(1)] {
        replica
            .execute(RecordRelays(vec![(scope.clone(), at)]))
            .unwrap();
        assert_eq!(last_message_at(&replica, "g"), sent);
    }
}

struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn only_a_relayed_message_wakes_the_task_that_reports_them() {
    let (mut replica, _) = gateway_with_child(Level::V0_5);
    let flag = Arc::new(WakeFlag(AtomicBool::new(false)));
    let waker = Waker::from(Arc::clone(&flag));
    let mut context = Context::from_waker(&waker);
    let reader = replica.reader();
    let mut waiting = pin!(reader.wait_for_relays());
    assert!(waiting.as_mut().poll(&mut context).is_pending());
    replica.send_event("g", "its own reading");
    assert!(!flag.0.load(Ordering::Relaxed));
    replica.send_event("c", "reading");
    assert!(flag.0.load(Ordering::Relaxed));
    assert!(waiting.poll(&mut context).is_ready());
}
