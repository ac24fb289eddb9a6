//! Devices with a backlog of telemetry while the hub has no disk space.

use std::ops::RangeInclusive;
use std::time::Duration;

use reqwest::Method;
use roost_amqp::codec::Encode as _;
use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::Message;
use roost_harness::amqp::Peer;
use roost_harness::until;
use serde_json::{Value, json};

use crate::fixture::{
    Publish, RawAmqp, RawMqtt, TELEMETRY, TestCluster, TestDevice, WAIT_TIMEOUT, rejection,
    sdk_link,
};
use crate::mqtt::methods::{REQUESTS, request, respond};

fn publish(connection: &mut RawMqtt, device: &TestDevice, ids: RangeInclusive<u16>, bytes: usize) {
    for id in ids {
        let mut body = id.to_string();
        body += &" ".repeat(bytes.saturating_sub(body.len()));
        let publish = Publish::new(&device.topic(), body);
        connection.send(&Publish { id, ..publish }.bytes());
    }
}

async fn assert_method_answered(hub: &TestCluster, device: &TestDevice, connection: &mut RawMqtt) {
    let (owner, path) = (hub.owner(), format!("/twins/{}/methods", device.id));
    let body = json!({"methodName": "stop"});
    let call =
        tokio::spawn(async move { owner.call::<Value>(Method::POST, &path, Some(&body)).await });
    let (rid, _) = request(connection, "stop");
    respond(connection, 200, &rid, "{}");
    assert_eq!(call.await.unwrap().unwrap()["status"], 200);
}

async fn amqp_device(hub: &TestCluster, sdk: &str) -> Peer {
    let device = hub.device(sdk).await;
    let mut peer = RawAmqp::open_at(hub, 1);
    assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    peer.attached(&sdk_link(TELEMETRY, &device, &format!("{sdk}/1.15.0")))
        .unwrap();
    peer
}

/// Returns the numbers in the device's stored events, without repeats.
async fn stored_ids(hub: &TestCluster, device: &TestDevice) -> Vec<u16> {
    let mut ids = Vec::new();
    for event in hub.owner().events(device.partition, 0).await.unwrap() {
        if event.device() == device.id.as_str() {
            let id = String::from_utf8(event.body().unwrap())
                .unwrap()
                .trim()
                .parse()
                .unwrap();
            if !ids.contains(&id) {
                ids.push(id);
            }
        }
    }
    ids
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backlog_blocks_no_method_and_is_later_stored_in_order() {
    let mut hub = TestCluster::start("full-disks", 3, &[]).await;
    for id in [2, 3] {
        hub.restart_with(id, "ROOST_NODE__DISK_RESERVE_BYTES=1000000000000000000");
        hub.until_ready().await;
    }
    // This line comes well after the node has told the others about its disk.
    let is_full = async || {
        hub.log(3)
            .find("has no disk space for events")
            .ok_or("not yet")
    };
    until("full disks", WAIT_TIMEOUT, is_full).await.unwrap();

    println!("over AMQP, only the C SDK's telemetry waits");
    let message = Message::data("1").to_bytes();
    let mut c = amqp_device(&hub, "iothubclient").await;
    let held = c.queue_message(TELEMETRY, 0, &message);
    c.wire.flush().unwrap();
    let state = amqp_device(&hub, "azure-iot-device")
        .await
        .send(TELEMETRY, 0, &message);
    assert_eq!(
        rejection(&state.unwrap()),
        "com.microsoft:device-container-throttled"
    );

    println!("over MQTT, methods are answered behind any backlog, and no connection closes");
    let mut clients = Vec::new();
    for (name, count, bytes) in [
        ("many", 200, 10),
        ("large", 30, 10_000),
        ("whole", 1, 262_130),
        ("short", 20, 10),
    ] {
        let device = hub.device(name).await;
        let (mut connection, _) = hub.connack(1, &device);
        connection.subscribed(&[REQUESTS]);
        publish(&mut connection, &device, 1..=count, bytes);
        // This one may fit, but must not overtake one that did not.
        publish(&mut connection, &device, count + 1..=count + 1, 1);
        assert_method_answered(&hub, &device, &mut connection).await;
        clients.push((device, connection, count + 1));
    }
    let (device, mut short, count) = clients.pop().unwrap();
    let node_js = hub.device("node-js").await;
    let mut connect = node_js.connect_packet();
    connect.username = connect
        .username
        .map(|name| name + "&DeviceClientType=azure-iot-device%2F1.18.4");
    let (mut repeating, _) = hub.connack_to(1, &connect);
    repeating.subscribed(&[REQUESTS]);
    publish(&mut repeating, &node_js, 1..=1, 1);
    short.expect_silence(Duration::from_secs(31));
    // The SDK for Node.js now publishes a copy.
    publish(&mut repeating, &node_js, 2..=2, 1);
    assert_method_answered(&hub, &node_js, &mut repeating).await;

    println!("with space, a short backlog is stored on its own connection");
    hub.restart_with(3, "ROOST_NODE__DISK_RESERVE_BYTES=0");
    assert_eq!(c.outcome(held).unwrap(), DeliveryState::Accepted);
    (1..=count).for_each(|id| short.expect_ack(id).unwrap());

    println!("a client that publishes copies sends its message once more");
    assert!(repeating.receive().unwrap().is_none());
    assert_eq!(stored_ids(&hub, &node_js).await, [0; 0]);

    println!("a long backlog is sent again");
    for (device, mut connection, count) in clients {
        let mut next = 1_u16;
        while let Some(packet) = connection.receive().unwrap() {
            assert_eq!(packet.body, next.to_be_bytes());
            next += 1;
        }
        assert!(next <= count);
        let (mut connection, _) = hub.connack(1, &device);
        publish(&mut connection, &device, next..=count, 1);
        (next..=count).for_each(|id| connection.expect_ack(id).unwrap());
        assert_eq!(stored_ids(&hub, &device).await, Vec::from_iter(1..=count));
    }
    assert_method_answered(&hub, &device, &mut short).await;
}
