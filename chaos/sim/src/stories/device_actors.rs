//! A device actor that panics.

use bytes::Bytes;
use roost_actors::TwinChange;
use roost_edge::Delivery;
use roost_model::twin::SectionChange;
use roost_model::{Limits, Patch, Precondition, Settlement};

use super::messages::enqueue;
use super::*;
use crate::workload::DEVICES;

fn finish<T: Send + 'static>(
    world: &mut World,
    node: NodeId,
    task: impl Future<Output = T> + Send + 'static,
) -> T {
    command(world, node.0, |_| task)
}

fn desired_change() -> TwinChange {
    let properties = serde_json::from_str(r#"{"on":true}"#).unwrap();
    let patch = Patch::new(properties, &Limits::default()).unwrap();
    TwinChange {
        precondition: Precondition::Any,
        replace: false,
        tags: None,
        desired: Some(SectionChange::Merge(patch)),
    }
}

#[test]
fn a_panicking_device_actor_fails_one_request_and_loses_nothing() {
    let _in_place = InPlace::enter();
    let (mut world, leader, edge, session) = connected(1, "panic");
    let session = Arc::new(session);
    let partition = partition_of(&device().device, PARTITIONS);
    let neighbour = (1..DEVICES)
        .map(|number| DeviceId::parse(&format!("d{number}")).unwrap())
        .find(|device| partition_of(device, PARTITIONS) == partition)
        .map(Identity::device)
        .expect("a second device in the partition");
    let hub = world.nodes[&edge].services().unwrap().system.hub();

    // The hub acknowledges a twin change and a message. The message cannot reach the device yet.
    let (client, subscriber) = (hub.clone(), Arc::clone(&session));
    let acknowledged = finish(&mut world, edge, async move {
        let wanted = subscriber.subscribe(|channels| channels.with(Channel::DeviceBound));
        wanted.await.unwrap();
        let twin = client.update_twin(&device(), desired_change()).await;
        twin.unwrap().etag()
    });
    world.network.block(leader, edge, true);
    enqueue(&mut world, leader, "kept");

    // The first request makes the actor panic. The second waits in its mailbox, and the third is for another device.
    let system = world.nodes[&leader].services().unwrap().system.clone();
    let (failed, queued, other) = finish(&mut world, leader, async move {
        system.inject_device_panic(partition, device());
        let (hub, device) = (system.hub(), device());
        tokio::join!(
            biased;
            hub.update_twin(&device, desired_change()),
            hub.twin(&device),
            hub.update_twin(&neighbour, desired_change()),
        )
    });
    assert!(failed.unwrap_err().code().is_transient());
    assert_eq!(queued.unwrap().etag(), acknowledged);
    other.unwrap();

    // The session has survived, and gets the message without a further request.
    world.network.block(leader, edge, false);
    let receiver = Arc::clone(&session);
    let body = finish(&mut world, edge, async move {
        loop {
            if let Delivery::Message(message) = receiver.next_delivery().await {
                receiver.settle(message.lock, Settlement::Complete);
                return message.content.body.clone();
            }
        }
    });
    assert_eq!(body, Bytes::from("kept"));
    assert_eq!(session.closed().now_or_never(), None);
    let changed = finish(&mut world, edge, async move {
        let twin = hub.update_twin(&device(), desired_change()).await;
        twin.unwrap().etag()
    });
    assert_ne!(changed, acknowledged);
}
