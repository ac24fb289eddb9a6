//! Authentication with SASL PLAIN and EXTERNAL instead of `$cbs`, and its expiry.

use std::time::Duration;

use bytes::Bytes;
use roost_amqp::codec::Role;
use roost_amqp::codec::sasl::{SaslCode, SaslInit};
use roost_harness::amqp::{Peer, Wire, frames};
use roost_harness::{DevNode, from_now};
use roost_model::Identity;

use super::Canary;
use super::handshake::{begin_sasl, init, outcome, plain, sasl_on};
use crate::fixture::{
    RawAmqp, TELEMETRY, TestCertificate, TestDevice, assert_closed, assert_ended_with, node, owner,
    send_telemetry,
};
use crate::security::tools::{create, self_signed};

const TIMEOUT: Duration = Duration::from_secs(20);
const UNAUTHORIZED: &str = "amqp:unauthorized-access";

/// Completes SASL and opens the connection.
fn open(mut wire: Wire, sasl_init: &SaslInit) -> Peer {
    wire.queue_sasl(sasl_init);
    wire.flush().unwrap();
    assert_eq!(outcome(&mut wire), Some(SaslCode::Ok));
    Peer::open_on(wire, &frames::open()).unwrap()
}

fn with_password(node: &DevNode, user: &str, password: &str) -> Peer {
    open(begin_sasl(node), &plain(user, password))
}

#[tokio::test]
async fn a_device_with_a_token_as_its_password_sends_without_cbs() {
    let device = TestDevice::create("amqp-plain").await;
    let user = format!("{}@sas.hub", device.id);
    let mut peer = with_password(node(1), &user, &device.credential.token());
    let address = crate::fixture::telemetry_address(&device);
    let attach = frames::attach(TELEMETRY, Role::Sender, &address);
    peer.attached(&attach).unwrap();
    send_telemetry(&mut peer, b"without cbs");
    assert_eq!(device.wait_for_events(1).await.len(), 1);
}

#[tokio::test]
async fn a_connection_closes_when_its_password_expires() {
    let canary = Canary::at(2, "password").await;
    let short = owner(2).token(&[], from_now(Duration::from_secs(6)));
    let user = "iothubowner@sas.root.hub";
    let idle = with_password(node(2), user, &short);
    let mut busy = with_password(node(2), user, &short);
    let commands = frames::attach(5, Role::Sender, "/messages/devicebound");
    busy.attached(&commands).unwrap();
    assert_closed(idle, "without a link", UNAUTHORIZED);
    assert_ended_with(&mut busy, "its link", "detach", UNAUTHORIZED);
    assert_closed(busy, "with a link", UNAUTHORIZED);
    canary.assert_unaffected().await;
}

#[tokio::test]
async fn a_device_with_a_certificate_can_use_sasl_external() {
    let certificate = TestCertificate::self_signed("whatever");
    let [_, sha256] = certificate.thumbprints();
    let Identity { device, .. } = create("amqp-external", self_signed(&sha256, None)).await;
    let tls = certificate.tls(rustls::ALL_VERSIONS);
    let wire = Wire::connect(node(0).amqp_address(), tls, TIMEOUT).unwrap();
    let mut peer = open(sasl_on(wire), &init("EXTERNAL", Bytes::new()));
    let address = format!("/devices/{device}/messages/events");
    peer.attached(&frames::attach(TELEMETRY, Role::Sender, &address))
        .unwrap();
    send_telemetry(&mut peer, b"with a certificate");
}

#[tokio::test]
async fn a_gateway_presents_a_certificate_and_connects_devices_with_the_token_of_a_policy() {
    let device = TestDevice::create("amqp-gateway").await;
    let tls = TestCertificate::self_signed("gateway").tls(rustls::ALL_VERSIONS);
    let mut peer = Peer::open(node(1).amqp_address(), tls, TIMEOUT).unwrap();
    let token = owner(1).token(&["devices"], from_now(TIMEOUT * 10));
    assert_eq!(peer.put_token(&token).unwrap(), 200);
    let address = crate::fixture::telemetry_address(&device);
    peer.attached(&frames::attach(TELEMETRY, Role::Sender, &address))
        .unwrap();
    send_telemetry(&mut peer, b"by the gateway");
    // Without a token the hub checks the certificate, which is not the device's.
    let tls = TestCertificate::self_signed("gateway").tls(rustls::ALL_VERSIONS);
    let mut peer = Peer::open(node(1).amqp_address(), tls, TIMEOUT).unwrap();
    let attach = frames::attach(TELEMETRY, Role::Sender, &address);
    let refused = peer.attach(&attach).unwrap().unwrap_err();
    assert_eq!(refused.condition, UNAUTHORIZED, "{refused:?}");
}

#[tokio::test]
async fn an_unauthenticated_connection_has_a_low_link_limit() {
    let canary = Canary::at(0, "unproven").await;
    let max = u32::try_from(roost_amqp::limits::MAX_UNPROVEN_LINKS).unwrap();
    let device = TestDevice::create("amqp-unproven").await;
    let mut peer = RawAmqp::open(node(0));
    // The two `$cbs` links count toward the limit.
    peer.attach_cbs().unwrap();
    for handle in 10..10 + max - 2 {
        let attach = frames::attach(handle, Role::Sender, "$cbs");
        peer.attached(&attach).unwrap();
    }
    let more = frames::attach(9, Role::Receiver, "$cbs");
    let refused = peer.attach(&more).unwrap().unwrap_err();
    assert_eq!(refused.condition, UNAUTHORIZED, "{refused:?}");
    assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    let more = frames::attach(8, Role::Receiver, "$cbs");
    peer.attached(&more).unwrap();
    canary.assert_unaffected().await;
}
