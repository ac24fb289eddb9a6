//! Devices that speak HTTPS.

use std::time::Duration;

use reqwest::{Method, RequestBuilder};
use roost_harness::from_now;
use roost_model::{Limits, SymmetricKey};
use serde_json::{Value, json};

use super::connections::exchange_tls;
use crate::fixture::{Snapshot, TestDevice, assert_error, node, owner};

const BATCH: &str = "application/vnd.microsoft.iothub.json";

/// `POST …/messages/events` as this device at the node with this index.
fn post(device: &TestDevice, index: usize) -> RequestBuilder {
    device.post(&owner(index))
}

#[tokio::test]
async fn a_message_is_stored_with_its_headers_through_any_node() {
    let device = TestDevice::create("https-single").await;
    for index in 0..3 {
        let request = post(&device, index)
            .header("iothub-messageid", format!("m-{index}"))
            .header("iothub-correlationid", "c")
            .header("iothub-contenttype", "application/json")
            .header("iothub-contentencoding", "utf-8")
            .header("iothub-app-level", "7")
            .body(format!("{{\"at\": {index}}}"));
        assert_eq!(request.send().await.unwrap().status(), 204);
    }
    let events = device.events().await;
    assert_eq!(events.len(), 3);
    for (index, event) in events.iter().enumerate() {
        assert_eq!(
            event.system("message-id"),
            Some(format!("m-{index}").as_str())
        );
        assert_eq!(event.system("correlation-id"), Some("c"));
        assert_eq!(event.system("content-type"), Some("application/json"));
        assert_eq!(event.property("level"), Some("7"));
        assert_eq!(
            event.body().unwrap(),
            format!("{{\"at\": {index}}}").into_bytes()
        );
    }
}

#[tokio::test]
async fn a_batch_is_stored_whole_and_in_order() {
    let device = TestDevice::create("https-batch").await;
    let batch = json!([
        { "body": "Zmlyc3Q=", "properties": { "iothub-messageid": "1", "iothub-app-a": "b" } },
        { "body": "second", "base64Encoded": false },
        { "body": "dGhpcmQ=", "base64Encoded": true },
    ]);
    let request = post(&device, 1)
        .header("Content-Type", BATCH)
        .body(batch.to_string());
    assert_eq!(request.send().await.unwrap().status(), 204);
    let events = device.events().await;
    let bodies: Vec<Vec<u8>> = events.iter().map(|event| event.body().unwrap()).collect();
    assert_eq!(
        bodies,
        [b"first".to_vec(), b"second".to_vec(), b"third".to_vec()]
    );
    assert_eq!(events[0].system("message-id"), Some("1"));
    assert_eq!(events[0].property("a"), Some("b"));
}

#[tokio::test]
async fn invalid_telemetry_is_refused_and_not_stored() {
    let device = TestDevice::create("https-refused").await;
    let before = Snapshot::of(&device).await;
    let limits = Limits::default();
    let batch = |items: Value| {
        post(&device, 0)
            .header("Content-Type", BATCH)
            .body(items.to_string())
    };
    let items = vec![json!({ "body": "eA==" }); limits.max_batch_messages + 1];
    let big = "x".repeat(limits.max_message_bytes / 2 + 1);
    let half = json!({ "body": big, "base64Encoded": false });
    let cases = [
        (
            "too large",
            post(&device, 0).body(vec![b'x'; limits.max_message_bytes + 1]),
            413,
        ),
        ("a batch that is too large", batch(json!([half, half])), 413),
        ("too many in a batch", batch(Value::Array(items)), 400),
        (
            "a batch that is no array",
            batch(json!({ "body": "eA==" })),
            400,
        ),
        (
            "a body that is not base64",
            batch(json!([{ "body": "?" }])),
            400,
        ),
        (
            "one bad item after a good one",
            batch(json!([{ "body": "eA==" }, { "body": 7 }])),
            400,
        ),
        (
            "broken JSON",
            post(&device, 0).header("Content-Type", BATCH).body("[{"),
            400,
        ),
    ];
    for (case, request, status) in cases {
        let response = request.send().await.unwrap();
        let found = response.status().as_u16();
        let body = response.text().await.unwrap();
        // The documentation gives 413 for a batch that is too long in messages or in bytes.
        assert!(
            found == status || (status == 400 && found == 413),
            "{case}: {found} {body}"
        );
    }
    before.assert_unchanged().await;
}

#[tokio::test]
async fn a_device_without_a_valid_token_is_refused() {
    let device = TestDevice::create("https-tokens").await;
    let other = TestDevice::create("https-tokens-other").await;
    let before = Snapshot::of(&device).await;
    let wrong_key =
        SymmetricKey::from_base64("c3RyYW5nZXItc3RyYW5nZXItc3RyYW5nZXItMDAwMDA=").unwrap();
    let hour = Duration::from_secs(3600);
    let expired = {
        let past = from_now(Duration::ZERO).saturating_sub(hour);
        let resource = device.credential.identity.resource();
        let resource = roost_model::encode_resource(&device.credential.host, &resource);
        roost_model::sign(&resource, &device.credential.key, past, None)
    };
    let path = "/devices/https-tokens/messages/events";
    let request = || owner(0).request(Method::POST, path).body("x");
    let cases = [
        ("no token", request()),
        (
            "another key",
            request().header("Authorization", device.password(&wrong_key, hour)),
        ),
        (
            "an expired token",
            request().header("Authorization", expired),
        ),
        (
            "another's token",
            request().header("Authorization", other.credential.token()),
        ),
    ];
    for (case, request) in cases {
        assert_eq!(request.send().await.unwrap().status(), 401, "{case}");
    }
    before.assert_unchanged().await;
}

/// Ids are often serial numbers, which are easy to guess.
#[tokio::test]
async fn unauthenticated_clients_cannot_probe_for_device_ids() {
    let known = TestDevice::create("https-known").await;
    let disabled = TestDevice::create("https-disabled").await;
    let body = json!({ "deviceId": disabled.id.as_str(), "status": "disabled" });
    let disable = owner(0).authorized(Method::PUT, "/devices/https-disabled");
    let disable = disable.header("If-Match", "*").json(&body);
    assert_eq!(disable.send().await.unwrap().status(), 200);

    let wrong_key = SymmetricKey::from_bytes(vec![9; 32]).unwrap();
    let host = &known.credential.host;
    let end = from_now(Duration::from_secs(600));
    for has_token in [false, true] {
        let mut responses = Vec::new();
        for id in ["https-known", "https-disabled", "https-nobody"] {
            let resource = roost_model::encode_resource(host, &["devices", id]);
            let token = if has_token {
                roost_model::sign(&resource, &wrong_key, end, None)
            } else {
                "x".to_owned()
            };
            let path = format!("/devices/{id}/messages/events");
            let request = owner(1).request(Method::POST, &path).body("x");
            let response = request.header("Authorization", token).send().await.unwrap();
            let status = response.status().as_u16();
            let response: Value = response.json().await.unwrap();
            let message = response["Message"].as_str().unwrap().replace(id, "ID");
            responses.push((status, response["errorCode"].clone(), message));
        }
        assert_eq!((responses[0].0, &responses[0].1), (401, &json!(401_003)));
        assert!(
            responses.iter().all(|response| *response == responses[0]),
            "{responses:?}"
        );
    }
    let genuine = disabled.post(&owner(2)).body("x").send().await.unwrap();
    assert_error("genuine", genuine, 401, "DeviceDisabled", 403_012).await;
}

/// The C SDK matches header names case-sensitively.
#[tokio::test]
async fn a_message_comes_with_headers_in_the_letter_case_that_devices_look_for() {
    let device = TestDevice::create("https-spelling").await;
    let body = "etag: and contenttype: stay";
    let message = json!([{ "body": body, "base64Encoded": false, "properties": {
        "iothub-app-Color": "red", "iothub-contenttype": "text/plain" } }]);
    let path = "/devices/https-spelling/messages/devicebound";
    let post = owner(0).authorized(Method::POST, path);
    let post = post.header("Content-Type", BATCH).body(message.to_string());
    assert_eq!(post.send().await.unwrap().status(), 201);
    let head = format!(
        "GET {path} HTTP/1.1\r\nHost: {}\r\nAuthorization: {}\r\nConnection: close\r\n\r\n",
        node(1).address,
        device.credential.token()
    );
    let (_, response) = exchange_tls(head.as_bytes());
    for part in [
        "\r\nETag: \"",
        "\r\nContentType: text/plain\r\n",
        "\r\niothub-app-Color: red\r\n",
    ] {
        assert!(response.contains(part), "{part:?}: {response}");
    }
    assert!(response.ends_with(body), "{response}");
}

#[tokio::test]
async fn a_property_outside_ascii_is_written_as_its_device_reads_it() {
    let device = TestDevice::create("https-umlauts").await;
    let path = "/devices/https-umlauts/messages/devicebound";
    let message = json!([{ "body": "", "properties": {
        "iothub-app-ort": "Köln", "iothub-app-preis": "1€" } }]);
    let cases: [(_, &[u8], &[u8]); 2] = [
        ("curl/8", "Köln".as_bytes(), "1€".as_bytes()),
        ("azure-iot-device/1.18.4", b"K\xf6ln", b"1%E2%82%AC"),
    ];
    for (agent, town, price) in cases {
        let post = owner(0).authorized(Method::POST, path);
        let post = post.header("Content-Type", BATCH).body(message.to_string());
        assert_eq!(post.send().await.unwrap().status(), 201);
        let get = owner(0)
            .request(Method::GET, path)
            .header("User-Agent", agent);
        let get = get.header("Authorization", device.credential.token());
        let response = get.send().await.unwrap();
        let property = |name| response.headers()[format!("iothub-app-{name}")].as_bytes();
        assert_eq!(["ort", "preis"].map(property), [town, price]);
    }
}

#[tokio::test]
async fn the_creation_time_is_parsed_under_either_name() {
    let device = TestDevice::create("https-created").await;
    for name in ["iothub-creationtimeutc", "iothub-creation-time-utc"] {
        let time = post(&device, 0).header(name, "2026-11-21T08:00:00Z");
        assert_eq!(time.body("x").send().await.unwrap().status(), 204, "{name}");
        let none = post(&device, 0).header(name, "yesterday").body("x");
        assert_eq!(none.send().await.unwrap().status(), 400, "{name}");
    }
    for event in device.events().await {
        let created = event.system("iothub-creation-time-utc");
        assert_eq!(created, Some("2026-11-21T08:00:00.0000000Z"));
    }
}

#[tokio::test]
async fn an_unauthenticated_request_is_refused_before_its_body_is_read() {
    let device = TestDevice::create("https-stranger").await;
    let other = TestDevice::create("https-stranger-other").await;
    let head = format!(
        "POST /devices/{}/messages/events HTTP/1.1\r\nHost: {}\r\nAuthorization: {}\r\n\
         Content-Length: 200000\r\n\r\n",
        device.id,
        node(1).address,
        other.credential.token()
    );
    // The body is never sent.
    let (_, response) = exchange_tls(head.as_bytes());
    assert!(response.starts_with("HTTP/1.1 401 "), "{response}");
}
