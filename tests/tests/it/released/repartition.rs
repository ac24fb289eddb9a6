//! The backup of a release, restored with more partitions.

use std::collections::BTreeMap;
use std::fs;

use reqwest::Method;
use roost_harness::{DevCluster, ServiceClient};
use serde_json::Value;
use tokio::task::block_in_place;

use super::stored::{ReleaseData, compare, lock_address, read_all, roost};
use super::{RELEASES, fleet, jobs};

/// The responses of a restored hub.
struct Restored {
    /// The differences from the release's responses, by JSON path.
    changes: BTreeMap<String, String>,
    histories: Vec<Vec<Value>>,
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_into_more_partitions_keeps_the_same_data_as_a_plain_restore() {
    let plain = Box::pin(restore("", 4)).await;
    // When 4 partitions become 6, some new partitions get data from two old ones.
    let mut grown = Box::pin(restore(" --partitions 6", 6)).await;
    grown.changes.retain(|location, _| {
        let is_file_tag = location.starts_with("/file ") && location.ends_with("/etag");
        !(is_file_tag || plain.changes.contains_key(location))
    });
    assert!(grown.changes.is_empty(), "{:#?}", grown.changes);
    assert!(plain.histories.iter().any(|events| !events.is_empty()));
    assert_eq!(grown.histories, plain.histories);
}

async fn restore(options: &str, partitions: u16) -> Restored {
    let (release, address) = RELEASES[2];
    let _lock = block_in_place(|| lock_address(address));
    let data = ReleaseData::of(release, &format!("{partitions}-partitions")).path();
    fs::remove_dir_all(data.join("node-1")).unwrap();
    roost(
        &data,
        &format!("restore ../first-hub.backup --config node-1.toml{options}"),
    );
    let cluster = block_in_place(|| DevCluster::open(&data, address)).unwrap();
    let hub = ServiceClient::owner(cluster.file(), &cluster.file().nodes[0]).unwrap();
    assert_eq!(hub.partition_count().await.unwrap(), partitions);

    let mut current = read_all(&hub).await.unwrap();
    let mut histories = Vec::new();
    for device in (0..8).map(|number| format!("sensor-{number}")) {
        for order in ["asc", "desc"] {
            histories.push(history(&hub, &device, order).await);
        }
        let path = format!("/messages/events/merged?last=100&source=Telemetry&device={device}");
        let merged: Value = hub.call(Method::GET, &path, None).await.unwrap();
        histories.push(merged["events"].as_array().unwrap().clone());
    }
    current.extend(fleet::read(&hub, cluster.file()).await.unwrap());
    if !options.is_empty() {
        jobs::finish_paused_rollout(&hub).await.unwrap();
    }

    let recorded: Value =
        serde_json::from_slice(&fs::read(data.join("../stored.json")).unwrap()).unwrap();
    let mut changes = Vec::new();
    compare("", &recorded, &Value::Object(current), &mut changes);
    let by_place = |change: String| (change.split(" was ").next().unwrap().to_owned(), change);
    Restored {
        changes: changes.into_iter().map(by_place).collect(),
        histories,
    }
}

/// Reads a device's telemetry in small pages.
async fn history(hub: &ServiceClient, device: &str, order: &str) -> Vec<Value> {
    let first = format!("/devices/{device}/telemetry?max=3&order={order}");
    let mut path = first.clone();
    let mut events = Vec::new();
    loop {
        let page: Value = hub.call(Method::GET, &path, None).await.unwrap();
        events.extend_from_slice(page["events"].as_array().unwrap());
        let Some(cursor) = page["cursor"].as_str() else {
            return events;
        };
        path = format!("{first}&cursor={cursor}");
    }
}
