//! Limits on direct method names, payloads and timeouts. The pending call limit is tested in `mqtt/methods.rs`.

use reqwest::{Method, RequestBuilder};
use roost_model::limits::{
    MAX_METHOD_NAME_CHARS, MAX_METHOD_TIMEOUT_SECONDS, MIN_METHOD_RESPONSE_SECONDS,
};
use roost_model::{ErrorCode, Limits};
use serde_json::{Value, json};

use super::{expect_success, json_request};
use crate::fixture::{TestDevice, node, refused};
use crate::mqtt::methods::{REQUESTS, request, respond};

fn call(device: &TestDevice, body: &Value) -> RequestBuilder {
    let path = format!("/twins/{}/methods", device.id);
    json_request(Method::POST, &path, body)
}

/// Returns JSON that is `bytes` bytes long.
fn json_of(bytes: usize) -> String {
    format!("\"{}\"", "x".repeat(bytes - 2))
}

#[tokio::test]
async fn names_payloads_and_answers_go_up_to_their_limits() {
    let device = TestDevice::create("limits-method").await;
    let max = Limits::default().max_method_payload_bytes;
    let mut connection = device.attach(node(1));
    assert_eq!(connection.subscribed(&[REQUESTS]), [0]);
    let name = "m".repeat(MAX_METHOD_NAME_CHARS);
    let payload: Value = serde_json::from_str(&json_of(max)).unwrap();
    let body = json!({
        "methodName": name,
        "payload": payload,
        "responseTimeoutInSeconds": MAX_METHOD_TIMEOUT_SECONDS,
    });
    let called = tokio::spawn(call(&device, &body).send());
    let mut connection = tokio::task::spawn_blocking(move || {
        let (rid, sent) = request(&mut connection, &name);
        assert_eq!(sent.len(), max);
        respond(&mut connection, 200, &rid, &json_of(max));
        connection
    })
    .await
    .unwrap();
    let response: Value = called.await.unwrap().unwrap().json().await.unwrap();
    assert_eq!(response, json!({ "status": 200, "payload": payload }));

    println!("one past each");
    let longer = json!({ "methodName": "m".repeat(MAX_METHOD_NAME_CHARS + 1) });
    refused(
        "its name",
        call(&device, &longer),
        ErrorCode::ArgumentInvalid,
    )
    .await;
    let larger: Value = serde_json::from_str(&json_of(max + 1)).unwrap();
    let larger = json!({ "methodName": "m", "payload": larger });
    refused(
        "its payload",
        call(&device, &larger),
        ErrorCode::MessageTooLarge,
    )
    .await;
    let body = json!({ "methodName": "m" });
    let called = tokio::spawn(call(&device, &body).send());
    tokio::task::spawn_blocking(move || {
        let (rid, _) = request(&mut connection, "m");
        respond(&mut connection, 200, &rid, &json_of(max + 1));
        connection
    })
    .await
    .unwrap();
    let response = called.await.unwrap().unwrap();
    crate::fixture::assert_refusal("its response", response, ErrorCode::GenericBadGateway).await;
}

#[tokio::test]
async fn the_method_timeout_limits_are_exact() {
    let device = TestDevice::create("limits-method-times").await;
    let body = |name: &str, seconds: u32| json!({ "methodName": "m", name: seconds });
    let response = "responseTimeoutInSeconds";
    let connect = "connectTimeoutInSeconds";
    for seconds in [MIN_METHOD_RESPONSE_SECONDS, MAX_METHOD_TIMEOUT_SECONDS] {
        // The timeout is valid, so the call fails only because the device is offline.
        let valid = call(&device, &body(response, seconds));
        refused(response, valid, ErrorCode::DeviceNotOnline).await;
    }
    for (name, seconds) in [
        (response, MIN_METHOD_RESPONSE_SECONDS - 1),
        (response, MAX_METHOD_TIMEOUT_SECONDS + 1),
        (connect, MAX_METHOD_TIMEOUT_SECONDS + 1),
    ] {
        let case = format!("{name} {seconds}");
        let past = call(&device, &body(name, seconds));
        refused(&case, past, ErrorCode::ArgumentInvalid).await;
    }
    // Connect the device so that the test does not wait five minutes.
    let body = body(connect, MAX_METHOD_TIMEOUT_SECONDS);
    let waiting = call(&device, &body);
    let waiting = tokio::spawn(async move { expect_success(connect, waiting).await });
    let mut connection = device.attach(node(2));
    assert_eq!(connection.subscribed(&[REQUESTS]), [0]);
    let connection = tokio::task::spawn_blocking(move || {
        let (rid, _) = request(&mut connection, "m");
        respond(&mut connection, 200, &rid, "");
        connection
    });
    let _connection = connection.await.unwrap();
    assert_eq!(waiting.await.unwrap()["status"], 200);
}
