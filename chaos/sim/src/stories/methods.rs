//! Direct methods for devices that are not connected yet.

use roost_actors::{HubClient, HubError, MethodAnswer, MethodCall};
use roost_edge::{Delivery, Departure};
use roost_model::{ErrorCode, Limits};
use tokio::task::JoinSet;

use super::*;
use crate::node::PauseKind;

/// Invokes a method, waiting up to `seconds` for the device to connect.
async fn call(hub: HubClient, seconds: u64) -> Result<MethodAnswer, HubError> {
    let call = MethodCall {
        name: "m".to_owned(),
        payload: Vec::new(),
        connect_timeout: Duration::from_secs(seconds),
        response_timeout: Duration::from_secs(5),
    };
    hub.invoke_method(&device(), call).await
}

#[test]
fn a_call_that_overtakes_the_attach_response_reaches_the_device() {
    let _in_place = InPlace::enter();
    let (mut world, workload) = world_with_devices(1, "early-call");
    let (leader, edge) = leader_and_edge(&world);
    let mut others = (1..=3).map(NodeId);
    let other = others.find(|node| *node != leader && *node != edge);
    let other = other.unwrap();

    // The device subscribes to methods and disconnects. The subscription persists.
    let session = workload.attach(&world.nodes[&edge], 0);
    let attached = |_: &mut World| session.lock().is_some();
    assert!(world.run_until(LIMIT, attached).unwrap());
    let first = session.lock().take().unwrap();
    let left = done(&world.nodes[&edge], async move {
        let subscribed = first.subscribe(|channels| channels.with(Channel::Methods));
        subscribed.await.unwrap();
        first.detach(Departure::Clean).await;
    });
    assert!(world.run_until(LIMIT, |_| left.lock().is_some()).unwrap());

    let hub = world.nodes[&other].services().unwrap().system.hub();
    let response = done(&world.nodes[&other], call(hub, 30));
    advance_time(&mut world, 100);

    // The device reconnects. The node that it connects to (`edge`) pauses once the leader has stored the session, then
    // receives the leader's response and the call together.
    let session = workload.attach(&world.nodes[&edge], 0);
    let is_held = |world: &mut World| session_epoch(world, leader, &device()).is_some();
    assert!(world.run_until(LIMIT, is_held).unwrap());
    world
        .nodes
        .get_mut(&edge)
        .unwrap()
        .set_pause(Some(PauseKind::Process));
    advance_time(&mut world, 300);
    world.nodes.get_mut(&edge).unwrap().set_pause(None);
    let attached = |_: &mut World| session.lock().is_some();
    assert!(world.run_until(LIMIT, attached).unwrap());
    let second = session.lock().take().unwrap();
    world.nodes[&edge].spawn(async move {
        let Delivery::Method(request) = second.next_delivery().await else {
            panic!("expected a method call");
        };
        request.reply.send(200, Vec::new());
        second.closed().await;
    });
    assert!(
        world
            .run_until(LIMIT, |_| response.lock().is_some())
            .unwrap()
    );
    let response = response.lock().take().unwrap();
    assert_eq!(response.map(|response| response.status), Ok(200));
}

#[test]
fn waiting_calls_are_limited_and_dropped_with_their_caller() {
    let _in_place = InPlace::enter();
    let (mut world, _workload) = world_with_devices(1, "patient-callers");
    let (_, node) = leader_and_edge(&world);
    let hub = world.nodes[&node].services().unwrap().system.hub();
    let refusals = done(&world.nodes[&node], async move {
        let refused = |code: ErrorCode| {
            let hub = hub.clone();
            async move { while call(hub.clone(), 0).await.map_err(|error| error.code()) != Err(code) {} }
        };
        let mut waiting = JoinSet::new();
        for _ in 0..Limits::default().max_methods_in_flight {
            waiting.spawn(call(hub.clone(), 300));
        }
        refused(ErrorCode::DeviceMaximumInFlightMethodsExceeded).await;
        waiting.shutdown().await;
        refused(ErrorCode::DeviceNotOnline).await;
    });
    let refused = |_: &mut World| refusals.lock().is_some();
    assert!(world.run_until(LIMIT, refused).unwrap());
}
