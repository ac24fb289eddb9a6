//! Connections of many devices, which begin all their sessions before they put the first token.

use roost_amqp::codec::Role;
use roost_amqp::codec::performative::{Flow, Performative};
use roost_amqp::limits::MAX_UNPROVEN_SESSIONS;
use roost_harness::amqp::{Peer, frames};

use crate::fixture::{
    RawAmqp, TELEMETRY, TestCluster, TestDevice, assert_ended_with, node, send_telemetry,
    telemetry_address,
};

const SESSIONS: u16 = 1_000;

fn begin_sessions(peer: &mut Peer) {
    for channel in 1..=SESSIONS {
        peer.wire.queue_frame(channel, &frames::begin(), &[]);
    }
}

/// Returns the number of sessions that the hub begins before it sends a frame called `until`.
fn count_begins(peer: &mut Peer, until: &str) -> usize {
    let frames = std::iter::repeat_with(|| peer.hear().unwrap().unwrap().performative);
    frames
        .take_while(|frame| frame.name() != until)
        .filter(|frame| matches!(frame, Performative::Begin(_)))
        .count()
}

#[tokio::test]
async fn a_thousand_sessions_may_precede_the_first_token() {
    let device = TestDevice::create("amqp-thousand-sessions").await;
    let mut peer = RawAmqp::open(node(0));
    begin_sessions(&mut peer);
    peer.say(&frames::attach(2, Role::Sender, "$cbs")).unwrap();
    assert_eq!(count_begins(&mut peer, "attach"), usize::from(SESSIONS));
    assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    let attach = frames::attach(TELEMETRY, Role::Sender, &telemetry_address(&device));
    peer.wire.queue_frame(SESSIONS, &attach, &[]);
    peer.wire.flush().unwrap();
    let credit = peer.await_said("credit", |frame| frame.performative.name() == "flow");
    assert_eq!(credit.unwrap().channel, SESSIONS);
}

#[tokio::test]
async fn an_unauthenticated_client_can_use_only_a_few_of_its_sessions() {
    let mut peer = RawAmqp::open(node(0));
    begin_sessions(&mut peer);
    let flow = Flow {
        handle: None,
        ..frames::credit(0, 0, 0)
    };
    for channel in 0..=2 * MAX_UNPROVEN_SESSIONS as u16 {
        peer.wire.queue_frame(channel, &flow, &[]);
    }
    peer.wire.flush().unwrap();
    let condition = "amqp:resource-limit-exceeded";
    assert_ended_with(&mut peer, "too many sessions", "close", condition);
}

#[tokio::test]
async fn attaches_wait_for_the_connect_rate_and_are_refused_at_the_connection_limit() {
    // At one connect a second, the last of them outlast one wait of an MQTT client.
    const DEVICES: u32 = 10;
    let hub = TestCluster::start("amqp-throttled-group", 1, &[]).await;
    let mut devices = Vec::new();
    for number in 0..=DEVICES {
        devices.push(hub.device(&format!("member-{number}")).await);
    }
    let limit = format!("throttle.max_connections={DEVICES}");
    hub.allow_one_connect_a_second(&[&limit]).await;
    let mut peer = RawAmqp::open_at(&hub, 1);
    for device in &devices {
        assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    }
    let attach = |number: u32| {
        let address = telemetry_address(&devices[number as usize]);
        frames::attach(TELEMETRY + number, Role::Sender, &address)
    };
    for number in 0..DEVICES {
        peer.say(&attach(number)).unwrap();
    }
    for _ in 0..DEVICES {
        let attached = peer.await_said("attach", |frame| frame.performative.name() == "attach");
        attached.unwrap();
    }
    let refused = peer.attach(&attach(DEVICES)).unwrap().unwrap_err();
    assert_eq!(refused.condition, "amqp:link:detach-forced");
    assert!(refused.description.contains("max_connections"));
    send_telemetry(&mut peer, b"the others are unaffected");
}
