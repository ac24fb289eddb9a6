//! The operations feed, connection history, live telemetry, consumer lag and throttling.
//!
//! Each test has its own hub, because other tests would evict its records from a shared feed.

mod collector;
mod diagnostics;
mod events;
mod feed;
mod history;
mod lag;
mod quotas;
mod telemetry;
mod throttling;

use reqwest::{Method, Response};
use roost_harness::{ServiceClient, until};
use serde_json::{Value, json};

use crate::fixture::{ACCEPTED, RawMqtt, TestCluster, TestDevice, WAIT_TIMEOUT};

async fn get(client: &ServiceClient, path: &str) -> Value {
    let response = client.call(Method::GET, path, None).await;
    response.unwrap_or_else(|error| panic!("{path}: {error:#}"))
}

/// Polls `path` until the document satisfies `condition`, and returns it.
async fn get_when(client: &ServiceClient, path: &str, condition: impl Fn(&Value) -> bool) -> Value {
    let found = until(path, WAIT_TIMEOUT, async || {
        match client.call(Method::GET, path, None).await {
            Ok(document) if condition(&document) => Ok(document),
            Ok(document) => Err(document.to_string()),
            Err(error) => Err(format!("{error:#}")),
        }
    });
    found.await.unwrap()
}

/// One field of each object of a list, as text.
fn column(list: &Value, field: &str) -> Vec<String> {
    let text = |value: &Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    let objects = list.as_array().unwrap().iter();
    objects.map(|object| text(&object[field])).collect()
}

async fn roost(hub: &TestCluster, line: &str) -> String {
    let arguments: Vec<_> = line.split(' ').collect();
    hub.operator(1).run(&arguments).await.unwrap()
}

fn attach(hub: &TestCluster, node: u64, device: &TestDevice) -> RawMqtt {
    let (connection, code) = hub.connack(node, device);
    assert_eq!(code, Some(ACCEPTED), "{} at node {node}", device.id);
    connection
}

async fn post(client: &ServiceClient, device: &TestDevice, body: &str) -> Response {
    device
        .post(client)
        .body(body.to_owned())
        .send()
        .await
        .unwrap()
}

async fn send(client: &ServiceClient, device: &TestDevice, body: &str) {
    assert_eq!(post(client, device, body).await.status(), 204);
}

/// A client of node 1 with a connection string.
fn client_with(hub: &TestCluster, connection_string: &str) -> ServiceClient {
    let ca = std::fs::read_to_string(hub.folder().join("ca.pem")).unwrap();
    ServiceClient::at((hub.node(1).address, 443).into(), &ca, connection_string).unwrap()
}

/// Creates a policy and returns its connection string.
async fn policy(hub: &TestCluster, name: &str, rights: &str) -> String {
    let path = format!("/admin/policies/{name}");
    let body = json!({"rights": rights});
    let policy = hub.call(Method::PUT, &path, Some(&body)).await;
    let stream = hub.call(Method::GET, "/messages/events", None).await;
    let host = stream["hub"].as_str().unwrap();
    let key = policy["primaryKey"].as_str().unwrap();
    format!("HostName={host};SharedAccessKeyName={name};SharedAccessKey={key}")
}

/// The first connection string in a command's output.
fn connection_string_in(output: &str) -> &str {
    let start = output.find("HostName=").unwrap();
    output[start..].split_whitespace().next().unwrap()
}
