//! Readers that request missing resources, or offsets at or past the end.

use std::time::Duration;

use roost_amqp::codec::performative::{Attach, Open};
use roost_amqp::codec::terminus::Source;
use roost_amqp::codec::{Described, Map, Role, Symbol, Value};
use roost_chaos::harness::amqp::{Farewell, Peer, frames};
use roost_chaos::harness::from_now;

use crate::fixture::{RawAmqp, TestDevice, accepted, event_stream, file, group_at, node, owner};
use crate::sdk::{node_js, python};

const ARGUMENT: &str = "com.microsoft:argument-error";
const FILTER: &str = "apache.org:selector-filter:string";

/// Connects as the hub's owner with `product` as the client name.
fn back_end(product: &str) -> Peer {
    let open = Open {
        properties: Some(Map::new().symbol("product", product)),
        ..frames::open()
    };
    let mut peer = Peer::open_on(RawAmqp::dial(node(1)), &open).unwrap();
    let token = owner(1).token(&[], from_now(Duration::from_secs(3_600)));
    assert_eq!(peer.put_token(&token).unwrap(), 200);
    peer
}

/// Returns the attach frame of a reader that starts at the position `place`.
fn reader(handle: u32, address: &str, place: &str) -> Attach {
    let filter = Described {
        descriptor: Value::Symbol(Symbol::constant(FILTER)),
        value: format!("amqp.annotation.{place}").into(),
    };
    Attach {
        source: Some(Source {
            filter: Some(Map::new().symbol(FILTER, filter)),
            ..Source::at(address)
        }),
        ..frames::attach(handle, Role::Receiver, address)
    }
}

fn refused(peer: &mut Peer, attach: &Attach) -> Farewell {
    peer.attach(attach).unwrap().unwrap_err()
}

#[tokio::test]
async fn a_reader_past_the_end_gets_the_last_offset_and_one_at_the_end_waits() {
    let device = TestDevice::create("amqp-places").await;
    accepted(&mut RawAmqp::device(node(0), &device), b"the last one");
    let end = owner(0).end_of(device.partition).await.unwrap();
    let address = group_at(1, "places", device.partition).await;
    let mut peer = back_end("MSJSClient");
    let first = Attach {
        properties: Some(Map::new().symbol("com.microsoft:epoch", 1_i64)),
        ..reader(10, &address, "x-opt-offset > '-1'")
    };
    peer.attached(&first).unwrap();

    // An offset from a recreated or different hub.
    let beyond = end + 1_000_000;
    for (handle, place) in [
        format!("x-opt-offset > '{beyond}'"),
        format!("x-opt-offset >= {beyond}"),
        format!("x-opt-sequence-number > '{beyond}'"),
        "x-opt-offset > '99999999999999999999'".to_owned(),
    ]
    .into_iter()
    .enumerate()
    {
        let handle = 20 + u32::try_from(handle).unwrap();
        // With a higher level it would take the partition from the first.
        let attach = Attach {
            properties: Some(Map::new().symbol("com.microsoft:epoch", 2_i64)),
            ..reader(handle, &address, &place)
        };
        let told = refused(&mut peer, &attach);
        assert_eq!(told.condition, ARGUMENT, "{place}: {told:?}");
        assert!(told.description.contains("last offset is"), "{told:?}");
    }

    let lower = Attach {
        properties: Some(Map::new().symbol("com.microsoft:epoch", 0_i64)),
        ..reader(25, &address, "x-opt-offset > '-1'")
    };
    let told = refused(&mut peer, &lower);
    assert!(told.description.contains("owner level 1"), "{told:?}");

    let address = group_at(1, "places-at-the-end", device.partition).await;
    for (handle, place) in [
        format!("x-opt-offset > '{}'", end - 1),
        format!("x-opt-sequence-number >= '{end}'"),
        "x-opt-offset > '@latest'".to_owned(),
        "x-opt-offset > -1".to_owned(),
    ]
    .into_iter()
    .enumerate()
    {
        let handle = 30 + u32::try_from(handle).unwrap();
        let attached = peer.attached(&reader(handle, &address, &place));
        attached.unwrap_or_else(|error| panic!("{place}: {error:#}"));
    }
}

#[tokio::test]
async fn a_client_that_swallows_refusals_gets_the_error_another_way() {
    let device = TestDevice::create("amqp-places-told").await;
    accepted(&mut RawAmqp::device(node(0), &device), b"the last one");
    let stream = event_stream();
    let number = device.partition;
    let partition = format!("{stream}/ConsumerGroups/$Default/Partitions/{number}");
    let nobody = format!("{stream}/ConsumerGroups/nobody/Partitions/0");
    let old = "iothub-ehub-old-1-2/ConsumerGroups/$Default/Partitions/0";
    let beyond = "x-opt-offset > '9000000000000'";
    let stolen = "amqp:link:stolen";
    let missing = "amqp:not-found";
    for (product, place, group, entity) in [
        ("MSJSClient", ARGUMENT, missing, missing),
        ("azsdk-python-eventhubs", stolen, stolen, stolen),
        ("MSGolangClient", missing, missing, missing),
    ] {
        let mut peer = back_end(product);
        for (handle, address, condition, reason) in [
            (10, partition.as_str(), place, "last offset"),
            (11, nobody.as_str(), group, "$Default"),
            (12, old, entity, stream.as_str()),
        ] {
            let told = refused(&mut peer, &reader(handle, address, beyond));
            assert_eq!(told.condition, condition, "{product}: {told:?}");
            assert!(told.description.contains(reason), "{product}: {told:?}");
        }
    }
}

/// Returns the arguments of the client scripts.
fn arguments() -> [(&'static str, String); 2] {
    [
        ("events", file().event_hub.clone()),
        ("stream", event_stream()),
    ]
}

#[tokio::test]
async fn the_npm_event_hubs_client_reports_missing_resources() {
    let arguments = arguments();
    let arguments = arguments
        .each_ref()
        .map(|(name, value)| (*name, value.as_str()));
    node_js::run("amqp_places.js", &arguments).await.unwrap();
}

#[tokio::test]
async fn the_pypi_event_hubs_client_reports_missing_resources() {
    let mut given = vec!["--ca".to_owned(), file().ca.display().to_string()];
    for (name, value) in arguments() {
        given.extend([format!("--{name}"), value]);
    }
    let told = python::run("amqp_places.py", &given).await.unwrap();
    assert_eq!(told.trim(), "ok");
}
