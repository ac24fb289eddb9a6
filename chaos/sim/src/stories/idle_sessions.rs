//! A leader change with many sessions: nodes must send the new leader only the sessions that differ from its state.

use roost_edge::Delivery;
use roost_model::twin::{Patch, SectionChange, TwinLimits};
use roost_model::{Limits, Precondition};
use roost_partition::UpdateTwin;

use super::counters::Counters;
use super::*;

const SESSIONS: usize = 300;

/// Connects [`SESSIONS`] new devices of one partition, and subscribes them to their desired properties.
fn connect_fleet(
    world: &mut World,
    workload: &Workload,
    edge: NodeId,
    partition: PartitionId,
) -> Vec<Session> {
    let numbers = workload.devices()..workload.devices() + SESSIONS;
    let node = &world.nodes[&edge];
    let names = (0..u32::MAX)
        .map(|number| format!("idle{number}"))
        .filter(|name| partition_of(&DeviceId::parse(name).unwrap(), PARTITIONS) == partition);
    for name in names.take(SESSIONS) {
        workload.register(node, node.services().unwrap(), vec![name]);
    }
    assert!(
        world
            .run_until(LIMIT, |_| workload.devices() == numbers.end)
            .unwrap()
    );
    let slots = Vec::from_iter(numbers.map(|number| workload.attach(&world.nodes[&edge], number)));
    let are_attached = |_: &mut World| slots.iter().all(|slot| slot.lock().is_some());
    assert!(world.run_until(LIMIT, are_attached).unwrap());
    let subscribing = Vec::from_iter(slots.iter().map(|slot| {
        let session = slot.lock().take().unwrap();
        async move {
            let desired = |channels: Channels| channels.with(Channel::DesiredProperties);
            session.subscribe(desired).await.unwrap();
            session
        }
    }));
    command(world, edge.0, |_| futures::future::join_all(subscribing))
}

#[test]
fn a_new_leader_receives_only_the_sessions_that_differ() {
    let _in_place = InPlace::enter();
    let (mut world, workload) = world_with_devices(1, "idle-sessions");
    let (leader, edge) = leader_and_edge(&world);
    let partition = partition_of(&device().device, PARTITIONS);
    let mut sessions = connect_fleet(&mut world, &workload, edge, partition);
    let ended = sessions.pop().unwrap();

    // The leader commits two changes, and dies without notifying the edge.
    let limits = Limits::default();
    let patch = Patch::new(serde_json::from_str(r#"{"a":1}"#).unwrap(), &limits).unwrap();
    let operations: Vec<Operation> = vec![
        Operation::from(Detach {
            identity: ended.identity().clone(),
            epoch: ended.epoch(),
            why: DetachReason::GraceExpired,
        }),
        UpdateTwin {
            identity: sessions[0].identity().clone(),
            precondition: Precondition::Any,
            replace: false,
            tags: None,
            desired: Some(SectionChange::Merge(patch)),
            limits: TwinLimits::from(&limits),
        }
        .into(),
    ];
    let services = world.nodes[&leader].services().unwrap();
    let handle = services.system.cluster_hub().partition(partition).unwrap();
    let Role::Leader { term } = *handle.role().borrow() else {
        panic!("leadership has moved");
    };
    let proposed = async move { handle.propose_operations(term, operations).await };
    command(&mut world, leader.0, |_| proposed).unwrap();
    let work = Counters::default();
    metrics::with_local_recorder(&work, || {
        world.crash(leader, Loss::Nothing).unwrap();
        // Wait for longer than the session grace period.
        advance_time(&mut world, 20_000);
    });

    assert_eq!(
        ended.closed().now_or_never(),
        Some(CloseReason::Unreachable)
    );
    let delivery = sessions[0].next_delivery().now_or_never();
    assert!(
        matches!(delivery, Some(Delivery::Desired { version: 2, .. })),
        "{delivery:?}"
    );
    for session in &sessions {
        assert_eq!(session.closed().now_or_never(), None);
        assert_eq!(
            session_epoch(&world, edge, session.identity()),
            Some(session.epoch())
        );
    }
    // The ended session is still in the edge's table, so each further leader change lists it again.
    let listed = work.get("roost_link_sessions_confirmed_total");
    assert!((1..=3).contains(&listed), "{listed}");
    let buckets = work.get("roost_link_buckets_differed_total");
    assert!((2..=4).contains(&buckets), "{buckets}");
}
