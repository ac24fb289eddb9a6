//! A node that stops or dies while devices are connected.

use std::time::{Duration, Instant};

use futures::future::join_all;
use roost_harness::{DeviceCredential, until};
use roost_mqtt::client::{Client, QoS};

use crate::fixture::{ACCEPTED, Connect, RawMqtt, TestCluster, TestDevice, WAIT_TIMEOUT};

const DEVICES: u32 = 100;
/// The interval between disconnects during a drain.
const INTERVAL: Duration = Duration::from_millis(20);

/// Sends messages until the connection closes. Returns the times of the close and of the last acknowledgement.
async fn send_until_closed(client: &Client, device: &DeviceCredential) -> (Instant, Instant) {
    let mut acknowledged = Instant::now();
    loop {
        let topic = device.topic(&[]);
        let sent = client.publish(&topic, b"still here", QoS::AtLeastOnce);
        let Ok(ack) = sent.await else { break };
        if ack.await.is_err() {
            break;
        }
        acknowledged = Instant::now();
        tokio::time::sleep(INTERVAL).await;
    }
    client.closed().await;
    (Instant::now(), acknowledged)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn devices_are_disconnected_gradually_and_served_until_then() {
    let hub = TestCluster::start("drain", 1, &[]).await;
    let address = hub.node(1).mqtt_address();
    let devices = (0..DEVICES).map(async |number| {
        let device = hub.device(&format!("drain-{number}")).await.credential;
        let options = hub.trust().options(address, &device);
        (Client::connect(options).await.unwrap(), device)
    });
    let devices = join_all(devices).await;

    let stopped_at = Instant::now();
    hub.stop(1);
    let ends = devices
        .iter()
        .map(|(client, device)| send_until_closed(client, device));
    let mut ends = join_all(ends).await;
    ends.sort_unstable();

    let last = INTERVAL * (DEVICES - 1);
    let (end, acknowledged) = ends[ends.len() - 1];
    assert!(
        end - stopped_at >= last,
        "all have left after {:?}",
        end - stopped_at
    );
    assert!(end - ends[0].0 >= last / 2, "they left at the same time");
    assert!(
        acknowledged - stopped_at >= last / 2,
        "the last one was not served"
    );
}

/// Connects with a will.
fn attach(hub: &TestCluster, node: u64, device: &TestDevice) -> RawMqtt {
    let connect = Connect {
        will: Some((device.topic(), b"last words".to_vec())),
        ..device.connect_packet()
    };
    let (connection, code) = hub.connack_to(node, &connect);
    assert_eq!(code, Some(ACCEPTED), "{} at node {node}", device.id);
    connection
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_will_of_a_device_is_published_when_its_node_dies() {
    let grace = [("SESSIONS__SESSION_GRACE", "2s")];
    let mut hub = TestCluster::start("heirs", 3, &grace).await;
    let lost = hub.device("heirs-lost").await;
    let safe = hub.device("heirs-safe").await;
    let _gone = attach(&hub, 3, &lost);
    let _stays = attach(&hub, 1, &safe);

    hub.kill(3);
    let owner = hub.owner();
    let stored = until("the will", WAIT_TIMEOUT, async || {
        let events = owner.events(lost.partition, 0).await;
        let events = events.map_err(|error| format!("{error:#}"))?;
        let mut events = events.into_iter();
        let will = events.find(|event| event.device() == lost.id.as_str());
        will.ok_or_else(|| "no will yet".to_owned())
    });
    let will = stored.await.unwrap();
    assert_eq!(will.body().unwrap(), b"last words");
    assert_eq!(will.property("iothub-MessageType"), Some("Will"));
    let events = owner.events(safe.partition, 0).await.unwrap();
    let has_will = events
        .iter()
        .any(|event| event.device() == safe.id.as_str());
    assert!(!has_will, "a connected device's will was published");
}
