//! Telemetry over HTTPS. Over MQTT it is in `mqtt/refused.rs`, over AMQP in `amqp/limits.rs`.

use reqwest::{Method, RequestBuilder};
use roost_model::{ErrorCode, Limits};
use serde_json::{Value, json};

use super::expect_success;
use crate::fixture::{Snapshot, TestDevice, owner, refused};

fn post(device: &TestDevice) -> RequestBuilder {
    let path = format!("/devices/{}/messages/events", device.id);
    owner(1)
        .request(Method::POST, &path)
        .header("Authorization", device.credential.token())
}

fn batch(device: &TestDevice, items: &[Value]) -> RequestBuilder {
    post(device)
        .header("Content-Type", "application/vnd.microsoft.iothub.json")
        .body(Value::from(items).to_string())
}

fn text(bytes: usize) -> Value {
    json!({ "body": "x".repeat(bytes), "base64Encoded": false })
}

#[tokio::test]
async fn the_message_size_limit_is_exact() {
    let device = TestDevice::create("limits-message").await;
    let max = Limits::default().max_message_bytes;
    // Names and values of properties count.
    let post = |bytes: usize| {
        post(&device)
            .header("iothub-app-ab", "cde")
            .body(vec![b'x'; bytes])
    };
    expect_success("the largest", post(max - 5)).await;
    let events = device.wait_for_events(1).await;
    assert_eq!(events[0].body().unwrap().len(), max - 5);
    let before = Snapshot::of(&device).await;
    let larger = post(max - 4);
    refused("a byte more", larger, ErrorCode::MessageTooLarge).await;
    before.assert_unchanged().await;
}

#[tokio::test]
async fn the_batch_count_and_size_limits_are_exact() {
    let device = TestDevice::create("limits-batch").await;
    let limits = Limits::default();
    let count = limits.max_batch_messages;
    let bytes = limits.max_batch_bytes;
    let many = vec![text(1); count + 1];
    expect_success("at the count limit", batch(&device, &many[..count])).await;
    let half = bytes / 2;
    expect_success(
        "at the size limit",
        batch(&device, &[text(half), text(bytes - half)]),
    )
    .await;
    device.wait_for_events(count + 2).await;
    let before = Snapshot::of(&device).await;
    let more = batch(&device, &many);
    refused("one more", more, ErrorCode::MessageTooLarge).await;
    let larger = batch(&device, &[text(half), text(bytes - half + 1)]);
    refused("a byte more", larger, ErrorCode::MessageTooLarge).await;
    before.assert_unchanged().await;
}
