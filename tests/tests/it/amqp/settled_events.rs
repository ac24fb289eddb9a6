//! Events are sent settled unless the reader asks otherwise. The Go client renews its credit only for those.

use std::time::Duration;

use roost_amqp::codec::performative::{Attach, Performative};
use roost_amqp::codec::{Role, SenderSettleMode};
use roost_harness::amqp::{Peer, frames};
use roost_harness::from_now;

use crate::fixture::{RawAmqp, TestDevice, create_consumer_group, node, owner, send_telemetry};

const RECEIVER: u32 = 10;

/// Attaches a receiver, and returns whether its first delivery is settled.
fn first_is_settled(peer: &mut Peer, address: &str, mode: SenderSettleMode) -> bool {
    let attach = Attach {
        snd_settle_mode: mode,
        ..frames::attach(RECEIVER, Role::Receiver, address)
    };
    peer.say(&attach).unwrap();
    peer.say(&frames::credit(RECEIVER, 0, 1)).unwrap();
    loop {
        match peer.hear().unwrap().unwrap().performative {
            // The Go client refuses a link whose mode the hub has changed.
            Performative::Attach(answer) => assert_eq!(answer.snd_settle_mode, mode),
            Performative::Transfer(transfer) => return transfer.settled == Some(true),
            Performative::Detach(detach) => panic!("{detach:?}"),
            _ => {}
        }
    }
}

#[tokio::test]
async fn events_are_settled_unless_the_reader_asks_for_unsettled_ones() {
    let device = TestDevice::create("amqp-settled-events").await;
    send_telemetry(&mut RawAmqp::device(node(0), &device), b"an event");
    let address = create_consumer_group(1, "settled", device.partition).await;
    let token = owner(1).token(&[], from_now(Duration::from_secs(3_600)));
    for (mode, is_settled) in [
        (SenderSettleMode::Mixed, true),
        (SenderSettleMode::Settled, true),
        (SenderSettleMode::Unsettled, false),
    ] {
        let mut reader = RawAmqp::open(node(1));
        assert_eq!(reader.put_token(&token).unwrap(), 200);
        let actual = first_is_settled(&mut reader, &address, mode);
        assert_eq!(actual, is_settled, "{mode:?}");
    }
}

#[tokio::test]
async fn a_message_to_a_device_stays_unsettled_in_the_mixed_mode() {
    let device = TestDevice::create("amqp-unsettled-command").await;
    let address = format!("/devices/{}/messages/devicebound", device.id);
    let request = owner(0).authorized(reqwest::Method::POST, &address);
    let sent = request.body("a command").send().await.unwrap();
    assert!(sent.status().is_success(), "{sent:?}");
    let mut peer = RawAmqp::device(node(1), &device);
    assert!(!first_is_settled(
        &mut peer,
        &address,
        SenderSettleMode::Mixed
    ));
}
