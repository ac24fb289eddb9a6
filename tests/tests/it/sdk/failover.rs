//! Readers of all partitions while nodes are killed: those that lead them, and the reader's own.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_harness::{DevCluster, ServiceClient, Timeout, until};
use roost_model::DeviceId;
use roost_mqtt::client::{Client, QoS};

use super::python;
use crate::fixture::{TestCluster, scratch};

const DEVICES: usize = 8;
const MESSAGES: usize = 150;
/// The send interval of each device, chosen so that sending spans both kills.
const INTERVAL: Duration = Duration::from_millis(40);
const TIMEOUT: Timeout = Timeout::seconds(180);
/// Events that the client asks for before it has handled them.
const PREFETCH: usize = 300;

struct Device {
    id: DeviceId,
    client: Client,
    topic: String,
}

/// Creates the devices and connects them to node 1, which is never killed.
async fn connect_all(cluster: &TestCluster<DevCluster>, name: &str) -> Vec<Device> {
    let connecting = (0..DEVICES).map(|number| async move {
        let id: DeviceId = format!("{name}-{number}").parse().unwrap();
        let credential = cluster.owner().create_device(&id).await.unwrap();
        let address = cluster.node(1).mqtt_address();
        let options = cluster.trust().options(address, &credential);
        let client = Client::connect(options).await.unwrap();
        let topic = credential.topic(&[]);
        Device { id, client, topic }
    });
    futures::future::join_all(connecting).await
}

/// Asserts that every body was read and returns the count of each.
fn count<'t>(devices: &[Device], output: &'t str) -> BTreeMap<&'t str, usize> {
    let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
    for line in output.lines() {
        let (_, body) = line.split_once('\t').unwrap();
        *seen.entry(body).or_default() += 1;
    }
    for Device { id, .. } in devices {
        for number in 0..MESSAGES {
            let body = format!("{id} {number}");
            assert!(seen.contains_key(body.as_str()), "{body} is missing");
        }
    }
    seen
}

/// Publishes one message after the other, each when the last is acknowledged.
async fn publish(Device { id, client, topic }: &Device) {
    let mut pace = tokio::time::interval(INTERVAL);
    for number in 0..MESSAGES {
        pace.tick().await;
        let body = format!("{id} {number}");
        let ack = client.publish(topic, body.as_bytes(), QoS::AtLeastOnce);
        ack.await.unwrap().await.unwrap();
    }
    client.disconnect().await;
}

/// Kills the nodes that the reader and the devices are not connected to, one after the other.
async fn kill(cluster: &mut DevCluster, owner: &ServiceClient) {
    for id in [2, 3] {
        cluster.kill(id).unwrap();
        leaders(owner, |leaders| {
            leaders
                .iter()
                .all(|leader| leader.is_some_and(|it| it != id))
        })
        .await;
        cluster.restart(id).unwrap();
        leaders(owner, |leaders| leaders.contains(&Some(id))).await;
    }
}

/// Waits until the partition leaders satisfy `condition`.
async fn leaders(owner: &ServiceClient, condition: impl Fn(&[Option<u64>]) -> bool) {
    let settled = until("leaders", TIMEOUT, async || {
        let status = owner.cluster().await.map_err(|error| error.to_string())?;
        let leaders: Vec<_> = status.partitions.iter().map(|one| one.leader).collect();
        if condition(&leaders) {
            Ok(())
        } else {
            Err(format!("{leaders:?}"))
        }
    });
    settled.await.unwrap();
}

/// Publishes all messages of all devices.
async fn publish_all(devices: &[Device]) {
    futures::future::join_all(devices.iter().map(publish)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pypi_event_hubs_client_misses_nothing_when_nodes_are_killed() {
    let mut cluster = TestCluster::dev("readers", 3, [127, 0, 12, 1]);
    let devices = connect_all(&cluster, "readers").await;
    let owner = cluster.owner();
    let file = cluster.file().clone();
    let arguments = [
        "--events".to_owned(),
        file.event_hub.clone(),
        "--ca".into(),
        file.ca.display().to_string(),
        "--count".into(),
        (DEVICES * MESSAGES).to_string(),
    ];
    let (output, (), ()) = tokio::join!(
        python::run_with(&file.ca, "reader.py", &arguments),
        publish_all(&devices),
        kill(cluster.processes(), &owner)
    );
    let output = output.unwrap();
    let twice = count(&devices, &output)
        .into_iter()
        .find(|(_, count)| *count > 1);
    assert_eq!(twice, None, "no re-attach, no repetition");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pypi_event_hubs_client_resumes_at_another_node_when_its_own_is_killed() {
    let mut cluster = TestCluster::dev("moving", 3, [127, 0, 14, 1]);
    let devices = connect_all(&cluster, "moving").await;
    let file = cluster.file().clone();
    let [home, own, next] = [0, 1, 2].map(|index| file.nodes[index].address.to_string());
    let started = scratch("moving.started");
    let _ = std::fs::remove_file(&started);
    let arguments = [
        "--events".to_owned(),
        file.event_hub.replace(&home, &own),
        "--hosts".into(),
        own,
        next,
        "--ca".into(),
        file.ca.display().to_string(),
        "--count".into(),
        (DEVICES * MESSAGES).to_string(),
        "--started".into(),
        started.display().to_string(),
    ];
    let killing = async {
        let reads = until("an event that was read", TIMEOUT, async || {
            started.exists().then_some(()).ok_or("not yet")
        });
        reads.await.unwrap();
        cluster.processes().kill(2).unwrap();
    };
    let (output, (), ()) = tokio::join!(
        python::run_with(&file.ca, "resume.py", &arguments),
        publish_all(&devices),
        killing
    );
    let output = output.unwrap();
    let repeated: usize = count(&devices, &output)
        .values()
        .map(|count| count - 1)
        .sum();
    assert!(repeated <= PREFETCH, "{repeated} events were read twice");
}
