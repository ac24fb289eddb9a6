//! The properties, sizes and outcomes of messages, in the forms that the SDKs send and expect.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use roost_amqp::codec::delivery_state::{DeliveryState, Rejected};
use roost_amqp::codec::message::{Message, Properties};
use roost_amqp::codec::performative::{Attach, Disposition, Performative};
use roost_amqp::codec::terminus::Source;
use roost_amqp::codec::{Described, Encode as _, Map, Role, SequenceNo, Timestamp, Value};
use roost_harness::amqp::{Peer, frames};
use roost_harness::from_now;

use crate::c2d::back_end::{dead_letters, enqueue, list};
use crate::fixture::{
    Publish, RawAmqp, TELEMETRY, TestDevice, create_consumer_group, node, owner, rejection,
    send_telemetry,
};

const LINK: u32 = 20;
const CREATION_TIME: &str = "iothub-creation-time-utc";
/// A time as .NET writes it, and in milliseconds.
const TIME: (&str, i64) = ("2024-01-02T03:04:05.0000000Z", 1_704_164_645_000);

fn back_end() -> Peer {
    let mut peer = RawAmqp::open(node(1));
    let token = owner(1).token(&[], from_now(Duration::from_secs(3_600)));
    assert_eq!(peer.put_token(&token).unwrap(), 200);
    peer
}

fn command_sender() -> Peer {
    let mut peer = back_end();
    let attach = frames::attach(LINK, Role::Sender, "/messages/deviceBound");
    peer.attached(&attach).unwrap();
    peer
}

fn devicebound_address(device: &TestDevice) -> String {
    format!("/devices/{}/messages/devicebound", device.id)
}

fn command(device: &TestDevice, application_properties: Map, size: usize) -> Bytes {
    let message = Message {
        properties: Some(Properties {
            to: Some(devicebound_address(device)),
            ..Properties::default()
        }),
        application_properties: Some(application_properties),
        ..Message::data(vec![b'x'; size])
    };
    message.to_bytes()
}

fn command_receiver(device: &TestDevice) -> Peer {
    let mut peer = RawAmqp::device(node(0), device);
    let attach = frames::attach(LINK, Role::Receiver, &devicebound_address(device));
    peer.attached(&attach).unwrap();
    peer.say(&frames::credit(LINK, 0, 100)).unwrap();
    peer
}

/// Attaches a reader that starts at the next event of the device's partition, with the filter of Qpid JMS.
async fn jms_reader(device: &TestDevice) -> Peer {
    let address = create_consumer_group(1, "amqp-messages", device.partition).await;
    let end = owner(0).end_of(device.partition).await.unwrap();
    let selector = Described {
        descriptor: Value::Ulong(0x0000_468C_0000_0004),
        value: format!("amqp.annotation.x-opt-offset >= '{end}'").into(),
    };
    let attach = Attach {
        source: Some(Source {
            filter: Some(Map::new().symbol("jms-selector", selector)),
            ..Source::at(address.as_str())
        }),
        ..frames::attach(LINK, Role::Receiver, &address)
    };
    let mut peer = back_end();
    peer.attached(&attach).unwrap();
    peer.say(&frames::credit(LINK, 0, 1_000_000)).unwrap();
    peer
}

fn receive(peer: &mut Peer) -> (SequenceNo, Message) {
    let mut payload = Vec::new();
    let mut id = None;
    loop {
        let frame = peer.hear().unwrap().expect("the connection is open");
        if let Performative::Transfer(transfer) = frame.performative {
            payload.extend_from_slice(&frame.payload);
            id = id.or(transfer.delivery_id);
            if !transfer.more {
                return (id.unwrap(), Message::decode(&payload.into()).unwrap());
            }
        }
    }
}

/// Returns the device's next telemetry, skipping the events of other tests.
fn next_event(reader: &mut Peer, device: &TestDevice) -> (SequenceNo, Message) {
    loop {
        let (id, message) = receive(reader);
        let annotations = message.message_annotations.as_ref().unwrap();
        let text = |name: &str| annotations.get(name).and_then(Value::as_text);
        if text("iothub-connection-device-id") == Some(device.id.as_str())
            && text("iothub-message-source") == Some("Telemetry")
        {
            return (id, message);
        }
    }
}

/// Sends an outcome without settling.
fn send_outcome(peer: &mut Peer, delivery: SequenceNo, state: DeliveryState) {
    let disposition = Disposition {
        role: Role::Receiver,
        first: delivery,
        last: None,
        settled: false,
        state: Some(state),
        batchable: false,
    };
    peer.say(&disposition).unwrap();
}

#[tokio::test]
async fn a_selector_under_another_key_sets_the_start() {
    let device = TestDevice::create("amqp-jms").await;
    let mut sender = RawAmqp::device(node(0), &device);
    send_telemetry(&mut sender, b"before");
    let mut reader = jms_reader(&device).await;
    send_telemetry(&mut sender, b"after");
    let (_, event) = next_event(&mut reader, &device);
    assert_eq!(event.body, Message::data("after").body);
}

#[tokio::test]
async fn an_events_creation_time_is_also_an_application_property() {
    let device = TestDevice::create("amqp-created").await;
    let mut reader = jms_reader(&device).await;
    let expected = Map::new().string("own", "1").string(CREATION_TIME, TIME.0);
    let mut mqtt = device.attach(node(0));
    let topic = format!("{}%24.ctime={}&own=1", device.topic(), TIME.0);
    mqtt.send(&Publish::new(&topic, "x").bytes());
    mqtt.expect_ack(1).unwrap();
    let mut amqp = RawAmqp::device(node(0), &device);
    let message = Message {
        application_properties: Some(expected.clone()),
        ..Message::data("x")
    };
    let state = amqp.send(TELEMETRY, 0, &message.to_bytes()).unwrap();
    assert_eq!(state, DeliveryState::Accepted);
    send_telemetry(&mut amqp, b"without a time");

    for protocol in ["MQTT", "AMQP"] {
        let (_, event) = next_event(&mut reader, &device);
        let properties = event.application_properties.as_ref();
        assert_eq!(properties, Some(&expected), "{protocol}");
        let standard = event.properties.unwrap().creation_time;
        assert_eq!(standard, Some(Timestamp(TIME.1)), "{protocol}");
    }
    let (_, event) = next_event(&mut reader, &device);
    assert_eq!(event.application_properties, None);
}

#[tokio::test]
async fn a_device_gets_the_system_properties_that_were_sent_as_application_properties() {
    let device = TestDevice::create("amqp-by-name").await;
    let own = || Map::new().string("own", "1");
    let all = own()
        .string(CREATION_TIME, TIME.0)
        .string("dt-subject", "thermostat1")
        .string("iothub-message-schema", "v1");
    let mut sender = command_sender();
    let mut receiver = command_receiver(&device);
    for (sent, expected) in [
        (all.clone(), all),
        (own(), own()),
        (own().string(CREATION_TIME, "yesterday"), own()),
    ] {
        let state = sender.send(LINK, 0, &command(&device, sent, 1)).unwrap();
        assert_eq!(state, DeliveryState::Accepted);
        let (_, message) = receive(&mut receiver);
        assert_eq!(message.application_properties, Some(expected));
    }
}

#[tokio::test]
async fn an_applied_outcome_is_settled_as_accepted() {
    let device = TestDevice::create("amqp-outcomes").await;
    let mut peer = command_receiver(&device);
    enqueue(0, &device, &[], "message").await;
    let (first, _) = receive(&mut peer);
    send_outcome(&mut peer, first, DeliveryState::Released);
    // The settlement and the redelivery come in either order.
    let (mut settled, mut second) = (None, None);
    while settled.is_none() || second.is_none() {
        match peer.hear().unwrap().unwrap().performative {
            Performative::Disposition(disposition) => settled = disposition.state,
            Performative::Transfer(transfer) => second = transfer.delivery_id,
            _ => {}
        }
    }
    assert_eq!(settled, Some(DeliveryState::Accepted));

    let second = second.unwrap();
    let rejected = DeliveryState::Rejected(Box::new(Rejected { error: None }));
    send_outcome(&mut peer, second, rejected);
    assert_eq!(peer.outcome(second.0).unwrap(), DeliveryState::Accepted);
    assert_eq!(dead_letters(&device, 1).await.len(), 1);
}

#[tokio::test]
async fn a_readers_outcome_is_settled_with_the_same_state() {
    let device = TestDevice::create("amqp-reader-outcome").await;
    let mut reader = jms_reader(&device).await;
    send_telemetry(&mut RawAmqp::device(node(0), &device), b"x");
    let (id, _) = next_event(&mut reader, &device);
    send_outcome(&mut reader, id, DeliveryState::Released);
    assert_eq!(reader.outcome(id.0).unwrap(), DeliveryState::Released);
}

#[tokio::test]
async fn an_oversized_command_is_rejected_alone() {
    let device = TestDevice::create("amqp-oversized").await;
    let mut sender = command_sender();
    let sizes = [1, 70_000, 1, 140_000, 1, 1_000_000, 1];
    let ids = sizes.map(|size| sender.queue_message(LINK, 0, &command(&device, Map::new(), size)));
    sender.wire.flush().unwrap();
    let mut outcomes = BTreeMap::new();
    while outcomes.len() < ids.len() {
        let frame = sender.await_said("an outcome", |frame| {
            matches!(frame.performative, Performative::Disposition(_))
        });
        if let Performative::Disposition(found) = frame.unwrap().performative {
            let range = found.first.0..=found.last.unwrap_or(found.first).0;
            outcomes.extend(range.map(|id| (id, found.state.clone().unwrap())));
        }
    }
    for (size, id) in sizes.into_iter().zip(ids) {
        let expected = match size {
            1 => "Accepted",
            _ => "amqp:link:message-size-exceeded",
        };
        assert_eq!(rejection(&outcomes[&id]), expected, "{size}");
    }
    assert_eq!(list(0, &device, "queue").await.len(), 4);
}

#[tokio::test]
async fn feedback_may_be_requested_in_the_words_of_the_java_sdk() {
    let device = TestDevice::create("amqp-ack-only").await;
    let mut sender = command_sender();
    let mut send = |ack: &'static str| {
        let message = command(&device, Map::new().string("iothub-ack", ack), 1);
        sender.send(LINK, 0, &message).unwrap()
    };
    assert_eq!(send("negativeonly"), DeliveryState::Accepted);
    assert_eq!(send("positiveonly"), DeliveryState::Accepted);
    assert_eq!(rejection(&send("fullonly")), "com.microsoft:argument-error");
    let waiting = list(0, &device, "queue").await;
    let modes = Vec::from_iter(waiting.iter().map(|message| &message["ack"]));
    assert_eq!(modes, ["negative", "positive"]);
}
