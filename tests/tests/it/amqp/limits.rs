//! Boundary tests of the AMQP limits.

use bytes::Bytes;
use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::{Body, Message};
use roost_amqp::codec::performative::{Detach, Performative};
use roost_amqp::codec::{Encode as _, Role};
use roost_harness::amqp::{Peer, frames};
use roost_model::Limits;

use super::Canary;
use crate::fixture::{
    RawAmqp, Snapshot, TELEMETRY, TestDevice, assert_ended_with, cluster, detach_link, node,
    rejection, send_telemetry, send_without_reading, telemetry_address,
};

const TOO_LARGE: &str = "amqp:link:message-size-exceeded";
/// The `message-format` of a batch.
const BATCH: u32 = 0x8001_3700;
/// The default of `amqp.max_links`.
const MAX_LINKS: u32 = 65_536;

fn message(size: usize) -> Bytes {
    Message::data(vec![b'x'; size]).to_bytes()
}

fn batch(messages: Vec<Bytes>) -> Bytes {
    let whole = Message {
        body: Body::Data(messages),
        ..Message::default()
    };
    whole.to_bytes()
}

#[tokio::test]
async fn the_message_size_limit_is_exact() {
    let canary = Canary::at(1, "size").await;
    let device = TestDevice::create("amqp-size").await;
    let mut peer = RawAmqp::device(node(1), &device);
    let max = Limits::default().max_message_bytes;
    let state = peer.send(TELEMETRY, 0, &message(max)).unwrap();
    assert_eq!(state, DeliveryState::Accepted);
    let events = device.wait_for_events(1).await;
    assert_eq!(events[0].body().unwrap().len(), max);

    let before = Snapshot::of(&device).await;
    let state = peer.send(TELEMETRY, 0, &message(max + 1)).unwrap();
    assert_eq!(rejection(&state), TOO_LARGE);
    // Above the size that the link has advertised, a message is still rejected alone.
    let state = peer.send(TELEMETRY, 0, &message(1_000_000)).unwrap();
    assert_eq!(rejection(&state), TOO_LARGE);
    // Above 1 MiB it ends the link.
    let _ = peer.queue_message(TELEMETRY, 0, &message(1 << 20));
    peer.wire.flush().unwrap();
    assert_ended_with(&mut peer, "beyond the link", "detach", TOO_LARGE);
    let detach = Detach {
        handle: TELEMETRY,
        closed: true,
        error: None,
    };
    peer.say(&detach).unwrap();
    before.assert_unchanged().await;
    let again = frames::attach(TELEMETRY, Role::Sender, &telemetry_address(&device));
    peer.attached(&again).unwrap();
    send_telemetry(&mut peer, b"fine");
    let log = cluster().node_log(node(1).id);
    assert!(log.contains("link detached by the hub: a message exceeds"));
    canary.assert_unaffected().await;
}

#[tokio::test]
async fn the_batch_limits_are_exact() {
    let canary = Canary::at(2, "batch").await;
    let device = TestDevice::create("amqp-batch").await;
    let mut peer = RawAmqp::device(node(2), &device);
    let Limits {
        max_batch_messages: count,
        max_batch_bytes: bytes,
        ..
    } = Limits::default();
    let mut stored = 0;
    for (case, messages, is_accepted) in [
        ("at the count limit", vec![message(1); count], true),
        ("one more", vec![message(1); count + 1], false),
        ("at the size limit", vec![message(bytes / 2); 2], true),
        (
            "one byte more",
            vec![message(bytes / 2), message(bytes / 2 + 1)],
            false,
        ),
        (
            "far more",
            vec![Bytes::from_static(b"\0\x53\x75\xa0\0"); 30_000],
            false,
        ),
    ] {
        let events = messages.len();
        let state = peer.send(TELEMETRY, BATCH, &batch(messages)).unwrap();
        if is_accepted {
            stored += events;
            assert_eq!(state, DeliveryState::Accepted, "{case}");
        } else {
            assert_eq!(rejection(&state), TOO_LARGE, "{case}");
        }
    }
    for (case, payload) in [
        (
            "no message in it",
            batch(vec![Bytes::from_static(b"hello")]),
        ),
        (
            "no batch",
            Message {
                body: Body::Empty,
                ..Message::default()
            }
            .to_bytes(),
        ),
        (
            "an invalid message",
            batch(vec![message(1), Bytes::from_static(b"x")]),
        ),
    ] {
        let state = peer.send(TELEMETRY, BATCH, &payload).unwrap();
        assert_eq!(rejection(&state), "com.microsoft:argument-error", "{case}");
    }
    assert_eq!(device.wait_for_events(stored).await.len(), stored);
    canary.assert_unaffected().await;
}

/// Attaches a receiver link for each handle.
fn attach_many(peer: &mut Peer, channel: u16, handles: std::ops::Range<u32>) {
    let count = handles.len();
    for handle in handles {
        let attach = frames::attach(handle, Role::Receiver, "$cbs");
        peer.wire.queue_frame(channel, &attach, &[]);
    }
    peer.wire.flush().unwrap();
    for _ in 0..count {
        peer.await_said("an attach", |frame| {
            matches!(frame.performative, Performative::Attach(_))
        })
        .unwrap();
    }
}

#[tokio::test]
async fn the_link_limit_is_exact() {
    let canary = Canary::at(0, "many-links").await;
    let device = TestDevice::create("amqp-many-links").await;
    let mut peer = RawAmqp::open(node(0));
    assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    for handle in 0..2 {
        detach_link(&mut peer, handle);
    }
    for first in (0..MAX_LINKS).step_by(256) {
        attach_many(&mut peer, 0, first..first + 256);
    }
    peer.wire.queue_frame(1, &frames::begin(), &[]);
    let attach = frames::attach(0, Role::Sender, "$cbs");
    peer.wire.queue_frame(1, &attach, &[]);
    peer.wire.flush().unwrap();
    let condition = "amqp:resource-limit-exceeded";
    assert_ended_with(&mut peer, "one more", "detach", condition);
    canary.assert_unaffected().await;
}

#[tokio::test]
async fn a_client_that_reads_no_responses_gets_back_pressure() {
    let canary = Canary::at(1, "deaf").await;
    let mut peer = RawAmqp::open(node(1));
    peer.attach_cbs().unwrap();
    send_without_reading(&mut peer).unwrap();
    canary.assert_unaffected().await;
}

#[tokio::test]
async fn at_most_sixteen_links_wait_for_a_device_session() {
    let device = TestDevice::create("amqp-waiting").await;
    let mut peer = RawAmqp::open(node(0));
    assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    // All attach frames arrive in one read, before the device has a session.
    for handle in 10..=26 {
        let attach = frames::attach(handle, Role::Sender, &telemetry_address(&device));
        peer.wire.queue_frame(0, &attach, &[]);
    }
    peer.wire.flush().unwrap();
    assert_ended_with(
        &mut peer,
        "one more",
        "detach",
        "amqp:resource-limit-exceeded",
    );
    for _ in 10..25 {
        assert_ended_with(&mut peer, "an older link", "detach", "amqp:link:stolen");
    }
    assert_eq!(
        peer.send(25, 0, &message(1)).unwrap(),
        DeliveryState::Accepted
    );
}
