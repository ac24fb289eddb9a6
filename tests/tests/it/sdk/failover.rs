//! Readers of all partitions while nodes are killed: those that lead them, and the reader's own.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use roost_chaos::harness::{DevCluster, DevFile, Patience, ServiceClient, Trust, until};
use roost_model::DeviceId;
use roost_mqtt::client::{Client, QoS};

use super::python;

const DEVICES: usize = 8;
const MESSAGES: usize = 150;
/// The send interval of each device, chosen so that sending spans both kills.
const PACE: Duration = Duration::from_millis(40);
const PATIENCE: Patience = Patience::seconds(180);
/// Events that the client asks for before it has handled them.
const PREFETCH: usize = 300;

/// A cluster, its owner, and devices that are connected to its first node.
struct Ground {
    cluster: DevCluster,
    file: DevFile,
    owner: ServiceClient,
    devices: Vec<(DeviceId, (Client, String))>,
}

impl Ground {
    /// Three nodes from 127.0.`network`.1 on.
    async fn new(name: &str, network: u8) -> Ground {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        let first = Ipv4Addr::new(127, 0, network, 1);
        let start = move || DevCluster::start(&folder, 3, first);
        let cluster = tokio::task::spawn_blocking(start).await.unwrap().unwrap();
        let file = cluster.file().clone();
        let owner = ServiceClient::owner(&file, &file.nodes[0]).unwrap();
        let connecting = (0..DEVICES).map(|number| {
            let device: DeviceId = format!("{name}-{number}").parse().unwrap();
            let file = &file;
            let owner = &owner;
            async move {
                let client = connect(file, owner, &device).await;
                (device, client)
            }
        });
        let devices = futures::future::join_all(connecting).await;
        Ground {
            cluster,
            file,
            owner,
            devices,
        }
    }

    /// Asserts that every body was read and returns the count of each.
    fn count<'t>(&self, told: &'t str) -> BTreeMap<&'t str, usize> {
        let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
        for line in told.lines() {
            let (_, body) = line.split_once('\t').unwrap();
            *seen.entry(body).or_default() += 1;
        }
        for (device, _) in &self.devices {
            for number in 0..MESSAGES {
                let body = format!("{device} {number}");
                assert!(seen.contains_key(body.as_str()), "{body} is missing");
            }
        }
        seen
    }
}

/// A device that is connected where no node is killed, and the topic of its telemetry.
async fn connect(file: &DevFile, owner: &ServiceClient, device: &DeviceId) -> (Client, String) {
    let home = file.nodes[0].mqtt_address();
    let credential = owner.create_device(device).await.unwrap();
    let trust = Trust::from_pem(&file.trust().unwrap()).unwrap();
    let client = Client::connect(trust.options(home, &credential));
    (client.await.unwrap(), credential.topic(&[]))
}

/// Publishes one message after the other, each when the last is acknowledged.
async fn publish(device: &DeviceId, (client, topic): &(Client, String)) {
    let mut pace = tokio::time::interval(PACE);
    for number in 0..MESSAGES {
        pace.tick().await;
        let body = format!("{device} {number}");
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

/// Waits until the partition leaders satisfy `fine`.
async fn leaders(owner: &ServiceClient, fine: impl Fn(&[Option<u64>]) -> bool) {
    let settled = until("leaders", PATIENCE, async || {
        let status = owner.cluster().await.map_err(|error| error.to_string())?;
        let leaders: Vec<_> = status.partitions.iter().map(|one| one.leader).collect();
        if fine(&leaders) {
            Ok(())
        } else {
            Err(format!("{leaders:?}"))
        }
    });
    settled.await.unwrap();
}

/// Publishes all messages of all devices.
async fn publish_all(devices: &[(DeviceId, (Client, String))]) {
    let all = devices.iter();
    let all = all.map(|(device, client)| publish(device, client));
    futures::future::join_all(all).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pypi_event_hubs_client_misses_nothing_when_nodes_are_killed() {
    let mut ground = Ground::new("readers", 12).await;
    let arguments = [
        "--events".to_owned(),
        ground.file.event_hub.clone(),
        "--ca".into(),
        ground.file.ca.display().to_string(),
        "--count".into(),
        (DEVICES * MESSAGES).to_string(),
    ];
    let (told, (), ()) = tokio::join!(
        python::run_with(&ground.file.ca, "reader.py", &arguments),
        publish_all(&ground.devices),
        kill(&mut ground.cluster, &ground.owner)
    );
    let told = told.unwrap();
    let twice = ground
        .count(&told)
        .into_iter()
        .find(|(_, count)| *count > 1);
    assert_eq!(twice, None, "no re-attach, no repetition");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pypi_event_hubs_client_goes_on_at_another_node_when_its_own_is_killed() {
    let mut ground = Ground::new("moving", 14).await;
    let [home, own, next] = [0, 1, 2].map(|index| ground.file.nodes[index].address.to_string());
    let started = Path::new(env!("CARGO_TARGET_TMPDIR")).join("moving.started");
    let _ = std::fs::remove_file(&started);
    let arguments = [
        "--events".to_owned(),
        ground.file.event_hub.replace(&home, &own),
        "--hosts".into(),
        own,
        next,
        "--ca".into(),
        ground.file.ca.display().to_string(),
        "--count".into(),
        (DEVICES * MESSAGES).to_string(),
        "--started".into(),
        started.display().to_string(),
    ];
    let cluster = &mut ground.cluster;
    let killing = async {
        let reads = until("an event that was read", PATIENCE, async || {
            started.exists().then_some(()).ok_or("not yet")
        });
        reads.await.unwrap();
        cluster.kill(2).unwrap();
    };
    let (told, (), ()) = tokio::join!(
        python::run_with(&ground.file.ca, "resume.py", &arguments),
        publish_all(&ground.devices),
        killing
    );
    let told = told.unwrap();
    let repeated: usize = ground.count(&told).values().map(|count| count - 1).sum();
    assert!(repeated <= PREFETCH, "{repeated} events were read twice");
}
