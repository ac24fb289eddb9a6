//! Jobs, rollouts and configurations as back ends and devices see them.

mod configurations;
mod hyphens;
mod kills;
mod oversized;
mod refused;
mod scheduled;
mod sdk;
mod transfers;

use reqwest::Method;
use roost_harness::{Timeout, until};
use serde_json::{Value, json};

use crate::fixture::{TestDevice, owner};

const TIMEOUT: Timeout = Timeout::seconds(180);

/// Creates numbered devices whose tag `fleet` is `name`. Also returns the condition that selects them.
async fn fleet(name: &str, count: usize) -> (Vec<TestDevice>, String) {
    let mut devices = Vec::new();
    for number in 0..count {
        let device = TestDevice::create(&format!("{name}-{number}")).await;
        patch(&device, json!({"tags": {"fleet": name}})).await;
        devices.push(device);
    }
    (devices, format!("tags.fleet = '{name}'"))
}

async fn call(method: Method, path: &str, body: Value) -> Value {
    let body = Some(&body).filter(|body| !body.is_null());
    owner(1).call(method, path, body).await.unwrap()
}

async fn get(path: &str) -> Value {
    owner(2).call(Method::GET, path, None).await.unwrap()
}

async fn patch(device: &TestDevice, twin: Value) {
    call(Method::PATCH, &format!("/twins/{}", device.id), twin).await;
}

async fn desired(device: &TestDevice) -> Value {
    get(&format!("/twins/{}", device.id)).await["properties"]["desired"].take()
}

/// Reads a document until it has this value at this JSON pointer.
async fn wait_for(path: &str, pointer: &str, expected: impl Into<Value>) -> Value {
    let expected = expected.into();
    let description = format!("{pointer} of {path}");
    let found = until(&description, TIMEOUT, async || match get(path).await {
        found if found.pointer(pointer).unwrap_or_default() == &expected => Ok(found),
        found => Err(found.to_string()),
    });
    found.await.unwrap()
}

async fn query(text: &str) -> Value {
    call(Method::POST, "/devices/query", json!({"query": text})).await
}

fn twin_job(condition: &str, desired: Value) -> Value {
    let mut job = json!({"type": "scheduleUpdateTwin", "queryCondition": condition});
    job["updateTwin"]["properties"]["desired"] = desired;
    job
}
