//! Requests over MQTT that have to wait for the hub.

use std::time::Duration;

use reqwest::Method;
use roost_harness::{from_now, now, until};
use roost_model::ErrorCode;
use serde_json::{Value, json};

use crate::fixture::{
    ACCEPTED, Connect, NOT_AUTHORIZED, Publish, RawMqtt, TestCluster, TestDevice, WAIT_TIMEOUT,
    refused,
};

const RESPONSES: (&str, u8) = ("$iothub/twin/res/#", 0);
const PINGREQ: [u8; 2] = [0xc0, 0];
const PINGRESP: u8 = 0xd0;
const REPORTS: u64 = 5;
/// Longer than one attempt to reach a leader.
const SILENCE: Duration = Duration::from_secs(10);

async fn connect(hub: &TestCluster, name: &str) -> (TestDevice, RawMqtt) {
    let device = hub.device(name).await;
    let connect = Connect {
        keep_alive: 600,
        ..device.connect_packet()
    };
    let (connection, code) = hub.connack_to(1, &connect);
    assert_eq!(code, Some(ACCEPTED));
    (device, connection)
}

async fn subscribed(hub: &TestCluster, name: &str) -> (TestDevice, RawMqtt) {
    let (device, mut connection) = connect(hub, name).await;
    assert_eq!(connection.subscribed(&[RESPONSES]), [0]);
    (device, connection)
}

fn request(connection: &mut RawMqtt, topic: &str, payload: &str) {
    let packet = Publish {
        qos: 0,
        ..Publish::new(&format!("$iothub/twin/{topic}"), payload)
    };
    connection.send(&packet.bytes());
}

fn report(connection: &mut RawMqtt, number: u64) {
    let topic = format!("PATCH/properties/reported/?$rid={number}");
    request(connection, &topic, &json!({ "n": number }).to_string());
}

/// Returns the topic of the response to a report, if the session's reports are numbered from 1.
fn stored(number: u64) -> String {
    format!(
        "$iothub/twin/res/204/?$rid={number}&$version={}",
        number + 1
    )
}

async fn assert_last_report(hub: &TestCluster, device: &TestDevice, number: u64) {
    let path = format!("/twins/{}", device.id);
    let twin: Value = hub.call(Method::GET, &path, None).await;
    let reported = &twin["properties"]["reported"];
    assert_eq!(reported["n"], number, "{path}");
    assert_eq!(reported["$version"], number + 1, "{path}");
}

#[tokio::test]
async fn twin_requests_wait_for_a_quorum_and_are_applied_once_and_in_order() {
    let mut hub = TestCluster::start("mqtt-outage", 3, &[]).await;
    let (writer, mut writing) = subscribed(&hub, "writer").await;
    let (_, mut reading) = subscribed(&hub, "reader").await;
    let (_, mut subscribing) = connect(&hub, "subscriber").await;
    let mut early = Vec::new();
    for number in 0..8 {
        early.push(subscribed(&hub, &format!("early-{number}")).await);
    }

    println!("report while the remaining node still leads some partitions");
    hub.kill(2);
    hub.kill(3);
    for (_, connection) in &mut early {
        report(connection, 1);
    }
    let twin = hub.request(Method::GET, "/twins/writer");
    refused("a back end", twin, ErrorCode::ServiceUnavailable).await;

    println!("send requests without any leader");
    (1..=REPORTS).for_each(|number| report(&mut writing, number));
    request(&mut reading, "GET/?$rid=g", "");
    subscribing.subscribe(&[RESPONSES]);
    report(&mut subscribing, 1);
    writing.expect_silence(SILENCE);
    writing.send(&PINGREQ);
    assert_eq!(writing.receive().unwrap().unwrap().first, PINGRESP);
    request(&mut writing, "PATCH/properties/reported/?$rid=x", "no JSON");
    assert_eq!(writing.expect_publish().0, "$iothub/twin/res/400/?$rid=x");

    println!("restore the quorum");
    hub.start_node(2);
    hub.start_node(3);
    hub.until_ready().await;
    let mut responses = Vec::from_iter((0..REPORTS).map(|_| writing.expect_publish().0));
    responses.sort();
    assert_eq!(responses, Vec::from_iter((1..=REPORTS).map(stored)));
    assert_last_report(&hub, &writer, REPORTS).await;
    assert_eq!(reading.expect_publish().0, "$iothub/twin/res/200/?$rid=g");
    assert_eq!(subscribing.expect_suback(), [0]);
    assert_eq!(subscribing.expect_publish().0, stored(1));
    for (device, connection) in &mut early {
        assert_eq!(connection.expect_publish().0, stored(1), "{}", device.id);
        assert_last_report(&hub, device, 1).await;
    }
}

#[tokio::test]
async fn a_token_that_expires_while_its_connect_waits_is_no_bad_credential() {
    let hub = TestCluster::start("mqtt-expiring", 1, &[]).await;
    let device = hub.device("expiring").await;
    let other = hub.device("ahead").await;
    hub.allow_one_connect_a_second(&[]).await;
    let open = || RawMqtt::open_with(&hub.node(1), hub.trust().config()).unwrap();
    let mut ahead = [open(), open(), open(), open()];
    for connection in &mut ahead {
        connection.send(&other.connect_packet().bytes());
    }
    let lifetime = Duration::from_secs(3);
    let connect = Connect {
        password: Some(device.password(&device.credential.key, lifetime)),
        ..device.connect_packet()
    };
    let expiry = from_now(lifetime);
    assert_ne!(hub.connack_to(1, &connect).1, Some(NOT_AUTHORIZED));

    let refused = until(
        "the refusal of the expired token",
        WAIT_TIMEOUT,
        async || {
            let code = (now() > expiry).then(|| hub.connack_to(1, &connect).1);
            (code == Some(Some(NOT_AUTHORIZED)))
                .then_some(())
                .ok_or(format!("{code:?}"))
        },
    );
    refused.await.unwrap();
}
