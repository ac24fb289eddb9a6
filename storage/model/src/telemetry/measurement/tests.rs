use std::time::Duration;

use bytes::BytesMut;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::alarm::{FaultKind, ValueConditions};
use crate::document::{
    AlarmRuleSpec, AlarmRules, AlarmTrigger, Document as _, RuleOptions, ValueTrigger,
};
use crate::event::{
    AuthKind, AuthMethod, AuthScope, Event, MessageSource, Origin, Record, SystemProperty,
    encode_record,
};
use crate::id::{ConnectionEpoch, DeviceId, Generation, Identity};
use crate::plain::TOPIC_PROPERTY;
use crate::telemetry::Fields;
use crate::time::Timestamp;

mod proposals;
mod sources;

const NOW: Timestamp = Timestamp::from_secs(1_700_000_000);

/// Parses `TOPIC|PATH|SENSOR|TIME`, of which the last parts may be missing.
fn source(text: &str) -> Source {
    let mut parts = text.split('|').map(str::to_owned);
    let [topic, path, sensor, time] = [(); 4].map(|()| parts.next().unwrap_or_default());
    Source {
        topic,
        path,
        sensor,
        time,
        ..Source::default()
    }
}

pub(in crate::telemetry) fn measurement(sources: &[&str]) -> Measurement {
    Measurement {
        sources: sources.iter().copied().map(source).collect(),
        ..Measurement::default()
    }
}

/// Returns a plain MQTT message, or without a topic one of IoT Hub.
pub(in crate::telemetry) fn record(device: &str, topic: &str, body: &str) -> Record {
    let mut event = Event {
        system: Vec::new(),
        properties: Vec::new(),
        body: body.to_owned().into(),
    };
    if !topic.is_empty() {
        event
            .system
            .push((SystemProperty::MqttDelivery, "1".to_owned()));
        event
            .properties
            .push((TOPIC_PROPERTY.to_owned(), Some(topic.to_owned())));
    }
    let origin = Origin {
        identity: &Identity::device(DeviceId::parse(device).unwrap()),
        generation: Generation(1),
        auth: AuthMethod::new(AuthScope::Device, AuthKind::Sas),
        source: MessageSource::Telemetry,
        epoch: ConnectionEpoch(0),
        sequence: 0,
    };
    let mut bytes = BytesMut::new();
    encode_record(&mut bytes, &origin, &event);
    Record::try_from(bytes.freeze()).unwrap()
}

fn extract(measurement: &Measurement, record: &Record) -> Vec<SensorReading> {
    let fields = Fields::of(record, &Decoders::default()).unwrap();
    measurement.extract(record, &fields, NOW)
}

/// Returns `SENSOR=VALUE` for each reading of the device `d`, with `@SECONDS` if it is older than its message.
fn read(measurement: &Measurement, topic: &str, body: &str) -> String {
    let readings = extract(measurement, &record("d", topic, body))
        .into_iter()
        .map(|it| {
            let time = (it.time != NOW).then(|| format!("@{}", it.time.0 / 1000));
            let value = it
                .value
                .map_or_else(|cause| format!("{cause:?}"), |value| value.to_string());
            format!("{}={value}{}", it.sensor, time.unwrap_or_default())
        });
    Vec::from_iter(readings).join(" ")
}

/// A source, a topic, a body and its readings, for each common format.
const FORMATS: [[&str; 4]; 7] = [
    [
        "tele/{deviceId}/SENSOR|{sensor}.Temperature",
        "tele/d/SENSOR",
        r#"{"Time":"2020-02-12T15:15:46","DS18B20-1":{"Temperature":13.3},"DS18B20-2":{"Temperature":1.2}}"#,
        "DS18B20-1=13.3 DS18B20-2=1.2",
    ],
    [
        "v3/+/devices/{sensor}/up|uplink_message.decoded_payload.temperature||received_at",
        "v3/app1/devices/dev1/up",
        r#"{"received_at":"2020-02-12T15:15:46Z","uplink_message":{"decoded_payload":{"temperature":1.0}}}"#,
        "dev1=1@1581520546",
    ],
    [
        "|[n=temperature].v|bn|t",
        "",
        r#"[{"bn":"a/","bt":1320078429,"bv":20,"n":"temperature","v":5.2},{"n":"humidity","v":1},{"bn":"b/","n":"temperature","t":-5,"v":-7.7}]"#,
        "b/=12.3@1320078424 a/=25.2@1320078429",
    ],
    [
        "zigbee2mqtt/{sensor}|temperature",
        "zigbee2mqtt/floor1/Küche",
        r#"{"temperature":21.5}"#,
        "floor1/Küche=21.5",
    ],
    [
        "{deviceId}/events/rpc|params.temperature:{sensor}.tC",
        "d/events/rpc",
        r#"{"params":{"temperature:100":{"tC":4.5,"tF":40.1}}}"#,
        "100=4.5",
    ],
    [
        "application/+/device/{sensor}/event/up|object.temperature",
        "application/1/device/d/event/up",
        r#"{"object":{"temperature":-3}}"#,
        "=-3",
    ],
    [
        "{deviceId}/sensor/temperature/state",
        "d/sensor/temperature/state",
        "21.1",
        "=21.1",
    ],
];

#[test]
fn one_definition_reads_all_common_formats() {
    let all = measurement(&FORMATS.map(|it| it[0]));
    all.check().unwrap();
    for [_, topic, body, expected] in FORMATS {
        assert_eq!(read(&all, topic, body), expected);
    }
    assert_eq!(read(&all, "tele/other/SENSOR", FORMATS[0][2]), "");
}

#[test]
fn values_are_converted_and_checked() {
    let mut tenths = measurement(&["|t"]);
    (tenths.min, tenths.max) = (Some(-1.0), Some(30.0));
    (tenths.sources[0].scale, tenths.sources[0].offset) = (Some(0.1), Some(0.2));
    for (value, expected) in [
        ("1", "=0.3"),
        (r#"" 212 ""#, "=21.4"),
        ("true", "=0.3"),
        (r#""OFF""#, "=0.2"),
        (r#""True""#, "=0.3"),
        ("850", "=OutOfRange(85.2)"),
        ("nan", "=Null"),
        (r#""err""#, r#"=NotANumber("\"err\"")"#),
        ("{}", "=Nested"),
    ] {
        assert_eq!(
            read(&tenths, "", &format!(r#"{{"t":{value},"tx":1}}"#)),
            expected
        );
    }
}

#[test]
fn no_value_or_sensor_is_read_by_two_sources() {
    let mut all = measurement(&["z/{sensor}|t", "|t|probe", "|t", "|backup"]);
    all.sources[0].except.push("bridge".to_owned());
    assert_eq!(read(&all, "z/hall", r#"{"t":1}"#), "hall=1");
    assert_eq!(read(&all, "d/attic", r#"{"t":1}"#), "attic=1");
    assert_eq!(read(&all, "d/attic", r#"{"t":1,"probe":7}"#), "7=1");
    assert_eq!(read(&all, "z/bridge", r#"{"t":1}"#), "");
    assert_eq!(read(&all, "", r#"{"t":1,"probe":7}"#), "7=1");
    assert_eq!(read(&all, "", r#"{"t":1,"backup":1}"#), "=1");
    assert_eq!(read(&all, "", r#"{"t":1,"backup":2}"#), "=1 =Conflict(2.0)");
    all.sources[3].name = "spare".to_owned();
    assert_eq!(read(&all, "", r#"{"t":1,"backup":2}"#), "=1 spare=2");
    assert_eq!(
        read(&measurement(&["|t|probe"]), "", r#"{"t":1}"#),
        "=NoSensor"
    );
}

#[test]
fn wildcards_after_the_last_placeholder_name_the_sensor() {
    for (source, sensor) in [
        ("|t", "a/b/c"),
        ("#|t", "a/b/c"),
        ("a/#|t", "b/c"),
        ("+/d/+/c|t", "a/b"),
        ("+/{deviceId}/+/c|t", "b"),
        ("+/+/{sensor}|t", "b/c"),
        ("a/d/b/c|t", ""),
        ("#|t|id", "7"),
    ] {
        let found = read(&measurement(&[source]), "a/d/b/c", r#"{"t":1,"id":7}"#);
        assert_eq!(found, format!("{sensor}=1"), "{source}");
    }
}

#[test]
fn sensors_and_times_come_from_the_innermost_item_that_has_them() {
    let body = json!({"id": "box", "at": 1_600_000_000, "rows": [
        {"id": "a", "values": [{"t": 1, "at": "2020-09-13T12:26:42Z"}, {"t": 2}]},
        {"values": [{"t": 3, "at": 1_800_000_000}, {"t": 4, "at": 12}]},
    ]});
    let found = read(
        &measurement(&["|rows[*].values[*].t|id|at"]),
        "",
        &body.to_string(),
    );
    assert_eq!(found, "a=2@1600000000 a=1@1600000002 box=3 box=4");
    let relative = r#"[{"v":20,"t":0},{"v":1,"t":-60}]"#;
    assert_eq!(
        read(&measurement(&["|[*].v||t"]), "", relative),
        "=1@1699999940 =20"
    );
    let ahead = r#"[{"v":20,"t":1700000120},{"v":1,"t":1700000030}]"#;
    let readings = extract(&measurement(&["|[*].v||t"]), &record("d", "", ahead));
    let found = readings.into_iter().map(|it| {
        (
            it.value.clone().unwrap(),
            it.time,
            it.time_fault().is_some(),
        )
    });
    assert_eq!(
        Vec::from_iter(found),
        [(1.0, Timestamp(NOW.0 - 90_000), true), (20.0, NOW, true)]
    );
}

#[test]
fn a_clock_that_is_ahead_keeps_its_intervals_and_moves_no_other() {
    // The seconds after the arrival that the sensors a, a and b send, and those before it that result.
    for (sent, expected) in [
        ([3000, 3600, -5], [600, 0, 5]),
        ([-70, 70, 0], [140, 0, 0]),
        ([900_000_000, 900_000_600, 0], [600, 0, 0]),
        ([-600, 900_000_000, -5], [600, 0, 5]),
    ] {
        let rows = [0, 1, 2].map(|row| {
            let (id, at) = (["a", "a", "b"][row], 1_700_000_000_i64 + sent[row]);
            json!({"id": id, "v": row, "at": at})
        });
        let message = record("d", "", &json!(rows).to_string());
        let mut ages = [0; 3];
        for reading in extract(&measurement(&["|[*].v|id|at"]), &message) {
            assert!(reading.time <= NOW);
            ages[reading.value.unwrap() as usize] = NOW.since(reading.time).as_secs();
        }
        assert_eq!(ages, expected);
    }
}

#[test]
fn a_bad_source_is_refused_with_its_cause() {
    for (text, cause) in [
        ("a/#/b", "# the last"),
        ("a+", "whole level"),
        ("{deviceid}/t", "unknown placeholder"),
        ("|t|{sensor}", "unknown placeholder"),
        ("|$body.t", "without $body"),
        ("|[n={sensor}].v", "in brackets"),
        ("|{sensor}-{sensor}", "at most once"),
        ("|rows[*.t", "without a ]"),
    ] {
        let error = measurement(&["|t", text]).check().unwrap_err();
        assert!(
            error.starts_with("sources[1]: ") && error.contains(cause),
            "{error}"
        );
    }
}

fn spec(raise_when: &str, clear_when: &str) -> AlarmRuleSpec {
    let (raise_when, clear_when) = (raise_when.to_owned(), clear_when.to_owned());
    AlarmRuleSpec {
        trigger: AlarmTrigger::Value(ValueTrigger {
            raise_when,
            clear_when,
            hold_for: Duration::ZERO,
        }),
        target_condition: String::new(),
        severity: Default::default(),
        options: RuleOptions::default(),
    }
}

fn rules_with(definition: &Measurement) -> AlarmRules {
    let mut rules = AlarmRules::default();
    rules
        .save_measurement("temperature", definition, NOW)
        .unwrap();
    rules
        .save("r", &spec("measurement('temperature') > 8", ""), NOW)
        .unwrap();
    rules
}

#[test]
fn a_rule_reads_exactly_one_known_measurement() {
    let mut rules = rules_with(&measurement(&["|t"]));
    let mut with_per = spec("measurement('temperature') > 8", "");
    with_per.options.per = "$body.id".to_owned();
    for (spec, cause) in [
        (
            spec("measurement('temprature') > 8", ""),
            "did you mean temperature?",
        ),
        (
            spec("measurement('temperature') > measurement('x')", ""),
            "only one",
        ),
        (
            spec("measurement('temperature') > 8", "$body.reset = true"),
            "must both",
        ),
        (with_per, "cannot have per"),
    ] {
        let error = rules.save("other", &spec, NOW).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
    crate::routing::Condition::parse("measurement('temperature') > 8").unwrap_err();
}

#[test]
fn only_a_change_of_the_readings_renews_a_rule_and_only_a_measurement_the_layout() {
    let mut rules = rules_with(&measurement(&["|t"]));
    let first = rules.by_name["r"].revision();
    let mut appended = Measurement {
        unit: "K".to_owned(),
        ..measurement(&["|t", "|u"])
    };
    rules
        .save_measurement("temperature", &appended, NOW)
        .unwrap();
    assert_eq!(rules.by_name["r"].revision(), first);
    appended.max = Some(400.0);
    rules
        .save_measurement("temperature", &appended, NOW)
        .unwrap();
    assert!(rules.by_name["r"].revision() > first);

    let bytes = rules.encode_stored();
    assert_eq!(
        (bytes[0], AlarmRules::decode_stored(&bytes)),
        (4, Ok(rules.clone()))
    );
    rules.measurements.clear();
    rules.save("r", &spec("$body.t > 8", ""), NOW).unwrap();
    assert_eq!(rules.encode_stored()[0], 2);
}

fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        (-20..20).prop_map(Value::from),
        "a|b|ON|7".prop_map(Value::from),
        Just(Value::Null),
        (1_600_000_000..1_600_000_005).prop_map(Value::from)
    ];
    leaf.prop_recursive(3, 32, 5, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..5).prop_map(Value::from),
            prop::collection::btree_map("t|t|id|at|bn|bv|v|x", inner, 0..5)
                .prop_map(|members| Value::Object(members.into_iter().collect())),
        ]
    })
}

proptest! {
    #[test]
    fn a_history_and_a_rule_see_the_same_readings(body in any_json(), has_capture: bool) {
        // Without `{sensor}`, a rule parses only some members.
        let nested = if has_capture { "|{sensor}.t||at" } else { "|x.t|id|at" };
        let definition = measurement(&["|[*].t|id|at", nested, "|t", "|[*].v|bn", "|x[*].t"]);
        let record = record("d", "", &body.to_string());
        let valid = extract(&definition, &record).into_iter().filter_map(|it| Some((it.time, it.sensor, it.value.ok()?, it.own_time)));
        let mut expected = Vec::from_iter(valid);

        let rules = rules_with(&definition);
        let rule = &rules.by_name["r"];
        let conditions = ValueConditions::new(rule.value.as_ref().unwrap(), &rule.options, &rules.measurements, crate::Level::NEWEST).unwrap();
        let mut reader = ValueConditions::message_reader([&conditions].into_iter(), Decoders::default());
        let mut judged = Vec::new();
        conditions.judge(&reader.read(&record, NOW), &Value::Null, &mut |_, verdict| {
            judged.extend(verdict.fault.as_ref().is_none_or(|it| it.kind == FaultKind::BadTime).then(|| (verdict.time.unwrap(), verdict.sensor, verdict.true_branches != 0)));
        });
        prop_assert_eq!(judged, Vec::from_iter(expected.iter().map(|it| (it.3, it.1.clone(), it.2 > 8.0))));

        let mut history = ReadingHistory::new(definition, Timestamp::NEVER..Timestamp::MAX, None, Generation(1));
        prop_assert!(history.add(NOW, &record, &Decoders::default()).is_continue());
        expected.sort_by(|left, right| (left.0, &left.1).cmp(&(right.0, &right.1)));
        expected.reverse();
        prop_assert_eq!(Vec::from_iter(history.entries().map(|it| (it.0, it.1.to_owned(), it.3.min))), Vec::from_iter(expected.into_iter().map(|it| (it.0, it.1, it.2))));
    }
}
