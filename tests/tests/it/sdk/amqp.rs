use reqwest::Method;
use roost_mqtt::client::QoS;
use serde_json::{Value, json};

use super::{node_js, python};
use crate::fixture::{FEEDBACK, NodeRoles, TestDevice, file, node, owner};

/// The device's connection string at the node with this index.
fn at(device: &TestDevice, index: usize) -> String {
    let string = device.credential.connection_string();
    at_host(&string, &node(index).address.to_string())
}

fn at_host(connection_string: &str, host: &str) -> String {
    let fields = connection_string.split(';').map(|field| {
        if field.starts_with("HostName=") {
            format!("HostName={host}")
        } else {
            field.to_owned()
        }
    });
    fields.collect::<Vec<_>>().join(";")
}

/// Device, leader and back end are on three nodes.
async fn run_device_scenario(name: &str, transport: &str) {
    let device = TestDevice::create(name).await;
    let nodes = NodeRoles::distinct(&device).await;
    let arguments = [
        ("device", at(&device, nodes.device)),
        ("owner", file().connection_strings.iothubowner.clone()),
        ("service", node(nodes.service).address.to_string()),
        ("transport", transport.to_owned()),
        ("prefix", name.to_owned()),
    ];
    let arguments = arguments
        .each_ref()
        .map(|(name, value)| (*name, value.as_str()));
    node_js::run("device.js", &arguments).await.unwrap();
}

#[tokio::test]
async fn the_npm_device_sdk_works_over_amqp() {
    let _guard = FEEDBACK.lock().await;
    run_device_scenario("sdk-amqp", "plain").await;
}

#[tokio::test]
async fn the_npm_device_sdk_works_over_web_sockets() {
    let _guard = FEEDBACK.lock().await;
    run_device_scenario("sdk-amqp-ws", "web-sockets").await;
}

#[tokio::test]
async fn the_npm_device_sdk_serves_a_module_over_amqp_and_over_web_sockets() {
    let device = TestDevice::create("sdk-amqp-module").await;
    let path = format!("/devices/{}/modules/m", device.id);
    let body = json!({ "deviceId": device.id.as_str(), "moduleId": "m" });
    let created: Value = owner(0)
        .call(Method::PUT, &path, Some(&body))
        .await
        .unwrap();
    let key = created["authentication"]["symmetricKey"]["primaryKey"].as_str();
    let host = node(1).address;
    let id = &device.id;
    let key = key.unwrap();
    let arguments = [
        (
            "module",
            format!("HostName={host};DeviceId={id};ModuleId=m;SharedAccessKey={key}"),
        ),
        ("owner", file().connection_strings.iothubowner.clone()),
        ("service", node(2).address.to_string()),
    ];
    let arguments = arguments
        .each_ref()
        .map(|(name, value)| (*name, value.as_str()));
    node_js::run("module.js", &arguments).await.unwrap();
    let events = device.wait_for_events(20).await;
    let of_module = events
        .iter()
        .filter(|event| event.system("iothub-connection-module-id") == Some("m"));
    assert_eq!(of_module.count(), 20);
}

#[tokio::test]
async fn the_npm_event_hubs_client_receives_device_change_events() {
    let id = "sdk-lifecycle";
    let partitions = owner(0).partition_count().await.unwrap();
    let partition = roost_model::partition_of(&id.parse().unwrap(), partitions);
    let arguments = [
        ("events", file().event_hub.clone()),
        ("owner", file().connection_strings.iothubowner.clone()),
        ("host", node(1).address.to_string()),
        ("partition", partition.to_string()),
        ("id", id.to_owned()),
    ];
    let arguments = arguments
        .each_ref()
        .map(|(name, value)| (*name, value.as_str()));
    node_js::run("lifecycle.js", &arguments).await.unwrap();
}

#[tokio::test]
async fn the_npm_event_hubs_client_reads_telemetry() {
    let device = TestDevice::create("sdk-eh-npm").await;
    for transport in ["plain", "web-sockets"] {
        let arguments = [
            ("device", at(&device, 1)),
            ("events", file().event_hub.clone()),
            ("transport", transport.to_owned()),
            ("prefix", format!("npm-{transport}")),
        ];
        let arguments = arguments
            .each_ref()
            .map(|(name, value)| (*name, value.as_str()));
        node_js::run("event_hubs.js", &arguments).await.unwrap();
    }
}

#[tokio::test]
async fn a_gateway_multiplexes_independent_devices() {
    let mut devices = Vec::new();
    for number in 0..5 {
        let device = TestDevice::create(&format!("sdk-gateway-{number}")).await;
        devices.push(device.credential.connection_string());
    }
    let arguments = [
        ("devices", devices.join("|")),
        ("owner", file().connection_strings.iothubowner.clone()),
        ("host", node(2).address.to_string()),
    ];
    let arguments = arguments
        .each_ref()
        .map(|(name, value)| (*name, value.as_str()));
    node_js::run("gateway.js", &arguments).await.unwrap();
}

#[tokio::test]
async fn the_pypi_event_hubs_client_resumes_at_its_position() {
    let device = TestDevice::create("sdk-eh-pypi").await;
    let arguments = [
        "--events".to_owned(),
        file().event_hub.clone(),
        "--device".into(),
        at(&device, 2),
        "--ca".into(),
        file().ca.display().to_string(),
        "--partition".into(),
        device.partition.to_string(),
    ];
    let output = python::run("event_hubs.py", &arguments).await.unwrap();
    assert_eq!(output.trim(), "ok");
}

/// Prepares a partition with events and a consumer group for one test.
async fn prepare_stream(name: &str) -> TestDevice {
    let device = TestDevice::create(name).await;
    let client = device.client(node(0)).await.unwrap();
    let topic = device.topic();
    let stored = client.publish(&topic, b"something to read", QoS::AtLeastOnce);
    stored.await.unwrap().await.unwrap();
    client.disconnect().await;
    let group = format!("/messages/events/consumerGroups/{name}");
    let owner = owner(0);
    let body = json!({});
    let created = owner.call::<Value>(Method::PUT, &group, Some(&body));
    created.await.unwrap();
    device
}

#[tokio::test]
async fn the_pypi_event_hubs_client_steals_a_partition_from_another_node_and_hits_the_reader_limit()
{
    let device = prepare_stream("sdk-owners-pypi").await;
    let mut arguments = vec![
        "--events".to_owned(),
        file().event_hub.clone(),
        "--group".into(),
        device.id.to_string(),
        "--ca".into(),
        file().ca.display().to_string(),
        "--partition".into(),
        device.partition.to_string(),
        "--hosts".into(),
    ];
    arguments.extend((0..3).map(|index| node(index).address.to_string()));
    let output = python::run("owners.py", &arguments).await.unwrap();
    assert_eq!(output.trim(), "ok");
}

#[tokio::test]
async fn the_npm_event_hubs_client_steals_a_partition_from_another_node() {
    let device = prepare_stream("sdk-owners-npm").await;
    let hosts = [0, 1, 2].map(|index| node(index).address.to_string());
    let arguments = [
        ("events", file().event_hub.clone()),
        ("hosts", hosts.join(" ")),
        ("group", device.id.to_string()),
        ("partition", device.partition.to_string()),
    ];
    let arguments = arguments
        .each_ref()
        .map(|(name, value)| (*name, value.as_str()));
    node_js::run("owners.js", &arguments).await.unwrap();
}

#[tokio::test]
async fn the_pypi_service_sdk_sends_messages_and_receives_feedback() {
    let _guard = FEEDBACK.lock().await;
    let device = TestDevice::create("sdk-c2d-pypi").await;
    let arguments = [
        "--service".to_owned(),
        file().connection_strings.service.clone(),
        "--device".into(),
        at(&device, 1),
        "--ca".into(),
        file().ca.display().to_string(),
    ];
    let output = python::run("commands.py", &arguments).await.unwrap();
    assert_eq!(output.trim(), "ok");
}
