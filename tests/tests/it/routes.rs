//! Routes: their document and commands, and delivery to real servers.

mod acknowledgements;
mod alarms;
mod alertmanager;
mod archive;
mod commands;
mod dead_letters;
mod document;
mod endpoint_test;
mod endpoints;
mod further_hub;
mod history;
mod kafka;
mod notifications;
mod readings;
mod refusals;
mod retention;
mod sizes;
mod throttling;
mod undefined;

use std::fs;
use std::path::{Path, PathBuf};

use reqwest::Method;
use roost_harness::{Target, Timeout, until};
use roost_mqtt::client::{Client, QoS};
use serde_json::{Value, json};

use crate::fixture::{TestCluster, TestDevice};

const TIMEOUT: Timeout = Timeout::seconds(180);

/// One node whose `folder://` endpoints write to `routed` in its folder.
async fn hub(name: &str) -> TestCluster {
    let settings = [
        ("ROUTING__FOLDER", "routed"),
        ("SESSIONS__RETENTION_INTERVAL", "1s"),
    ];
    let hub = TestCluster::start(name, 1, &settings).await;
    fs::create_dir_all(hub.folder().join("routed")).unwrap();
    hub
}

/// Starts a server beside the hub's node.
async fn target(hub: &TestCluster, name: &str) -> Target {
    let started = Target::start(name, &hub.host(), hub.folder()).await;
    started.unwrap().unwrap_or_else(|program| {
        panic!("{program} is missing; scripts/setup.sh servers installs it")
    })
}

/// Whether `make test-endpoints` runs the tests, with the servers that Debian lacks.
fn has_all_servers() -> bool {
    std::env::var("ROOST_TARGETS").is_ok_and(|chosen| chosen == "all")
}

/// Routes everything to each target, as the endpoint of its name.
async fn route_all_to(hub: &TestCluster, targets: &[&Target]) {
    let mut document = json!({});
    for target in targets {
        target.add_to(&mut document, &target.name, "true")["startAt"] = json!("earliest");
    }
    hub.call(Method::PUT, "/admin/routing", Some(&document))
        .await;
}

/// A body `{"n": …}` for each number.
fn numbered(numbers: impl IntoIterator<Item = u64>) -> Vec<String> {
    numbers
        .into_iter()
        .map(|n| json!({"n": n}).to_string())
        .collect()
}

/// Returns the field `n` of every message that the target has received, in its storage order.
async fn numbers_at(target: &mut Target) -> Vec<u64> {
    let arrivals = target.read().await.unwrap();
    let bodies = arrivals
        .iter()
        .map(|one| serde_json::from_str::<Value>(&one.body).unwrap());
    bodies.map(|body| body["n"].as_u64().unwrap()).collect()
}

async fn until_caught_up(hub: &TestCluster, endpoint: &str) -> Value {
    until_health(hub, endpoint, |health| sum(health, "backlog") == 0).await
}

/// Replaces the node's data by a backup, and starts it again.
async fn restore(hub: &mut TestCluster, backup: &Path) {
    hub.kill(1);
    fs::remove_dir_all(hub.folder().join("node-1")).unwrap();
    let config = hub.folder().join("node-1.toml");
    let restore = [
        "restore",
        backup.to_str().unwrap(),
        "--config",
        config.to_str().unwrap(),
    ];
    hub.operator(1).run_locally(&restore).await.unwrap();
    hub.start_node(1);
    hub.until_ready().await;
}

/// Sends bodies that are declared to be JSON, and waits for each acknowledgement.
async fn send(
    hub: &TestCluster,
    device: &TestDevice,
    properties: &[(&str, &str)],
    bodies: &[String],
) {
    let options = hub
        .trust()
        .options(hub.node(1).mqtt_address(), &device.credential);
    let client = Client::connect(options).await.unwrap();
    let declared = [("$.ct", "application/json"), ("$.ce", "utf-8")];
    let topic = device.credential.topic(&[&declared, properties].concat());
    for body in bodies {
        let sent = client
            .publish(&topic, body.as_bytes(), QoS::AtLeastOnce)
            .await;
        sent.unwrap().await.unwrap();
    }
}

/// Polls an endpoint's health until it satisfies `condition`, and returns it.
async fn until_health(
    hub: &TestCluster,
    endpoint: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    let found = until(endpoint, TIMEOUT, async || {
        let all = hub.call(Method::GET, "/admin/routing/health", None).await;
        let mut all = all["value"].as_array().unwrap().iter();
        let own = all.find(|one| one["endpointId"] == endpoint).unwrap();
        if condition(own) {
            Ok(own.clone())
        } else {
            Err(own.to_string())
        }
    });
    found.await.unwrap()
}

/// Sums a field of an endpoint's health over all partitions.
fn sum(health: &Value, member: &str) -> u64 {
    let partitions = health["partitions"].as_array().unwrap().iter();
    partitions.map(|row| row[member].as_u64().unwrap()).sum()
}

/// Waits until `folder://{endpoint}` has no backlog and returns its records.
async fn records(hub: &TestCluster, endpoint: &str) -> Vec<Value> {
    until_health(hub, endpoint, |health| sum(health, "backlog") == 0).await;
    let mut files = files_below(&hub.folder().join("routed"));
    files.retain(|file| file.iter().any(|part| part == endpoint));
    files.sort();
    let text: String = files
        .iter()
        .map(|file| fs::read_to_string(file).unwrap())
        .collect();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

fn files_below(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries
            .flat_map(|entry| files_below(&entry.unwrap().path()))
            .collect(),
        Err(_) => vec![path.to_owned()],
    }
}
