//! Thousands of devices on one connection, as with a field gateway.

use std::collections::BTreeSet;
use std::time::Duration;

use reqwest::Method;
use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::Message;
use roost_amqp::codec::performative::Performative;
use roost_amqp::codec::{Encode as _, Role, Value as Item};
use roost_harness::amqp::{Peer, frames};
use roost_harness::{ServiceClient, from_now};
use roost_model::{Identity, SymmetricKey};
use roost_mqtt::azure;
use serde_json::{Value, json};

use crate::fixture::{RawAmqp, file, node, owner};

const DEVICES: usize = 2_000;
/// Devices per batch. `$cbs` always has at least this much credit: three quarters of its window.
const BATCH_SIZE: usize = 24;
/// Identities in one bulk call.
const BULK: usize = 100;
/// The link of the first device; the others follow.
const FIRST_HANDLE: u32 = 10;
const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

pub(crate) async fn bulk(hub: &ServiceClient, names: &[String], mode: &str) {
    for part in names.chunks(BULK) {
        let operations: Vec<Value> = part
            .iter()
            .map(|name| {
                json!({
                    "id": name,
                    "importMode": mode,
                    "authentication": {
                        "type": "sas",
                        "symmetricKey": { "primaryKey": KEY, "secondaryKey": KEY },
                    },
                })
            })
            .collect();
        let done: Value = hub
            .call(Method::POST, "/devices", Some(&json!(operations)))
            .await
            .unwrap();
        assert_eq!(done["isSuccessful"], true, "{done}");
    }
}

fn put_tokens(peer: &mut Peer, host: &str, names: &[String]) {
    let key = SymmetricKey::from_base64(KEY).unwrap();
    let end = from_now(Duration::from_secs(3_600));
    for name in names {
        let identity: Identity = name.parse().unwrap();
        let token = azure::password(host, &identity, &key, end);
        let _ = peer.queue_message(0, 0, &frames::put_token(0, &token));
    }
    peer.wire.flush().unwrap();
    for _ in names {
        let response = peer.await_said("a response", |frame| {
            matches!(frame.performative, Performative::Transfer(_))
        });
        let response = Message::decode(&response.unwrap().payload).unwrap();
        let headers = response.application_properties.unwrap();
        assert_eq!(headers.get("status-code"), Some(&Item::Int(200)));
    }
}

fn attach(peer: &mut Peer, first: u32, names: &[String]) {
    for (handle, name) in (first..).zip(names) {
        let address = format!("/devices/{name}/messages/events");
        let attach = frames::attach(handle, Role::Sender, &address);
        peer.wire.queue_frame(0, &attach, &[]);
    }
    peer.wire.flush().unwrap();
    for _ in names {
        peer.await_said("credit", |frame| match &frame.performative {
            Performative::Flow(flow) => flow.handle.is_some_and(|handle| handle >= first),
            _ => false,
        })
        .unwrap();
    }
}

fn send(peer: &mut Peer, first: u32, names: &[String]) {
    let handles = (first..).take(names.len());
    let mut waiting: BTreeSet<u32> = handles
        .map(|handle| peer.queue_message(handle, 0, &Message::data("here").to_bytes()))
        .collect();
    peer.wire.flush().unwrap();
    while !waiting.is_empty() {
        let frame = peer.await_said("an outcome", |frame| {
            matches!(frame.performative, Performative::Disposition(_))
        });
        let Performative::Disposition(outcome) = frame.unwrap().performative else {
            continue;
        };
        assert_eq!(outcome.state, Some(DeliveryState::Accepted));
        let last = outcome.last.unwrap_or(outcome.first);
        waiting.retain(|id| !(outcome.first.0..=last.0).contains(id));
    }
}

/// Puts a token and opens a link for each of the devices that [`bulk`] has created.
pub(crate) fn attach_all(peer: &mut Peer, host: &str, names: &[String]) {
    peer.attach_cbs().unwrap();
    for part in names.chunks(BATCH_SIZE) {
        put_tokens(peer, host, part);
    }
    for (first, part) in (FIRST_HANDLE..)
        .step_by(BATCH_SIZE)
        .zip(names.chunks(BATCH_SIZE))
    {
        attach(peer, first, part);
    }
}

/// Has each attached device send a message, which must be accepted.
pub(crate) fn send_all(peer: &mut Peer, names: &[String]) {
    for (first, part) in (FIRST_HANDLE..)
        .step_by(BATCH_SIZE)
        .zip(names.chunks(BATCH_SIZE))
    {
        send(peer, first, part);
    }
}

#[tokio::test]
async fn two_thousand_devices_share_a_connection_each_with_a_token_of_its_own() {
    let names: Vec<String> = (0..DEVICES)
        .map(|number| format!("zz-gateway-{number}"))
        .collect();
    bulk(&owner(0), &names, "create").await;
    let mut peer = RawAmqp::open(node(1));
    attach_all(&mut peer, &file().hostname, &names);
    send_all(&mut peer, &names);
    drop(peer);
    bulk(&owner(0), &names, "delete").await;
}
