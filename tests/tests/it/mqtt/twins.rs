//! Twins over raw MQTT: exact topics, statuses and bodies, and boundary tests of the limits.

use reqwest::Method;
use roost_harness::until;
use roost_model::Limits;
use serde_json::{Value, json};

use crate::fixture::{NodeRoles, Publish, RawMqtt, TestDevice, WAIT_TIMEOUT, node, owner};

const RESPONSES: (&str, u8) = ("$iothub/twin/res/#", 0);
const DESIRED: (&str, u8) = ("$iothub/twin/PATCH/properties/desired/#", 0);
const GET: &str = "$iothub/twin/GET/?$rid=";
const REPORT: &str = "$iothub/twin/PATCH/properties/reported/?$rid=";

fn request(connection: &mut RawMqtt, topic: &str, payload: &str) {
    let packet = Publish {
        qos: 0,
        ..Publish::new(topic, payload)
    };
    connection.send(&packet.bytes());
}

/// Patches the reported properties and returns the response's topic and body.
fn report(connection: &mut RawMqtt, payload: &str) -> (String, Vec<u8>) {
    request(connection, &format!("{REPORT}r"), payload);
    connection.expect_publish()
}

/// Asserts that the response's topic has `status` and returns the error code.
fn error(response: (String, Vec<u8>), status: u16) -> u64 {
    let (topic, payload) = response;
    assert_eq!(topic, format!("$iothub/twin/res/{status}/?$rid=r"));
    let body: Value = serde_json::from_slice(&payload).unwrap();
    for member in ["trackingId", "message", "timestampUtc"] {
        let text = body[member].as_str().unwrap();
        assert!(!text.is_empty(), "{member}");
    }
    body["errorCode"].as_u64().unwrap()
}

async fn change(at: usize, device: &TestDevice, method: Method, body: Value) -> Value {
    let path = format!("/twins/{}", device.id);
    owner(at).call(method, &path, Some(&body)).await.unwrap()
}

#[tokio::test]
async fn requests_do_not_overtake_the_subscriptions_before_them() {
    let device = TestDevice::create("twin-pipelined").await;
    let mut connection = device.attach(node(1));
    let mut bytes = Vec::new();
    for (id, filter) in (1..).zip(["$iothub/methods/POST/#", DESIRED.0, RESPONSES.0]) {
        let length = u8::try_from(filter.len()).unwrap();
        bytes.extend([0x82, length + 5, 0, id, 0, length]);
        bytes.extend(filter.bytes().chain([0]));
    }
    for (topic, payload) in [(format!("{GET}g"), ""), (format!("{REPORT}r"), "no JSON")] {
        let packet = Publish {
            qos: 0,
            ..Publish::new(&topic, payload)
        };
        bytes.extend(packet.bytes());
    }
    connection.send(&bytes);
    for _ in 0..3 {
        assert_eq!(connection.expect_suback(), [0]);
    }
    let mut topics = [(); 2].map(|()| connection.expect_publish().0);
    topics.sort();
    assert_eq!(
        topics,
        [
            "$iothub/twin/res/200/?$rid=g",
            "$iothub/twin/res/400/?$rid=r"
        ]
    );
}

#[tokio::test]
async fn requests_are_answered_on_the_topics_that_sdks_compare() {
    let device = TestDevice::create("twin-topics").await;
    let nodes = NodeRoles::distinct(&device).await;
    let mut connection = device.attach(node(nodes.device));
    assert_eq!(connection.subscribed(&[RESPONSES, DESIRED]), [0, 0]);

    request(&mut connection, &format!("{GET}a%20b"), " ");
    let (topic, body) = connection.expect_publish();
    assert_eq!(topic, "$iothub/twin/res/200/?$rid=a%20b");
    let empty = r#"{"desired":{"$version":1},"reported":{"$version":1}}"#;
    assert_eq!(String::from_utf8(body).unwrap(), empty);

    request(
        &mut connection,
        &format!("{REPORT}7"),
        r#"{"b":1,"a":null}"#,
    );
    let (topic, body) = connection.expect_publish();
    assert_eq!(topic, "$iothub/twin/res/204/?$rid=7&$version=2");
    assert_eq!(body, b"");

    change(
        nodes.service,
        &device,
        Method::PATCH,
        json!({"properties": {"desired": {"x": {"y": [1]}}}}),
    )
    .await;
    let (topic, body) = connection.expect_publish();
    assert_eq!(topic, "$iothub/twin/PATCH/properties/desired/?$version=2");
    assert_eq!(body, br#"{"x":{"y":[1]},"$version":2}"#);

    // Clearing a section lists every removed key.
    change(
        nodes.service,
        &device,
        Method::PATCH,
        json!({"properties": {"desired": null}}),
    )
    .await;
    let (topic, body) = connection.expect_publish();
    assert_eq!(topic, "$iothub/twin/PATCH/properties/desired/?$version=3");
    assert_eq!(body, br#"{"x":null,"$version":3}"#);
}

#[tokio::test]
async fn a_request_of_qos_1_is_answered_and_acknowledged() {
    let device = TestDevice::create("twin-qos").await;
    let mut connection = device.attach(node(0));
    assert_eq!(connection.subscribed(&[("$iothub/twin/res/#", 1)]), [1]);
    let packet = Publish {
        qos: 1,
        id: 9,
        ..Publish::new(&format!("{REPORT}q"), r#"{"a":1}"#)
    };
    connection.send(&packet.bytes());
    let (topic, _) = connection.expect_publish();
    assert_eq!(topic, "$iothub/twin/res/204/?$rid=q&$version=2");
    connection.expect_ack(9).unwrap();
}

#[tokio::test]
async fn a_report_can_be_conditional_on_a_version() {
    let device = TestDevice::create("twin-version").await;
    let mut connection = device.attach(node(1));
    assert_eq!(connection.subscribed(&[RESPONSES]), [0]);
    request(
        &mut connection,
        &format!("{REPORT}r&$version=1"),
        r#"{"a":1}"#,
    );
    let (topic, _) = connection.expect_publish();
    assert_eq!(topic, "$iothub/twin/res/204/?$rid=r&$version=2");
    request(
        &mut connection,
        &format!("{REPORT}r&$version=1"),
        r#"{"a":2}"#,
    );
    assert_eq!(error(connection.expect_publish(), 412), 412_001);
}

#[tokio::test]
async fn an_invalid_twin_document_is_refused_and_changes_nothing() {
    let device = TestDevice::create("twin-bad").await;
    let mut connection = device.attach(node(2));
    assert_eq!(connection.subscribed(&[RESPONSES]), [0]);
    let bad = [
        "",
        "{",
        "[]",
        "7",
        r#"{"a":1,"a":2}"#,
        r#"{"a.b":1}"#,
        r#"{"$a":1}"#,
        r#"{"a b":1}"#,
        r#"{"":1}"#,
        r#"{"a":[null]}"#,
        r#"{"a":4503599627370496}"#,
        r#"{"a":1e999}"#,
    ];
    for payload in bad {
        let response = report(&mut connection, payload);
        assert_eq!(error(response, 400), 400_004, "{payload}");
    }
    request(&mut connection, &format!("{GET}1"), "");
    let (_, body) = connection.expect_publish();
    let twin: Value = serde_json::from_slice(&body).unwrap();
    assert_eq!(twin["reported"], json!({"$version": 1}));
}

#[tokio::test]
async fn a_report_at_each_limit_is_accepted_and_one_past_it_is_refused() {
    let device = TestDevice::create("twin-limits").await;
    let mut connection = device.attach(node(0));
    assert_eq!(connection.subscribed(&[RESPONSES]), [0]);
    let nested = |depth: usize| {
        let inner = format!("{}1{}", r#"{"o":"#.repeat(depth), "}".repeat(depth));
        format!(r#"{{"o":{inner}}}"#)
    };
    let text = |length: usize| format!(r#"{{"t":"{}"}}"#, "x".repeat(length));
    let key = |length: usize| format!(r#"{{"{}":null}}"#, "k".repeat(length));
    let array = |length: usize| format!(r#"{{"l":["{}"]}}"#, "x".repeat(length));
    for (taken, refused) in [
        (nested(10), nested(11)),
        (text(4096), text(4097)),
        (array(4096), array(4097)),
        (key(1024), key(1025)),
        (
            r#"{"n":-4503599627370496}"#.to_owned(),
            r#"{"n":-4503599627370497}"#.to_owned(),
        ),
    ] {
        let (topic, _) = report(&mut connection, &taken);
        assert!(topic.starts_with("$iothub/twin/res/204/"), "{topic}");
        assert_eq!(error(report(&mut connection, &refused), 400), 400_004);
    }

    // Fill the section with properties that each have a one-character name and a 4,095-character value.
    let full = Limits::default().max_reported_bytes / 4096;
    let clear = r#"{"o":null,"t":null,"l":null,"n":null}"#;
    report(&mut connection, clear);
    for name in ('a'..='h').take(full) {
        let full = format!(r#"{{"{name}":"{}"}}"#, "x".repeat(4095));
        let (topic, _) = report(&mut connection, &full);
        assert!(topic.starts_with("$iothub/twin/res/204/"), "{topic}");
    }
    let past = report(&mut connection, r#"{"i":""}"#);
    let text = String::from_utf8_lossy(&past.1).into_owned();
    assert!(
        text.contains("32769 bytes: limits.max_reported_bytes allows at most 32768"),
        "{text}"
    );
    assert_eq!(error(past, 413), 413_001);
    let (topic, _) = report(&mut connection, r#"{"h":null,"i":"x"}"#);
    assert!(topic.starts_with("$iothub/twin/res/204/"), "{topic}");
}

#[tokio::test]
async fn only_a_subscribed_device_is_notified_of_changes() {
    let device = TestDevice::create("twin-unsubscribed").await;
    let nodes = NodeRoles::distinct(&device).await;
    let mut connection = device.attach(node(nodes.device));
    let set = |value: u32| json!({"properties": {"desired": {"v": value}}});
    change(nodes.service, &device, Method::PATCH, set(1)).await;
    assert_eq!(connection.subscribed(&[RESPONSES, DESIRED]), [0, 0]);
    change(nodes.service, &device, Method::PATCH, set(2)).await;
    let (topic, _) = connection.expect_publish();
    assert!(topic.ends_with("?$version=3"), "{topic}");
    connection.unsubscribe(&[DESIRED.0]);
    change(nodes.service, &device, Method::PATCH, set(3)).await;
    // The next packet is the response to the device's own request.
    request(&mut connection, &format!("{GET}1"), "");
    let (topic, body) = connection.expect_publish();
    assert_eq!(topic, "$iothub/twin/res/200/?$rid=1");
    let twin: Value = serde_json::from_slice(&body).unwrap();
    assert_eq!(twin["desired"], json!({"v": 3, "$version": 4}));
}

#[tokio::test]
async fn a_device_reports_its_own_twin_only() {
    let device = TestDevice::create("twin-foreign").await;
    for topic in [
        "$iothub/twin/PATCH/properties/desired/?$rid=1",
        "$iothub/twin/PATCH/properties/reported/",
        "$iothub/twin/DELETE/?$rid=1",
    ] {
        let mut connection = device.attach(node(0));
        request(&mut connection, topic, "{}");
        connection.expect_close().unwrap();
    }
}

#[tokio::test]
async fn reports_sent_just_before_a_disconnect_are_stored() {
    const DISCONNECT: [u8; 2] = [0xe0, 0];
    let device = TestDevice::create("twin-last-reports").await;
    let nodes = NodeRoles::distinct(&device).await;
    let mut connection = device.attach(node(nodes.device));
    let text = "x".repeat(4_000);
    for number in 1..=3 {
        let patch = json!({ "a": text, "b": text, "number": number }).to_string();
        request(&mut connection, &format!("{REPORT}{number}"), &patch);
    }
    connection.send(&DISCONNECT);
    let path = format!("/twins/{}", device.id);
    let service = owner(nodes.service);
    let stored = until("the last report", WAIT_TIMEOUT, async || {
        let twin: Value = service.call(Method::GET, &path, None).await.unwrap();
        match twin["properties"]["reported"]["number"].as_u64() {
            Some(3) => Ok(()),
            number => Err(format!("{number:?}")),
        }
    });
    stored.await.unwrap();
}

#[tokio::test]
async fn a_short_report_does_not_overtake_a_long_one() {
    let device = TestDevice::create("twin-long-and-short").await;
    let mut connection = device.attach(node(0));
    assert_eq!(connection.subscribed(&[RESPONSES]), [0]);
    let text = "x".repeat(4_000);
    let long = json!({ "a": text, "b": text, "last": "long" }).to_string();
    request(&mut connection, &format!("{REPORT}1"), &long);
    request(
        &mut connection,
        &format!("{REPORT}2"),
        r#"{"last":"short"}"#,
    );
    for _ in 0..2 {
        let (topic, _) = connection.expect_publish();
        assert!(topic.starts_with("$iothub/twin/res/204/"), "{topic}");
    }
    request(&mut connection, &format!("{GET}3"), " ");
    let twin: Value = serde_json::from_slice(&connection.expect_publish().1).unwrap();
    assert_eq!(twin["reported"]["last"], "short");
    assert_eq!(twin["reported"]["a"], text);
}
