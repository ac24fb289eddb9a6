//! Clients of a node that has lost its quorum. Nothing is refused for good: requests wait, or the connection is dropped.

use std::time::Duration;

use roost_amqp::codec::message::Message;
use roost_amqp::codec::performative::{Attach, Performative};
use roost_amqp::codec::{Map, Role};
use roost_harness::amqp::{Peer, frames};
use roost_harness::{from_now, now, until};

use super::csharp::token_request;
use super::twin::{attach_twin, next_body, queue, set_interval};
use crate::fixture::{
    RawAmqp, TELEMETRY, TestCluster, TestDevice, WAIT_TIMEOUT, assert_dropped, assert_ended_with,
    detach_link, leader_of, send_telemetry, telemetry_address,
};

const HOUR: Duration = Duration::from_secs(3_600);
/// With the grace period, a session with such a token ends in the middle of the outage.
const SHORT_LIFETIME: Duration = Duration::from_secs(10);
const CBS_SENDER: u32 = 0;
const READER: u32 = 10;
/// The number of devices that put their tokens on one connection.
const POOL: usize = 30;

/// A device and its connection to node 1.
struct Client {
    device: TestDevice,
    peer: Peer,
}

impl Client {
    async fn with_token(hub: &TestCluster, name: &str, lifetime: Duration) -> Client {
        let device = hub.device(name).await;
        let mut peer = send_tokens(hub, std::slice::from_ref(&device), lifetime);
        assert_eq!(token_status(&mut peer), 200);
        Client { device, peer }
    }

    async fn attached(hub: &TestCluster, name: &str, lifetime: Duration) -> Client {
        let mut client = Client::with_token(hub, name, lifetime).await;
        client.peer.attached(&client.attach()).unwrap();
        client
    }

    fn attach(&self) -> Attach {
        frames::attach(TELEMETRY, Role::Sender, &telemetry_address(&self.device))
    }
}

fn send_token(peer: &mut Peer, device: &TestDevice, lifetime: Duration) {
    let token = device.password(&device.credential.key, lifetime);
    peer.queue_message(CBS_SENDER, 0, &frames::put_token(1, &token));
    peer.wire.flush().unwrap();
}

pub(super) fn await_frame(peer: &mut Peer, name: &str) -> bytes::Bytes {
    let frame = peer.await_said(name, |frame| frame.performative.name() == name);
    frame.unwrap().payload
}

pub(super) fn token_status(peer: &mut Peer) -> i128 {
    status_of(&await_frame(peer, "transfer"))
}

fn status_of(response: &bytes::Bytes) -> i128 {
    let response = Message::decode(response).unwrap();
    let properties = response.application_properties.unwrap();
    properties.get("status-code").unwrap().as_integer().unwrap()
}

/// Connects a back end, and returns the attach of an owner of the device's partition.
fn reader(hub: &TestCluster, device: &TestDevice, level: i64) -> (Peer, Attach) {
    let mut peer = RawAmqp::open_at(hub, 1);
    let token = hub.owner().token(&[], from_now(HOUR));
    assert_eq!(peer.put_token(&token).unwrap(), 200);
    let stream = device.credential.host.event_stream();
    let partition = device.partition;
    let address = format!("{stream}/ConsumerGroups/$Default/Partitions/{partition}");
    let attach = Attach {
        properties: Some(Map::new().symbol("com.microsoft:epoch", level)),
        ..frames::attach(READER, Role::Receiver, &address)
    };
    (peer, attach)
}

/// Devices of all partitions. A leader can accept a first token even without a quorum, so only some of theirs wait.
async fn create_pool(hub: &TestCluster) -> Vec<TestDevice> {
    let mut pool = Vec::new();
    for number in 0..POOL {
        pool.push(hub.device(&format!("pooled-{number}")).await);
    }
    let spread = until("a leader at another node", WAIT_TIMEOUT, async || {
        for device in &pool {
            if leader_of(&hub.owner(), device.partition).await != 1 {
                return Ok(());
            }
        }
        Err("node 1 leads all partitions")
    });
    spread.await.unwrap();
    pool
}

/// Opens a connection, and puts a token for each device without waiting for the responses.
fn send_tokens(hub: &TestCluster, devices: &[TestDevice], lifetime: Duration) -> Peer {
    let mut peer = RawAmqp::open_at(hub, 1);
    peer.attach_cbs().unwrap();
    for device in devices {
        send_token(&mut peer, device, lifetime);
    }
    peer
}

fn send_csharp_tokens(hub: &TestCluster, devices: &[TestDevice]) -> Peer {
    let mut peer = send_tokens(hub, &[], HOUR);
    for device in devices {
        peer.queue_message(CBS_SENDER, 0, &token_request(device));
    }
    peer.wire.flush().unwrap();
    peer
}

/// Asserts that the hub refuses no token, and drops the connection.
fn assert_dropped_without_refusal(peer: &mut Peer) {
    while let Some(frame) = peer.hear().unwrap() {
        match frame.performative.name() {
            "transfer" => assert_eq!(status_of(&frame.payload), 200),
            name => assert!(["flow", "disposition"].contains(&name), "{frame:?}"),
        }
    }
    assert!(!peer.wire.has_close_notify());
}

#[tokio::test]
async fn without_a_quorum_tokens_and_attaches_wait_and_nothing_is_refused() {
    let hub = TestCluster::start("amqp-outage", 3, &[]).await;
    let mut idle = Client::attached(&hub, "idle", HOUR).await;
    let mut subscriber = Client::attached(&hub, "subscriber", HOUR).await;
    attach_twin(&mut subscriber.peer, &subscriber.device, None);
    let mut long_attach = Client::with_token(&hub, "long-attach", HOUR).await;
    let mut short_attach = Client::with_token(&hub, "short-attach", HOUR).await;
    let pooled = create_pool(&hub).await;
    let (mut owner, attach) = reader(&hub, &idle.device, 0);
    owner.attached(&attach).unwrap();
    let (mut rival, rival_attach) = reader(&hub, &idle.device, 1);
    let mut renewing = Client::attached(&hub, "renewing", SHORT_LIFETIME).await;
    let mut unrenewed = Client::attached(&hub, "unrenewed", SHORT_LIFETIME).await;

    // The quorum is away for longer than a token or an attach may wait.
    hub.pause(2);
    hub.pause(3);
    send_token(&mut renewing.peer, &renewing.device, HOUR);
    let subscription = queue(&mut subscriber.peer, "PUT");
    subscriber.peer.wire.flush().unwrap();
    long_attach.peer.say(&long_attach.attach()).unwrap();
    let mut csharp = send_csharp_tokens(&hub, &pooled);
    assert_dropped_without_refusal(&mut send_tokens(&hub, &pooled, HOUR));
    for _ in 0..POOL {
        assert_eq!(token_status(&mut csharp), 403);
    }
    assert_dropped(&mut csharp, "tokens that C# puts again");
    assert_dropped(&mut long_attach.peer, "an attach that waits too long");
    let forced = "amqp:link:detach-forced";
    assert_ended_with(&mut renewing.peer, "a waiting renewal", "detach", forced);
    let unauthorized = "amqp:unauthorized-access";
    assert_ended_with(&mut unrenewed.peer, "no renewal", "detach", unauthorized);

    // These requests wait only for a moment.
    let mut pool = send_tokens(&hub, &pooled, HOUR);
    let mut csharp = send_csharp_tokens(&hub, &pooled);
    short_attach.peer.say(&short_attach.attach()).unwrap();
    let lifetime = Duration::from_secs(5);
    let mut expiring = send_tokens(&hub, &pooled, lifetime);
    let expiry = from_now(lifetime);
    let expired = async || (now() > expiry).then_some(()).ok_or("still valid");
    until("a token's expiry", WAIT_TIMEOUT, expired)
        .await
        .unwrap();
    rival.say(&rival_attach).unwrap();
    detach_link(&mut rival, READER);
    hub.resume(2);
    hub.resume(3);

    assert_dropped_without_refusal(&mut expiring);
    for _ in 0..POOL {
        assert_eq!(token_status(&mut pool), 200);
        assert_eq!(token_status(&mut csharp), 200);
    }
    await_frame(&mut short_attach.peer, "attach");
    send_telemetry(&mut short_attach.peer, b"attached");
    subscriber.peer.outcome(subscription).unwrap();
    set_interval(&hub.owner(), &subscriber.device, 7).await;
    assert!(next_body(&mut subscriber.peer).is_null());
    assert_eq!(next_body(&mut subscriber.peer)["interval"], 7);
    send_telemetry(&mut idle.peer, b"still connected");
    // The withdrawn attach has not evicted the partition's owner.
    owner.say(&frames::credit(READER, 0, 1)).unwrap();
    let is_event = |frame: &Performative| matches!(frame, Performative::Transfer(_));
    let event = owner.await_said("an event", |frame| is_event(&frame.performative));
    event.unwrap();
    assert_eq!(
        hub.metric("roost_amqp_dropped_connections_total").await,
        5.0
    );
}
