//! Performatives sent out of order.

use roost_amqp::codec::performative::{Attach, Begin, Detach, Disposition, Open, Performative};
use roost_amqp::codec::terminus::TargetArchetype;
use roost_amqp::codec::{Encode, Role, SequenceNo};
use roost_harness::amqp::{AMQP_HEADER, Peer, frames};

use super::Canary;
use crate::fixture::{
    RawAmqp, TestDevice, assert_closed, assert_ended_with, node, send_telemetry, telemetry_address,
};

const ILLEGAL: &str = "amqp:illegal-state";
const UNATTACHED: &str = "amqp:session:unattached-handle";

/// Sends `body` as a connection's first frame and expects a close with `condition`.
fn assert_first_frame_refused(case: &str, body: &impl Encode, condition: &str) {
    let mut wire = RawAmqp::dial(node(0));
    wire.queue(&AMQP_HEADER);
    wire.queue_frame(0, body, &[]);
    wire.flush().unwrap();
    wire.receive().unwrap().expect("a header");
    assert_closed(Peer::on(wire), case, condition);
}

#[tokio::test]
async fn open_must_come_first_and_only_once() {
    let canary = Canary::at(0, "first").await;
    assert_first_frame_refused("begin", &frames::begin(), ILLEGAL);
    assert_first_frame_refused("attach", &frames::attach(0, Role::Sender, "$cbs"), ILLEGAL);
    assert_first_frame_refused("transfer", &frames::transfer(0, 0), ILLEGAL);
    let small = Open {
        max_frame_size: 511,
        ..frames::open()
    };
    assert_first_frame_refused("frames that are too small", &small, "amqp:invalid-field");
    let short_timeout = Open {
        idle_time_out: Some(10),
        ..frames::open()
    };
    assert_first_frame_refused(
        "an idle timeout that is too short",
        &short_timeout,
        "amqp:not-allowed",
    );

    let mut peer = RawAmqp::open(node(0));
    peer.say(&frames::open()).unwrap();
    assert_closed(peer, "a second open", ILLEGAL);
    let mut peer = RawAmqp::open(node(0));
    peer.say(&frames::begin()).unwrap();
    assert_closed(peer, "a second begin", ILLEGAL);
    let mut peer = RawAmqp::open(node(0));
    let response = Begin {
        remote_channel: Some(0),
        ..frames::begin()
    };
    peer.wire.queue_frame(1, &response, &[]);
    peer.wire.flush().unwrap();
    assert_closed(peer, "a response without a request", ILLEGAL);
    canary.assert_unaffected().await;
}

#[tokio::test]
async fn channels_and_handles_above_the_announced_limits_end_the_connection() {
    let canary = Canary::at(1, "beyond").await;
    let framing = "amqp:connection:framing-error";
    for channel in [8_192, u16::MAX] {
        let mut peer = RawAmqp::open(node(1));
        peer.wire.queue_frame(channel, &frames::begin(), &[]);
        peer.wire.flush().unwrap();
        assert_closed(peer, "a channel", framing);
    }
    let mut peer = RawAmqp::open(node(1));
    let far = frames::attach(65_536, Role::Sender, "$cbs");
    peer.say(&far).unwrap();
    assert_closed(peer, "a handle", framing);
    canary.assert_unaffected().await;
}

/// Begins a session to check that the connection is still usable.
fn assert_usable(peer: &mut Peer, channel: u16) {
    peer.wire.queue_frame(channel, &frames::begin(), &[]);
    peer.wire.flush().unwrap();
    peer.await_said("begin", |frame| {
        frame.channel == channel && matches!(frame.performative, Performative::Begin(_))
    })
    .unwrap();
}

#[tokio::test]
async fn handles_without_a_link_end_the_session_and_not_the_connection() {
    let canary = Canary::at(2, "handles").await;
    let detach = Detach {
        handle: 9,
        closed: true,
        error: None,
    };
    let flow = frames::credit(9, 0, 10);
    let mut peer = RawAmqp::open(node(2));
    for (number, body) in [
        frames::transfer(9, 0).to_bytes(),
        detach.to_bytes(),
        flow.to_bytes(),
    ]
    .into_iter()
    .enumerate()
    {
        let channel = u16::try_from(number).unwrap() + 1;
        assert_usable(&mut peer, channel);
        let raw = roost_harness::amqp::Raw(body.to_vec());
        peer.wire.queue_frame(channel, &raw, b"");
        peer.wire.flush().unwrap();
        assert_ended_with(&mut peer, "unattached", "end", UNATTACHED);
    }
    // The first session is unaffected.
    let attach = frames::attach(3, Role::Sender, "$cbs");
    peer.attached(&attach).unwrap();
    peer.say(&attach).unwrap();
    assert_ended_with(&mut peer, "twice", "end", "amqp:session:handle-in-use");
    assert_usable(&mut peer, 20);
    let long = Attach {
        name: "n".repeat(1_025),
        ..frames::attach(0, Role::Sender, "$cbs")
    };
    peer.wire.queue_frame(20, &long, &[]);
    peer.wire.flush().unwrap();
    let condition = "amqp:resource-limit-exceeded";
    assert_ended_with(&mut peer, "a long name", "end", condition);
    assert_usable(&mut peer, 21);
    canary.assert_unaffected().await;
}

#[tokio::test]
async fn a_protocol_violation_on_a_link_detaches_only_that_link() {
    let canary = Canary::at(0, "links").await;
    let device = TestDevice::create("amqp-links").await;
    let other = TestDevice::create("amqp-links-other").await;
    let mut peer = RawAmqp::device(node(0), &device);
    assert_eq!(peer.put_token(&other.credential.token()).unwrap(), 200);
    let mut untagged = frames::transfer(30, 1_000);
    untagged.delivery_tag = None;
    let mut tagged_long = frames::transfer(30, 1_001);
    tagged_long.delivery_tag = Some(vec![0; 33].into());
    let mut resumed = frames::transfer(30, 1_002);
    resumed.resume = true;
    for (case, transfer, condition) in [
        ("no tag", untagged, "amqp:invalid-field"),
        ("a long tag", tagged_long, "amqp:invalid-field"),
        ("resumed", resumed, "amqp:not-implemented"),
    ] {
        let attach = frames::attach(30, Role::Sender, &telemetry_address(&other));
        peer.attached(&attach).unwrap();
        peer.say_with(&transfer, b"x").unwrap();
        assert_ended_with(&mut peer, case, "detach", condition);
        let detach = Detach {
            handle: 30,
            closed: true,
            error: None,
        };
        peer.say(&detach).unwrap();
        send_telemetry(&mut peer, b"fine");
    }
    let mut coordinator = frames::attach(31, Role::Sender, "");
    coordinator.target = Some(TargetArchetype::Coordinator);
    let refused = peer.attach(&coordinator).unwrap().unwrap_err();
    assert_eq!(refused.condition, "amqp:not-implemented");
    // Dispositions for unknown deliveries are ignored.
    for last in [None, Some(SequenceNo(u32::MAX / 2))] {
        let disposition = Disposition {
            role: Role::Receiver,
            first: SequenceNo(0),
            last,
            settled: true,
            state: None,
            batchable: false,
        };
        peer.say(&disposition).unwrap();
    }
    send_telemetry(&mut peer, b"fine");
    canary.assert_unaffected().await;
}

#[tokio::test]
async fn exceeding_the_credit_detaches_the_link() {
    let canary = Canary::at(1, "credit").await;
    let device = TestDevice::create("amqp-credit").await;
    let mut peer = RawAmqp::open(node(1));
    assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    // The transfer arrives before the hub has connected the device and granted credit.
    let attach = frames::attach(40, Role::Sender, &telemetry_address(&device));
    peer.wire.queue_frame(0, &attach, &[]);
    let _ = peer.queue_message(40, 0, b"too early");
    peer.wire.flush().unwrap();
    let condition = "amqp:link:transfer-limit-exceeded";
    assert_ended_with(&mut peer, "no credit", "detach", condition);
    assert!(device.events().await.is_empty());
    // The largest possible credit on a link is accepted and does not affect other clients.
    let receiver = frames::attach(41, Role::Receiver, "$cbs");
    peer.attached(&receiver).unwrap();
    peer.say(&frames::credit(41, 77, u32::MAX)).unwrap();
    assert_eq!(peer.put_token(&device.credential.token()).unwrap(), 200);
    canary.assert_unaffected().await;
}
