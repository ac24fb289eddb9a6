//! The exchanges of the device SDK for C# 1.42.3, in the order of its frames.

use std::time::Duration;

use bytes::Bytes;
use roost_amqp::codec::message::Message;
use roost_amqp::codec::performative::{Attach, Performative, Transfer};
use roost_amqp::codec::{Encode as _, Map, Role, SenderSettleMode};
use roost_harness::amqp::{Peer, frames};
use roost_harness::{from_now, until};

use super::outages::{await_frame, token_status};
use super::twin::{next_body, request, set_interval};
use crate::fixture::{
    RawAmqp, TELEMETRY, TestCluster, TestDevice, WAIT_TIMEOUT, assert_dropped, detach_link, node,
    owner, rejection, send_telemetry, telemetry_address,
};

const TWIN_RECEIVER: u32 = 20;
const TWIN_SENDER: u32 = 21;

pub(super) fn token_request(device: &TestDevice) -> Bytes {
    request_with(&device.credential.token())
}

fn request_with(token: &str) -> Bytes {
    let mut request = Message::decode(&frames::put_token(1, token)).unwrap();
    let properties = Map::new().string("operation", "put-token");
    request.application_properties = Some(properties.string("type", "azure-devices.net:sastoken"));
    request.to_bytes()
}

fn send_settled(peer: &mut Peer, channel: u16, transfer: Transfer, payload: &[u8]) {
    let settled = Some(true);
    peer.wire.queue_frame(
        channel,
        &Transfer {
            settled,
            ..transfer
        },
        payload,
    );
    peer.wire.flush().unwrap();
}

/// Begins the sessions of a pool and then that of `$cbs`, waits for all of them, and puts the token of `device`.
pub(super) fn open_pool(size: u16, device: &TestDevice) -> Peer {
    let mut peer = RawAmqp::open(node(1));
    for channel in 1..=size {
        peer.wire.queue_frame(channel, &frames::begin(), &[]);
    }
    peer.wire.flush().unwrap();
    for _ in 0..size {
        await_frame(&mut peer, "begin");
    }
    for (handle, role) in [(0, Role::Sender), (1, Role::Receiver)] {
        peer.wire
            .queue_frame(size, &frames::attach(handle, role, "$cbs"), &[]);
    }
    peer.wire.flush().unwrap();
    await_frame(&mut peer, "flow");
    peer.wire.queue_frame(size, &frames::credit(1, 0, 50), &[]);
    send_settled(
        &mut peer,
        size,
        frames::transfer(0, 0),
        &token_request(device),
    );
    assert_eq!(token_status(&mut peer), 200);
    peer
}

fn telemetry_link(handle: u32, device: &TestDevice) -> Attach {
    frames::attach(handle, Role::Sender, &telemetry_address(device))
}

#[tokio::test]
async fn a_pool_gets_all_its_sessions_before_its_first_token() {
    let device = TestDevice::create("csharp-pool").await;
    let mut peer = open_pool(900, &device);
    peer.attached(&telemetry_link(TELEMETRY, &device)).unwrap();
    send_telemetry(&mut peer, b"pooled");
}

#[tokio::test]
async fn at_the_connection_limit_a_first_token_is_to_be_retried_and_an_attach_waits() {
    let hub = TestCluster::start("csharp-limit", 1, &[]).await;
    let first = hub.device("first").await;
    let overtaken = hub.device("overtaken").await;
    let late = hub.device("late").await;
    hub.allow_one_connect_a_second(&["throttle.max_connections=1"])
        .await;
    let mut peer = RawAmqp::open_at(&hub, 1);
    // This token reserves no place, because the client is not yet known to be the C# SDK.
    assert_eq!(peer.put_token(&first.credential.token()).unwrap(), 200);
    assert_eq!(peer.ask_cbs(&token_request(&overtaken)).unwrap(), 200);
    assert_eq!(peer.ask_cbs(&token_request(&late)).unwrap(), 403);
    peer.attached(&telemetry_link(TELEMETRY, &first)).unwrap();
    peer.say(&telemetry_link(TELEMETRY + 1, &overtaken))
        .unwrap();
    assert_eq!(peer.ask_cbs(&token_request(&late)).unwrap(), 403);

    // Neither a renewal nor another SDK's token is refused.
    assert_eq!(peer.ask_cbs(&token_request(&first)).unwrap(), 200);
    let mut other = RawAmqp::open_at(&hub, 1);
    assert_eq!(other.put_token(&late.credential.token()).unwrap(), 200);

    detach_link(&mut peer, TELEMETRY);
    let credit = peer.await_said("credit", |frame| {
        matches!(&frame.performative, Performative::Flow(flow) if flow.handle == Some(TELEMETRY + 1))
    });
    credit.unwrap();
}

#[tokio::test]
async fn first_tokens_are_accepted_for_ten_seconds_of_the_connect_rate() {
    let hub = TestCluster::start("csharp-rate", 1, &[]).await;
    hub.allow_one_connect_a_second(&[]).await;
    let mut peer = RawAmqp::open_at(&hub, 1);
    for number in 0..=10 {
        let request = token_request(&hub.device(&format!("pooled-{number}")).await);
        let expected = if number < 10 { 200 } else { 403 };
        assert_eq!(peer.ask_cbs(&request).unwrap(), expected);
    }
}

fn assert_attached_and_dropped(peer: &mut Peer, device: &TestDevice) {
    peer.say(&telemetry_link(TELEMETRY, device)).unwrap();
    let answer = peer.await_said("an attach", |frame| {
        matches!(&frame.performative, Performative::Attach(attach) if attach.target.is_some())
    });
    answer.unwrap();
    assert_dropped(peer, "after its attach");
}

#[tokio::test]
async fn a_first_attach_is_answered_before_a_drop() {
    let hub = TestCluster::start("csharp-first-attach", 1, &[]).await;
    let (first, late) = (hub.device("first").await, hub.device("late").await);
    hub.allow_one_connect_a_second(&["throttle.max_connections=1"])
        .await;
    let _connection = hub.connack(1, &first);

    println!("with a policy's token, at the limit");
    let mut peer = RawAmqp::open_at(&hub, 1);
    let token = hub.owner().token(&[], from_now(Duration::from_secs(600)));
    assert_eq!(peer.ask_cbs(&request_with(&token)).unwrap(), 200);
    assert_attached_and_dropped(&mut peer, &late);

    println!("at a node that stops after the token");
    let mut peer = RawAmqp::open_at(&hub, 1);
    assert_eq!(peer.ask_cbs(&token_request(&first)).unwrap(), 200);
    let others = [(); 8].map(|()| RawAmqp::open_at(&hub, 1));
    hub.stop(1);
    for mut other in others {
        assert_dropped(&mut other, "another client");
    }
    assert_attached_and_dropped(&mut peer, &first);
}

fn open_twin(device: &TestDevice) -> Peer {
    let mut peer = open_pool(1, device);
    for (handle, role) in [(TWIN_RECEIVER, Role::Receiver), (TWIN_SENDER, Role::Sender)] {
        let attach = Attach {
            snd_settle_mode: SenderSettleMode::Settled,
            ..frames::attach(handle, role, &format!("/devices/{}/twin", device.id))
        };
        peer.attached(&attach).unwrap();
    }
    peer.say(&frames::credit(TWIN_RECEIVER, 0, 50)).unwrap();
    peer
}

fn send_twin_request(peer: &mut Peer, delivery: u32, operation: &'static str) {
    send_settled(
        peer,
        0,
        frames::transfer(TWIN_SENDER, delivery),
        &request(operation),
    );
}

#[tokio::test]
async fn a_change_that_overtakes_a_settled_subscription_is_delivered() {
    let device = TestDevice::create("csharp-overtaken-put").await;
    // The hub holds a change only briefly, so a stalled attempt is repeated.
    let delivered = until("the overtaking change", WAIT_TIMEOUT, async || {
        let mut peer = open_twin(&device);
        set_interval(&owner(0), &device, 1).await;
        send_twin_request(&mut peer, 0, "PUT");
        set_interval(&owner(0), &device, 2).await;
        let mut bodies = std::iter::repeat_with(|| next_body(&mut peer));
        let change = bodies.find(|body| !body.is_null()).unwrap();
        (change["interval"] == 1).then_some(()).ok_or(change)
    });
    delivered.await.unwrap();
}

#[tokio::test]
async fn settled_links_get_no_change_without_a_subscription() {
    let device = TestDevice::create("csharp-no-put").await;
    let mut peer = open_twin(&device);
    set_interval(&owner(0), &device, 1).await;
    send_twin_request(&mut peer, 0, "GET");
    assert_eq!(next_body(&mut peer)["desired"]["interval"], 1);
    for (delivery, operation) in [(1, "PUT"), (2, "DELETE")] {
        send_twin_request(&mut peer, delivery, operation);
        while !next_body(&mut peer).is_null() {}
    }
    set_interval(&owner(0), &device, 2).await;
    send_twin_request(&mut peer, 3, "PUT");
    assert!(next_body(&mut peer).is_null());
    set_interval(&owner(0), &device, 3).await;
    assert_eq!(next_body(&mut peer)["interval"], 3);
}

#[tokio::test]
async fn a_repeated_oversized_batch_is_logged_once_for_each_device() {
    const BATCH: u32 = 0x8001_3700;
    let hub = TestCluster::start("csharp-oversized", 1, &[]).await;
    let mut peer = RawAmqp::open_at(&hub, 1);
    let event = Message::data(vec![0; 100_000]).to_bytes();
    let section = Message::data(event).to_bytes();
    for (handle, name) in (TELEMETRY..).zip(["leaf-a", "leaf-b"]) {
        let device = hub.device(name).await;
        assert_eq!(peer.ask_cbs(&token_request(&device)).unwrap(), 200);
        peer.attached(&telemetry_link(handle, &device)).unwrap();
        for events in [3, 5] {
            let state = peer.send(handle, BATCH, &section.repeat(events)).unwrap();
            assert_eq!(rejection(&state), "amqp:link:message-size-exceeded");
        }
    }
    let warnings = |device| {
        let is_warning =
            |line: &&str| line.contains("limits.max_batch_bytes") && line.contains(device);
        hub.log(1).lines().filter(is_warning).count()
    };
    let logged = async || (warnings("leaf-b") > 0).then_some(()).ok_or("none");
    until("a warning", WAIT_TIMEOUT, logged).await.unwrap();
    assert_eq!(warnings("leaf-a"), 1);
}
