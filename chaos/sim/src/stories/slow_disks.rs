//! Devices that send more than the disks can write.

use std::collections::VecDeque;

use roost_model::Event;

use super::leadership::leader_among;
use super::*;
use crate::invariant;
use crate::nemesis::Fault;
use crate::random::Random;
use crate::workload::DEVICES;

const EVENT_BYTES: usize = 200_000;
/// The events of one device in a flood, and how many of them may be unacknowledged.
const EVENTS: usize = 24;
const WINDOW: usize = 16;
const FLOOD_BYTES: u64 = DEVICES * (EVENTS * EVENT_BYTES) as u64;

/// Sends incompressible events, and waits for their acknowledgements.
async fn send_large_events(session: Session, mut random: Random) {
    let mut receipts = VecDeque::new();
    for number in 0..EVENTS {
        let mut body = format!("{number} ").into_bytes();
        while body.len() < EVENT_BYTES {
            body.extend(random.between(0, u64::MAX).to_le_bytes());
        }
        let event = Event {
            body: body.into(),
            ..Event::default()
        };
        receipts.push_back(session.send(event).await.unwrap());
        if receipts.len() == WINDOW {
            receipts.pop_front().unwrap().await.unwrap();
        }
    }
    for receipt in receipts {
        receipt.await.unwrap();
    }
}

/// Returns the milliseconds in which the events of all devices are acknowledged.
fn flood(world: &mut World, workload: &Workload) -> u64 {
    let node_of = |device: usize| NodeId(1 + device as u64 % NODES);
    let attach = |device| workload.attach(&world.nodes[&node_of(device)], device);
    let sessions = Vec::from_iter((0..DEVICES as usize).map(attach));
    let are_attached = |_: &mut World| sessions.iter().all(|session| session.lock().is_some());
    assert!(world.run_until(LIMIT, are_attached).unwrap());
    let begin = world.time.now();
    let mut senders = Vec::new();
    for (device, session) in sessions.iter().enumerate() {
        let session = session.lock().take().unwrap();
        let sending = Box::pin(send_large_events(
            session,
            Random::new(device as u64, "flood"),
        ));
        senders.push(done(&world.nodes[&node_of(device)], sending));
    }
    let are_done = |_: &mut World| senders.iter().all(|sender| sender.lock().is_some());
    assert!(world.run_until(LIMIT, are_done).unwrap());
    world.time.now() - begin
}

/// Returns each partition's leader and term.
fn leaders(world: &World) -> Vec<(NodeId, u64)> {
    let nodes = Vec::from_iter((1..=NODES).map(NodeId));
    Vec::from_iter((0..PARTITIONS).filter_map(|id| leader_among(world, &nodes, PartitionId(id))))
}

#[test]
fn large_events_on_slow_disks_change_no_leader_and_wait_only_for_a_quorum() {
    let _in_place = InPlace::enter();
    let (mut world, workload) = world_with_devices(1, "slow-disks");
    let before = leaders(&world);
    let leads_nothing = |node: &NodeId| before.iter().all(|(leader, _)| leader != node);
    let follower = (1..=NODES).map(NodeId).find(leads_nothing).unwrap();
    let flood_with = |world: &mut World, node: Option<NodeId>, bytes_per_milli: u64| {
        let fault = Fault::DiskBandwidth {
            node,
            bytes_per_milli,
        };
        fault.install(world).unwrap();
        let millis = flood(world, &workload);
        let are_in_sync =
            |world: &mut World| invariant::replicas_are_in_sync(world, FIRST_HUB, PARTITIONS);
        assert!(world.run_until(LIMIT, are_in_sync).unwrap(), "{fault}");
        assert_eq!(leaders(world), before, "{fault}");
        assert_eq!(invariant::check_queues(world), [""; 0], "{fault}");
        millis
    };

    let usual = flood_with(&mut world, None, 20_000);

    let with_slow_follower = flood_with(&mut world, Some(follower), 2_000);
    assert!(
        with_slow_follower < usual * 3 / 2,
        "{with_slow_follower} ms instead of {usual}"
    );
    let queued = world.nodes[&follower].peak_queued_bytes();
    assert!(queued > 4 << 20, "{queued} bytes do not test the bound");

    // Two of the three disks must write each event before it is acknowledged.
    let all_slow = flood_with(&mut world, None, 3_000);
    assert!(all_slow > FLOOD_BYTES * 2 / 3 / 3_000, "{all_slow} ms");
}
