//! A deleted gateway, restored from the backup of release 0.4.

use std::path::Path;

use roost_harness::{DevCluster, ServiceClient};
use serde_json::Value;
use tokio::task::block_in_place;

use super::RELEASES;
use super::fleet::get;
use super::stored::{ReleaseData, lock_address, roost};

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_keeps_generations_or_says_why_it_cannot() {
    let (release, address) = RELEASES[3];
    let _lock = block_in_place(|| lock_address(address));
    let data = ReleaseData::of(release, "generations").path();
    let cluster = block_in_place(|| DevCluster::open(&data, address)).unwrap();
    let hub = ServiceClient::owner(cluster.file(), &cluster.file().nodes[0]).unwrap();
    let saved = generations(&hub).await;
    assert_eq!(
        saved.len(),
        4,
        "a gateway, its runtime modules and a filter"
    );

    println!("without the owner's permissions");
    let created = roost(
        &data,
        "policy create restorer --rights RegistryRead,RegistryWrite,ServiceConnect",
    );
    let created = String::from_utf8(created).unwrap();
    let key = created
        .split_whitespace()
        .find(|word| word.starts_with("HostName="))
        .unwrap();
    let output = delete_and_restore(&data, &format!(" --connection-string {key}"));
    assert!(output.contains("the owner's permissions"), "{output}");
    let current = generations(&hub).await;
    assert_eq!(current.len(), 4);
    assert!(current.iter().all(|id| !saved.contains(id)), "{current:?}");

    println!("as the owner");
    let output = delete_and_restore(&data, "");
    assert!(output.contains(" 0 warnings"), "{output}");
    assert_eq!(generations(&hub).await, saved);
}

fn delete_and_restore(data: &Path, options: &str) -> String {
    roost(data, "device delete gateway");
    let output = roost(
        data,
        &format!("restore ../first-hub.backup --missing{options}"),
    );
    String::from_utf8(output).unwrap()
}

/// Returns the generations of the gateway and its modules.
async fn generations(hub: &ServiceClient) -> Vec<Value> {
    let device = get(hub, "/devices/gateway").await.unwrap();
    let modules = get(hub, "/devices/gateway/modules").await.unwrap();
    let identities = [&device].into_iter().chain(modules.as_array().unwrap());
    identities
        .map(|identity| identity["generationId"].clone())
        .collect()
}
