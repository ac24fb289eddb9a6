//! Devices that disconnect early or never finish connecting.

use bytes::Bytes;
use roost_edge::Departure;
use roost_model::{Event, MessageSource, SequenceNumber};

use super::*;

/// Returns the telemetry bodies in a node's replica of a partition.
fn stored_bodies(world: &World, node: NodeId, partition: PartitionId) -> Vec<Bytes> {
    let services = world.nodes[&node].services().unwrap();
    let handle = services.system.cluster_hub().partition(partition).unwrap();
    let batches = handle.reader().events(SequenceNumber(0), 1000, usize::MAX);
    let records = batches.unwrap();
    let records = records.iter().flatten().map(|record| record.unwrap().1);
    let telemetry = records.filter(|record| record.source() == MessageSource::Telemetry);
    telemetry
        .map(|record| record.event().unwrap().body)
        .collect()
}

#[test]
fn telemetry_sent_before_a_disconnect_survives_a_leaderless_period() {
    let _in_place = InPlace::enter();
    let (mut world, leader, edge, session) = connected(1, "farewell");
    let partition = partition_of(&device().device, PARTITIONS);
    world.crash(leader, Loss::Nothing).unwrap();
    let last: Vec<Bytes> = ["a", "b", "c"].map(Bytes::from).into();
    let bodies = last.clone();
    let left = done(&world.nodes[&edge], async move {
        for body in bodies {
            let event = Event {
                body,
                ..Event::default()
            };
            session.send(event).await.unwrap();
        }
        session.detach(Departure::Clean).await;
    });
    assert!(world.run_until(LIMIT, |_| left.lock().is_some()).unwrap());
    let is_stored = |world: &mut World| stored_bodies(world, edge, partition) == last;
    assert!(world.run_until(LIMIT, is_stored).unwrap());
}

#[test]
fn the_session_of_a_cancelled_attach_is_removed() {
    let _in_place = InPlace::enter();
    let (mut world, workload) = world_with_devices(1, "unheard");
    let (leader, edge) = leader_and_edge(&world);
    let options = options(device(), workload.credential(0));
    let node = &world.nodes[&edge];
    let devices = node.services().unwrap().system.devices();
    node.spawn(async move {
        // Long enough to send the request, but too short for the response.
        let timeout = Duration::from_millis(1);
        let attached = tokio::time::timeout(timeout, devices.attach(options)).await;
        assert!(attached.is_err());
    });
    let is_held = |world: &World| session_epoch(world, leader, &device()).is_some();
    assert!(world.run_until(LIMIT, |world| is_held(world)).unwrap());
    assert!(world.run_until(LIMIT, |world| !is_held(world)).unwrap());
}
