//! Delivery over MQTT, packet by packet.

use std::time::Duration;

use crate::c2d::back_end::{blocking, enqueue, filter, list, receive, wait_until_empty};
use crate::fixture::{NodeRoles, Packet, TestDevice, node, owner};

/// How long to wait before concluding that nothing was sent. A wrong delivery would arrive immediately.
const SILENCE_TIMEOUT: Duration = Duration::from_millis(700);

#[tokio::test]
async fn messages_go_through_three_nodes_in_order_and_are_completed_by_their_acknowledgements() {
    let device = TestDevice::create("c2d-order").await;
    let nodes = NodeRoles::distinct(&device).await;
    let mut connection = device.attach(node(nodes.device));
    assert_eq!(connection.subscribed(&[(&filter(&device), 1)]), [1]);
    // More than a session holds at once.
    for number in 0..40 {
        enqueue(nodes.service, &device, &[], &number.to_string()).await;
    }
    let (_, bodies) = blocking(connection, |connection| {
        let mut bodies = Vec::new();
        for _ in 0..40 {
            let message = connection.expect_message();
            connection.acknowledge(message.id);
            bodies.push(String::from_utf8(message.payload).unwrap());
        }
        bodies
    })
    .await;
    let expected: Vec<String> = (0..40).map(|number| number.to_string()).collect();
    assert_eq!(bodies, expected);
    wait_until_empty(&device).await;
}

#[tokio::test]
async fn a_message_has_the_topic_that_every_sdk_reads() {
    let device = TestDevice::create("c2d-topic").await;
    let mut connection = device.attach(node(0));
    connection.subscribed(&[(&filter(&device), 1)]);
    let headers = [
        ("iothub-messageid", "m/1"),
        ("iothub-correlationid", "c"),
        ("iothub-contenttype", "application/json"),
        ("iothub-ack", "full"),
        ("iothub-app-property1", "value 1"),
    ];
    enqueue(1, &device, &headers, "{}").await;
    let message = connection.expect_message();
    let topic = message
        .topic
        .strip_prefix("devices/c2d-topic/messages/devicebound/");
    let bag = topic.unwrap();
    assert!(
        bag.starts_with("%24.to=%2Fdevices%2Fc2d-topic%2Fmessages%2FdeviceBound&%24."),
        "{bag}"
    );
    for pair in [
        "%24.mid=m%2F1",
        "%24.cid=c",
        "%24.ct=application%2Fjson",
        "iothub-ack=full",
        "property1=value%201",
    ] {
        assert!(bag.split('&').any(|found| found == pair), "{pair}: {bag}");
    }
    assert_eq!(
        (message.payload.as_slice(), message.dup),
        (&b"{}"[..], false)
    );
    connection.acknowledge(message.id);
    wait_until_empty(&device).await;
}

#[tokio::test]
async fn nothing_is_sent_to_a_device_that_has_not_subscribed() {
    let device = TestDevice::create("c2d-deaf").await;
    let connection = device.attach(node(1));
    enqueue(0, &device, &[], "waits").await;
    let (mut connection, ()) = blocking(connection, |connection| {
        connection.expect_silence(SILENCE_TIMEOUT);
    })
    .await;
    let waiting = list(2, &device, "queue").await;
    assert_eq!(waiting.len(), 1);
    assert_eq!(waiting[0]["lockedUntilUtc"], serde_json::Value::Null);
    // The message arrives on subscription and is not marked as a duplicate.
    connection.subscribed(&[(&filter(&device), 1)]);
    let message = connection.expect_message();
    assert!(!message.dup);
    connection.acknowledge(message.id);
    wait_until_empty(&device).await;
}

/// The leader may send queued messages before the edge learns that the subscription is recorded.
#[tokio::test]
async fn queued_messages_arrive_immediately_on_subscription() {
    let mut connections = Vec::new();
    for number in 0..48 {
        let device = TestDevice::create(&format!("c2d-first-{number}")).await;
        let nodes = NodeRoles::distinct(&device).await;
        let at = if number % 2 == 0 {
            nodes.device
        } else {
            nodes.service
        };
        enqueue(at, &device, &[], "waits").await;
        connections.push((device.attach(node(at)), filter(&device)));
    }
    // Subscribe concurrently to delay the responses.
    for (connection, filter) in &mut connections {
        connection.subscribe(&[(filter, 1)]);
    }
    for (mut connection, _) in connections {
        assert_eq!(connection.expect_suback(), [1]);
        assert_eq!(connection.expect_message().payload, b"waits");
    }
}

#[tokio::test]
async fn unacknowledged_messages_are_redelivered_immediately_on_reconnect() {
    let device = TestDevice::create("c2d-again").await;
    let mut first = device.attach(node(0));
    first.subscribed(&[(&filter(&device), 1)]);
    enqueue(1, &device, &[], "a").await;
    enqueue(1, &device, &[], "b").await;
    let message = first.expect_message();
    assert_eq!(message.payload, b"a");
    drop(first);
    // The subscription persists across connections.
    let mut second = device.attach(node(2));
    for body in [b"a", b"b"] {
        let message = second.expect_message();
        assert_eq!(message.payload, body);
        if body == b"a" {
            assert!(message.dup, "it was delivered before");
        }
        second.acknowledge(message.id);
    }
    wait_until_empty(&device).await;
}

#[tokio::test]
async fn a_qos_0_subscription_completes_messages_on_delivery() {
    let device = TestDevice::create("c2d-qos0").await;
    let mut connection = device.attach(node(0));
    assert_eq!(connection.subscribed(&[(&filter(&device), 0)]), [0]);
    enqueue(1, &device, &[], "a").await;
    enqueue(2, &device, &[], "b").await;
    for body in [b"a", b"b"] {
        let (topic, payload) = connection.expect_publish();
        assert!(topic.starts_with("devices/c2d-qos0/messages/devicebound/%24.to="));
        assert_eq!(payload, body);
    }
    wait_until_empty(&device).await;
}

#[tokio::test]
async fn a_device_that_unsubscribes_gets_nothing_more() {
    let device = TestDevice::create("c2d-unsubscribed").await;
    let mut connection = device.attach(node(0));
    connection.subscribed(&[(&filter(&device), 1)]);
    connection.unsubscribed(&[&filter(&device)]);
    enqueue(1, &device, &[], "waits").await;
    let (connection, ()) = blocking(connection, |connection| {
        connection.expect_silence(SILENCE_TIMEOUT);
    })
    .await;
    connection.disconnect();
    let received = receive(2, &device, "").await.unwrap();
    assert_eq!(received.body, b"waits");
}

#[tokio::test]
async fn a_takeover_moves_locked_messages_to_the_new_session() {
    let device = TestDevice::create("c2d-takeover").await;
    let mut older = device.attach(node(0));
    older.subscribed(&[(&filter(&device), 1)]);
    enqueue(1, &device, &[], "a").await;
    assert_eq!(older.expect_message().payload, b"a");
    let mut newer = device.attach(node(1));
    let message = newer.expect_message();
    assert_eq!((message.payload.as_slice(), message.dup), (&b"a"[..], true));
    newer.acknowledge(message.id);
    wait_until_empty(&device).await;
    older.expect_close().unwrap();
}

#[tokio::test]
async fn deleting_a_device_deletes_its_messages() {
    let device = TestDevice::create("c2d-deleted").await;
    enqueue(0, &device, &[], "old").await;
    let path = format!("/devices/{}", device.id);
    let gone = owner(1)
        .authorized(reqwest::Method::DELETE, &path)
        .send()
        .await
        .unwrap();
    assert_eq!(gone.status(), 204);
    let again = TestDevice::create("c2d-deleted").await;
    assert!(receive(2, &again, "").await.is_none());
    let mut connection = again.attach(node(0));
    connection.subscribed(&[(&filter(&again), 1)]);
    enqueue(0, &again, &[], "new").await;
    let message = connection.expect_message();
    assert_eq!(message.payload, b"new");
    connection.acknowledge(message.id);
    let ping = Packet {
        first: 0xd0,
        body: vec![],
    };
    connection.send(&[0xc0, 0]);
    assert_eq!(
        connection.receive().unwrap(),
        Some(ping),
        "nothing else came"
    );
}
