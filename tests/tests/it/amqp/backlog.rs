//! A stalled partition does not block a gateway's other links.

use std::collections::BTreeSet;
use std::time::Duration;

use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::Message;
use roost_amqp::codec::performative::{Disposition, Performative};
use roost_amqp::codec::{Encode as _, Role};
use roost_harness::amqp::{Peer, frames};
use roost_model::{DeviceId, PartitionId, partition_of};

use crate::fixture::{TestCluster, TestDevice, telemetry_address};

/// Maximum number of messages in flight per link.
const CREDIT: u32 = 256;
/// Enough devices to fill every queue on the way to the partition.
const DEVICES: u32 = 50;
/// The first device's link; the others follow.
const FIRST_HANDLE: u32 = 10;
/// The partition count of a `TestCluster`.
const PARTITIONS: u16 = 4;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Creates devices that all belong to one partition.
async fn devices_in_one_partition(hub: &TestCluster) -> Vec<TestDevice> {
    let names = (0..).map(|number| format!("neighbour-{number}"));
    let home = |name: &String| {
        let id: DeviceId = name.parse().unwrap();
        partition_of(&id, PARTITIONS) == PartitionId(0)
    };
    let mut devices = Vec::new();
    for name in names.filter(home).take(DEVICES as usize) {
        devices.push(hub.device(&name).await);
    }
    devices
}

/// Removes the accepted deliveries from `unsettled`.
fn settle(unsettled: &mut BTreeSet<u32>, outcome: &Disposition) {
    assert_eq!(outcome.state, Some(DeliveryState::Accepted));
    let last = outcome.last.unwrap_or(outcome.first);
    for id in outcome.first.0..=last.0 {
        unsettled.remove(&id);
    }
}

/// Asserts that the hub responds to an invalid token without granting credit first. A node that is being paused may
/// finish its current work, so the first messages may be stored.
fn assert_responds_without_credit(peer: &mut Peer, unsettled: &mut BTreeSet<u32>) {
    let _ = peer.queue_message(0, 0, &frames::put_token(0, "nonsense"));
    peer.wire.flush().unwrap();
    loop {
        let frame = peer.hear().unwrap().expect("the connection is open");
        match frame.performative {
            Performative::Transfer(_) => return,
            Performative::Disposition(outcome) => settle(unsettled, &outcome),
            Performative::Flow(flow) => {
                assert!(
                    flow.handle.is_none_or(|handle| handle < FIRST_HANDLE),
                    "{flow:?}"
                );
            }
            _ => {}
        }
    }
}

#[tokio::test]
async fn a_stalled_partition_withholds_credit_only_from_its_own_devices() {
    let hub = TestCluster::start("backlog", 3, &[]).await;
    let devices = devices_in_one_partition(&hub).await;
    let trust = hub.trust().config();
    let mut peer = Peer::open(hub.node(1).amqp_address(), trust, TIMEOUT).unwrap();
    let links = || FIRST_HANDLE..FIRST_HANDLE + DEVICES;
    for (handle, device) in links().zip(&devices) {
        assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
        let attach = frames::attach(handle, Role::Sender, &telemetry_address(device));
        peer.attached(&attach).unwrap();
    }

    println!("pause two nodes");
    hub.pause(2);
    hub.pause(3);
    let mut unsettled = BTreeSet::new();
    for handle in links() {
        for number in 0..CREDIT {
            let message = Message::data(format!("{number}")).to_bytes();
            unsettled.insert(peer.queue_message(handle, 0, &message));
        }
        peer.wire.flush().unwrap();
        assert_responds_without_credit(&mut peer, &mut unsettled);
    }

    println!("resume both nodes");
    hub.resume(2);
    hub.resume(3);
    while !unsettled.is_empty() {
        let frame = peer.hear().unwrap().expect("the connection is open");
        if let Performative::Disposition(outcome) = frame.performative {
            settle(&mut unsettled, &outcome);
        }
    }
    let stored = hub.owner().events(0, 0).await.unwrap();
    for device in &devices {
        let of_device = stored
            .iter()
            .filter(|event| event.device() == device.id.as_str() && event.is_telemetry());
        let bodies = of_device.map(|event| String::from_utf8(event.body().unwrap()).unwrap());
        let expected = (0..CREDIT).map(|number| number.to_string());
        assert!(bodies.eq(expected), "{} is out of order", device.id);
    }
}
