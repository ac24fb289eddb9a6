//! Errors returned when nodes cannot reach each other.

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use reqwest::{Method, Response};
use roost_harness::{ServiceClient, Timeout, until};
use roost_model::ErrorCode;
use serde_json::json;

use crate::fixture::{ACCEPTED, TestCluster, TestDevice, assert_refusal, refused};

/// CONNACK: the server is unavailable (MQTT 3.1.1, 3.2.2.3).
const UNAVAILABLE: u8 = 3;
const RECOVERY: Timeout = Timeout::seconds(180);
/// Exceeds the limit of in-flight messages for one device.
const BURST: usize = 500;

#[tokio::test]
async fn the_hub_is_unavailable_until_a_majority_returns() {
    let hub = TestCluster::start("trouble", 3, &[]).await;
    let device = hub.device("before").await;
    let code = ErrorCode::ServiceUnavailable;

    println!("pause two nodes");
    hub.pause(2);
    hub.pause(3);
    let during = || hub.request(Method::PUT, "/devices/during").json(&json!({}));
    let path = format!("/devices/{}", device.id);
    tokio::join!(
        refused("a new device", during(), code),
        refused("a known one", hub.request(Method::GET, &path), code),
        refused("a twin", hub.request(Method::GET, "/twins/before"), code),
        refused("a list", hub.request(Method::GET, "/devices"), code),
        refused(
            "a message",
            hub.request(Method::POST, &format!("{path}/messages/devicebound")),
            code
        ),
        refused(
            "a policy",
            hub.request(Method::PUT, "/admin/policies/during")
                .json(&json!({ "rights": "RegistryRead" })),
            code
        ),
    );
    let (_, connack) = hub.connack(1, &device);
    assert_eq!(connack, Some(UNAVAILABLE));

    println!("resume both nodes");
    hub.resume(2);
    hub.resume(3);
    wait_until_available(&hub, &path).await;
    let attached = until("an accepted connection", RECOVERY, async || {
        match hub.connack(1, &device).1 {
            Some(ACCEPTED) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    attached.await.unwrap();
}

/// Waits until the device's partition has a leader, and returns it.
async fn leader_of(hub: &TestCluster, device: &TestDevice) -> u64 {
    let leader = until("a leader", RECOVERY, async || {
        let status = hub
            .owner()
            .cluster()
            .await
            .map_err(|error| error.to_string())?;
        let partition = status.partitions.iter().find(|p| p.id == device.partition);
        partition
            .and_then(|partition| partition.leader)
            .ok_or_else(|| format!("{status:?}"))
    });
    leader.await.unwrap()
}

/// Sends messages to a device concurrently until one is refused with 503005, and returns that response.
async fn burst(owner: &ServiceClient, device: &TestDevice) -> Option<Response> {
    let path = format!("/devices/{}/messages/devicebound", device.id);
    let mut sent: FuturesUnordered<_> = (0..BURST)
        .map(|_| owner.authorized(Method::POST, &path).body("x").send())
        .collect();
    while let Some(response) = sent.next().await {
        let is_busy = |response: &Response| {
            let code = response.headers().get("iothub-errorcode");
            code.is_some_and(|code| code == ErrorCode::ServerBusy.name())
        };
        if let Some(response) = response.ok().filter(is_busy) {
            return Some(response);
        }
    }
    None
}

#[tokio::test]
async fn too_many_in_flight_messages_for_a_device_are_refused_as_busy() {
    let settings = [
        ("LIMITS__MAX_DEVICEBOUND_MESSAGES", "1000000"),
        // This sets the leader's lease, which has to outlast the burst on a busy machine.
        ("CLUSTER__RAFT__ELECTION_MAX", "8s"),
    ];
    let hub = TestCluster::start("busy", 3, &settings).await;
    let device = hub.device("busy").await;
    for attempt in 1.. {
        let leader = leader_of(&hub, &device).await;
        let followers = || (1..=3).filter(|node| *node != leader);
        let owner = hub.owner_at(leader);
        // Open the connections for the burst in advance.
        let path = format!("/devices/{}", device.id);
        let requests = (0..BURST).map(|_| owner.authorized(Method::GET, &path).send());
        join_all(requests).await;
        // Without a majority, entries cannot commit and the messages stay in flight.
        followers().for_each(|node| hub.pause(node));
        let busy = burst(&owner, &device).await;
        followers().for_each(|node| hub.resume(node));
        wait_until_available(&hub, &path).await;
        if let Some(busy) = busy {
            assert_refusal("a burst", busy, ErrorCode::ServerBusy).await;
            return;
        }
        assert!(attempt < 10, "no request was refused as busy");
    }
}

async fn wait_until_available(hub: &TestCluster, path: &str) {
    let serves = until("a hub that serves", RECOVERY, async || {
        let response = hub.request(Method::GET, path).send().await;
        let status = response.map_err(|error| error.to_string())?.status();
        if status == 200 {
            Ok(())
        } else {
            Err(status.to_string())
        }
    });
    serves.await.unwrap();
}
