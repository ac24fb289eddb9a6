//! Application properties keep their sender's order: devices with the C SDK read them by position.

use std::fmt::Write as _;

use reqwest::Method;
use roost_harness::from_now;

use super::connections::exchange_tls;
use crate::cli::roost;
use crate::fixture::{TestDevice, WAIT_TIMEOUT, node, owner};

const BATCH: &str = "application/vnd.microsoft.iothub.json";

/// Neither sorted, nor few enough to be in order by chance. One has no value.
const PROPERTIES: [(&str, &str); 9] = [
    ("p-k", "1"),
    ("p-c", "2"),
    ("p-x", "3"),
    ("p-a", "4"),
    ("p-m", ""),
    ("p-z", "6"),
    ("p-b", "7"),
    ("p-r", "8"),
    ("p-e", "9"),
];

/// Sends a request with the extra `headers` and no body, and returns the response.
fn request(line: &str, token: &str, headers: &str) -> String {
    let head = format!(
        "{line} HTTP/1.1\r\nHost: {}\r\nAuthorization: {token}\r\nContent-Length: 0\r\n\
         Connection: close\r\n{headers}\r\n",
        node(1).address
    );
    let (_, response) = exchange_tls(head.as_bytes());
    assert!(response.starts_with("HTTP/1.1 2"), "{response}");
    response
}

fn as_headers() -> String {
    let mut headers = String::new();
    for (name, value) in PROPERTIES {
        write!(headers, "iothub-app-{name}: {value}\r\n").unwrap();
    }
    headers
}

fn as_batch() -> String {
    let fields = PROPERTIES.map(|(name, value)| format!(r#""iothub-app-{name}":"{value}""#));
    format!(r#"[{{"body":"","properties":{{{}}}}}]"#, fields.join(","))
}

fn as_json() -> String {
    let fields = PROPERTIES.map(|(name, value)| format!(r#""{name}":"{value}""#));
    format!(r#""properties":{{{}}}"#, fields.join(","))
}

async fn get(path: &str) -> String {
    let response = owner(2).authorized(Method::GET, path).send().await;
    response.unwrap().text().await.unwrap()
}

#[tokio::test]
async fn a_device_receives_properties_in_the_order_of_headers_a_batch_or_the_command_line() {
    let device = TestDevice::create("order-c2d").await;
    let path = "/devices/order-c2d/messages/devicebound";
    let token = owner(0).token(&[], from_now(WAIT_TIMEOUT.limit * 30));
    request(&format!("POST {path}"), &token, &as_headers());
    let post = owner(0).authorized(Method::POST, path);
    let post = post.header("Content-Type", BATCH).body(as_batch());
    assert_eq!(post.send().await.unwrap().status(), 201);
    let options = PROPERTIES.map(|(name, value)| format!("--property={name}={value}"));
    let mut arguments = vec!["c2d", "send", "order-c2d", "x"];
    arguments.extend(options.iter().map(String::as_str));
    roost(&arguments).await;

    let queue = get("/devices/order-c2d/messages/queue").await;
    assert_eq!(queue.matches(&as_json()).count(), 3, "{queue}");
    for _ in 0..3 {
        let response = request(&format!("GET {path}"), &device.credential.token(), "");
        assert!(response.contains(&as_headers()), "{response}");
    }
}

#[tokio::test]
async fn an_event_has_the_properties_in_the_order_of_headers_or_a_batch() {
    let device = TestDevice::create("order-d2c").await;
    let line = "POST /devices/order-d2c/messages/events";
    request(line, &device.credential.token(), &as_headers());
    let post = device.post(&owner(0)).header("Content-Type", BATCH);
    assert_eq!(post.body(as_batch()).send().await.unwrap().status(), 204);
    for event in device.wait_for_events(2).await {
        let page = get(&format!(
            "/messages/events/partitions/{}?from=sequence&value={}&max=1",
            device.partition, event.sequence_number
        ))
        .await;
        assert!(page.contains(&as_json()), "{page}");
    }
}
