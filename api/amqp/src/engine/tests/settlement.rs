use bytes::Bytes;

use super::client::{Client, attach, detach, disposition, flow, transfer};
use crate::codec::delivery_state::DeliveryState;
use crate::codec::performative::{AmqpError, Disposition, Performative, condition};
use crate::codec::{ReceiverSettleMode, Role, SequenceNo};
use crate::engine::{Accept, Event, LinkId, Outgoing, Progress};

fn dispositions(client: &mut Client) -> Vec<Disposition> {
    client
        .frames()
        .into_iter()
        .filter_map(|(_, frame, _)| match frame {
            Performative::Disposition(disposition) => Some(disposition),
            _ => None,
        })
        .collect()
}

fn send(client: &mut Client, link: LinkId, count: u64) {
    for token in 0..count {
        let mut outgoing = Outgoing::new(Bytes::from_static(b"x"));
        outgoing.token = token + 100;
        client.engine.send(link, outgoing).unwrap();
    }
    client.frames();
}

#[test]
fn consecutive_deliveries_with_the_same_outcome_share_a_disposition() {
    let mut client = Client::running();
    let link = client.sender(0, 10);
    for delivery in 0..5 {
        client.send_with_payload(0, &transfer(0, delivery), b"x");
    }
    let ids: Vec<_> = client
        .events()
        .iter()
        .map(|event| match event {
            Event::Delivery(delivery) => delivery.delivery,
            other => panic!("{other:?}"),
        })
        .collect();
    let rejected = DeliveryState::rejected(AmqpError::new(condition::NOT_FOUND, "no"));
    for (number, id) in ids.into_iter().enumerate() {
        let state = if number == 3 {
            rejected.clone()
        } else {
            DeliveryState::Accepted
        };
        client.engine.settle(link, id, state).unwrap();
        // Settling twice is a no-op.
        client
            .engine
            .settle(link, id, DeliveryState::Released)
            .unwrap();
    }
    let seen: Vec<_> = dispositions(&mut client)
        .into_iter()
        .map(|seen| {
            assert!(seen.settled && seen.role == Role::Receiver);
            (seen.first.0, seen.last.unwrap().0, seen.state.unwrap())
        })
        .collect();
    let accepted = DeliveryState::Accepted;
    assert_eq!(
        seen,
        [(0, 2, accepted.clone()), (3, 3, rejected), (4, 4, accepted)]
    );
}

#[test]
fn a_disposition_is_written_before_later_transfers() {
    let mut client = Client::running();
    let request = client.sender(0, 10);
    let reply = client.receiver(1, 10);
    client.send_with_payload(0, &transfer(0, 0), b"x");
    let Some(Event::Delivery(delivery)) = client.poll() else {
        panic!()
    };
    client
        .engine
        .settle(request, delivery.delivery, DeliveryState::Accepted)
        .unwrap();
    client
        .engine
        .send(reply, Outgoing::new(Bytes::from_static(b"reply")))
        .unwrap();
    let frames = client.frames();
    let names: Vec<_> = frames.iter().map(|(_, frame, _)| frame.name()).collect();
    assert_eq!(names, ["disposition", "transfer"]);
}

#[test]
fn a_disposition_range_yields_one_event_per_delivery() {
    let mut client = Client::running();
    let link = client.receiver(0, 10);
    send(&mut client, link, 4);
    client.send_frame(0, &disposition(Role::Receiver, 1, 2, true));
    // Settled and unknown ids in the range are ignored.
    client.send_frame(0, &disposition(Role::Receiver, 2, u32::MAX / 2, true));
    let tokens: Vec<_> = client
        .events()
        .iter()
        .map(|event| match event {
            Event::Disposition {
                token,
                settled: true,
                ..
            } => *token,
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(tokens, [101, 102, 103]);
    client.send_frame(0, &disposition(Role::Receiver, 5, 3, true));
    assert!(client.events().is_empty());
}

#[test]
fn disposition_events_omit_the_error_of_a_rejection() {
    let mut client = Client::running();
    let link = client.receiver(0, 10);
    send(&mut client, link, 3);
    let text = AmqpError::new(condition::INTERNAL_ERROR, "x".repeat(60_000));
    let rejection = Disposition {
        state: Some(DeliveryState::rejected(text)),
        ..disposition(Role::Receiver, 0, 2, true)
    };
    client.send_frame(0, &rejection);
    let events = client.events();
    assert_eq!(events.len(), 3);
    for event in events {
        let Event::Disposition { state, .. } = event else {
            panic!("{event:?}");
        };
        let Some(DeliveryState::Rejected(rejected)) = state else {
            panic!("{state:?}");
        };
        assert_eq!(rejected.error, None);
    }
}

#[test]
fn a_client_that_settles_second_gets_a_settling_disposition() {
    let mut client = Client::running();
    let mut requested = attach(0, Role::Receiver);
    requested.rcv_settle_mode = ReceiverSettleMode::Second;
    let link = client.attached(&requested);
    client.send_frame(0, &flow(0, 0, 10));
    client.events();
    send(&mut client, link, 1);
    client.send_frame(0, &disposition(Role::Receiver, 0, 0, false));
    let events = client.events();
    let [
        Event::Disposition {
            delivery,
            state,
            settled: false,
            ..
        },
    ] = &events[..]
    else {
        panic!("{events:?}");
    };
    // A repeated outcome is not reported again.
    client.send_frame(0, &disposition(Role::Receiver, 0, 0, false));
    assert!(client.events().is_empty());
    client
        .engine
        .settle(link, *delivery, state.clone().unwrap())
        .unwrap();
    let seen = dispositions(&mut client);
    assert_eq!(seen, [disposition(Role::Sender, 0, 0, true)]);
}

#[test]
fn ignored_outcomes_are_settled_without_tracking() {
    let mut client = Client::running();
    client.send_frame(0, &attach(0, Role::Receiver));
    let Some(Event::Attaching(attaching)) = client.poll() else {
        panic!()
    };
    let accept = Accept {
        ignore_outcomes: true,
        ..Accept::default()
    };
    client.engine.accept(attaching.link, accept).unwrap();
    client.send_frame(0, &flow(0, 0, 10));
    client.events();
    send(&mut client, attaching.link, 5);
    assert!(
        client.engine.sessions[&0]
            .outbound
            .without_outcome
            .is_empty()
    );
    client.send_frame(0, &disposition(Role::Receiver, 0, 2, true));
    client.send_frame(0, &disposition(Role::Receiver, 3, 4, false));
    client.send_frame(0, &disposition(Role::Receiver, 3, 900, false));
    assert!(client.events().is_empty());
    assert_eq!(
        dispositions(&mut client),
        [disposition(Role::Sender, 3, 4, true)]
    );
}

#[test]
fn a_delivery_settled_by_its_sender_gets_no_disposition() {
    let mut client = Client::running();
    let link = client.sender(0, 10);
    client.send_with_payload(0, &transfer(0, 0), b"x");
    let Some(Event::Delivery(delivery)) = client.poll() else {
        panic!()
    };
    client.send_frame(0, &disposition(Role::Sender, 0, 0, true));
    let delivery = delivery.delivery;
    assert_eq!(client.events(), [Event::Forgotten { link, delivery }]);
    client
        .engine
        .settle(link, delivery, DeliveryState::Accepted)
        .unwrap();
    assert!(dispositions(&mut client).is_empty());
}

#[test]
fn delivery_ids_wrap_around() {
    let mut client = Client::running();
    let link = client.sender(0, 10);
    for delivery in [u32::MAX - 1, u32::MAX, 0, 1] {
        client.send_with_payload(0, &transfer(0, delivery), b"x");
    }
    for event in client.events() {
        let Event::Delivery(delivery) = event else {
            panic!("{event:?}")
        };
        client
            .engine
            .settle(link, delivery.delivery, DeliveryState::Accepted)
            .unwrap();
    }
    let seen = dispositions(&mut client);
    assert_eq!(
        (seen[0].first, seen[0].last),
        (SequenceNo(u32::MAX - 1), Some(SequenceNo(1)))
    );
    assert_eq!(seen.len(), 1);
}

#[test]
fn a_detached_link_forgets_its_deliveries() {
    let mut client = Client::running();
    let link = client.receiver(0, 10);
    send(&mut client, link, 3);
    client.engine.detach(link, None).unwrap();
    client.send_frame(0, &disposition(Role::Receiver, 0, 2, true));
    assert!(client.events().is_empty());
    assert!(
        client.engine.sessions[&0]
            .outbound
            .without_outcome
            .is_empty()
    );
}

#[test]
fn a_link_that_reuses_a_handle_inherits_no_deliveries() {
    let mut client = Client::running();
    let kept_link = client.receiver(0, 10);
    send(&mut client, kept_link, 5);
    // The first detach sweeps, the second one does not.
    for _ in 0..2 {
        let detached_link = client.receiver(1, 10);
        send(&mut client, detached_link, 2);
        client.send_frame(0, &detach(1));
        client.events();
    }
    client.receiver(1, 10);
    client.send_frame(0, &disposition(Role::Receiver, 5, 7, false));
    client.send_frame(0, &disposition(Role::Receiver, 5, 8, true));
    assert_eq!(client.events(), []);
}

#[test]
fn a_repeated_range_reports_each_outcome_and_each_settlement_once() {
    let mut client = Client::running();
    let link = client.receiver(0, 10);
    send(&mut client, link, 3);
    let all = |settled| disposition(Role::Receiver, 0, u32::MAX / 2, settled);
    let no_outcome = Disposition {
        state: None,
        ..all(false)
    };
    for (frame, events) in [(no_outcome, 0), (all(false), 3), (all(true), 3)] {
        client.send_frame(0, &frame);
        client.send_frame(0, &frame);
        assert_eq!(client.events().len(), events, "{frame:?}");
    }
}

#[test]
fn a_range_wraps_around_with_the_ids() {
    let mut client = Client::running();
    client.sender(0, 10);
    for delivery in [u32::MAX - 1, u32::MAX, 0, 1] {
        client.send_with_payload(0, &transfer(0, delivery), b"x");
    }
    client.events();
    client.send_frame(0, &disposition(Role::Sender, u32::MAX, 0, true));
    assert_eq!(client.events().len(), 2);
}

#[test]
fn poll_frame_returns_after_each_frame_without_an_event() {
    let mut client = Client::running();
    for _ in 0..2 {
        client.send_frame(0, &disposition(Role::Receiver, 0, 9, true));
    }
    for expected in [Progress::Silent, Progress::Silent, Progress::Blocked] {
        assert_eq!(client.poll_frame(), expected);
    }
}

#[test]
fn only_rejections_are_left_for_the_client_to_settle() {
    let mut client = Client::running();
    client.engine.set_settles_rejections(false);
    let link = client.sender(0, 10);
    let rejected = DeliveryState::rejected(AmqpError::new(condition::NOT_FOUND, "no"));
    for (id, state, settled) in [(0, rejected, false), (1, DeliveryState::Accepted, true)] {
        client.send_with_payload(0, &transfer(0, id), b"x");
        let Some(Event::Delivery(delivery)) = client.poll() else {
            panic!()
        };
        client
            .engine
            .settle(link, delivery.delivery, state)
            .unwrap();
        assert_eq!(dispositions(&mut client)[0].settled, settled);
        client.send_frame(0, &disposition(Role::Sender, id, id, true));
        assert!(client.events().is_empty());
    }
}
