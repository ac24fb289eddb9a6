//! Maximum-size requests for digital twins, configurations, enrollments and files.

use reqwest::Method;
use roost_harness::until;
use serde_json::{Value, json};

use super::registry::section;
use crate::neighbours::https::{Https, Sequence};
use crate::neighbours::node::{BACKGROUND_TIMEOUT, Node};
use crate::neighbours::request::Size;

/// The number of JSON Patch operations in a maximum-size body, and of the properties that they set.
const OPERATIONS: usize = 24_000;
const PROPERTIES: usize = 3_000;
/// The number of 1 MB configurations that fit in a hub's document storage.
const CONFIGURATIONS: usize = 30;
const ENROLLMENTS: usize = 1_000;
const FILE_BYTES: usize = 128 << 20;

pub(super) async fn digital_twin(node: &Node, size: Size) -> anyhow::Result<Https> {
    let device = node.device("longest-digital-twin").await?.identity;
    let operations = (0..size.of(OPERATIONS)).map(|number| {
        let path = format!("/p{}", number % size.of(PROPERTIES));
        json!({"op": "add", "path": path, "value": true})
    });
    let patch = Https::new(node, Method::PATCH, format!("/digitaltwins/{device}"));
    Ok(patch.json(&operations.collect()))
}

/// Returns a configuration of up to 1 MB. Its values are null, so applying it does not exceed the twin size limit.
pub(super) fn large_configuration(size: Size) -> Value {
    let paths = (0..size.of(1_000))
        .map(|number| (format!("properties.desired.{number:01000}"), Value::Null));
    json!({"content": {"deviceContent": Value::from_iter(paths)}})
}

pub(super) fn configuration(node: &Node, size: Size) -> Sequence {
    let request = |method| Https::new(node, method, "/configurations/longest");
    Sequence {
        steps: vec![
            request(Method::PUT).json(&large_configuration(size)),
            request(Method::DELETE),
        ],
        cleanup: Vec::new(),
    }
}

pub(super) async fn configuration_list(node: &Node, size: Size) -> anyhow::Result<Sequence> {
    let body = large_configuration(Size::Full).to_string();
    let mut cleanup = Vec::new();
    for number in 0..size.of(CONFIGURATIONS) {
        let path = format!("/configurations/listed-{number}");
        Https::new(node, Method::PUT, &path)
            .body(body.clone())
            .send()
            .await?;
        cleanup.push(Https::new(node, Method::DELETE, path));
    }
    let steps = vec![Https::new(node, Method::GET, "/configurations")];
    Ok(Sequence { steps, cleanup })
}

pub(super) async fn explain(node: &Node, size: Size) -> anyhow::Result<Sequence> {
    let device = node.device("longest-explain").await?.identity;
    let desired = section(size.of(roost_model::Limits::default().max_desired_bytes));
    let configuration = json!({"targetCondition": format!("deviceId = '{device}'"),
        "content": {"deviceContent": {"properties.desired": desired}}});
    let request = |method| Https::new(node, method, "/configurations/explained");
    request(Method::PUT).json(&configuration).send().await?;
    let explain = Https::new(node, Method::GET, format!("/twins/{device}/configurations"));
    let explain = explain.expect_in_tail("\"isCurrent\":true");
    until("the configuration", BACKGROUND_TIMEOUT, || explain.send()).await?;
    Ok(Sequence {
        steps: vec![explain],
        cleanup: vec![request(Method::DELETE)],
    })
}

pub(super) fn enrollments(node: &Node, size: Size) -> Sequence {
    let all = Value::from_iter((0..size.of(ENROLLMENTS)).map(|number| {
        json!({"registrationId": format!("enrolled-{number}"), "attestation": {"type": "symmetricKey"},
            "initialTwin": {"tags": section(600)}})
    }));
    let bulk = |mode: &str| {
        let request = Https::new(node, Method::POST, "/enrollments");
        request
            .json(&json!({"mode": mode, "enrollments": all}))
            .expect_in_tail("\"isSuccessful\":true")
    };
    let list =
        Https::new(node, Method::POST, "/enrollments/query").header("x-ms-max-item-count", "1000");
    Sequence {
        steps: vec![bulk("create"), list, bulk("delete")],
        cleanup: Vec::new(),
    }
}

pub(super) fn file(node: &Node, size: Size) -> Sequence {
    let request = |method| Https::new(node, method, "/admin/files/neighbours/longest");
    let upload = request(Method::PUT).body("a".repeat(size.of(FILE_BYTES)));
    Sequence {
        steps: vec![upload, request(Method::GET), request(Method::DELETE)],
        cleanup: Vec::new(),
    }
}
