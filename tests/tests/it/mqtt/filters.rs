//! The messages that each topic filter matches, and the effect of unsubscribing.

use std::time::Duration;

use reqwest::Method;
use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::{Message, Properties};
use roost_amqp::codec::{Encode as _, Role};
use roost_harness::amqp::frames;
use roost_harness::from_now;
use serde_json::{Value, json};

use crate::c2d::back_end::{enqueue, filter, list, wait_until_empty};
use crate::fixture::{ACCEPTED, Connect, RawAmqp, TestDevice, mqtt_connect, node, owner};

const LINK: u32 = 20;

/// `AZ_IOT_HUB_CLIENT_C2D_SUBSCRIBE_TOPIC` of `az_iot_hub_client.h`.
const EMBEDDED_C: &str = "devices/+/messages/devicebound/#";

/// Creates the device's module `m` and returns its CONNECT packet.
async fn module_of(device: &TestDevice) -> Connect {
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
    Connect {
        client_id: credential.identity.to_string(),
        username: Some(credential.username()),
        password: Some(credential.token()),
        ..device.connect_packet()
    }
}

/// Sends to the module `m` as service SDKs do.
fn send_to_module(device: &TestDevice, body: &'static str) {
    let mut sender = RawAmqp::open(node(1));
    let token = owner(1).token(&[], from_now(Duration::from_secs(3_600)));
    assert_eq!(sender.put_token(&token).unwrap(), 200);
    let commands = frames::attach(LINK, Role::Sender, "/messages/devicebound");
    sender.attached(&commands).unwrap();
    let to = format!("/devices/{}/modules/m/messages/devicebound", device.id);
    let message = Message {
        properties: Some(Properties {
            to: Some(to),
            ..Properties::default()
        }),
        ..Message::data(body)
    };
    let state = sender.send(LINK, 0, &message.to_bytes()).unwrap();
    assert_eq!(state, DeliveryState::Accepted);
}

/// `EnableEventReceiveAsync` of the C# SDK's `MqttTransportHandler.cs` subscribes to nothing else.
#[tokio::test]
async fn a_module_receives_messages_through_its_catch_all_filter() {
    let device = TestDevice::create("filter-module").await;
    let connect = module_of(&device).await;
    let (mut module, code) = mqtt_connect(node(0), &connect);
    assert_eq!(code, Some(ACCEPTED));
    let all = format!("devices/{}/modules/m/#", device.id);
    assert_eq!(module.subscribed(&[(&all, 1)]), [1]);
    send_to_module(&device, "for m");
    let message = module.expect_message();
    let topic = format!(
        "devices/{}/modules/m/messages/devicebound/%24.to=",
        device.id
    );
    assert!(message.topic.starts_with(&topic), "{}", message.topic);
    assert_eq!(message.payload, b"for m");
    module.acknowledge(message.id);

    // Only unsubscribing from the subscribed filter stops delivery.
    let messages = format!("devices/{}/modules/m/messages/devicebound/#", device.id);
    module.unsubscribed(&[&messages]);
    send_to_module(&device, "still");
    let message = module.expect_message();
    assert_eq!(message.payload, b"still");
    module.acknowledge(message.id);
    module.unsubscribed(&[&all]);
    send_to_module(&device, "waits");
    module.expect_silence(Duration::from_millis(500));
}

#[tokio::test]
async fn a_wildcard_filter_delivers_the_devices_messages_and_is_unsubscribed_separately() {
    let device = TestDevice::create("filter-wildcards").await;
    let other = TestDevice::create("filter-other").await;
    let mut connection = device.attach(node(0));
    let own = filter(&device);
    assert_eq!(connection.subscribed(&[(EMBEDDED_C, 1), (&own, 1)]), [1, 1]);
    enqueue(1, &other, &[], "not for this device").await;
    for (body, ended) in [("a", &*own), ("b", EMBEDDED_C)] {
        enqueue(1, &device, &[], body).await;
        let message = connection.expect_message();
        assert_eq!(message.payload, body.as_bytes());
        connection.acknowledge(message.id);
        wait_until_empty(&device).await;
        connection.unsubscribed(&[ended]);
    }
    enqueue(1, &device, &[], "waits").await;
    connection.expect_silence(Duration::from_millis(500));
    assert_eq!(list(1, &other, "queue").await.len(), 1);
}
