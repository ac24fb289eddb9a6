//! Unknown and redirected link addresses.

use std::time::Duration;

use roost_amqp::codec::message::{Body, Message};
use roost_amqp::codec::performative::{Detach, Open, Performative};
use roost_amqp::codec::{Map, Role, Value};
use roost_harness::amqp::{Peer, frames};
use roost_harness::{DevNode, from_now, now};
use roost_model::Timestamp;

use super::Canary;
use crate::fixture::{RawAmqp, TestDevice, event_stream, node, owner, send_telemetry};

#[tokio::test]
async fn a_link_to_an_unknown_address_is_detached_without_affecting_others() {
    let canary = Canary::at(2, "nowhere").await;
    let device = TestDevice::create("amqp-nowhere").await;
    let mut peer = RawAmqp::device(node(2), &device);
    let later = Timestamp(now().as_millis() + 3_600_000);
    let policy = owner(2).token(&[], later);
    assert_eq!(peer.put_token(&policy).unwrap(), 200);
    let missing = "amqp:not-found";
    let not_allowed = "amqp:not-allowed";
    let id = device.id.as_str();
    let stream = event_stream();
    let own = |rest: &str| format!("/devices/{id}/{rest}");
    let events = |name: &str, group: &str, partition: &str| {
        format!("{name}/ConsumerGroups/{group}/Partitions/{partition}")
    };
    for (number, (role, address, condition)) in [
        (Role::Sender, String::new(), missing),
        (Role::Receiver, "/".to_owned(), missing),
        (Role::Sender, "queue".to_owned(), missing),
        (Role::Sender, own("streams/x"), missing),
        (Role::Sender, own("messages/devicebound"), not_allowed),
        (Role::Receiver, own("messages/events"), not_allowed),
        (
            Role::Sender,
            "/devices/no such/messages/events".to_owned(),
            missing,
        ),
        (
            Role::Sender,
            "/devices/%ff%fe/messages/events".to_owned(),
            missing,
        ),
        (
            Role::Receiver,
            "/messages/devicebound".to_owned(),
            not_allowed,
        ),
        (
            Role::Receiver,
            events("elsewhere", "$Default", "0"),
            missing,
        ),
        (Role::Receiver, events(&stream, "nobody", "0"), missing),
        (Role::Receiver, events(&stream, "$Default", "9999"), missing),
        (Role::Receiver, events(&stream, "$Default", "-1"), missing),
        (Role::Sender, events(&stream, "$Default", "0"), not_allowed),
        (Role::Sender, "x".repeat(20_000), missing),
    ]
    .into_iter()
    .enumerate()
    {
        let handle = 50 + u32::try_from(number).unwrap();
        let refused = peer.attach(&frames::attach(handle, role, &address));
        let refused = refused.unwrap().unwrap_err();
        let shown: String = address.chars().take(60).collect();
        assert_eq!(refused.condition, condition, "{shown}: {refused:?}");
        send_telemetry(&mut peer, b"still here");
    }
    canary.assert_unaffected().await;
}

/// Connects as the hub's owner, using `host` as the host name.
fn back_end(node: &DevNode, host: &str) -> Peer {
    let open = Open {
        hostname: Some(host.to_owned()),
        ..frames::open()
    };
    let mut peer = Peer::open_on(RawAmqp::dial(node), &open).unwrap();
    let hour = Duration::from_secs(3_600);
    let token = owner(0).token(&[], from_now(hour));
    assert_eq!(peer.put_token(&token).unwrap(), 200);
    peer
}

fn text<'m>(info: &'m Map, key: &str) -> &'m str {
    info.get(key).and_then(Value::as_text).unwrap()
}

/// IoT Hub's command-line tools rely on this redirect.
#[tokio::test]
async fn an_event_reader_is_redirected_to_the_stream_at_the_host_it_used() {
    let device = TestDevice::create("amqp-redirected").await;
    send_telemetry(&mut RawAmqp::device(node(0), &device), b"found");
    let partition = device.partition;
    for (at, host) in [(1, node(1).address.to_string()), (2, "ROOST.local".into())] {
        let mut peer = back_end(node(at), &format!("{host}:5671"));
        let address = format!("/messages/events/ConsumerGroups/$Default/Partitions/{partition}");
        peer.say(&frames::attach(10, Role::Receiver, &address))
            .unwrap();
        let error = loop {
            let frame = peer.hear().unwrap().expect("a detach");
            if let Performative::Detach(detach) = frame.performative {
                break detach.error.unwrap();
            }
        };
        assert_eq!(error.condition.to_string(), "amqp:link:redirect");
        let info = error.info.unwrap();
        assert_eq!(text(&info, "hostname"), host);
        assert_eq!(text(&info, "network-host"), host);

        let (scheme, rest) = text(&info, "address").split_once("://").unwrap();
        let (there, path) = rest.split_once('/').unwrap();
        assert_eq!((scheme, there), ("amqps", format!("{host}:5671").as_str()));
        let mut peer = back_end(node(at), &host);
        let reader = frames::attach(10, Role::Receiver, path);
        peer.attached(&reader).unwrap();
        peer.say(&frames::credit(10, 0, 1_000_000)).unwrap();
        peer.await_said("the event", |frame| {
            let message = Message::decode(&frame.payload).unwrap_or_default();
            message.body == Body::Data(vec![b"found".to_vec().into()])
        })
        .unwrap();
    }
}

#[test]
fn a_redirect_follows_the_flow_or_the_detach_of_its_link() {
    let mut peer = back_end(node(1), "roost.local");
    for handle in [10, 11] {
        // The answer to `begin` shows what the hub has sent before the client's next frame.
        peer.wire.queue_frame(
            0,
            &frames::attach(handle, Role::Receiver, "/messages/events/$management"),
            &[],
        );
        peer.wire.queue_frame(handle as u16, &frames::begin(), &[]);
        match handle {
            10 => peer.say(&frames::credit(handle, 0, 1)),
            _ => peer.say(&Detach {
                handle,
                closed: true,
                error: None,
            }),
        }
        .unwrap();
        let attach = peer.await_said("an attach without a source", |frame| {
            matches!(&frame.performative, Performative::Attach(attach) if attach.source.is_none())
        });
        attach.unwrap();
        assert_eq!(peer.hear().unwrap().unwrap().performative.name(), "begin");
        assert_eq!(peer.farewell().unwrap().condition, "amqp:link:redirect");
    }
}
