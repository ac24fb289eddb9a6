use reqwest::Method;
use serde_json::{Value, json};

use super::python;
use crate::c2d::back_end::{enqueue, wait_until_empty};
use crate::fixture::{NodeRoles, TestDevice, file, node, owner};

/// Messages that are sent while the device listens.
const LIVE_MESSAGES: usize = 20;

/// The SDK's device, the partition's leader and the back end are on three nodes. One message is queued before the
/// device connects; the others are sent after it completes that one.
async fn run_scenario(name: &str, websockets: bool) {
    let device = TestDevice::create(name).await;
    let nodes = NodeRoles::distinct(&device).await;
    send_with_all_properties(nodes.service, &device).await;

    let listening = listen(&device, nodes.device, LIVE_MESSAGES + 1, websockets);
    let sending = async {
        wait_until_empty(&device).await;
        for number in 0..LIVE_MESSAGES {
            enqueue(nodes.service, &device, &[], &number.to_string()).await;
        }
    };
    let (messages, ()) = tokio::join!(listening, sending);
    assert_eq!(messages.len(), LIVE_MESSAGES + 1);
    check(&messages[0]);
    for (number, message) in messages[1..].iter().enumerate() {
        assert_eq!(message["body"], number.to_string());
    }
    wait_until_empty(&device).await;
}

/// Returns the messages that the SDK's device receives before it disconnects.
async fn listen(device: &TestDevice, at: usize, count: usize, websockets: bool) -> Vec<Value> {
    let key = device.credential.connection_string();
    let address = node(at).address;
    let mut arguments = vec![
        "--connection-string".to_owned(),
        format!("{key};GatewayHostName={address}"),
        "--ca".into(),
        file().ca.display().to_string(),
        "--count".into(),
        count.to_string(),
    ];
    if websockets {
        arguments.push("--websockets".to_owned());
    }
    let output = python::run("c2d.py", &arguments).await.unwrap();
    let messages = output
        .lines()
        .map(|line| serde_json::from_str(line).unwrap());
    messages.collect()
}

/// Sends a batch of one message, because a batch preserves the case of property names.
async fn send_with_all_properties(at: usize, device: &TestDevice) {
    let path = format!("/devices/{}/messages/devicebound", device.id);
    let batch = json!([{
        "body": "{\"first\": true}",
        "base64Encoded": false,
        "properties": {
            "iothub-messageid": "id/1",
            "iothub-correlationid": "c & d",
            "iothub-userid": "u",
            "iothub-contenttype": "application/json",
            "iothub-contentencoding": "utf-8",
            "iothub-app-Color": "50% of ä, + and ?",
        },
    }]);
    let request = owner(at)
        .authorized(Method::POST, &path)
        .header("Content-Type", "application/vnd.microsoft.iothub.json")
        .header("iothub-ack", "full")
        .body(batch.to_string());
    assert_eq!(request.send().await.unwrap().status(), 201);
}

fn check(message: &Value) {
    assert_eq!(message["body"], "{\"first\": true}");
    assert_eq!(message["messageId"], "id/1");
    assert_eq!(message["correlationId"], "c & d");
    assert_eq!(message["userId"], "u");
    assert_eq!(message["contentType"], "application/json");
    assert_eq!(message["contentEncoding"], "utf-8");
    assert_eq!(message["ack"], "full");
    assert_eq!(message["properties"]["Color"], "50% of ä, + and ?");
}

#[tokio::test]
async fn the_device_sdk_receives_messages_over_mqtt() {
    run_scenario("sdk-c2d-mqtt", false).await;
}

#[tokio::test]
async fn the_device_sdk_receives_messages_over_web_sockets() {
    run_scenario("sdk-c2d-ws", true).await;
}

/// The SDK closes its socket right after its last packet, without a TLS `close_notify`.
#[tokio::test]
async fn a_message_acknowledged_just_before_closing_is_not_redelivered() {
    for (name, websockets) in [("sdk-c2d-last-mqtt", false), ("sdk-c2d-last-ws", true)] {
        let device = TestDevice::create(name).await;
        for number in 0..5 {
            enqueue(0, &device, &[], &number.to_string()).await;
        }
        assert_eq!(listen(&device, 1, 5, websockets).await.len(), 5);
        wait_until_empty(&device).await;
    }
}
