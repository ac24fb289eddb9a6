//! Plug and Play: the unmodified digital twin clients, and change events.

use std::fs;
use std::path::Path;

use reqwest::Method;
use roost_harness::until;
use serde_json::{Value, json};

use super::{TIMEOUT, connect, report};
use crate::fixture::{TestCluster, TestDevice, file};
use crate::sdk::{node_js, python};

#[tokio::test]
async fn python_reads_and_patches_a_digital_twin_and_invokes_commands() {
    let device = TestDevice::create("pnp-python").await;
    let arguments = [
        "--device".to_owned(),
        device.credential.connection_string(),
        "--owner".to_owned(),
        file().connection_strings.iothubowner.clone(),
    ];
    python::run("digital_twin.py", &arguments).await.unwrap();
}

#[tokio::test]
async fn node_reads_and_patches_a_digital_twin_and_invokes_commands() {
    let device = TestDevice::create("pnp-node").await;
    let device = device.credential.connection_string();
    let owner = file().connection_strings.iothubowner.as_str();
    let arguments = [("device", device.as_str()), ("owner", owner)];
    node_js::run("digital_twin.js", &arguments).await.unwrap();
}

/// Applies a JSON Patch strictly according to RFC 6902.
fn apply(document: &mut Value, patch: &Value) {
    for operation in patch.as_array().unwrap() {
        let (parent, name) = operation["path"]
            .as_str()
            .unwrap()
            .rsplit_once('/')
            .unwrap();
        let name = name.replace("~1", "/").replace("~0", "~");
        let parent = document.pointer_mut(parent).and_then(Value::as_object_mut);
        let parent = parent.unwrap_or_else(|| panic!("no parent: {operation}"));
        let old = match operation["op"].as_str().unwrap() {
            "remove" => parent.remove(&name),
            _ => parent.insert(name, operation["value"].clone()),
        };
        assert!(old.is_some() || operation["op"] == "add", "{operation}");
    }
}

/// The bodies in the files of a `folder://` endpoint, in the order of their names.
fn routed(path: &Path) -> Vec<Value> {
    if let Ok(entries) = fs::read_dir(path) {
        let mut paths = Vec::from_iter(entries.map(|entry| entry.unwrap().path()));
        paths.retain(|path| !path.file_name().unwrap().to_string_lossy().starts_with('.'));
        paths.sort();
        return paths.iter().flat_map(|path| routed(path)).collect();
    }
    let text = fs::read_to_string(path).unwrap_or_default();
    let records = text
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    records.map(|mut record| record["Body"].take()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn change_events_applied_in_order_give_the_digital_twin_also_through_a_route() {
    let hub = TestCluster::start("pnp-events", 1, &[("ROUTING__FOLDER", "routed")]).await;
    fs::create_dir_all(hub.folder().join("routed")).unwrap();
    for line in [
        "hub set events=digitalTwinChangeEvents",
        "endpoint create objects archive --url folder://archive --encoding JSON --batch-frequency 1",
        "route create changes --endpoint archive --source DigitalTwinChangeEvents",
    ] {
        hub.operator(1)
            .run(&Vec::from_iter(line.split(' ')))
            .await
            .unwrap();
    }
    let oven = hub.device("oven").await;
    let plain = hub.device("plain").await;
    report(
        &mut connect(&hub, &plain.connect_packet()),
        &json!({"serial": "B1"}),
    );
    let mut packet = oven.connect_packet();
    packet.username = Some(format!(
        "{}&model-id=dtmi%3Aexample%3AOven%3B1",
        oven.credential.username()
    ));
    let mut session = connect(&hub, &packet);
    let mut twin = hub.call(Method::GET, "/digitaltwins/oven", None).await;
    assert_eq!(twin["$metadata"]["$model"], "dtmi:example:Oven;1");
    let first = hub.owner().end_of(oven.partition).await.unwrap();

    let patch = async |path: &str, body: Value| {
        let response = hub.request(Method::PATCH, path).json(&body).send().await;
        response.unwrap().error_for_status().unwrap();
    };
    report(
        &mut session,
        &json!({"serial": "A7", "grill": {"__t": "c", "temperature": 20.5}}),
    );
    patch(
        "/digitaltwins/oven",
        json!([{"op": "add", "path": "/grill/target", "value": 180}]),
    )
    .await;
    report(
        &mut session,
        &json!({"grill": {"__t": "c", "target": {"value": 180, "ac": 200, "av": 2}}}),
    );
    patch("/twins/oven", json!({"tags": {"site": "north"}})).await;
    patch(
        "/twins/oven",
        json!({"properties": {"desired": {"clock": {"zone": "UTC"}}}}),
    )
    .await;
    report(
        &mut session,
        &json!({"serial": null, "grill": {"temperature": 179}}),
    );
    patch(
        "/digitaltwins/oven",
        json!([{"op": "remove", "path": "/grill/target"}]),
    )
    .await;

    let mut patches = Vec::new();
    for event in hub.owner().events(oven.partition, first).await.unwrap() {
        assert_eq!(event.device(), "oven");
        assert_eq!(
            event.system("iothub-message-source"),
            Some("digitalTwinChangeEvents")
        );
        assert_eq!(
            event.system("content-type"),
            Some("application/json-patch+json")
        );
        let patch: Value = serde_json::from_slice(&event.body().unwrap()).unwrap();
        apply(&mut twin, &patch);
        patches.push(patch);
    }
    assert_eq!(patches.len(), 6, "tags are no part of a digital twin");
    assert_eq!(
        twin,
        hub.call(Method::GET, "/digitaltwins/oven", None).await
    );
    let others = hub.owner().events(plain.partition, 0).await.unwrap();
    assert!(
        others.iter().all(|event| event.device() == "oven"),
        "a device without a model has no events"
    );

    let arrived = until("the routed patches", TIMEOUT, async || {
        match routed(&hub.folder().join("routed")) {
            bodies if bodies.ends_with(&patches) => Ok(()),
            bodies => Err(format!("{bodies:?}")),
        }
    });
    arrived.await.unwrap();
}
