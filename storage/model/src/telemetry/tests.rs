use std::time::Duration;

use bytes::BytesMut;

use super::{EventQuery, LatestValues, Series, csv_cell};
use crate::plain::Publish;
use crate::{
    AuthKind, AuthMethod, AuthScope, ConnectionEpoch, Event, Generation, Identity, MessageSource,
    Origin, PartitionId, Record, SequenceNumber, SystemProperty, Timestamp, encode_record,
};

fn record(sender: &str, generation: u64, event: &Event) -> Record {
    let identity: Identity = sender.parse().unwrap();
    let origin = Origin {
        identity: &identity,
        generation: Generation(generation),
        auth: AuthMethod::new(AuthScope::Device, AuthKind::Sas),
        source: MessageSource::Telemetry,
        epoch: ConnectionEpoch(0),
        sequence: 0,
    };
    let mut out = BytesMut::new();
    encode_record(&mut out, &origin, event);
    Record::try_from(out.freeze()).unwrap()
}

fn message(body: &str) -> Event {
    Event {
        body: body.to_owned().into(),
        ..Event::default()
    }
}

fn publish(body: &str) -> Event {
    let publish = Publish {
        topic: "home/hall".to_owned(),
        payload: body.to_owned().into(),
        ..Publish::default()
    };
    publish.into_event()
}

fn latest(events: &[Event]) -> LatestValues {
    let mut latest = LatestValues::default();
    for event in events {
        assert!(
            latest
                .add(Timestamp(1), &record("d", 1, event))
                .is_continue()
        );
    }
    latest
}

#[test]
fn fields_are_named_by_component_or_topic_and_path() {
    let mut component = message(r#"{"t":3}"#);
    component.set_system_property(SystemProperty::Subject, "oven".to_owned());
    let found = latest(&[
        message("{\"env\":{\"t\":1},\"phases\":[true]}\0"),
        message(r#"{"env":{"t":2}}"#),
        component,
        publish("4.5"),
        publish(r#"{"t":5}"#),
    ]);
    let fields: Vec<_> = found
        .fields()
        .map(|(name, _, value)| format!("{name}={value}"))
        .collect();
    assert_eq!(
        fields,
        [
            "env.t=1",
            "home/hall=4.5",
            "home/hall.t=5",
            "oven.t=3",
            "phases[0]=true"
        ]
    );
}

#[test]
fn unreadable_and_oversized_bodies_are_counted() {
    let array = |count: usize| format!("{:?}", vec![0; count]);
    let deep = format!("{}1{}", "[".repeat(40), "]".repeat(40));
    let bodies = ["text", "7", r#"{"t":1e999}"#, &deep, &array(10_000)].map(message);
    let found = latest(&bodies);
    assert_eq!((found.ignored, found.fields().count()), (5, 0));

    let found = latest(&[message(&format!(r#"{{"a":{},"z":1}}"#, array(300)))]);
    assert!(found.is_truncated);
    assert_eq!(found.fields().count(), 256);
    assert!(found.fields().any(|(name, ..)| name == "z"));
}

#[test]
fn a_series_has_points_only_for_steps_with_numbers() {
    let mut series = Series::new(
        vec!["level".to_owned(), "levle".to_owned()],
        Duration::from_secs(1),
    );
    for (time, value) in [
        (5001, "1e308"),
        (5000, "1e308"),
        (3000, "null"),
        (1999, "true"),
        (1000, "4"),
    ] {
        let event = message(&format!(r#"{{"level":{value}}}"#));
        assert!(
            series
                .add(Timestamp(time), &record("d", 1, &event))
                .is_continue()
        );
    }
    let points: Vec<_> = series
        .points()
        .map(|(time, _, point)| (time.0, point.average(), point.last))
        .collect();
    assert_eq!(points, [(1000, 2.5, 1.0), (5000, 1e308, 1e308)]);
    assert_eq!(series.ignored, 1);
    assert_eq!(series.unknown_fields(), [("levle", Some("level"))]);
}

#[test]
fn a_device_query_matches_its_mqtt_clients_but_not_modules_or_earlier_generations() {
    let device: Identity = "d".parse().unwrap();
    let query = EventQuery::of_identity(PartitionId(0), &device, Generation(5), SequenceNumber(1));
    assert!(query.matches(&record("d", 5, &message(""))));
    assert!(query.matches(&record("d/client", 6, &publish(""))));
    assert!(!query.matches(&record("d", 3, &message(""))));
    assert!(!query.matches(&record("d/client", 4, &publish(""))));
    assert!(!query.matches(&record("d/module", 6, &message(""))));
}

#[test]
fn csv_cells_are_escaped_against_formula_injection() {
    for (text, cell) in [
        ("env.t", "env.t"),
        ("-1.5", "-1.5"),
        ("-1+2", "'-1+2"),
        (" =A1", "' =A1"),
        ("@SUM(1,2)", "\"'@SUM(1,2)\""),
        ("a;=A1\n+B1", "\"a;'=A1\n'+B1\""),
        (r#"{"t":-1}"#, r#""{""t"":-1}""#),
    ] {
        assert_eq!(csv_cell(text), cell);
    }
}
