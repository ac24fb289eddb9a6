//! Cloud-to-device messages whose locks expire before they are completed.

use bytes::Bytes;
use roost_actors::{MessageDraft, Timings};
use roost_edge::Delivery;
use roost_model::{Acknowledge, Event, Settlement};

use super::*;
use crate::plan;

/// Sends a message to the device and waits until the hub has accepted it.
pub(super) fn enqueue(world: &mut World, at: NodeId, text: &'static str) {
    let draft = MessageDraft {
        content: Event {
            body: Bytes::from_static(text.as_bytes()),
            ..Event::default()
        },
        acknowledge: Acknowledge::None,
        expires_at: None,
    };
    let hub = world.nodes[&at].services().unwrap().system.hub();
    let sent = done(&world.nodes[&at], async move {
        hub.enqueue(&device(), draft).await.map(drop)
    });
    assert!(world.run_until(LIMIT, |_| sent.lock().is_some()).unwrap());
    assert_eq!(*sent.lock(), Some(Ok(())));
}

#[test]
fn a_message_whose_lock_expires_in_transit_is_not_overtaken() {
    let _in_place = InPlace::enter();
    // Pick a seed with the default session grace period, which outlasts message locks.
    let defaults = Timings::default().session_grace;
    let defaults =
        |seed: &u64| plan::draw(*seed, 1, &[1]).unwrap().timings.session_grace == defaults;
    let seed = (1..).find(defaults).unwrap();
    let (mut world, leader, edge, session) = connected(seed, "lapse");
    let session = Arc::new(session);
    let subscriber = Arc::clone(&session);
    let subscribed = done(&world.nodes[&edge], async move {
        let wanted = subscriber.subscribe(|channels| channels.with(Channel::DeviceBound));
        wanted.await.unwrap();
    });
    assert!(
        world
            .run_until(LIMIT, |_| subscribed.lock().is_some())
            .unwrap()
    );

    world.network.block(leader, edge, true);
    enqueue(&mut world, leader, "first");
    advance_time(&mut world, 3_000);
    enqueue(&mut world, leader, "second");
    // A lock lasts for five seconds here.
    advance_time(&mut world, 2_500);
    world.network.block(leader, edge, false);

    let delivered = done(&world.nodes[&edge], async move {
        let mut bodies = Vec::new();
        while bodies.len() < 2 {
            if let Delivery::Message(message) = session.next_delivery().await {
                bodies.push(message.content.body.clone());
            }
        }
        bodies
    });
    assert!(
        world
            .run_until(LIMIT, |_| delivered.lock().is_some())
            .unwrap()
    );
    assert_eq!(
        *delivered.lock(),
        Some(vec![Bytes::from("first"), Bytes::from("second")])
    );
}

#[test]
fn a_polled_message_is_pushed_to_the_session_after_its_lock_expires() {
    let _in_place = InPlace::enter();
    let (mut world, workload) = world_with_devices(1, "held");
    let (leader, edge) = leader_and_edge(&world);
    enqueue(&mut world, leader, "held");
    enqueue(&mut world, leader, "free");
    let devices = world.nodes[&edge].services().unwrap().system.devices();
    let credential = workload.credential(0);
    let received = done(&world.nodes[&edge], async move {
        let received = devices.receive(&device(), credential, None).await;
        received.unwrap().unwrap().content.body
    });
    assert!(
        world
            .run_until(LIMIT, |_| received.lock().is_some())
            .unwrap()
    );
    assert_eq!(*received.lock(), Some(Bytes::from("held")));

    let session = workload.attach(&world.nodes[&edge], 0);
    assert!(
        world
            .run_until(LIMIT, |_| session.lock().is_some())
            .unwrap()
    );
    let session = session.lock().take().unwrap();
    let delivered = done(&world.nodes[&edge], async move {
        let wanted = session.subscribe(|channels| channels.with(Channel::DeviceBound));
        wanted.await.unwrap();
        let mut bodies = Vec::new();
        while bodies.len() < 2 {
            if let Delivery::Message(message) = session.next_delivery().await {
                session.settle(message.lock, Settlement::Complete);
                bodies.push(message.content.body.clone());
            }
        }
        bodies
    });
    assert!(
        world
            .run_until(LIMIT, |_| delivered.lock().is_some())
            .unwrap()
    );
    assert_eq!(
        *delivered.lock(),
        Some(vec![Bytes::from("free"), Bytes::from("held")])
    );
}
