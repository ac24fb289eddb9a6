//! Zones and self-healing, with nodes of their own.

use std::collections::BTreeSet;
use std::path::Path;

use reqwest::Method;
use roost_harness::{DeviceCredential, Fleet, FleetPlan, Logs, ServiceClient, Timeout, until};
use roost_model::{DeviceId, partition_of};
use serde_json::{Value, json};

use crate::fixture::scratch;

const PARTITIONS: u16 = 4;
const TIMEOUT: Timeout = Timeout::seconds(180);
const ZONES: [&str; 6] = ["north", "north", "east", "east", "west", "west"];

/// Starts one node for each entry of `zones`.
async fn start(name: &str, zones: &[&str]) -> Fleet {
    let nodes = zones.len() as u64;
    let mut fleet = Fleet::prepare(FleetPlan {
        partitions: PARTITIONS,
        logs: Logs::Usual,
        ..FleetPlan::new(&scratch(&format!("it-{name}")), nodes)
    })
    .unwrap();
    for (node, zone) in (1..).zip(zones) {
        // Healing must not depend on the free disk space of the test machine.
        fleet.set_launcher(node, ["env", "ROOST_NODE__PLACEMENT_RESERVE_BYTES=0"]);
        fleet.set_zone(node, zone);
    }
    fleet.start_all(1..=nodes).await.unwrap();
    fleet
}

async fn until_json(
    hub: &ServiceClient,
    path: &str,
    description: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    let found = until(description, TIMEOUT, async || {
        match hub.call::<Value>(Method::GET, path, None).await {
            Ok(document) if condition(&document) => Ok(document),
            other => Err(format!("{other:?}")),
        }
    });
    found.await.unwrap()
}

async fn until_status(
    hub: &ServiceClient,
    description: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    until_json(hub, "/admin/cluster", description, condition).await
}

/// Waits until status and log of node 1 have a warning.
async fn until_warned(fleet: &Fleet, list: &str, warning: &str) {
    let hub = fleet.service(1).unwrap();
    let has_warning = |status: &Value| status[list].to_string().contains(warning);
    until_status(&hub, warning, has_warning).await;
    let logged = until(warning, TIMEOUT, async || {
        let log = fleet.log(1);
        log.contains(warning).then_some(()).ok_or(log)
    });
    logged.await.unwrap();
}

/// A list of nodes, for each partition.
fn nodes_by_partition(status: &Value, field: &str) -> Vec<BTreeSet<u64>> {
    let partitions = status["partitions"].as_array().unwrap().iter();
    partitions
        .map(|one| serde_json::from_value(one[field].clone()).unwrap())
        .collect()
}

/// Whether each partition has the voters that it should have, one in each zone.
fn is_spread(status: &Value) -> bool {
    let voters = nodes_by_partition(status, "copies");
    voters == nodes_by_partition(status, "replicas")
        && voters.iter().all(|nodes| {
            let zones = BTreeSet::from_iter(nodes.iter().map(|id| ZONES[*id as usize - 1]));
            (nodes.len(), zones.len()) == (3, 3)
        })
}

fn replicas_at(status: &Value, node: u64) -> usize {
    let replicas = nodes_by_partition(status, "replicas");
    replicas.iter().filter(|one| one.contains(&node)).count()
}

/// Creates a device in each partition.
async fn create_devices(hub: &ServiceClient) -> Vec<DeviceCredential> {
    let mut devices = Vec::new();
    for partition in 0..PARTITIONS {
        let mut ids = (0..).map(|n| format!("device-{n}").parse::<DeviceId>().unwrap());
        let id = ids.find(|id| partition_of(id, PARTITIONS).get() == partition);
        let id = id.unwrap();
        let created = until("a device", TIMEOUT, || hub.obtain_device(&id));
        devices.push(created.await.unwrap());
    }
    devices
}

/// A device's request, repeated as an SDK repeats it during an election.
async fn post(hub: &ServiceClient, device: &DeviceCredential, path: &str, body: Value) -> String {
    let path = format!("/devices/{}/{path}", device.identity.device.as_str());
    let posted = until(&path, TIMEOUT, async || {
        let request = hub.request(Method::POST, &path).json(&body);
        let request = request.header("Authorization", device.token());
        request.send().await?.error_for_status()?.text().await
    });
    posted.await.unwrap()
}

async fn send_from_all(hub: &ServiceClient, devices: &[DeviceCredential], number: u64) {
    for device in devices {
        post(hub, device, "messages/events", json!(number)).await;
    }
}

/// The path of a device's file.
fn file_of(device: &DeviceCredential) -> String {
    format!("{}/report", device.identity.device.as_str())
}

async fn upload(hub: &ServiceClient, device: &DeviceCredential) {
    let started = post(hub, device, "files", json!({ "blobName": "report" })).await;
    let started: Value = serde_json::from_str(&started).unwrap();
    let token = started["sasToken"].as_str().unwrap();
    let path = format!("/files/{}{token}", file_of(device));
    let stored = until("an upload", TIMEOUT, async || {
        let put = hub.request(Method::PUT, &path).body(file_of(device));
        put.send().await?.error_for_status()
    });
    stored.await.unwrap();
    // A node that a partition has left keeps the blocks of uploads that are still open.
    let report =
        json!({ "correlationId": started["correlationId"], "isSuccess": true, "statusCode": 200 });
    post(hub, device, "files/notifications", report).await;
}

/// The blocks of uploaded files below a folder.
fn count_blocks(folder: &Path) -> usize {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let counts = entries.map(|entry| match entry.path() {
        path if path.extension().is_some_and(|end| end == "block") => 1,
        path => count_blocks(&path),
    });
    counts.sum()
}

async fn until_blocks(fleet: &Fleet, node: u64, expected: usize) {
    let counted = until("the files of a replica", TIMEOUT, async || {
        let found = count_blocks(&fleet.data(node));
        (found == expected).then_some(()).ok_or(found)
    });
    counted.await.unwrap();
}

#[tokio::test]
async fn six_nodes_survive_a_zone_failure_and_replace_a_lost_node() {
    let mut fleet = start("zones", &ZONES).await;
    let hub = fleet.service(1).unwrap();
    let operator = fleet.operator(1);
    let is_settled = |status: &Value| is_spread(status) && status["problems"] == json!([]);
    let is_formed = |status: &Value| is_settled(status) && status["healing"]["enabled"] == true;
    let status = until_status(&hub, "replicas in three zones", is_formed).await;
    assert_eq!(status["nodes"][5]["zone"], "west");
    let devices = create_devices(&hub).await;
    send_from_all(&hub, &devices, 1).await;

    println!("a whole zone fails");
    for node in [3, 4] {
        fleet.kill(node).unwrap();
    }
    send_from_all(&hub, &devices, 2).await;
    until_status(&hub, "a meta leader", |status| {
        status["metaLeader"].is_u64()
    })
    .await;
    for node in [3, 4] {
        fleet.start(node, 1..=6).unwrap();
    }
    until_status(&hub, "the zone", is_settled).await;

    println!("a node is gone, and its neighbour takes its replicas and files");
    for device in &devices {
        upload(&hub, device).await;
    }
    let status = until_status(&hub, "all replicas", is_settled).await;
    assert_eq!(replicas_at(&status, 6), 2);
    fleet.kill(6).unwrap();
    let change = until("the setting", TIMEOUT, async || {
        operator.run(&["cluster", "healing", "--after", "5s"]).await
    });
    change.await.unwrap();
    let is_healed = |status: &Value| is_spread(status) && replicas_at(status, 5) == 4;
    let status = until_status(&hub, "three replicas of each partition", is_healed).await;
    assert_eq!(status["nodes"][5]["evacuated"], true);
    until_warned(&fleet, "notes", "node 6 is evacuated").await;
    until_blocks(&fleet, 5, 4).await;
    let evacuated = fleet.probes(1).unwrap();
    assert_eq!(
        evacuated.metric("roost_nodes_evacuated").await.unwrap(),
        1.0
    );
    send_from_all(&hub, &devices, 3).await;

    println!("the node comes back after all, and takes its share again");
    fleet.start(6, 1..=6).unwrap();
    let is_back = |status: &Value| is_settled(status) && replicas_at(status, 6) == 2;
    until_status(&hub, "the node's readmission", is_back).await;
    until_blocks(&fleet, 6, 2).await;
    for (partition, device) in (0..).zip(&devices) {
        let events = hub.events(partition, 0).await.unwrap();
        let bodies = BTreeSet::from_iter(events.iter().map(|event| event.body().unwrap()));
        assert_eq!(bodies, ["1", "2", "3"].map(Vec::from).into());
        let file = file_of(device);
        let read = operator.run(&["files", "get", &file, "-"]).await;
        assert_eq!(read.unwrap(), file);
    }
    operator.verify().await.unwrap();
}

#[tokio::test]
async fn misspelt_zones_too_few_zones_and_a_lack_of_spare_nodes_are_reported() {
    let mut fleet = start("zone-warnings", &["rack-1", "rack-1", "Rack1"]).await;
    let hub = fleet.service(1).unwrap();
    let operator = fleet.operator(1);
    let misspelt = "zones Rack1 (node 3) and rack-1 (nodes 1, 2) count as two";
    until_warned(&fleet, "notes", misspelt).await;
    until_warned(&fleet, "notes", "fewer zones (2) than replicas (3)").await;
    assert!(operator.status().await.unwrap().contains(misspelt));

    let refused = operator.run(&["cluster", "healing", "--after", "1s"]).await;
    let refusal = refused.unwrap_err().to_string();
    assert!(refusal.contains("must be 5 s to 30 days"), "{refusal}");
    let set = operator
        .run(&["cluster", "healing", "on", "--after", "5s"])
        .await;
    set.unwrap();
    let setting = until_json(&hub, "/admin/cluster/healing", "the setting", |_| true).await;
    assert_eq!(setting, json!({ "enabled": true, "afterSeconds": 5 }));

    fleet.kill(3).unwrap();
    until_warned(&fleet, "problems", "no spare node has room").await;
    let status = until_status(&hub, "the status", |_| true).await;
    assert_eq!(replicas_at(&status, 3), usize::from(PARTITIONS));
}
