//! Measurements in rules and in the fleet's table.

use std::time::Duration;

use bytes::BytesMut;
use roost_model::ConnectionEpoch;
use roost_model::alarm::{FaultKind, Severity};
use roost_model::document::{AlarmRuleSpec, AlarmTrigger};
use roost_model::event::{Event, MessageSource, Origin, SystemProperty, encode_record};
use roost_model::page::{PageRange, SortedPage};
use roost_model::plain::TOPIC_PROPERTY;
use roost_model::telemetry::{FleetQuery, Measurement, Source};
use serde_json::json;

use super::leader::{Leader, spec};
use super::{id, one_shot};
use crate::FleetTable;
use crate::tests::support::SAS;

const TOO_WARM: &str = "measurement('t') > 8";

fn source(path: &str) -> Source {
    Source {
        path: path.to_owned(),
        sensor: "id".to_owned(),
        time: "at".to_owned(),
        ..Source::default()
    }
}

fn define(leader: &mut Leader, paths: &[&str]) {
    let sources = paths.iter().copied().map(source).collect();
    let definition = Measurement {
        max: Some(80.0),
        sources,
        ..Measurement::default()
    };
    leader
        .rules
        .save_measurement("t", &definition, leader.replica.now)
        .unwrap();
    leader.apply_rules();
}

fn silence() -> AlarmRuleSpec {
    let mut silence = AlarmRuleSpec {
        trigger: AlarmTrigger::Silence(Duration::from_secs(60)),
        ..spec("", 0, "")
    };
    silence.options.field = "measurement('t')".to_owned();
    silence
}

fn leader_with(devices: &[&str]) -> Leader {
    let mut leader = Leader::new(devices);
    leader.replica.now.0 = leader.replica.now.0.max(1_700_000_000_000);
    define(&mut leader, &["t"]);
    leader
}

/// Sends a reading of the device `a` that is `age` seconds old.
fn send(leader: &mut Leader, sensor: &str, value: i32, age: u64) {
    let at = leader.replica.now.0 / 1000 - age;
    leader.send_body(
        "a",
        &format!(r#"{{"id":"{sensor}","t":{value},"at":{at}}}"#),
    );
    leader.wait(1);
}

/// Returns `SENSOR=VALUE/ALARMS` for each row with a reading.
fn table(leader: &Leader) -> Vec<String> {
    let range = PageRange {
        after: Vec::new(),
        limit: 1000,
    };
    let query = FleetQuery {
        range,
        ..FleetQuery::default()
    };
    let columns = [leader.rules.measurements["t"].clone()];
    let page = FleetTable::default()
        .query(
            &leader.replica.reader(),
            (&query, &columns),
            leader.replica.now,
            &|| true,
        )
        .unwrap();
    let rows = page.rows.items.into_iter().filter_map(|(_, it)| {
        Some(format!(
            "{}={}/{}",
            it.sensor,
            it.row.values[0].as_ref()?.json,
            it.row.alarms.all
        ))
    });
    rows.collect()
}

fn faults(leader: &Leader) -> Vec<FaultKind> {
    let range = PageRange {
        after: Vec::new(),
        limit: 10,
    };
    let page = leader
        .values
        .survey()
        .unjudged(leader.rules.by_name["r"].etag(), &range)
        .unwrap();
    page.items
        .into_iter()
        .map(|(_, it)| it.fault.kind)
        .collect()
}

#[test]
fn each_sensor_has_its_own_alarm_and_row_and_its_newest_valid_reading_counts() {
    let mut leader = leader_with(&["a"]);
    leader.save(&spec(TOO_WARM, 0, ""));
    send(&mut leader, "x", 12, 0);
    send(&mut leader, "y", 3, 0);
    send(&mut leader, "x", 3, 3600);
    send(&mut leader, "y", 85, 0);
    assert_eq!(leader.summary(), ["x raised"]);
    assert_eq!(table(&leader), ["x=12.0/1", "y=3.0/0"]);
    assert_eq!(faults(&leader), [FaultKind::OutOfRange]);

    // A changed rule also judges by the newest reading, not by the last to arrive.
    leader.save(&spec("measurement('t') > 10", 0, ""));
    leader.run();
    assert_eq!(leader.summary(), ["x raised"]);
    send(&mut leader, "x", 4, 0);
    assert_eq!(leader.summary(), ["x raised", "x conditionCleared"]);
}

#[test]
fn alarms_survive_an_appended_source_but_are_judged_again_after_another_change() {
    for rule in [spec(TOO_WARM, 0, ""), silence()] {
        let mut leader = leader_with(&["a"]);
        leader.save(&rule);
        send(&mut leader, "x", 12, 0);
        leader.wait(30);
        // An invalid reading neither clears an alarm nor ends a silence.
        send(&mut leader, "x", 85, 0);
        leader.wait(40);
        let open = leader.open();
        assert_eq!(leader.summary(), ["x raised"]);
        define(&mut leader, &["t", "u"]);
        leader.run();
        leader.begin_term();
        leader.run();
        leader.restore();
        leader.run();
        assert_eq!(leader.open(), open);
        // The sensor's last reading is far beyond the messages that a search reads.
        (0..1100).for_each(|_| leader.send_body("a", "{}"));
        define(&mut leader, &["v", "t"]);
        leader.run();
        leader.begin_term();
        leader.run();
        assert_eq!(leader.summary(), ["x raised"]);
        define(&mut leader, &["u"]);
        leader.run();
        assert_eq!(leader.summary(), ["x raised", "x measurementChanged"]);
    }
}

/// Returns a partition with so many devices that only the last four messages of each are read.
fn large_partition() -> Leader {
    let names = Vec::from_iter((1..12_600).map(|number| format!("d{number}")));
    leader_with(&Vec::from_iter(
        names.iter().map(String::as_str).chain(["a"]),
    ))
}

#[test]
fn rules_and_the_table_find_the_same_sensors_and_fields_in_a_large_partition() {
    let mut leader = large_partition();
    let record = leader
        .replica
        .reader()
        .identity(&id("d1"))
        .unwrap()
        .unwrap();
    for sensor in 0..200 {
        leader.send_body("a", &format!(r#"{{"id":"s{sensor}","t":9}}"#));
        leader.replica.append(&vec![one_shot(&record, "{}"); 400]);
    }
    for field in ["first", "b", "c", "d", "e", "f"] {
        leader.send_body("d2", &format!(r#"{{"{field}":30}}"#));
    }
    assert_eq!(table(&leader).len(), 200);
    for (condition, alarms) in [(TOO_WARM, 200), ("$body.first > 8", 1)] {
        leader.replica.now.0 += 1000;
        leader.save(&spec(condition, 0, ""));
        leader.run();
        leader
            .values
            .survey()
            .raise_existing(leader.rules.by_name["r"].etag())
            .unwrap();
        leader.run();
        assert_eq!(leader.open().len(), alarms);
    }
}

#[test]
fn an_unusable_value_ends_no_alarm() {
    for (raise_when, clear_when, raising, value, ends) in [
        ("$body.leak = true", "", "true", r#""unavailable""#, false),
        ("$body.leak = true", "", "true", "false", true),
        ("$body.leak = 'ON'", "", r#""ON""#, r#""unknown""#, false),
        ("$body.leak = 'ON'", "", r#""ON""#, "7", false),
        ("$body.leak = 'ON'", "", r#""ON""#, r#""OFF""#, true),
        (
            "$body.leak = 'ON'",
            "$body.leak != 'ON'",
            r#""ON""#,
            r#""unavailable""#,
            false,
        ),
        (
            "$body.leak = 'ON'",
            "$body.leak = 'unknown'",
            r#""ON""#,
            r#""unknown""#,
            true,
        ),
    ] {
        let mut leader = Leader::new(&["a"]);
        leader.save(&spec(raise_when, 0, clear_when));
        for value in [raising, value] {
            leader.send_body("a", &format!(r#"{{"leak":{value}}}"#));
            leader.run();
        }
        assert_eq!(leader.open().is_empty(), ends, "{raise_when}, {value}");
        assert!(ends || !faults(&leader).is_empty());
    }
}

#[test]
fn only_a_field_that_came_regularly_can_stop() {
    for (gaps, has_stopped) in [
        (&[8][..], false),
        (&[8, 0, 30, 90], false),
        (&[0, 0, 0, 8], true),
        (&[9, 9, 9, 9, 9, 30], true),
    ] {
        let mut leader = Leader::new(&["a"]);
        leader.save(&spec("$body.leak = 'ON'", 0, ""));
        for gap in gaps {
            leader.send_body("a", r#"{"leak":"OFF"}"#);
            (0..*gap).for_each(|_| leader.send("a", 20));
        }
        leader.run();
        assert_eq!(
            faults(&leader) == [FaultKind::FieldStopped],
            has_stopped,
            "{gaps:?}"
        );
    }
}

#[test]
fn a_binary_body_is_a_fault_unless_the_device_also_sends_the_field() {
    let mut leader = Leader::new(&["a", "b", "c"]);
    leader.send_body("a", "\u{1}\u{2}");
    leader.replica.now.0 += 1000;
    leader.save(&spec("$body.t > 8", 0, ""));
    leader.send("c", 1);
    for device in ["b", "c"] {
        leader.send_body(device, "\u{1}\u{2}");
    }
    leader.run();
    assert_eq!(faults(&leader), [FaultKind::Unreadable; 2]);
}

#[test]
fn the_latest_values_of_a_rule_with_times_are_those_of_the_newest_reading() {
    let mut leader = leader_with(&["a"]);
    let mut rule = spec("$body.t > 8", 0, "");
    rule.options.time_from = "$body.at".to_owned();
    leader.save(&rule);
    send(&mut leader, "x", 12, 0);
    send(&mut leader, "x", 3, 3600);
    let mut page = SortedPage::new(&PageRange {
        after: Vec::new(),
        limit: 1,
    });
    page.push(vec![0], (leader.open().remove(0), None));
    leader
        .values
        .survey()
        .add_latest_values(&mut page, false)
        .unwrap();
    let latest = page.items.remove(0).1.1.unwrap();
    assert_eq!(latest.values.to_json()["$body.t"], 12);
}

#[test]
fn topics_have_their_own_alarms() {
    for filter in ["", "+"] {
        let mut leader = leader_with(&["a"]);
        let definition = Measurement {
            sources: vec![Source {
                topic: filter.to_owned(),
                path: "t".to_owned(),
                ..Source::default()
            }],
            ..Measurement::default()
        };
        let now = leader.replica.now;
        leader
            .rules
            .save_measurement("t", &definition, now)
            .unwrap();
        leader.save(&spec(TOO_WARM, 0, ""));
        let device = leader.replica.reader().identity(&id("a")).unwrap().unwrap();
        let origin = Origin {
            identity: &device.identity,
            generation: device.generation,
            auth: SAS,
            source: MessageSource::Telemetry,
            epoch: ConnectionEpoch(0),
            sequence: 0,
        };
        for (topic, value) in [("hall", 9), ("hall", 9), ("attic", 1)] {
            let event = Event {
                system: vec![(SystemProperty::MqttDelivery, "1".to_owned())],
                properties: vec![(TOPIC_PROPERTY.to_owned(), Some(topic.to_owned()))],
                body: format!(r#"{{"t":{value}}}"#).into(),
            };
            let mut record = BytesMut::new();
            encode_record(&mut record, &origin, &event);
            leader.replica.append(&[record.freeze()]);
            leader.run();
        }
        assert_eq!(leader.summary(), ["hall raised"]);
    }
}

/// Sends the values of the sensor `s` in one message, each with its time in minutes after `start`.
fn send_batch(leader: &mut Leader, start: u64, values: &[(u64, i32)]) {
    let rows = values
        .iter()
        .map(|(minute, value)| json!({"id": "s", "t": value, "at": start + 60 * minute}));
    leader.send_body("a", &json!(Vec::from_iter(rows)).to_string());
    leader.wait(1);
}

#[test]
fn a_backlog_raises_and_clears_alike_whatever_the_lead_of_its_clock() {
    for lead in [0, 7200, 100_000_000] {
        let mut leader = leader_with(&["a"]);
        define(&mut leader, &["[*].t"]);
        leader.save(&spec(TOO_WARM, 300, ""));
        leader.wait(3600);
        let start = leader.replica.now.0 / 1000 + lead - 1200;
        send_batch(&mut leader, start, &[(0, 9), (4, 1), (5, 9), (9, 9)]);
        assert!(leader.summary().is_empty());
        send_batch(&mut leader, start, &[(10, 9), (11, 9)]);
        send_batch(&mut leader, start, &[(4, 1)]);
        assert_eq!(leader.summary(), ["s raised"]);
        send_batch(&mut leader, start, &[(12, 1)]);
        assert_eq!(leader.summary(), ["s raised", "s conditionCleared"]);
    }
}

#[test]
fn a_time_far_in_the_future_delays_the_end_of_an_alarm_by_an_hour() {
    let mut leader = leader_with(&["a"]);
    define(&mut leader, &["[*].t"]);
    leader.save(&spec(TOO_WARM, 0, ""));
    send_batch(&mut leader, 4_000_000_000, &[(0, 9)]);
    for (seconds, alarms) in [(3500, 1), (100, 0)] {
        leader.wait(seconds);
        let now = leader.replica.now.0 / 1000;
        send_batch(&mut leader, now, &[(0, 1)]);
        assert_eq!(leader.open().len(), alarms);
    }
}

#[test]
fn a_reading_does_not_undo_one_of_the_same_time() {
    for values in [[(0, 9), (0, 1)], [(0, 1), (0, 9)]] {
        let mut leader = leader_with(&["a"]);
        define(&mut leader, &["[*].t"]);
        leader.save(&spec(TOO_WARM, 100, ""));
        for _ in 0..3 {
            let now = leader.replica.now.0 / 1000;
            send_batch(&mut leader, now, &values);
            leader.wait(40);
        }
        assert_eq!(leader.summary(), ["s raised"]);
    }
}

#[test]
fn regular_readings_with_their_own_times_are_no_silence() {
    let mut leader = leader_with(&["a"]);
    leader.save(&silence());
    for _ in 0..6 {
        send(&mut leader, "x", 1, 0);
        leader.wait(30);
    }
    assert!(leader.summary().is_empty());
    leader.wait(120);
    assert_eq!(leader.summary(), ["x raised"]);
}

#[test]
fn a_new_severity_keeps_the_coverage_and_a_new_source_renews_it() {
    let mut leader = leader_with(&["a", "b"]);
    leader.save(&spec(TOO_WARM, 0, ""));
    send(&mut leader, "x", 1, 0);
    let counts = |leader: &Leader| leader.values.survey().counts()[0].1;
    let before = counts(&leader);
    assert_eq!(
        (before.judged, before.unjudged, before.is_partial),
        (1, 1, false)
    );
    leader.save(&AlarmRuleSpec {
        severity: Severity::Critical,
        ..spec(TOO_WARM, 0, "")
    });
    assert_eq!(counts(&leader), before);
    define(&mut leader, &["t", "temperature"]);
    assert!(counts(&leader).is_partial);
}
