//! Helpers for the cloud-to-device tests.

use std::time::Duration;

use reqwest::{Method, Response};
use roost_harness::until;
use serde_json::Value;

use crate::fixture::{RawMqtt, TestDevice, WAIT_TIMEOUT, assert_error, owner};

/// Sends a message to a device through node index `at`, without checking the response.
pub(crate) async fn send(
    at: usize,
    device: &str,
    headers: &[(&str, &str)],
    body: impl Into<reqwest::Body>,
) -> Response {
    let path = format!("/devices/{device}/messages/devicebound");
    let mut request = owner(at).authorized(Method::POST, &path).body(body);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.send().await.unwrap()
}

/// Sends a message, asserts that it is accepted and returns its sequence number.
pub(crate) async fn enqueue(
    at: usize,
    device: &TestDevice,
    headers: &[(&str, &str)],
    body: &str,
) -> u64 {
    let response = send(at, device.id.as_str(), headers, body.to_owned()).await;
    assert_eq!(response.status(), 201, "{body}");
    let document: Value = response.json().await.unwrap();
    document["sequenceNumber"].as_u64().unwrap()
}

/// A message that a device got over HTTPS.
#[derive(Debug)]
pub(crate) struct Received {
    pub(crate) lock: String,
    pub(crate) headers: reqwest::header::HeaderMap,
    pub(crate) body: Vec<u8>,
}

impl Received {
    pub(crate) fn header(&self, name: &str) -> &str {
        let value = self.headers.get(name);
        value.map_or("", |value| value.to_str().unwrap())
    }
}

/// Polls for a message as the device at node index `at` and returns the response.
pub(crate) async fn poll(at: usize, device: &TestDevice, query: &str) -> Response {
    let path = format!("/devices/{}/messages/deviceBound{query}", device.id);
    let request = owner(at).request(Method::GET, &path);
    let request = request.header("Authorization", device.credential.token());
    request.send().await.unwrap()
}

/// Receives a device's next message, or `None` if no message is available.
pub(crate) async fn receive(at: usize, device: &TestDevice, query: &str) -> Option<Received> {
    let response = poll(at, device, query).await;
    if response.status() == 204 {
        return None;
    }
    assert_eq!(response.status(), 200);
    let headers = response.headers().clone();
    let tag = headers.get("ETag").unwrap().to_str().unwrap();
    let lock = tag.strip_prefix('"').and_then(|tag| tag.strip_suffix('"'));
    Some(Received {
        lock: lock.expect("the tag is quoted").to_owned(),
        body: response.bytes().await.unwrap().to_vec(),
        headers,
    })
}

/// Settles a message as its device; `end` is appended to the lock token in the path.
pub(crate) async fn settle(
    at: usize,
    device: &TestDevice,
    method: Method,
    lock: &str,
    end: &str,
) -> Response {
    let path = format!("/devices/{}/messages/devicebound/{lock}{end}", device.id);
    let request = owner(at).request(method, &path);
    let request = request.header("Authorization", device.credential.token());
    request.send().await.unwrap()
}

pub(crate) async fn complete(at: usize, device: &TestDevice, lock: &str) -> u16 {
    let response = settle(at, device, Method::DELETE, lock, "?api-version=2019-10-01").await;
    response.status().as_u16()
}

/// Asserts that the response has this error code in the body and in the header.
pub(crate) async fn assert_refused(response: Response, number: u64, name: &str) {
    let status = u16::try_from(number / 1000).unwrap();
    assert_error(name, response, status, name, number).await;
}

/// Returns a device's queued messages or dead letters; `which` is `"queue"` or `"deadletters"`.
pub(crate) async fn list(at: usize, device: &TestDevice, which: &str) -> Vec<Value> {
    let path = format!("/devices/{}/messages/{which}", device.id);
    owner(at).call(Method::GET, &path, None).await.unwrap()
}

/// Waits for `count` dead letters and returns their reasons.
pub(crate) async fn dead_letters(device: &TestDevice, count: usize) -> Vec<String> {
    let found = until("dead letters", WAIT_TIMEOUT, async || {
        let letters = list(1, device, "deadletters").await;
        let reasons = letters.iter().map(|letter| letter["reason"].as_str());
        let reasons: Vec<String> = reasons.map(|reason| reason.unwrap().to_owned()).collect();
        if reasons.len() == count {
            Ok(reasons)
        } else {
            Err(format!("{reasons:?}"))
        }
    });
    found.await.unwrap()
}

/// Waits until the device's queue is empty.
pub(crate) async fn wait_until_empty(device: &TestDevice) {
    let empty = until("an empty queue", WAIT_TIMEOUT, async || {
        let document = owner(0)
            .device(&device.id)
            .await
            .map_err(|e| e.to_string())?;
        let count = &document["cloudToDeviceMessageCount"];
        if *count == 0 {
            Ok(())
        } else {
            Err(count.to_string())
        }
    });
    empty.await.unwrap();
}

/// Returns the MQTT topic filter for the device's cloud-to-device messages.
pub(crate) fn filter(device: &TestDevice) -> String {
    format!("devices/{}/messages/devicebound/#", device.id)
}

/// Runs blocking `work` on another thread, and returns the connection with the result.
pub(crate) async fn blocking<T: Send + 'static>(
    connection: RawMqtt,
    work: impl FnOnce(&mut RawMqtt) -> T + Send + 'static,
) -> (RawMqtt, T) {
    tokio::task::spawn_blocking(move || {
        let mut connection = connection;
        let result = work(&mut connection);
        (connection, result)
    })
    .await
    .unwrap()
}

/// Returns the time `after` from now, formatted as a message expiry.
pub(crate) fn expiry(after: Duration) -> String {
    roost_harness::from_now(after).to_iso()
}
