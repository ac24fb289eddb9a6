//! A violation of the protocol closes its connection, and the device shows why. For plain MQTT, see `standard.py`.

use reqwest::Method;
use roost_harness::until;
use serde_json::Value;

use crate::fixture::{Publish, TestDevice, WAIT_TIMEOUT, node, owner};

#[tokio::test]
async fn a_violation_closes_only_its_connection_and_shows_on_the_device() {
    let bystander = TestDevice::create("violation-bystander").await;
    let mut other = bystander.attach(node(0));
    let qos_2 = Publish {
        qos: 2,
        ..Publish::new("a", "x")
    };
    let cases = [
        (vec![0xf0, 0], "Decoding error: UnsupportedPacketType"),
        (vec![0x82, 2, 0, 7], "SUBSCRIBE packet: it has no topic"),
        (vec![0x20, 2, 0, 0], "not expected from client"),
        (bystander.connect_packet().bytes(), "[MQTT-3.1.0-2]"),
        (Publish::new("a/#", "x").bytes(), "[MQTT-3.3.2-2]"),
        (qos_2.bytes(), "QoS 2 is not supported"),
        (vec![0x50, 2, 0, 1], "packet id that is not in flight"),
        (vec![0x82, 7, 0, 7, 0, 2, b'a', b'#', 1], "[MQTT-4.7.1-*]"),
        (
            vec![0xa2, 0x80, 0x80, 0x40],
            "an UNSUBSCRIBE packet has more",
        ),
    ];
    for (number, (bytes, cause)) in cases.into_iter().enumerate() {
        let device = TestDevice::create(&format!("violation-{number}")).await;
        let mut connection = device.attach(node(0));
        connection.send(&bytes);
        connection.expect_close().unwrap();
        let path = format!("/devices/{}/connection", device.id);
        let shown = until(cause, WAIT_TIMEOUT, async || {
            let shown = owner(1).call(Method::GET, &path, None).await;
            let shown: Value = shown.map_err(|error| format!("{error:#}"))?;
            let is_shown = shown["lastDisconnect"]["cause"].to_string().contains(cause);
            is_shown.then_some(()).ok_or(shown.to_string())
        });
        shown.await.unwrap();
    }
    other.send(&Publish::new(&bystander.topic(), "still here").bytes());
    other.expect_ack(1).unwrap();
}
