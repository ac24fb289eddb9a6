//! Settlement, credit and size limits of deliveries to a client.

use std::time::Duration;

use reqwest::Method;
use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::{Message, Properties};
use roost_amqp::codec::performative::{Attach, Disposition, Performative};
use roost_amqp::codec::{Encode as _, ReceiverSettleMode, Role, SenderSettleMode, SequenceNo};
use roost_harness::amqp::{Peer, Said, frames};
use roost_harness::{from_now, until};
use roost_model::{ErrorCode, Limits, LockToken};
use serde_json::{Value, json};

use super::Canary;
use crate::c2d::back_end::{complete, enqueue, wait_until_empty};
use crate::fixture::{
    RawAmqp, TestCluster, TestDevice, WAIT_TIMEOUT, assert_ended_with, create_consumer_group,
    event_stream, node, owner, rejection, send_telemetry,
};

const LINK: u32 = 20;
const TOO_LARGE: &str = "amqp:link:message-size-exceeded";

fn devicebound(device: &TestDevice) -> Attach {
    let address = format!("/devices/{}/messages/devicebound", device.id);
    frames::attach(LINK, Role::Receiver, &address)
}

/// The next delivery on a link that has credit.
fn delivery(peer: &mut Peer) -> Said {
    peer.await_said("a delivery", |frame| {
        matches!(frame.performative, Performative::Transfer(_))
    })
    .unwrap()
}

/// Parses a delivery tag as a lock token.
fn lock_of(tag: &[u8]) -> LockToken {
    let number = u128::from_be_bytes(tag.try_into().unwrap());
    let lock = LockToken::new((number >> 80) as u64, 0, number as u64);
    assert_eq!(lock.as_bytes(), tag);
    lock
}

/// Returns the disposition that completes a message.
fn completed(delivery: SequenceNo) -> Disposition {
    Disposition {
        role: Role::Receiver,
        first: delivery,
        last: None,
        settled: true,
        state: Some(DeliveryState::Accepted),
        batchable: false,
    }
}

fn back_end(index: usize) -> Peer {
    let mut peer = RawAmqp::open(node(index));
    let token = owner(index).token(&[], from_now(Duration::from_secs(3_600)));
    assert_eq!(peer.put_token(&token).unwrap(), 200);
    peer
}

#[tokio::test]
async fn a_presettled_message_is_completed_on_delivery() {
    let device = TestDevice::create("amqp-settled").await;
    enqueue(0, &device, &[], "once").await;
    let mut peer = RawAmqp::device(node(1), &device);
    let attach = Attach {
        snd_settle_mode: SenderSettleMode::Settled,
        ..devicebound(&device)
    };
    peer.attached(&attach).unwrap();
    peer.say(&frames::credit(LINK, 0, 10)).unwrap();
    let Performative::Transfer(transfer) = delivery(&mut peer).performative else {
        panic!("no transfer");
    };
    assert_eq!(transfer.settled, Some(true));
    wait_until_empty(&device).await;
}

#[tokio::test]
async fn a_receiver_that_settles_second_learns_whether_it_held_the_lock() {
    let device = TestDevice::create("amqp-second").await;
    let mut peer = RawAmqp::device(node(2), &device);
    let attach = Attach {
        rcv_settle_mode: ReceiverSettleMode::Second,
        ..devicebound(&device)
    };
    peer.attached(&attach).unwrap();
    peer.say(&frames::credit(LINK, 0, 10)).unwrap();
    for is_lost in [false, true] {
        enqueue(0, &device, &[], "message").await;
        let Performative::Transfer(transfer) = delivery(&mut peer).performative else {
            panic!("no transfer");
        };
        let id = transfer.delivery_id.unwrap();
        if is_lost {
            // Another client with the device's key settles the message first.
            let lock = lock_of(&transfer.delivery_tag.unwrap());
            assert_eq!(complete(1, &device, &lock.to_string()).await, 204);
        }
        let disposition = Disposition {
            role: Role::Receiver,
            first: id,
            last: None,
            settled: false,
            state: Some(DeliveryState::Accepted),
            batchable: false,
        };
        peer.say(&disposition).unwrap();
        let state = peer.outcome(id.0).unwrap();
        if is_lost {
            assert_eq!(rejection(&state), "com.microsoft:message-lock-lost");
        } else {
            assert_eq!(state, DeliveryState::Accepted);
            // The completion is durable before the hub settles.
            let waiting = crate::c2d::back_end::list(1, &device, "queue").await;
            assert!(waiting.is_empty(), "{waiting:?}");
        }
    }
}

/// Mimics the C# SDK without prefetch, which grants credit on each receive call.
#[tokio::test]
async fn a_message_whose_lock_expired_while_waiting_for_credit_can_be_completed() {
    let limits = Limits {
        devicebound_lock_seconds: 3,
        ..Limits::default()
    };
    let hub = TestCluster::limited("credit", &limits).await;
    let device = hub.device("credit").await;
    let mut peer = RawAmqp::device_with(&hub.node(1), &device, hub.trust().config());
    peer.attached(&devicebound(&device)).unwrap();
    let path = format!("/devices/{}/messages", device.id);
    let message = hub.request(Method::POST, &format!("{path}/devicebound"));
    let sent = message.body("x").send().await.unwrap();
    assert_eq!(sent.status(), 201);
    let locked = until("its second lock", WAIT_TIMEOUT, async || {
        match hub.metric("roost_partition_messages_locked_total").await {
            2.0.. => Ok(()),
            locks => Err(format!("{locks} locks")),
        }
    });
    locked.await.unwrap();
    peer.say(&frames::credit(LINK, 0, 1)).unwrap();
    let Performative::Transfer(transfer) = delivery(&mut peer).performative else {
        panic!("no transfer");
    };
    peer.say(&completed(transfer.delivery_id.unwrap())).unwrap();
    let empty = until("an empty queue", WAIT_TIMEOUT, async || {
        let queue = hub.request(Method::GET, &format!("{path}/queue"));
        let queue: Value = queue.send().await.unwrap().json().await.unwrap();
        (queue == json!([])).then_some(()).ok_or(queue)
    });
    empty.await.unwrap();
}

#[tokio::test]
async fn receiving_one_message_at_a_time_drains_the_queue_in_order() {
    const WAITING: u32 = 40;
    let device = TestDevice::create("amqp-one-by-one").await;
    for number in 0..WAITING {
        enqueue(0, &device, &[], &number.to_string()).await;
    }
    let mut peer = RawAmqp::device(node(0), &device);
    peer.attached(&devicebound(&device)).unwrap();
    for number in 0..WAITING {
        peer.say(&frames::credit(LINK, number, 1)).unwrap();
        let frame = delivery(&mut peer);
        let message = Message::decode(&frame.payload).unwrap();
        assert_eq!(message.body, Message::data(number.to_string()).body);
        let Performative::Transfer(transfer) = frame.performative else {
            panic!("no transfer");
        };
        peer.say(&completed(transfer.delivery_id.unwrap())).unwrap();
    }
    wait_until_empty(&device).await;
}

/// The Java and C SDKs send messages to modules.
#[tokio::test]
async fn a_module_gets_messages_of_its_own() {
    let device = TestDevice::create("amqp-module").await;
    let mut credential = device.credential.clone();
    credential.identity = format!("{}/m", device.id).parse().unwrap();
    let key = credential.key.to_base64();
    let keys = json!({"primaryKey": key, "secondaryKey": key});
    let module = json!({"authentication": {"type": "sas", "symmetricKey": keys}});
    let path = format!("/devices/{}/modules/m", device.id);
    let created: Value = owner(0)
        .call(Method::PUT, &path, Some(&module))
        .await
        .unwrap();
    assert_eq!(created["moduleId"], "m");

    let address = format!("{path}/messages/devicebound");
    let mut module = RawAmqp::open(node(0));
    assert_eq!(module.put_token(&credential.token()).unwrap(), 200);
    let attach = frames::attach(LINK, Role::Receiver, &address);
    module.attached(&attach).unwrap();
    module.say(&frames::credit(LINK, 0, 10)).unwrap();

    let mut sender = back_end(1);
    let commands = frames::attach(LINK, Role::Sender, "/messages/devicebound");
    sender.attached(&commands).unwrap();
    let message = Message {
        properties: Some(Properties {
            to: Some(address),
            ..Properties::default()
        }),
        ..Message::data("for m")
    };
    let state = sender.send(LINK, 0, &message.to_bytes()).unwrap();
    assert_eq!(state, DeliveryState::Accepted);
    let received = Message::decode(&delivery(&mut module).payload).unwrap();
    assert_eq!(received.body, Message::data("for m").body);
}

#[tokio::test]
async fn an_event_above_the_readers_size_limit_causes_an_error() {
    let canary = Canary::at(0, "small").await;
    let device = TestDevice::create("amqp-small").await;
    let mut sender = RawAmqp::device(node(0), &device);
    send_telemetry(&mut sender, &[b'x'; 5_000]);
    let stream = event_stream();
    let partition = device.partition;
    let address = format!("{stream}/ConsumerGroups/$Default/Partitions/{partition}");
    let mut peer = back_end(0);
    let attach = Attach {
        max_message_size: Some(4_000),
        ..frames::attach(LINK, Role::Receiver, &address)
    };
    peer.attached(&attach).unwrap();
    peer.say(&frames::credit(LINK, 0, 1_000_000)).unwrap();
    assert_ended_with(&mut peer, "a large event", "detach", TOO_LARGE);
    canary.assert_unaffected().await;
}

#[tokio::test]
async fn deleting_a_consumer_group_detaches_its_readers() {
    let address = create_consumer_group(1, "amqp-group-goes", 3).await;
    let mut peer = back_end(1);
    let reader = frames::attach(LINK, Role::Receiver, &address);
    peer.attached(&reader).unwrap();
    let path = "/messages/events/consumerGroups/amqp-group-goes";
    let gone = owner(0).authorized(Method::DELETE, path).send();
    assert_eq!(gone.await.unwrap().status(), 204);
    let error = peer.farewell().unwrap();
    assert_eq!(
        (error.what, error.condition.as_str()),
        ("detach", "amqp:not-found")
    );
    assert_eq!(error.code, ErrorCode::AmqpAddressNotFound.name());
}
