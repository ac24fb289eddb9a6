use std::time::Duration;

use roost_amqp::codec::Role;
use roost_amqp::codec::performative::Performative;
use roost_harness::amqp::{Peer, frames};
use roost_harness::from_now;

use crate::fixture::{RawAmqp, TestCluster, TestDevice, send_telemetry};

const LINK: u32 = 20;
const TIMEOUT: Duration = Duration::from_secs(60);
/// Enough events to overflow the socket buffers.
const EVENTS: usize = 160;
const BYTES: usize = 250_000;
const PAGES: &str = "roost_event_pages_read_total{role=\"leader\",reader=\"here\"}";

/// A back end with credit for every event of the device's partition.
fn reader(hub: &TestCluster, device: &TestDevice) -> Peer {
    let trust = hub.trust().config();
    let mut peer = Peer::open(hub.node(1).amqp_address(), trust, TIMEOUT).unwrap();
    let token = hub.owner().token(&[], from_now(TIMEOUT));
    assert_eq!(peer.put_token(&token).unwrap(), 200);
    let stream = device.credential.host.event_stream();
    let partition = device.partition;
    let address = format!("{stream}/ConsumerGroups/$Default/Partitions/{partition}");
    let attach = frames::attach(LINK, Role::Receiver, &address);
    peer.attached(&attach).unwrap();
    peer.say(&frames::credit(LINK, 0, 1_000_000)).unwrap();
    peer
}

/// Receives all events in order.
fn read(mut peer: Peer) {
    for number in 0..EVENTS {
        let begin = format!("event {number} ");
        let mut first = true;
        loop {
            let frame = peer.hear().unwrap().expect("the connection is open");
            let Performative::Transfer(transfer) = frame.performative else {
                continue;
            };
            if std::mem::take(&mut first) {
                let mut windows = frame.payload.windows(begin.len());
                let found = windows.any(|window| window == begin.as_bytes());
                assert!(found, "something else instead of {begin}");
            }
            if !transfer.more {
                break;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_read_from_disk_for_a_stalled_reader() {
    let hub = TestCluster::start("deaf", 1, &[]).await;
    let device = hub.device("deaf").await;
    let mut sender = RawAmqp::device_with(&hub.node(1), &device, hub.trust().config());
    for number in 0..EVENTS {
        let mut body = format!("event {number} ").into_bytes();
        body.resize(BYTES, b'.');
        send_telemetry(&mut sender, &body);
    }

    read(reader(&hub, &device));
    let pages_per_reader = hub.metric(PAGES).await;
    let stalled = reader(&hub, &device);
    read(reader(&hub, &device));
    let stalled_pages = hub.metric(PAGES).await - 2.0 * pages_per_reader;
    assert!(
        stalled_pages < pages_per_reader / 2.0,
        "{stalled_pages} pages, and {pages_per_reader} for an active reader"
    );
    // The stalled reader still receives every event.
    read(stalled);
}
