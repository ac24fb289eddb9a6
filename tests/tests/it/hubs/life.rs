//! A hub from its creation through restart, backup and deletion to restore and rescue.

use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::process::Stdio;

use reqwest::Method;
use roost_harness::{DevCluster, ServiceClient, Timeout, until};
use roost_model::ErrorCode;
use serde_json::Value;

use super::{FIRST, SECOND};
use crate::fixture::{
    NOT_AUTHORIZED, Publish, RawAmqp, TestCluster, TestDevice, WAIT_TIMEOUT, refused,
};

const MIB: u64 = 1 << 20;
/// Timeout for a node start or a retention pass.
const LONG_TIMEOUT: Timeout = Timeout::seconds(180);

#[tokio::test]
async fn a_hub_is_created_backed_up_deleted_restored_and_rescued() {
    let mut cluster = TestCluster::dev("hubs-life", 3, [127, 0, 77, 11]);
    println!("a second hub needs the cluster key");
    cluster.assert_refused("hub create second.test", "roost cluster key");
    let replaced = cluster.roost("cluster key");
    cluster.roost("cluster key --replace --out cluster.key");
    assert!(cluster.client(&replaced).cluster().await.is_err());
    let created =
        cluster.roost("hub create second.test --partitions 2 --connection-string cluster.key");
    assert!(created.contains(&cluster.hub(SECOND).key), "{created}");
    let lamps = [
        create_lamp(&cluster, FIRST).await,
        create_lamp(&cluster, SECOND).await,
    ];
    cluster.roost("backup first.backup");
    cluster.roost("backup second.backup --hub second.test");

    println!("both outlive a restart");
    fill(&cluster, SECOND).await;
    cluster.restart();
    cluster.roost("cluster status --wait 1m");
    assert_lamps(&cluster, &lamps).await;

    println!("it is deleted while node 3 is down");
    delete_second(&mut cluster, &lamps[1]).await;

    println!("the same name again is an empty hub");
    cluster.roost("hub create second.test --partitions 2");
    assert_eq!(cluster.connect(2, &lamps[1]).1, Some(NOT_AUTHORIZED));
    let [first_lamp, _] = lamps.clone();
    let later = [first_lamp, create_lamp(&cluster, SECOND).await];
    assert_lamps(&cluster, &later).await;
    cluster.roost("cluster verify");

    println!("one survivor rescues both hubs");
    rescue(&mut cluster, &later).await;

    println!("two backups become one cluster, in either order");
    let mut cluster = TestCluster::dev("hubs-restored", 1, [127, 0, 77, 21]);
    cluster.processes().stop();
    std::fs::remove_dir_all(cluster.folder().join("node-1")).unwrap();
    let restore = "restore --config node-1.toml ../it-hubs-life/second.backup ../it-hubs-life";
    cluster.assert_refused(&format!("{restore}/second.backup"), SECOND);
    cluster.roost(&format!("{restore}/first.backup"));
    cluster.restart();
    assert_lamps(&cluster, &lamps).await;
    cluster.assert_refused("hub delete second.test --yes", "cannot be deleted");

    println!("retention drops the events of its own hub only");
    trim_second(&cluster).await;
}

/// Creates the device `lamp`, which sends its hub's name.
async fn create_lamp(cluster: &TestCluster<DevCluster>, hub: &str) -> TestDevice {
    let hub = cluster.hub(hub);
    let lamp = hub.create_device("lamp").await;
    hub.send(&lamp, hub.name.clone()).await;
    lamp
}

/// Each lamp can connect, and its hub has its one event.
async fn assert_lamps(cluster: &TestCluster<DevCluster>, lamps: &[TestDevice]) {
    for lamp in lamps {
        let name = lamp.credential.host.as_str();
        cluster.mqtt(0, lamp).disconnect();
        assert_eq!(cluster.hub(name).telemetry(lamp).await, [name]);
    }
}

/// Writes 20 MiB that cannot be compressed to one partition, and returns its number.
async fn fill(cluster: &TestCluster<DevCluster>, hub: &str) -> u16 {
    let hub = cluster.hub(hub);
    let camera = hub.create_device("camera").await;
    for _ in 0..160 {
        let random = RandomState::new();
        let body = (0..MIB / 64).flat_map(|word| random.hash_one(word).to_le_bytes());
        hub.send(&camera, Vec::from_iter(body)).await;
    }
    camera.partition
}

async fn delete_second(cluster: &mut TestCluster<DevCluster>, lamp: &TestDevice) {
    let states = [1, 2, 3].map(|id| cluster.folder().join(format!("node-{id}/state")));
    assert!(states.iter().all(|state| bytes_in(state) > 20 * MIB));
    cluster.processes().kill(3).unwrap();
    let first = cluster.hub(FIRST);
    let second = cluster.hub(SECOND);
    for hub in [&first, &second] {
        let counted = async || {
            hub.owner
                .call::<Value>(Method::GET, "/statistics/devices", None)
                .await
        };
        until("new leaders", WAIT_TIMEOUT, counted).await.unwrap();
    }
    let kept_device = first.create_device("meter").await;
    let deleted_device = second.create_device("meter").await;
    let mut bystander = cluster.mqtt(1, &kept_device);
    let mut mqtt = cluster.mqtt(1, lamp);
    let mut amqp = RawAmqp::device_with(&cluster.file().nodes[1], &deleted_device, cluster.tls());
    let stream = second
        .owner
        .authorized(Method::GET, "/messages/events/partitions/0?from=latest");
    let stream = stream
        .header("Accept", "text/event-stream")
        .send()
        .await
        .unwrap();
    assert!(cluster.metrics().await.contains("hub=\"second.test\""));

    let deleted = cluster.run("hub delete second.test", "second.test\n");
    assert!(deleted.status.success(), "{deleted:?}");
    mqtt.expect_close().unwrap();
    amqp.farewell().unwrap();
    let last = stream.text().await.unwrap();
    assert!(last.contains("IotHubNotFound"), "{last}");
    refused(
        "its owner",
        second.owner.authorized(Method::GET, "/devices"),
        ErrorCode::IotHubNotFound,
    )
    .await;
    bystander.send(&Publish::new(&kept_device.topic(), "still here").bytes());
    bystander.expect_ack(1).unwrap();

    cluster.processes().restart(3).unwrap();
    for state in &states {
        let freed = async || match bytes_in(state) {
            bytes if bytes < 5 * MIB => Ok(()),
            bytes => Err(format!("{} has {bytes} bytes", state.display())),
        };
        until("free space", LONG_TIMEOUT, freed).await.unwrap();
    }
    let metrics = cluster.metrics().await;
    assert!(
        metrics.contains(FIRST) && !metrics.contains(SECOND),
        "{metrics}"
    );
    cluster.roost("cluster status --wait 1m");
}

async fn rescue(cluster: &mut TestCluster<DevCluster>, lamps: &[TestDevice]) {
    cluster.processes().stop();
    cluster.assert_refused(
        "rescue --config node-1.toml --with node-1",
        "own data folder",
    );
    let rescued = cluster.roost("rescue --config node-1.toml --lost 2,3 --confirm roost.local");
    assert!(rescued.contains("partition second.test/1"), "{rescued}");
    let mut node = tokio::process::Command::from(cluster.command("node --config node-1.toml"));
    let mut node = node
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    // The command begins before the node can provide the cluster key.
    cluster.roost("cluster status --wait 1m");
    let probes = cluster.probes(1);
    probes.until_ready(LONG_TIMEOUT).await.unwrap();
    assert_lamps(cluster, lamps).await;
    cluster.roost("hub list --connection-string cluster.key");
    node.kill().await.unwrap();
}

async fn trim_second(cluster: &TestCluster<DevCluster>) {
    // Devices send over HTTPS to an address that is not an alias in the backups.
    cluster.roost(&format!(
        "hub set aliases={} --hub {FIRST}",
        cluster.file().hostname
    ));
    let kept = fill(cluster, FIRST).await;
    let trimmed = fill(cluster, SECOND).await;
    let first = cluster.hub(FIRST).owner;
    let second = cluster.hub(SECOND).owner;
    let earliest = async |owner: &ServiceClient, partition| {
        let event = owner.first_event(partition, "from=earliest").await.unwrap();
        event.unwrap().sequence_number
    };
    let before = (
        earliest(&first, kept).await,
        earliest(&second, trimmed).await,
    );
    cluster.roost("hub set retention.partition_size=16MiB --hub second.test");
    let dropped = async || {
        (earliest(&second, trimmed).await > before.1)
            .then_some(())
            .ok_or("nothing is deleted yet")
    };
    until("fewer events", LONG_TIMEOUT, dropped).await.unwrap();
    assert_eq!(earliest(&first, kept).await, before.0);
}

/// The size of the files in a folder, in which a node may be deleting some.
fn bytes_in(folder: &Path) -> u64 {
    let entries = folder.read_dir().unwrap();
    entries
        .filter_map(|entry| Some(entry.ok()?.metadata().ok()?.len()))
        .sum()
}
