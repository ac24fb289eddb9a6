//! A disabled device is refused. In a group that is opening, it learns of it later, so that the others are unaffected.

use reqwest::Method;
use roost_amqp::codec::message::Message;
use roost_amqp::codec::performative::{End, Performative};
use roost_amqp::codec::{Encode as _, Map, Role};
use roost_amqp::limits::MAX_UNPROVEN_LINKS;
use roost_harness::amqp::{Peer, frames};
use roost_model::SymmetricKey;
use serde_json::json;

use super::csharp::open_pool;
use super::outages::await_frame;
use crate::fixture::{
    RawAmqp, TELEMETRY, TestDevice, assert_ended_with, node, owner, sdk_link, send_telemetry,
    telemetry_address,
};

const DISABLED: u32 = 12;

async fn disable(device: &TestDevice) {
    let owner = owner(0);
    let mut record = owner.device(&device.id).await.unwrap();
    record["status"] = json!("disabled");
    let update = owner.authorized(Method::PUT, &format!("/devices/{}", device.id));
    let updated = update.header("If-Match", "*").json(&record).send().await;
    assert_eq!(updated.unwrap().status(), 200);
}

/// Begins the sessions of `$cbs` and two devices before the first attach, as the Java SDK does.
fn open_group() -> Peer {
    let mut peer = RawAmqp::open(node(1));
    for channel in [1, 2] {
        peer.wire.queue_frame(channel, &frames::begin(), &[]);
    }
    peer
}

#[tokio::test]
async fn a_disabled_device_is_refused_if_it_is_alone_or_joins_a_group() {
    let device = TestDevice::create("amqp-disabled-alone").await;
    disable(&device).await;
    let alone = open_pool(1, &device);
    let mut joining = open_pool(3, &device);
    joining.wire.queue_frame(4, &frames::begin(), &[]);
    let mut returning = open_pool(3, &device);
    returning.say(&End { error: None }).unwrap();
    assert_eq!(returning.farewell().unwrap().what, "end");
    returning.say(&frames::begin()).unwrap();
    for (case, mut peer, channel) in [
        ("alone", alone, 0),
        ("joining", joining, 4),
        ("returning", returning, 0),
    ] {
        let attach = frames::attach(DISABLED, Role::Sender, &telemetry_address(&device));
        peer.wire.queue_frame(channel, &attach, &[]);
        peer.wire.flush().unwrap();
        let refusal = peer.await_said(case, |frame| {
            matches!(&frame.performative, Performative::Attach(attach) if attach.target.is_none())
        });
        refusal.unwrap();
        assert_ended_with(&mut peer, case, "detach", "amqp:not-found");
    }
}

#[tokio::test]
async fn in_an_opening_group_disabled_links_attach_without_credit_and_are_then_detached() {
    let neighbour = TestDevice::create("amqp-disabled-neighbour").await;
    let device = TestDevice::create("amqp-disabled").await;
    let mut connected = RawAmqp::device(node(0), &device);
    disable(&device).await;
    let unauthorized = "amqp:unauthorized-access";
    assert_ended_with(&mut connected, "an open link", "detach", unauthorized);

    let mut peer = open_group();
    let wrong_key = SymmetricKey::from_base64("YW5vdGhlciBrZXkgb2YgMzIgYnl0ZXMgbGVuZ3RoLi4=");
    let lifetime = std::time::Duration::from_secs(600);
    let forged = device.password(&wrong_key.unwrap(), lifetime);
    assert_eq!(peer.put_token(&forged).unwrap(), 401);
    assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    assert_eq!(peer.put_token(&neighbour.credential.token()).unwrap(), 200);
    for (handle, device) in [(DISABLED, &device), (TELEMETRY, &neighbour)] {
        let attach = frames::attach(handle, Role::Sender, &telemetry_address(device));
        peer.say(&attach).unwrap();
    }
    let mut attached = 0;
    let detach = loop {
        match peer.hear().unwrap().unwrap().performative {
            Performative::Attach(attach) => attached += usize::from(attach.target.is_some()),
            Performative::Flow(flow) => assert_ne!(flow.handle, Some(DISABLED)),
            Performative::Detach(detach) => break detach,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!((attached, detach.handle), (2, DISABLED));
    let error = detach.error.unwrap();
    assert_eq!(error.condition.to_string(), "amqp:not-found");
    assert!(error.description.unwrap().ends_with("is disabled"));
    send_telemetry(&mut peer, b"the neighbour goes on");
    let record = owner(0).device(&device.id).await.unwrap();
    assert_eq!(record["connectionState"], "Disconnected");
}

#[tokio::test]
async fn a_csharp_pool_learns_of_a_disabled_device_while_links_keep_attaching() {
    let device = TestDevice::create("amqp-disabled-busy-pool").await;
    disable(&device).await;
    let mut pool = open_pool(3, &device);
    let mut pace = tokio::time::interval(std::time::Duration::from_secs(1));
    for handle in DISABLED..DISABLED + 20 {
        pace.tick().await;
        let attach = frames::attach(handle, Role::Sender, &telemetry_address(&device));
        pool.say(&attach).unwrap();
        if let Performative::Detach(detach) = pool.hear().unwrap().unwrap().performative {
            let condition = detach.error.unwrap().condition;
            return assert_eq!(condition.to_string(), "amqp:not-found");
        }
    }
    panic!("no link was detached");
}

#[tokio::test]
async fn a_group_may_begin_with_more_disabled_links_than_an_anonymous_client_may_have() {
    let mut peer = open_group();
    let mut handles = DISABLED..;
    let mut attaches = Vec::new();
    for number in 0..MAX_UNPROVEN_LINKS / 4 + 1 {
        let device = TestDevice::create(&format!("amqp-disabled-first-{number}")).await;
        disable(&device).await;
        assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
        for node in ["twin", "methods/devicebound"] {
            let address = format!("/devices/{}/{node}", device.id);
            for (role, handle) in [Role::Sender, Role::Receiver].into_iter().zip(&mut handles) {
                attaches.push(frames::attach(handle, role, &address));
            }
        }
    }
    for attach in &attaches {
        peer.say(attach).unwrap();
    }
    for attach in &attaches {
        assert_ended_with(&mut peer, &attach.name, "detach", "amqp:not-found");
    }
}

#[tokio::test]
async fn a_gateway_gets_401_for_a_disabled_child() {
    let child = TestDevice::create("amqp-disabled-child").await;
    let gateway = child.add_gateway("amqp-disabled-gateway").await;
    let mut request = Message::decode(&frames::put_token(1, &gateway.token())).unwrap();
    let audience = format!("{}/devices/{}", gateway.host, child.id);
    let properties = Map::new().string("operation", "put-token");
    request.application_properties = Some(properties.string("name", audience));
    let mut peer = RawAmqp::open(node(1));
    assert_eq!(peer.ask_cbs(&request.to_bytes()).unwrap(), 200);
    disable(&child).await;
    let attach = frames::attach(TELEMETRY, Role::Sender, &telemetry_address(&child));
    let refused = peer.attach(&attach).unwrap().unwrap_err();
    assert_eq!(refused.condition, "amqp:unauthorized-access");
    assert_eq!(peer.ask_cbs(&request.to_bytes()).unwrap(), 401);
}

#[tokio::test]
async fn only_for_java_a_session_ends_with_its_last_link() {
    for (sdk, ends) in [
        ("com.microsoft.azure.sdk.iot.iot-device-client", true),
        ("iothubclient", false),
    ] {
        let device = TestDevice::create(&format!("amqp-ended-{ends}")).await;
        let mut peer = open_pool_of_one(&device, sdk);
        disable(&device).await;
        assert_ended_with(&mut peer, sdk, "detach", "amqp:unauthorized-access");
        peer.wire.queue_frame(3, &frames::begin(), &[]);
        peer.wire.flush().unwrap();
        let next = peer.hear().unwrap().unwrap().performative.name();
        assert_eq!(next, if ends { "end" } else { "begin" });
        assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    }
}

/// Attaches the device in a session of its own.
fn open_pool_of_one(device: &TestDevice, sdk: &str) -> Peer {
    let mut peer = open_group();
    assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    peer.wire.queue_frame(
        1,
        &sdk_link(TELEMETRY, device, &format!("{sdk}/2.5.1")),
        &[],
    );
    peer.wire.flush().unwrap();
    await_frame(&mut peer, "attach");
    peer
}
