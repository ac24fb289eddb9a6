//! Devices that acknowledge messages in any order, late, or not at all.

use std::time::Duration;

use reqwest::Method;
use roost_harness::until;
use roost_model::Limits;
use serde_json::Value;

use crate::c2d::back_end::{blocking, enqueue, filter, list, wait_until_empty};
use crate::fixture::{ACCEPTED, NodeRoles, TestCluster, TestDevice, WAIT_TIMEOUT, file, node};
use crate::sdk::python;

/// The number of messages for the Paho client, which abandons one in every `ABANDON_EACH`.
const MESSAGE_COUNT: usize = 200;
const ABANDON_EACH: usize = 25;

/// Numbers of the messages that wait for a device, in order.
async fn waiting(device: &TestDevice) -> Vec<u64> {
    let waiting = list(1, device, "queue").await;
    let numbers = waiting.iter().map(|message| &message["sequenceNumber"]);
    numbers.map(|number| number.as_u64().unwrap()).collect()
}

#[tokio::test]
async fn an_abandoned_message_stops_no_other_and_is_redelivered_on_the_next_connection() {
    let device = TestDevice::create("ack-order").await;
    let mut first = device.attach(node(0));
    first.subscribed(&[(&filter(&device), 1)]);
    let mut numbers = Vec::new();
    for body in ["a", "b", "c", "d"] {
        numbers.push(enqueue(1, &device, &[], body).await);
    }
    let (mut first, abandoned) = blocking(first, |connection| {
        let messages = [(); 4].map(|()| connection.expect_message());
        let [_, b, c, d] = &messages;
        // Never acknowledge b. Unknown and duplicate packet ids are harmless.
        for id in [d.id, d.id, 60_000, messages[0].id, c.id] {
            connection.acknowledge(id);
        }
        b.clone()
    })
    .await;
    let left = until("one message left", WAIT_TIMEOUT, async || {
        let left = waiting(&device).await;
        if left == [numbers[1]] {
            Ok(())
        } else {
            Err(format!("{left:?}"))
        }
    });
    left.await.unwrap();

    // The connection stays open and delivers new messages.
    enqueue(2, &device, &[], "e").await;
    let message = first.expect_message();
    assert_eq!(
        (message.payload.as_slice(), message.dup),
        (&b"e"[..], false)
    );
    first.acknowledge(message.id);
    first.disconnect();

    let mut second = device.attach(node(2));
    let again = second.expect_message();
    assert_eq!((again.payload.as_slice(), again.dup), (&b"b"[..], true));
    assert_eq!(again.id, abandoned.id, "MQTT 3.1.1, 4.4");
    second.acknowledge(again.id);
    wait_until_empty(&device).await;
}

#[tokio::test]
async fn an_acknowledgement_on_a_later_connection_is_for_the_same_message() {
    let device = TestDevice::create("ack-late").await;
    let mut first = device.attach(node(0));
    first.subscribed(&[(&filter(&device), 1)]);
    enqueue(1, &device, &[], "done").await;
    let done = first.expect_message();
    first.acknowledge(done.id);
    wait_until_empty(&device).await;
    drop(first);

    let mut second = device.attach(node(1));
    let number = enqueue(1, &device, &[], "new").await;
    let new = second.expect_message();
    assert_ne!(new.id, done.id);
    second.acknowledge(done.id);
    // The UNSUBACK proves that the hub has seen the acknowledgement.
    second.unsubscribed(&[&filter(&device)]);
    assert_eq!(waiting(&device).await, [number]);
}

#[tokio::test]
async fn a_message_is_redelivered_on_the_same_connection_when_its_lock_expires() {
    let limits = Limits {
        devicebound_lock_seconds: 3,
        ..Limits::default()
    };
    let hub = TestCluster::limited("lapse", &limits).await;
    let device = hub.device("lapse").await;
    let (mut connection, code) = hub.connack(1, &device);
    assert_eq!(code, Some(ACCEPTED));
    connection.subscribed(&[(&filter(&device), 1)]);
    let path = format!("/devices/{}/messages/devicebound", device.id);
    for body in ["a", "b"] {
        let sent = hub.request(Method::POST, &path).body(body).send().await;
        assert_eq!(sent.unwrap().status(), 201);
    }
    let (mut connection, ()) = blocking(connection, |connection| {
        let a = connection.expect_message();
        let b = connection.expect_message();
        connection.acknowledge(b.id);
        for _ in 0..2 {
            let again = connection.expect_message();
            assert_eq!((again.payload.as_slice(), again.dup), (&b"a"[..], true));
            assert_eq!(again.id, a.id);
        }
        connection.acknowledge(a.id);
    })
    .await;
    let path = format!("/devices/{}/messages/queue", device.id);
    let empty = until("an empty queue", WAIT_TIMEOUT, async || {
        match hub.call(Method::GET, &path, None).await {
            Value::Array(messages) if messages.is_empty() => Ok(()),
            messages => Err(messages.to_string()),
        }
    });
    empty.await.unwrap();
    // Wait longer than the lock duration.
    connection.expect_silence(Duration::from_millis(3_200));
}

/// The real client, over hundreds of messages.
#[tokio::test]
async fn only_abandoned_messages_are_redelivered_to_a_paho_client() {
    let device = TestDevice::create("ack-paho").await;
    let nodes = NodeRoles::distinct(&device).await;
    let credential = &device.credential;
    let arguments = [
        ("--host", node(nodes.device).address.to_string()),
        ("--ca", file().ca.display().to_string()),
        ("--id", device.id.to_string()),
        ("--username", credential.username()),
        ("--password", credential.token()),
        ("--count", MESSAGE_COUNT.to_string()),
        ("--abandon-each", ABANDON_EACH.to_string()),
    ];
    let arguments = arguments.map(|(name, value)| [name.to_owned(), value]);
    let arguments = arguments.concat();
    let listening = async { python::run("mqtt_abandon.py", &arguments).await.unwrap() };
    let sending = async {
        for number in 0..MESSAGE_COUNT {
            // The queue holds at most 50 messages.
            while number % 10 == 0 && waiting(&device).await.len() > 40 {}
            enqueue(nodes.service, &device, &[], &number.to_string()).await;
        }
    };
    let (output, ()) = tokio::join!(listening, sending);
    let output: Value = serde_json::from_str(&output).unwrap();
    let messages = |which: &str| -> Vec<(usize, u64, bool)> {
        let messages = output[which].as_array().unwrap().iter();
        let message = |message: &Value| {
            let body = message["body"].as_str().unwrap().parse().unwrap();
            let id = message["id"].as_u64().unwrap();
            (body, id, message["dup"].as_bool().unwrap())
        };
        messages.map(message).collect()
    };
    let first = messages("first");
    let second = messages("second");
    let bodies: Vec<_> = first.iter().map(|(body, _, dup)| (*body, *dup)).collect();
    let expected: Vec<_> = (0..MESSAGE_COUNT).map(|number| (number, false)).collect();
    assert_eq!(bodies, expected);
    let abandoned = first.iter().step_by(ABANDON_EACH);
    let expected: Vec<_> = abandoned.map(|(body, id, _)| (*body, *id, true)).collect();
    assert_eq!(second, expected);
    wait_until_empty(&device).await;
}
