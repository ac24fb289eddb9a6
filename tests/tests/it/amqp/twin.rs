//! Subscriptions to desired properties, by devices that do not wait for responses.

use std::convert::Infallible;

use reqwest::Method;
use roost_amqp::codec::message::{Body, Message};
use roost_amqp::codec::performative::{Attach, Performative};
use roost_amqp::codec::{Encode as _, Map, Role};
use roost_harness::ServiceClient;
use roost_harness::amqp::{Peer, frames};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use crate::fixture::{RawAmqp, TestDevice, node, owner};

const REQUESTS: u32 = 20;
const RESPONSES: u32 = 21;
const ROUNDS: usize = 30;

/// Attaches both twin links, in the given API version if any.
pub(super) fn attach_twin(peer: &mut Peer, device: &TestDevice, version: Option<&'static str>) {
    let address = format!("/devices/{}/twin", device.id);
    for (handle, role) in [(REQUESTS, Role::Sender), (RESPONSES, Role::Receiver)] {
        let attach = Attach {
            properties: version.map(|text| Map::new().symbol("com.microsoft:api-version", text)),
            ..frames::attach(handle, role, &address)
        };
        peer.attached(&attach).unwrap();
    }
    peer.say(&frames::credit(RESPONSES, 0, 1_000_000)).unwrap();
}

/// Queues a request, and returns its delivery id.
pub(super) fn queue(peer: &mut Peer, operation: &'static str) -> u32 {
    peer.queue_message(REQUESTS, 0, &request(operation))
}

pub(super) fn request(operation: &'static str) -> bytes::Bytes {
    let annotations = Map::new()
        .symbol("operation", operation)
        .symbol("resource", "/notifications/twin/properties/desired");
    let request = Message {
        message_annotations: Some(annotations),
        ..Message::data(&b" "[..])
    };
    request.to_bytes()
}

/// The body of the next response or change; null if it is empty.
pub(super) fn next_body(peer: &mut Peer) -> Value {
    peer.wire.flush().unwrap();
    let frame = peer.await_said("a twin message", |frame| {
        matches!(frame.performative, Performative::Transfer(_))
    });
    let Body::Data(sections) = Message::decode(&frame.unwrap().payload).unwrap().body else {
        return Value::Null;
    };
    serde_json::from_slice(&sections.concat()).unwrap_or_default()
}

/// Subscribes and immediately reads the twin. Returns the version read and that of the first change.
fn subscribe_and_read(peer: &mut Peer) -> (u64, u64) {
    queue(peer, "PUT");
    queue(peer, "GET");
    let mut subscribed = false;
    let mut read = None;
    let mut changed = None;
    loop {
        let body = next_body(peer);
        subscribed |= body.is_null();
        read = read.or(body["desired"]["$version"].as_u64());
        changed = changed.or(body["$version"].as_u64());
        if let (true, Some(read), Some(changed)) = (subscribed, read, changed) {
            return (read, changed);
        }
    }
}

pub(super) async fn set_interval(owner: &ServiceClient, device: &TestDevice, interval: usize) {
    let path = format!("/twins/{}", device.id);
    let patch = json!({"properties": {"desired": {"interval": interval}}});
    let patched = owner.call::<Value>(Method::PATCH, &path, Some(&patch));
    patched.await.unwrap();
}

async fn keep_changing(device: &TestDevice) -> Infallible {
    let owner = owner(0);
    loop {
        set_interval(&owner, device, 2).await;
    }
}

#[tokio::test]
async fn no_change_falls_between_a_subscription_and_the_following_read() {
    let device = TestDevice::create("amqp-pipelined").await;
    let mut peer = RawAmqp::device(node(1), &device);
    attach_twin(&mut peer, &device, None);
    let rounds = spawn_blocking(move || {
        for _ in 0..ROUNDS {
            let (read, changed) = subscribe_and_read(&mut peer);
            assert!(changed <= read + 1, "read {read}, then got {changed}");
            queue(&mut peer, "DELETE");
            while !next_body(&mut peer).is_null() {}
        }
    });
    tokio::select! {
        done = rounds => done.unwrap(),
        never = keep_changing(&device) => match never {},
    }
}

#[tokio::test]
async fn a_subscription_is_in_force_when_its_transfer_is_accepted() {
    let device = TestDevice::create("amqp-accepted-put").await;
    let owner = owner(0);
    let mut peer = RawAmqp::device(node(1), &device);
    attach_twin(&mut peer, &device, None);
    for round in 0..ROUNDS {
        let delivery = queue(&mut peer, "PUT");
        peer.wire.flush().unwrap();
        // The outcome precedes the response, which the C SDK requires.
        peer.outcome(delivery).unwrap();
        set_interval(&owner, &device, round).await;
        assert!(next_body(&mut peer).is_null());
        assert_eq!(next_body(&mut peer)["interval"], round);
        queue(&mut peer, "DELETE");
        assert!(next_body(&mut peer).is_null());
    }
}

#[tokio::test]
async fn attaching_subscribes_only_in_api_versions_before_october_2019() {
    for (name, version, subscribes) in [
        ("2018", Some("2018-06-30"), true),
        ("preview", Some("2017-11-08-preview"), true),
        ("2019", Some("2019-10-01"), false),
        ("none", None, false),
    ] {
        let device = TestDevice::create(&format!("amqp-implicit-{name}")).await;
        let mut peer = RawAmqp::device(node(1), &device);
        attach_twin(&mut peer, &device, version);
        set_interval(&owner(0), &device, 1).await;
        let delivery = queue(&mut peer, "PUT");
        peer.wire.flush().unwrap();
        if !subscribes {
            peer.outcome(delivery).unwrap();
            set_interval(&owner(0), &device, 2).await;
        }
        let first_change = std::iter::repeat_with(|| next_body(&mut peer))
            .find(|body| !body.is_null())
            .unwrap();
        let expected = if subscribes { 1 } else { 2 };
        assert_eq!(first_change["interval"], expected, "{version:?}");
    }
}
