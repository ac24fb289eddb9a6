//! Routes: their document and commands, and delivery to real servers.

mod commands;
mod document;
mod endpoints;
mod retention;
mod sizes;
mod undefined;

use std::fs;
use std::path::{Path, PathBuf};

use reqwest::Method;
use roost_chaos::harness::{Patience, until};
use roost_mqtt::client::{Client, QoS};
use serde_json::Value;

use crate::fixture::{OwnHub, TestDevice};

const PATIENCE: Patience = Patience::seconds(90);

/// One node whose `folder://` endpoints write to `routed` in its folder.
async fn hub(name: &str, last: u8) -> OwnHub {
    let settings = [
        ("ROUTING__FOLDER", "routed"),
        ("SESSIONS__RETENTION_INTERVAL", "1s"),
    ];
    let hub = OwnHub::start(name, last, 1, &settings).await;
    fs::create_dir_all(hub.folder().join("routed")).unwrap();
    hub
}

/// Sends bodies that are declared to be JSON, and waits for each acknowledgement.
async fn send(hub: &OwnHub, device: &TestDevice, properties: &[(&str, &str)], bodies: &[String]) {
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

/// The health of an endpoint, as soon as it is so.
async fn until_health(hub: &OwnHub, endpoint: &str, is_so: impl Fn(&Value) -> bool) -> Value {
    let found = until(endpoint, PATIENCE, async || {
        let all = hub.call(Method::GET, "/admin/routing/health", None).await;
        let mut all = all["value"].as_array().unwrap().iter();
        let own = all.find(|one| one["endpointId"] == endpoint).unwrap();
        if is_so(own) {
            Ok(own.clone())
        } else {
            Err(own.to_string())
        }
    });
    found.await.unwrap()
}

/// Over all partitions of an endpoint's health.
fn sum(health: &Value, member: &str) -> u64 {
    let lanes = health["partitions"].as_array().unwrap().iter();
    lanes.map(|lane| lane[member].as_u64().unwrap()).sum()
}

/// The records of the endpoint `folder://{endpoint}`, once nothing waits for it.
async fn records(hub: &OwnHub, endpoint: &str) -> Vec<Value> {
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
