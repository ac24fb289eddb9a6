use std::time::Duration;

use bytes::BytesMut;
use serde_json::json;

use super::{EventQuery, ExactSeries, Fields, LatestValues, Series, csv_cell, spreadsheet_cell};
use crate::body::{Decoders, number_in};
use crate::plain::Publish;
use crate::{
    AuthKind, AuthMethod, AuthScope, ConnectionEpoch, Event, Generation, Identity, MessageSource,
    Origin, PartitionId, Record, SequenceNumber, SystemProperty, Timestamp, codec, encode_record,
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
                .add(Timestamp(1), &record("d", 1, event), &Decoders::default())
                .is_continue()
        );
    }
    latest
}

fn listed(latest: &LatestValues) -> Vec<String> {
    let fields = latest.fields();
    Vec::from_iter(fields.map(|(name, _, value)| format!("{name}={value}")))
}

/// Returns a series with one step. `events` are newest first.
fn series_of(field: &str, events: &[Event]) -> Series {
    let mut series = Series::new(vec![field.to_owned()], Duration::from_secs(1));
    for event in events {
        assert!(
            series
                .add(Timestamp(1), &record("d", 1, event), &Decoders::default())
                .is_continue()
        );
    }
    series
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
    assert_eq!(
        listed(&found),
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
                .add(
                    Timestamp(time),
                    &record("d", 1, &event),
                    &Decoders::default()
                )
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
        ("21.5;-3.2;1013", "\"21.5;-3.2;1013\""),
        ("-3,2\t-1e-3", "\"-3,2\t-1e-3\""),
        ("[\n -0.02,\n -1\n]", "\"[\n -0.02,\n -1\n]\""),
        ("1;-2+A1", "\"1;'-2+A1\""),
        ("-1,SUM(A1)", "\"'-1,SUM(A1)\""),
        ("-1\n*SUM(A1)", "\"'-1\n*SUM(A1)\""),
    ] {
        assert_eq!(csv_cell(text), cell);
    }
}

#[test]
fn only_values_that_a_spreadsheet_would_change_get_an_apostrophe() {
    for text in [
        "241408E4",
        "000012300007",
        "+4915100000000",
        "1.10",
        "356938035643809",
        "3-4",
        "12:30",
        "MAR1",
        "50%",
        "true",
        "'a",
    ] {
        assert_eq!(spreadsheet_cell(&json!(text)), format!("'{text}"));
        assert_eq!(csv_cell(text), text);
    }
    for text in [
        "21.5",
        "-7",
        "0",
        "ON",
        "May",
        "a1",
        "2026-05-01T10:00:00Z",
        "",
    ] {
        assert_eq!(spreadsheet_cell(&json!(text)), text);
    }
    for (value, cell) in [
        (json!(1.0), "1.0"),
        (json!(true), "true"),
        (json!(356_938_035_643_809_u64), "356938035643809"),
        (json!(u64::MAX), "'18446744073709551615"),
        (json!("=A1"), "'=A1"),
    ] {
        assert_eq!(spreadsheet_cell(&value), cell);
    }
}

#[test]
fn a_name_selects_items_by_position_by_a_member_or_all() {
    let senml =
        r#"[{"bn":"a/","n":"t","v":1},{"n":"h","v":2},{"bn":"b/","n":"t","v":3},{"bn":"c","v":4}]"#;
    let samples = r#"[{"NodeId":"ns=2;s=A[0].B","Value":{"Value":1}},{"NodeId":"ns=2;s=A","Value":{"Value":2}}]"#;
    let pub_sub = r#"{"Messages":[{"DataSetWriterId":12,"Payload":{"T":1}},{"DataSetWriterId":1,"Payload":{"T":2}}]}"#;
    for (body, name, expected) in [
        (senml, "[1].v", &[2][..]),
        (senml, "[*].v", &[1, 2, 3, 4]),
        (senml, "[n=t].v", &[1, 3]),
        (senml, "[n='h'].v", &[2]),
        (senml, "[n=b/t].v", &[3]),
        (senml, "[n=c].v", &[4]),
        (senml, "[n=x].v", &[]),
        (senml, "[n=t]", &[]),
        (senml, "[n=t", &[]),
        (samples, "[NodeId=ns=2;s=A[0].B].Value.Value", &[1]),
        (samples, "[NodeId=ns=2;s=A].Value.Value", &[2]),
        (pub_sub, "Messages[DataSetWriterId=1].Payload.T", &[2]),
        (r#"{"a":1,"ab":2,"a.b":3,"c[*]":4}"#, "ab", &[2]),
        (r#"{"a":1,"ab":2,"a.b":3,"c[*]":4}"#, "a.b", &[3]),
        (r#"{"a":1,"ab":2,"a.b":3,"c[*]":4}"#, "c[*]", &[4]),
    ] {
        for (event, prefix) in [(message(body), ""), (publish(body), "home/hall")] {
            let record = record("d", 1, &event);
            let fields = Fields::of(&record, &Decoders::default()).unwrap();
            let dot = if prefix.is_empty() || name.starts_with('[') {
                ""
            } else {
                "."
            };
            let found = fields.select(&[prefix, dot, name].concat());
            let found = Vec::from_iter(found.iter().map(|value| value.as_u64().unwrap()));
            assert_eq!(found, expected, "{prefix} {name}");
            for (listed, value) in fields.to_map() {
                assert_eq!(fields.last(&listed), Some(&value), "{listed}");
            }
        }
    }
}

#[test]
fn items_in_varying_order_keep_their_names() {
    let events = [
        r#"[{"n":"temp","v":11},{"n":"temp","v":12}]"#,
        r#"[{"n":"humidity","v":45},{"n":"temp","v":7}]"#,
    ]
    .map(message);
    let found = listed(&latest(&events));
    assert_eq!(found[4..], ["[n=humidity].v=45", "[n=temp].v=12"]);
    assert_eq!(found[1], "[0].v=11");

    let series = series_of("[n=temp].v", &events);
    let (_, _, point) = series.points().next().unwrap();
    assert_eq!((point.count, point.average(), point.last), (3, 10.0, 12.0));
    assert_eq!(
        series_of("[n=tmep].v", &events).unknown_fields(),
        [("[n=tmep].v", Some("[n=temp].v"))]
    );
}

#[test]
fn text_is_the_latest_value_of_its_topic_and_binary_data_is_not() {
    for (newest, expected) in [
        ("nan", "home/hall=null"),
        ("ON\r\n", r#"home/hall="ON""#),
        ("", r#"home/hall="""#),
        ("\u{8}\u{1}", "home/hall=21.5"),
    ] {
        let found = latest(&[publish(newest), publish("21.5")]);
        assert_eq!(listed(&found), [expected]);
    }
}

#[test]
fn a_string_counts_in_a_series_if_it_is_a_plain_decimal_number() {
    for (text, number) in [("21.5", 21.5), (" -3", -3.0), ("+07.50", 7.5)] {
        assert_eq!(number_in(&json!(text)), Some(number));
    }
    for text in [
        "", "-", "nan", "inf", "241408E4", "0x10", "1.2.3", "1,5", "21 C",
    ] {
        assert_eq!(number_in(&json!(text)), None, "{text}");
    }
    assert_eq!(number_in(&json!("9".repeat(400))), None);

    let series = series_of("home/hall", &["nan", "\"21.5\"", "020.5"].map(publish));
    let (_, _, point) = series.points().next().unwrap();
    assert_eq!((point.average(), series.ignored), (21.0, 1));
}

#[test]
fn a_large_message_leaves_room_for_older_ones_and_hides_its_own_older_values() {
    let list = |value: u8| publish(&format!("{:?}", vec![value; 300]));
    let sensor = message(r#"{"humidity":45,"temp":12}"#);
    let found = latest(&[list(2), list(1), sensor]);
    assert!(found.is_truncated);
    let found = listed(&found);
    assert_eq!(found.len(), 256);
    assert_eq!(found[254..], ["humidity=45", "temp=12"]);
    assert!(found[..254].iter().all(|field| field.ends_with("=2")));
}

#[test]
fn older_messages_do_not_displace_the_fields_of_a_small_one() {
    let object = |number: usize| message(&format!(r#"{{"m{number}":{:?}}}"#, [0; 20]));
    let found = listed(&latest(&Vec::from_iter((0..50).map(object))));
    let newest = found.iter().filter(|field| field.starts_with("m0["));
    assert_eq!(newest.count(), 20);
}

#[test]
fn large_integers_keep_their_digits_and_only_an_exact_series_encodes_them() {
    const BASE: i128 = 1_597_865_833_630_083_120;
    let values = [
        format!("{}", BASE + 1),
        format!("\"{}\"", BASE + 2),
        format!("{BASE}"),
    ];
    let events = values.map(|value| publish(&value));
    let exact = |series: &Series| {
        let integers = series.exact_integers(Timestamp(0), "home/hall");
        [integers.min, integers.max, integers.last]
    };
    let expected = [BASE, BASE + 2, BASE + 1].map(Some);
    let series = series_of("home/hall", &events);
    assert_eq!(exact(&series), expected);

    let (_, plain): (_, Series) = codec::decode(1, &codec::encode(1, &series)).unwrap();
    assert_eq!(exact(&plain), [None; 3]);
    let bytes = codec::encode(1, &ExactSeries::from(series));
    let (_, mut received): (_, ExactSeries) = codec::decode(1, &bytes).unwrap();
    assert_eq!(exact(&received.clone().into_series()), expected);

    let small = record("d", 1, &publish("5"));
    assert!(
        received
            .add(Timestamp(1), &small, &Decoders::default())
            .is_continue()
    );
    assert_eq!(
        exact(&received.into_series()),
        [None, expected[1], expected[2]]
    );
}

#[test]
fn a_series_that_is_resumed_at_any_message_has_the_same_points() {
    let empty = |seconds| Series::new(vec!["a".into(), "b".into()], Duration::from_secs(seconds));
    let describe = |series: &Series| {
        Vec::from_iter(series.points().map(|(time, field, point)| {
            let exact = series.exact_integers(time, field);
            format!("{time} {field} {point:?} {exact:?}")
        }))
    };
    let mut whole = empty(1);
    let mut page = empty(1);
    let mut points = Vec::new();
    for (time, body) in [
        (3000, r#"{"a":0.1,"b":9007199254740993}"#),
        (3000, r#"{"a":0.2}"#),
        (3000, r#"{"a":0.3,"b":9007199254740992}"#),
        (2999, r#"{"b":1e308}"#),
        (2000, r#"{"b":1.5e308}"#),
        (1000, r#"{"a":1}"#),
    ] {
        let step = page.take_oldest_step();
        points = [describe(&page), points].concat();
        assert!(empty(2).resume(&step).is_none());
        page = empty(1).resume(&step).unwrap();
        let record = record("a", 1, &message(body));
        assert!(
            page.add(Timestamp(time), &record, &Decoders::default())
                .is_continue()
        );
        assert!(
            whole
                .add(Timestamp(time), &record, &Decoders::default())
                .is_continue()
        );
    }
    assert_eq!([describe(&page), points].concat(), describe(&whole));
}
