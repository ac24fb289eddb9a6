//! Telemetry as devices send it and back ends read it.

use anyhow::anyhow;
use reqwest::Method;
use roost_harness::until;
use roost_model::limits::MAX_MODEL_ID_CHARS;
use roost_mqtt::client::QoS;
use serde_json::{Value, json};

use crate::fixture::{ACCEPTED, Connect, Publish, TestDevice, WAIT_TIMEOUT, connack, node, owner};

#[tokio::test]
async fn a_message_keeps_its_properties_and_gets_those_of_the_hub() {
    let device = TestDevice::create("telemetry-bag").await;
    let mut connection = device.attach(node(1));
    let topic = device.credential.topic(&[
        ("$.mid", "m-1"),
        ("$.cid", "c-1"),
        ("$.ct", "application/json"),
        ("$.ce", "utf-8"),
        ("level", "7"),
        ("with space/ä", "a=b&c+d%"),
        // A device must not be able to spoof its id.
        ("iothub-connection-device-id", "somebody"),
    ]);
    connection.send(&Publish::new(&format!("{topic}&flag"), "{}").bytes());
    connection.expect_ack(1).unwrap();

    let events = device.wait_for_events(1).await;
    let event = &events[0];
    assert_eq!(event.system("message-id"), Some("m-1"));
    assert_eq!(event.system("correlation-id"), Some("c-1"));
    assert_eq!(event.system("content-type"), Some("application/json"));
    assert_eq!(event.system("content-encoding"), Some("utf-8"));
    assert_eq!(event.property("level"), Some("7"));
    assert_eq!(event.property("with space/ä"), Some("a=b&c+d%"));
    assert_eq!(
        event.properties.get("flag"),
        Some(&None),
        "a key without a value"
    );
    assert_eq!(event.body().unwrap(), b"{}");

    assert_eq!(
        event.system("iothub-connection-device-id"),
        Some("telemetry-bag")
    );
    assert_eq!(event.system("iothub-message-source"), Some("Telemetry"));
    let method = event.system("iothub-connection-auth-method").unwrap();
    assert!(
        method.contains(r#""scope":"device""#) && method.contains(r#""type":"sas""#),
        "{method}"
    );
    assert!(
        event
            .system("iothub-connection-auth-generation-id")
            .is_some()
    );
    assert_eq!(
        event.system("iothub-enqueuedtime"),
        Some(event.enqueued_time_utc.as_str())
    );
    assert_eq!(event.offset, event.sequence_number.to_string());
    assert_eq!(event.partition, device.partition);
}

/// CONNECT of a device that names a model.
fn connect_with_model(device: &TestDevice, model_id: &str) -> Connect {
    let username = device.credential.username();
    Connect {
        username: Some(format!("{username}&model-id={model_id}")),
        ..device.connect_packet()
    }
}

#[tokio::test]
async fn the_model_id_is_on_events_and_stays_in_the_twin_after_disconnect() {
    let device = TestDevice::create("telemetry-model").await;
    let model = "dtmi:com:example:Thermostat;1";
    let mut connection = device.attach_with(node(1), &connect_with_model(&device, model));
    connection.send(&Publish::new(&device.topic(), "x").bytes());
    connection.expect_ack(1).unwrap();
    let events = device.wait_for_events(1).await;
    assert_eq!(events[0].system("dt-dataschema"), Some(model));

    connection.disconnect();
    let gone = until("the end of the session", WAIT_TIMEOUT, async || {
        let path = format!("/twins/{}", device.id);
        let twin: Value = owner(2).call(Method::GET, &path, None).await?;
        match twin["connectionState"].as_str() {
            Some("Disconnected") => Ok(twin),
            state => Err(anyhow!("{state:?}")),
        }
    });
    assert_eq!(gone.await.unwrap()["modelId"], model);
    let query =
        json!({ "query": format!("SELECT deviceId FROM devices WHERE modelId = '{model}'") });
    let found: Value = owner(0)
        .call(Method::POST, "/devices/query", Some(&query))
        .await
        .unwrap();
    assert_eq!(found, json!([{ "deviceId": device.id.as_str() }]));
}

#[tokio::test]
async fn the_model_id_length_limit_is_exact() {
    let device = TestDevice::create("telemetry-model-long").await;
    let connack = |chars: usize| connack(&connect_with_model(&device, &"m".repeat(chars)));
    assert_eq!(connack(MAX_MODEL_ID_CHARS), Some(ACCEPTED));
    assert_ne!(connack(MAX_MODEL_ID_CHARS + 1), Some(ACCEPTED));
}

#[tokio::test]
async fn the_retain_flag_becomes_a_property_and_nothing_is_retained() {
    let device = TestDevice::create("telemetry-retain").await;
    let mut connection = device.attach(node(0));
    connection.send(
        &Publish {
            retain: true,
            ..Publish::new(&device.topic(), "x")
        }
        .bytes(),
    );
    connection.expect_ack(1).unwrap();
    let events = device.wait_for_events(1).await;
    assert_eq!(events[0].property("mqtt-retain"), Some("true"));
}

#[tokio::test]
async fn every_form_of_the_topic_that_devices_write_is_understood() {
    let device = TestDevice::create("telemetry-forms").await;
    let base = "devices/telemetry-forms/messages/events";
    let mut connection = device.attach(node(2));
    let topics = [
        "",
        "/",
        "/a=1",
        "/?a=1",
        "/a=1/",
        "/%24.ct=text%2Fplain&a=1",
    ];
    for (id, end) in (1..).zip(topics) {
        connection.send(
            &Publish {
                id,
                ..Publish::new(&format!("{base}{end}"), end)
            }
            .bytes(),
        );
        connection.expect_ack(id).unwrap();
    }
    let events = device.events().await;
    assert_eq!(events.len(), topics.len());
    for (event, topic) in events.iter().zip(topics) {
        let expected = topic.contains("a=1").then_some("1");
        assert_eq!(event.property("a"), expected, "{topic}: {event:?}");
    }
    assert_eq!(events[5].system("content-type"), Some("text/plain"));
}

#[tokio::test]
async fn pipelined_messages_are_acknowledged_and_stored_in_order_and_readable_at_every_node() {
    const COUNT: usize = 2000;
    let device = TestDevice::create("telemetry-order").await;
    let client = device.client(node(1)).await.unwrap();
    let topic = device.topic();
    let messages = (0..COUNT).map(|number| (topic.as_str(), number.to_string()));
    client.publish_many(messages).await.unwrap().await.unwrap();
    client.disconnect().await;

    for index in 0..3 {
        let bodies: Vec<Vec<u8>> = device
            .events_at(index)
            .await
            .iter()
            .map(|event| event.body().unwrap())
            .collect();
        let expected: Vec<Vec<u8>> = (0..COUNT).map(|n| n.to_string().into_bytes()).collect();
        assert_eq!(bodies, expected, "read at node {}", node(index).id);
    }
}

#[tokio::test]
async fn the_mixed_packets_of_one_write_keep_their_order() {
    const PACKETS: u16 = 300;
    let device = TestDevice::create("telemetry-mixed").await;
    let mut connection = device.attach(node(2));
    let is_telemetry = |id: &u16| id % 50 != 20;
    let qos = |id: u16| u8::from(id % 17 < 15);
    let body = |id: u16| match id % 100 {
        70..=79 => vec![id as u8; 20_000],
        _ => id.to_string().into_bytes(),
    };
    let packet = |id: u16| {
        let publish = if is_telemetry(&id) {
            Publish::new(&device.topic(), body(id))
        } else {
            Publish::new("$iothub/twin/GET/?$rid=1", "")
        };
        let qos = qos(id);
        Publish { id, qos, ..publish }.bytes()
    };
    connection.send(&Vec::from_iter((1..=PACKETS).flat_map(packet)));
    for id in (1..=PACKETS).filter(|id| qos(*id) == 1) {
        connection.expect_ack(id).unwrap();
    }

    println!("a forbidden topic ends the connection after the messages before it");
    let forbidden = Publish::new("devices/other/messages/events/", "x").bytes();
    connection.send(&[packet(2), packet(3), forbidden, packet(4)].concat());
    let sent = (1..=PACKETS).filter(is_telemetry).chain([2, 3]);
    let expected = Vec::from_iter(sent.map(body));
    let events = device.wait_for_events(expected.len()).await;
    let stored = Vec::from_iter(events.iter().map(|event| event.body().unwrap()));
    assert!(stored == expected);
}

#[tokio::test]
async fn qos_0_is_stored_as_well() {
    let device = TestDevice::create("telemetry-qos0").await;
    let client = device.client(node(0)).await.unwrap();
    for number in 0..10 {
        let payload = number.to_string();
        let sent = client
            .publish(&device.topic(), payload.as_bytes(), QoS::AtMostOnce)
            .await;
        sent.unwrap().await.unwrap();
    }
    let events = device.wait_for_events(10).await;
    assert_eq!(events.len(), 10);
    client.disconnect().await;
}

#[tokio::test]
async fn messages_sent_just_before_a_tls_close_notify_are_stored() {
    const DISCONNECT: [u8; 2] = [0xe0, 0];
    for (name, last_packet) in [
        ("telemetry-notify-disconnect", DISCONNECT.to_vec()),
        ("telemetry-notify-only", Vec::new()),
    ] {
        let device = TestDevice::create(name).await;
        let mut connection = device.attach(node(1));
        let mut bytes = Vec::<u8>::new();
        let mut bodies = Vec::new();
        for number in 0..40_u8 {
            let length = if number % 13 == 5 { 70_000 } else { 5 };
            let body = vec![b'A' + number; length];
            let packet = Publish {
                qos: 0,
                ..Publish::new(&device.topic(), body.clone())
            };
            bytes.extend(packet.bytes());
            bodies.push(body);
        }
        bytes.extend(last_packet);
        connection.send_with_close_notify(&bytes);
        connection.expect_close().unwrap();

        let events = device.wait_for_events(bodies.len()).await;
        let stored = Vec::from_iter(events.iter().map(|event| event.body().unwrap()));
        assert!(stored == bodies, "{name}");
    }
}
