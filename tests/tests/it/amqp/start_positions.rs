//! Readers that request missing resources, or offsets at or past the end.

use std::time::Duration;

use roost_amqp::codec::performative::{Attach, Open};
use roost_amqp::codec::terminus::Source;
use roost_amqp::codec::{Described, Map, Role, Symbol, Value};
use roost_harness::amqp::{Farewell, Peer, frames};
use roost_harness::from_now;

use crate::fixture::{
    RawAmqp, TestDevice, create_consumer_group, event_stream, file, node, owner, send_telemetry,
};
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

/// Returns the attach frame of a reader that starts at `position`.
fn reader(handle: u32, address: &str, position: &str) -> Attach {
    let filter = Described {
        descriptor: Value::Symbol(Symbol::constant(FILTER)),
        value: format!("amqp.annotation.{position}").into(),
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
    send_telemetry(&mut RawAmqp::device(node(0), &device), b"the last one");
    let end = owner(0).end_of(device.partition).await.unwrap();
    let address = create_consumer_group(1, "places", device.partition).await;
    let mut peer = back_end("MSJSClient");
    let first = Attach {
        properties: Some(Map::new().symbol("com.microsoft:epoch", 1_i64)),
        ..reader(10, &address, "x-opt-offset > '-1'")
    };
    peer.attached(&first).unwrap();

    // An offset from a recreated or different hub.
    let beyond = end + 1_000_000;
    for (handle, position) in [
        format!("x-opt-offset > '{beyond}'"),
        format!("x-opt-offset >= {beyond}"),
        format!("x-opt-sequence-number > '{beyond}'"),
        "x-opt-offset > '99999999999999999999'".to_owned(),
    ]
    .into_iter()
    .enumerate()
    {
        let handle = 20 + u32::try_from(handle).unwrap();
        // If it were accepted, its higher owner level would displace the first reader.
        let attach = Attach {
            properties: Some(Map::new().symbol("com.microsoft:epoch", 2_i64)),
            ..reader(handle, &address, &position)
        };
        let refusal = refused(&mut peer, &attach);
        assert_eq!(refusal.condition, ARGUMENT, "{position}: {refusal:?}");
        assert!(
            refusal.description.contains("last offset is"),
            "{refusal:?}"
        );
    }

    let lower = Attach {
        properties: Some(Map::new().symbol("com.microsoft:epoch", 0_i64)),
        ..reader(25, &address, "x-opt-offset > '-1'")
    };
    let refusal = refused(&mut peer, &lower);
    assert!(refusal.description.contains("owner level 1"), "{refusal:?}");

    let address = create_consumer_group(1, "places-at-the-end", device.partition).await;
    for (handle, position) in [
        format!("x-opt-offset > '{}'", end - 1),
        format!("x-opt-sequence-number >= '{end}'"),
        "x-opt-offset > '@latest'".to_owned(),
        "x-opt-offset > -1".to_owned(),
    ]
    .into_iter()
    .enumerate()
    {
        let handle = 30 + u32::try_from(handle).unwrap();
        let attached = peer.attached(&reader(handle, &address, &position));
        attached.unwrap_or_else(|error| panic!("{position}: {error:#}"));
    }
}

#[tokio::test]
async fn each_event_hubs_client_gets_an_error_condition_that_it_does_not_ignore() {
    let device = TestDevice::create("amqp-places-told").await;
    send_telemetry(&mut RawAmqp::device(node(0), &device), b"the last one");
    let stream = event_stream();
    let number = device.partition;
    let partition = format!("{stream}/ConsumerGroups/$Default/Partitions/{number}");
    let unknown = format!("{stream}/ConsumerGroups/nobody/Partitions/0");
    let old = "iothub-ehub-old-1-2/ConsumerGroups/$Default/Partitions/0";
    let beyond = "x-opt-offset > '9000000000000'";
    let stolen = "amqp:link:stolen";
    let missing = "amqp:not-found";
    for (product, offset_error, group_error, entity_error) in [
        ("MSJSClient", ARGUMENT, missing, missing),
        ("azsdk-python-eventhubs", stolen, stolen, stolen),
        ("MSGolangClient", missing, missing, missing),
    ] {
        let mut peer = back_end(product);
        for (handle, address, condition, reason) in [
            (10, partition.as_str(), offset_error, "last offset"),
            (11, unknown.as_str(), group_error, "$Default"),
            (12, old, entity_error, stream.as_str()),
        ] {
            let error = refused(&mut peer, &reader(handle, address, beyond));
            assert_eq!(error.condition, condition, "{product}: {error:?}");
            assert!(error.description.contains(reason), "{product}: {error:?}");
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
    let mut options = vec!["--ca".to_owned(), file().ca.display().to_string()];
    for (name, value) in arguments() {
        options.extend([format!("--{name}"), value]);
    }
    let output = python::run("amqp_places.py", &options).await.unwrap();
    assert_eq!(output.trim(), "ok");
}
