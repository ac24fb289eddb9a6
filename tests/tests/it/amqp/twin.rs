//! Twin requests that a device sends without waiting for their responses.

use std::convert::Infallible;

use reqwest::Method;
use roost_amqp::codec::message::{Body, Message};
use roost_amqp::codec::performative::Performative;
use roost_amqp::codec::{Encode as _, Map, Role};
use roost_chaos::harness::amqp::{Peer, frames};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use crate::fixture::{RawAmqp, TestDevice, node, owner};

const REQUESTS: u32 = 20;
const RESPONSES: u32 = 21;
const ROUNDS: usize = 30;

fn queue(peer: &mut Peer, operation: &'static str) {
    let annotations = Map::new()
        .symbol("operation", operation)
        .symbol("resource", "/notifications/twin/properties/desired");
    let request = Message {
        message_annotations: Some(annotations),
        ..Message::data(&b" "[..])
    };
    peer.queue_message(REQUESTS, 0, &request.to_bytes());
}

/// The body of the next response or change; null if it is empty.
fn next_body(peer: &mut Peer) -> Value {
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

async fn keep_changing(device: &TestDevice) -> Infallible {
    let owner = owner(0);
    let path = format!("/twins/{}", device.id);
    let patch = json!({"properties": {"desired": {"interval": 2}}});
    loop {
        let _: Value = owner
            .call(Method::PATCH, &path, Some(&patch))
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn no_change_falls_between_a_subscription_and_the_following_read() {
    let device = TestDevice::create("amqp-pipelined").await;
    let mut peer = RawAmqp::device(node(1), &device);
    let address = format!("/devices/{}/twin", device.id);
    for (handle, role) in [(REQUESTS, Role::Sender), (RESPONSES, Role::Receiver)] {
        peer.attached(&frames::attach(handle, role, &address))
            .unwrap();
    }
    peer.say(&frames::credit(RESPONSES, 0, 1_000_000)).unwrap();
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
