//! Errors that only AMQP has: condition, the code's name in front of the text, and both in the info.

use std::time::Duration;

use roost_amqp::codec::performative::Attach;
use roost_amqp::codec::{Map, Role};
use roost_harness::amqp::{Farewell, Peer, frames};
use roost_harness::from_now;
use roost_model::ErrorCode;

use crate::fixture::{
    RawAmqp, TELEMETRY, TestDevice, create_consumer_group, event_stream, node, owner,
    telemetry_address,
};

fn assert_detached(case: &str, farewell: &Farewell, condition: &str, code: ErrorCode) {
    assert_eq!(farewell.what, "detach", "{case}: {farewell:?}");
    assert_eq!(farewell.condition, condition, "{case}: {farewell:?}");
    assert_eq!(farewell.code, code.name(), "{case}: {farewell:?}");
    let text = format!("ErrorCode:{};", code.name());
    let description = farewell.description.strip_prefix(&text);
    assert!(
        description.is_some_and(|description| !description.is_empty()),
        "{farewell:?}"
    );
}

/// Connects as the hub's owner.
fn back_end(index: usize) -> Peer {
    let mut peer = RawAmqp::open(node(index));
    let hour = Duration::from_secs(3600);
    let token = owner(index).token(&[], from_now(hour));
    assert_eq!(peer.put_token(&token).unwrap(), 200);
    peer
}

#[tokio::test]
async fn a_link_to_an_unknown_address_and_one_in_the_wrong_direction_get_different_errors() {
    let mut peer = back_end(0);
    let stream = event_stream();
    let unknown = format!("{stream}/ConsumerGroups/nobody/Partitions/0");
    let beyond = format!("{stream}/ConsumerGroups/$Default/Partitions/9999");
    let missing = "amqp:not-found";
    let not_allowed = "amqp:not-allowed";
    for (handle, role, address, condition, code) in [
        (
            10,
            Role::Receiver,
            unknown.as_str(),
            missing,
            ErrorCode::AmqpAddressNotFound,
        ),
        (
            11,
            Role::Receiver,
            beyond.as_str(),
            missing,
            ErrorCode::PartitionNotFound,
        ),
        (
            12,
            Role::Sender,
            "nowhere",
            missing,
            ErrorCode::AmqpAddressNotFound,
        ),
        (
            13,
            Role::Receiver,
            "/messages/devicebound",
            not_allowed,
            ErrorCode::OperationNotAvailableInCurrentTier,
        ),
        (
            14,
            Role::Sender,
            "/messages/serviceBound/feedback",
            not_allowed,
            ErrorCode::OperationNotAvailableInCurrentTier,
        ),
    ] {
        let attach = frames::attach(handle, role, address);
        let refused = peer.attach(&attach).unwrap().unwrap_err();
        assert_detached(address, &refused, condition, code);
    }
}

#[tokio::test]
async fn a_reader_with_a_lower_owner_level_is_refused_or_displaced() {
    let mut peer = back_end(1);
    let address = create_consumer_group(1, "errors-levels", 2).await;
    let with_level = |handle: u32, level: i64| Attach {
        properties: Some(Map::new().symbol("com.microsoft:epoch", level)),
        ..frames::attach(handle, Role::Receiver, &address)
    };
    let code = ErrorCode::ConnectionForcefullyClosedOnNewConnection;
    peer.attached(&with_level(10, 7)).unwrap();
    let refused = peer.attach(&with_level(11, 6)).unwrap().unwrap_err();
    assert_detached("a lower level", &refused, "amqp:link:stolen", code);
    let mut other = back_end(1);
    other.attached(&with_level(10, 8)).unwrap();
    let stolen = peer.farewell().unwrap();
    assert_detached("a higher level", &stolen, "amqp:link:stolen", code);
}

#[tokio::test]
async fn a_reconnecting_device_replaces_its_previous_connection() {
    let device = TestDevice::create("errors-superseded").await;
    let mut first = RawAmqp::device(node(0), &device);
    let _second = RawAmqp::device(node(1), &device);
    let superseded = first.farewell().unwrap();
    let code = ErrorCode::ConnectionForcefullyClosedOnNewConnection;
    assert_detached("the first", &superseded, "amqp:link:stolen", code);
}

#[tokio::test]
async fn a_duplicate_link_replaces_the_first_and_the_device_stays_connected() {
    let device = TestDevice::create("errors-second-link").await;
    let mut peer = RawAmqp::device(node(2), &device);
    let again = frames::attach(TELEMETRY + 1, Role::Sender, &telemetry_address(&device));
    peer.say(&again).unwrap();
    let replaced = peer.farewell().unwrap();
    let code = ErrorCode::LinkCreationConflict;
    assert_detached("the first", &replaced, "amqp:link:stolen", code);
}
