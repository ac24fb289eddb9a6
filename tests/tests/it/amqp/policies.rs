//! Concurrent and successive policy tokens on one connection.

use std::time::Duration;

use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::Message;
use roost_amqp::codec::{Encode as _, Role};
use roost_harness::amqp::{Peer, frames};
use roost_harness::{ServiceClient, from_now};

use crate::fixture::{
    RawAmqp, TELEMETRY, TestDevice, assert_ended_with, file, node, owner, send_telemetry,
    telemetry_address,
};

const UNAUTHORIZED: &str = "amqp:unauthorized-access";
const COMMANDS: &str = "/messages/devicebound";
/// A short token lifetime that is still usable on a loaded machine.
const SHORT: Duration = Duration::from_secs(6);
const LONG: Duration = Duration::from_secs(3_600);

/// Returns clients for a service policy and a device-only policy.
fn policies() -> [ServiceClient; 2] {
    let strings = &file().connection_strings;
    [&strings.service, &strings.device]
        .map(|string| ServiceClient::new(file(), node(0), string).unwrap())
}

fn put(peer: &mut Peer, policy: &ServiceClient, path: &[&str], lifetime: Duration) {
    let token = policy.token(path, from_now(lifetime));
    assert_eq!(peer.put_token(&token).unwrap(), 200);
}

#[tokio::test]
async fn tokens_of_two_policies_are_independent() {
    let [service, device] = policies();
    let commands = frames::attach(10, Role::Sender, COMMANDS);

    let mut peer = RawAmqp::open(node(0));
    put(&mut peer, &service, &[], LONG);
    put(&mut peer, &device, &[], LONG);
    peer.attached(&commands).unwrap();

    // A link ends with its own token, and one whose token was renewed stays.
    let mut expiring = RawAmqp::open(node(0));
    put(&mut expiring, &service, &[], SHORT);
    expiring.attached(&commands).unwrap();
    put(&mut expiring, &device, &[], LONG);
    let mut renewed = RawAmqp::open(node(0));
    put(&mut renewed, &service, &[], SHORT);
    renewed.attached(&commands).unwrap();
    put(&mut renewed, &service, &[], LONG);
    assert_ended_with(&mut expiring, "an expired token", "detach", UNAUTHORIZED);
    // A message without a recipient is rejected, which shows that the link is still attached.
    let outcome = renewed.send(10, 0, b"nonsense").unwrap();
    assert_eq!(
        crate::fixture::rejection(&outcome),
        "com.microsoft:argument-error"
    );
}

#[tokio::test]
async fn a_policy_connects_all_devices_and_they_stay_connected_when_its_token_is_renewed() {
    let [_, policy] = policies();
    let renewing = TestDevice::create("amqp-policy-stays").await;
    let expiring = TestDevice::create("amqp-policy-goes").await;
    let mut peers = [&renewing, &expiring].map(|device| {
        let mut peer = RawAmqp::open(node(1));
        put(&mut peer, &policy, &["devices"], SHORT);
        let attach = frames::attach(TELEMETRY, Role::Sender, &telemetry_address(device));
        peer.attached(&attach).unwrap();
        send_telemetry(&mut peer, b"first");
        peer
    });
    put(&mut peers[0], &policy, &["devices"], LONG);
    // The link whose token was not renewed is detached after `sessions.token_grace`.
    assert_ended_with(&mut peers[1], "not renewed", "detach", UNAUTHORIZED);
    send_telemetry(&mut peers[0], b"second");
    assert_eq!(renewing.wait_for_events(2).await.len(), 2);
    let state = owner(0).device(&renewing.id).await.unwrap();
    assert_eq!(state["connectionState"], "Connected");
}

#[tokio::test]
async fn devices_use_the_last_of_many_tokens_even_if_they_were_still_connecting() {
    let [_, policy] = policies();
    let attach = async |handle, name| {
        let device = TestDevice::create(name).await;
        frames::attach(handle, Role::Sender, &telemetry_address(&device))
    };
    let early = attach(10, "amqp-burst-early").await;
    let late = attach(11, "amqp-burst-late").await;
    let expiring = attach(10, "amqp-burst-goes").await;

    let mut peer = RawAmqp::open(node(1));
    put(&mut peer, &policy, &["devices"], SHORT);
    peer.attached(&early).unwrap();
    peer.wire.queue_frame(0, &late, &[]);
    for lifetime in [SHORT, SHORT, SHORT, LONG] {
        let token = policy.token(&["devices"], from_now(lifetime));
        peer.queue_message(0, 0, &frames::put_token(0, &token));
    }
    peer.wire.flush().unwrap();

    // Its token outlasts the short ones.
    let mut control = RawAmqp::open(node(1));
    put(
        &mut control,
        &policy,
        &["devices"],
        SHORT + Duration::from_secs(2),
    );
    control.attached(&expiring).unwrap();
    assert_ended_with(&mut control, "not renewed", "detach", UNAUTHORIZED);
    for link in [early, late] {
        let outcome = peer.send(link.handle, 0, &Message::data("here").to_bytes());
        assert_eq!(outcome.unwrap(), DeliveryState::Accepted);
    }
}
