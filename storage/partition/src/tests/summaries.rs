//! Reports from summaries, compared with those from the events.

mod hub;

use std::ops::Range;
use std::time::Duration;

use proptest::prelude::*;
use roost_model::body::{BodyFormat, Decoder};
use roost_model::customer::Customers;
use roost_model::document::AlarmRules;
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::telemetry::{
    Aggregate, Caveat, GroupKey, Keep, Measurement, ReadingQuery, Report, Source, Steps,
};
use roost_model::{IdentityRecord, Precondition, Timestamp};
use serde_json::{Value, json};

use self::hub::Hub;
use super::reports::{DAY, PARTITIONS, day, replica_with_devices};
use super::support::{Replica, event, merge, one_shot, one_shot_event, update_twin};
use crate::operation::CommitEntries;
use crate::{DeleteIdentity, Gaps, ReportRun, SummaryPass, SummarySweep, TrimEvents, UpdateTwin};

const HOUR: u64 = 3600;
const PERIOD: Duration = Duration::from_hours(30 * 24);

/// The time, the group, each aggregate, and whether it is complete.
type Row = (Timestamp, Vec<Option<String>>, [Option<f64>; 8], bool);

/// Returns the time some seconds after a midnight in UTC.
fn at(seconds: u64) -> Timestamp {
    Timestamp::from_secs(day(1).as_secs() / 86_400 * 86_400 + seconds)
}

fn query(times: Range<u64>, step: &str, zone: &str) -> ReadingQuery {
    ReadingQuery {
        times: at(times.start)..at(times.end),
        steps: Steps {
            length: step.parse().ok(),
            zone: zone.parse().unwrap(),
        },
        by: vec![GroupKey::Sensor],
        ..ReadingQuery::default()
    }
}

fn increase(times: Range<u64>) -> ReadingQuery {
    ReadingQuery {
        has_increase: true,
        ..query(times, "1h", "UTC")
    }
}

fn assert_same(found: &[Row], expected: &[Row]) {
    assert_eq!(found.len(), expected.len(), "{found:?} {expected:?}");
    for (found, expected) in found.iter().zip(expected) {
        let is_close = |(left, right): (&Option<f64>, &Option<f64>)| match left.zip(*right) {
            Some((left, right)) => (left - right).abs() <= 1e-9 * right.abs().max(1.0),
            None => left == right,
        };
        let has_same_values = found.2.iter().zip(&expected.2).all(is_close);
        assert!(
            has_same_values && (found.0, &found.1) == (expected.0, &expected.1),
            "{found:?} {expected:?}"
        );
        assert!(found.3 || !expected.3, "{found:?} should be complete");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// A message has a device, the start of its readings, their interval and their number. Most overlap with others.
    #[test]
    fn each_reading_counts_once_wherever_a_pass_stops(
        messages in prop::collection::vec((0..2_usize, 0..3000_u64, 1..40_u64, 1..60_u64, prop::option::of(0..6_usize)), 1..14),
        unit in prop::sample::select(vec![1.0, 0.01, std::f64::consts::PI]),
        step in prop::sample::select(vec![1, 5, 60]),
        zone in prop::sample::select(vec!["UTC", "Europe/Berlin"]),
    ) {
        let mut hub = Hub::new(Duration::from_mins(step));
        for (device, start, interval, count, writes) in messages {
            let ticks = (0..count).map(|index| start + index * interval);
            hub.send(device, ticks.map(|tick| (tick % 2, tick * 31, (100_000 + tick * 7 + tick % 5) as f64 * unit)));
            if let Some(writes) = writes {
                hub.pass(writes);
            }
        }
        let queries = [query(0..48 * HOUR, "1d", zone), query(HOUR..30 * HOUR, "", zone), increase(0..48 * HOUR)];
        let expected = queries.each_ref().map(|it| hub.try_report(it, false).unwrap().0);
        for _ in ["with pending events", "without events"] {
            for (query, expected) in queries.iter().zip(&expected) {
                assert_same(&hub.try_report(query, true).unwrap().0, expected);
            }
            hub.expire();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_complete_increase_is_that_of_the_events_whatever_the_counter_does(
        moves in prop::collection::vec((1..20_u64, prop::sample::select(vec![0, 1, 1, 2, 3, 5, -1, -4, 50, -50, 100_000])), 2..30),
    ) {
        let (mut hub, mut last) = (Hub::new(Keep::DEFAULT_STEP), (0, 5));
        hub.send(0, moves.into_iter().map(|(pause, change)| {
            last = (last.0 + pause * pause * 3, last.1 + change);
            ("a", last.0, f64::from(last.1))
        }));
        let mut steps = increase(0..12 * HOUR);
        steps.steps.length = "5m".parse().ok();
        let (expected, _) = hub.try_report(&steps, false).unwrap();
        hub.expire();
        for found in hub.try_report(&steps, true).unwrap().0.chunks(1).filter(|it| it[0].3) {
            assert_same(found, &Vec::from_iter(expected.iter().filter(|it| it.0 == found[0].0).cloned()));
        }
    }
}

#[test]
fn a_late_reading_that_may_be_a_repeat_is_skipped_once_its_step_has_no_events() {
    let (mut hub, hours) = (
        Hub::new(Keep::DEFAULT_STEP),
        query(0..3 * HOUR, "1h", "UTC"),
    );
    hub.send(
        0,
        [0, 10, 20, HOUR, HOUR + 10, 2 * HOUR].map(|time| ("a", time, 1.0)),
    );
    hub.expire();
    hub.send(
        0,
        [
            ("a", 15, 1.0),
            ("a", HOUR + 10, 1.0),
            ("a", HOUR + 20, 1.0),
            ("a", 2 * HOUR, 2.0),
        ],
    );
    for _ in 0..2 {
        assert_eq!(hub.show(&hours, Aggregate::Sum), "3? 3 1?");
        assert_eq!(
            [Caveat::Skipped, Caveat::Conflict].map(|it| hub.caveats(&hours, it)),
            [1, 1]
        );
        hub.expire();
    }
}

#[test]
fn a_counter_that_falls_within_a_step_is_estimated_and_incomplete() {
    for (values, expected) in [
        ([100.0, 104.0, 103.9, 110.0], "10"),
        ([100.0, 0.0, 105.0, 110.0], "10?"),
        ([100.0, 110.0, 2.0, 5.0], "15?"),
        ([0.0, 10.0, 0.0, 10.0], "10?"),
    ] {
        let mut hub = Hub::new(Keep::DEFAULT_STEP);
        let readings = (0..)
            .zip(values)
            .map(|(index, value)| ("a", index * 10, value));
        hub.send(0, readings.chain([("a", HOUR, values[3])]));
        hub.expire();
        assert_eq!(
            hub.show(&increase(0..HOUR), Aggregate::Increase),
            expected,
            "{values:?}"
        );
    }
}

#[test]
fn a_silent_counter_is_interpolated_or_named() {
    let mut hub = Hub::new(Keep::DEFAULT_STEP);
    hub.send(0, [("a", 0, 1000.0), ("a", 90 * HOUR, 1090.0)]);
    hub.expire();
    let range = increase(45 * HOUR..46 * HOUR);
    assert_eq!(hub.show(&range, Aggregate::Increase), "1");
    hub.send(1, [("a", 0, 7.0)]);
    hub.expire();
    assert_eq!(hub.show(&range, Aggregate::Increase), "1?");
    assert_eq!(hub.caveats(&range, Caveat::SilentCounter), 1);
}

#[test]
fn a_range_or_zone_that_cuts_a_step_uses_the_events_while_they_exist() {
    let mut hub = Hub::new(Duration::from_hours(1));
    hub.send(0, (0..12).map(|index| ("a", index * 600, 1.0)));
    hub.pass(usize::MAX);
    let (cut, split, fine) = (
        query(600..2 * HOUR, "", "UTC"),
        query(0..2 * HOUR, "1h", "Asia/Kolkata"),
        query(0..HOUR, "30m", "UTC"),
    );
    let counts = [&cut, &split, &fine].map(|it| hub.show(it, Aggregate::Count));
    assert_eq!(counts, ["11", "3? 6 3?", "3 3"]);
    hub.trim();
    assert_eq!(
        [&cut, &fine].map(|it| hub.show(it, Aggregate::Count)),
        ["6?", ""]
    );
    assert!(
        hub.try_report(&split, true)
            .unwrap_err()
            .contains("Asia/Kolkata")
    );
}

#[test]
fn the_rows_before_a_change_of_the_definition_come_from_events_or_are_incomplete() {
    let (mut hub, days) = (
        Hub::new(Keep::DEFAULT_STEP),
        query(0..96 * HOUR, "1d", "UTC"),
    );
    hub.send(0, [("a", 0, 100.0), ("a", HOUR, 101.0)]);
    hub.pass(usize::MAX);
    let narrower = Measurement {
        max: Some(1e6),
        ..hub.kept().0.clone()
    };
    hub.rules
        .save_measurement("m", &narrower, at(24 * HOUR))
        .unwrap();
    hub.send(
        0,
        [25, 48, 49].map(|hour| ("a", hour * HOUR, 1000.0 + hour as f64)),
    );
    assert_eq!(hub.show(&days, Aggregate::Count), "2 1 2");
    hub.expire();
    assert_eq!(hub.show(&days, Aggregate::Count), "2? 1? 2");
    assert_eq!(
        hub.show(&increase(0..26 * HOUR), Aggregate::Increase),
        "1? 0? 1"
    );
}

#[test]
fn a_lost_event_may_have_had_readings_of_any_earlier_time() {
    let (mut hub, days) = (
        Hub::new(Keep::DEFAULT_STEP),
        query(0..200 * HOUR, "1d", "UTC"),
    );
    hub.send(0, [("a", 0, 1.0)]);
    hub.expire();
    hub.send(0, [("a", 1, 1.0)]);
    hub.trim();
    hub.pass(usize::MAX);
    hub.replica.now = day(12);
    hub.send(0, [("a", 150 * HOUR, 1.0)]);
    assert_eq!(hub.show(&days, Aggregate::Count), "1? 1");
}

#[test]
fn unreadable_messages_make_rows_incomplete_as_with_events_and_after_a_new_decoder() {
    let (mut hub, mut whole) = (Hub::new(Keep::DEFAULT_STEP), query(0..HOUR, "", "UTC"));
    whole.by.clear();
    hub.send(0, [("a", 0, 1.0)]);
    hub.replica.append(&[one_shot(
        &hub.devices[1],
        &["[", "]"].map(|it| it.repeat(40)).concat(),
    )]);
    hub.expire();
    assert_eq!(hub.show(&whole, Aggregate::Count), "1?");
    hub.send(1, [("a", 0, 1.0)]);
    assert_eq!(hub.show(&whole, Aggregate::Count), "2");
    assert_eq!(hub.caveats(&whole, Caveat::UnreadableMessage), 1);
    let decoder = Decoder {
        device_prefix: "other".to_owned(),
        topic: String::new(),
        content_type: String::new(),
        format: BodyFormat::Cbor,
    };
    hub.rules
        .set_decoder("new", Some(&decoder), day(5))
        .unwrap();
    assert_eq!(hub.show(&whole, Aggregate::Count), "2?");
}

#[test]
fn an_erased_range_leaves_its_rows_incomplete() {
    let (mut hub, range) = (Hub::new(Keep::DEFAULT_STEP), increase(0..3 * HOUR));
    hub.send(
        0,
        (0..4).map(|hour| ("a", hour * HOUR, 100.0 + hour as f64)),
    );
    hub.expire();
    let (reader, device) = (hub.replica.reader(), &hub.devices[0].identity.device);
    let found = reader.erase_summaries(
        (&hub.kept().1, device),
        &(at(HOUR)..at(2 * HOUR)),
        &mut Vec::new(),
    );
    hub.commit(found.unwrap().unwrap().0);
    assert_eq!(hub.show(&range, Aggregate::Count), "1 0? 1");

    hub.send(1, [("a", 0, 1.0)]);
    let (everything, device) = (
        Timestamp::NEVER..Timestamp::MAX,
        &hub.devices[0].identity.device,
    );
    let found = reader.erase_summaries((&hub.kept().1, device), &everything, &mut Vec::new());
    hub.commit(found.unwrap().unwrap().0);
    assert_eq!(hub.show(&query(0..HOUR, "", "UTC"), Aggregate::Count), "1?");
}

#[test]
fn the_sensors_beyond_the_limit_are_skipped_with_a_warning() {
    let (mut hub, mut whole) = (Hub::new(Keep::DEFAULT_STEP), query(0..HOUR, "", "UTC"));
    hub.send(0, (0..Keep::MAX_SENSORS + 2).map(|sensor| (sensor, 0, 1.0)));
    hub.expire();
    whole.by.clear();
    assert_eq!(hub.show(&whole, Aggregate::Count), "1024?");
    assert_eq!(hub.caveats(&whole, Caveat::ExcessSensor), 2);
}

#[test]
fn a_customer_gets_no_step_that_may_have_a_reading_of_the_former_one() {
    let (mut hub, mut hours) = (
        Hub::new(Keep::DEFAULT_STEP),
        query(0..3 * HOUR, "1h", "UTC"),
    );
    hub.send(
        0,
        [
            (0, 9.0),
            (HOUR, 9.0),
            (HOUR + 200, 1.0),
            (HOUR + 300, 2.0),
            (2 * HOUR, 3.0),
        ]
        .map(|(time, value)| ("a", time, value)),
    );
    hub.send(1, [("a", 2 * HOUR, 9.0)]);
    hub.expire();
    let tags = json!({"customer": "new", "customerSince": at(HOUR + 100).to_iso()});
    hub.replica.update_twin(UpdateTwin {
        tags: merge(&tags.to_string()),
        ..update_twin(hub.devices[0].identity.device.as_str())
    });
    hours.customers = Customers::new(["new".to_owned()]).ok().into();
    assert_eq!(hub.show(&hours, Aggregate::Max), "2? 3");
}

#[test]
fn a_customer_gets_no_step_with_a_message_that_was_created_before_the_handover() {
    let mut hub = Hub::new(Keep::DEFAULT_STEP);
    for (time, created, value) in [(HOUR, 50, 9), (HOUR + 1, HOUR, 1), (2 * HOUR, 150, 2)] {
        let mut event = event(&json!([{"id": "a", "ts": at(time).0, "v": value}]).to_string());
        let name = "iothub-creation-time-utc".to_owned();
        event.properties.push((name, Some(at(created).to_iso())));
        hub.replica
            .append(&[one_shot_event(&hub.devices[0], &event)]);
    }
    let tags = json!({"customer": "new", "customerSince": at(100).to_iso()});
    hub.replica.update_twin(UpdateTwin {
        tags: merge(&tags.to_string()),
        ..update_twin(hub.devices[0].identity.device.as_str())
    });
    let all = query(0..3 * HOUR, "1h", "UTC");
    let mut own = all.clone();
    own.customers = Customers::new(["new".to_owned()]).ok().into();
    hub.pass(usize::MAX);
    assert_eq!(hub.show(&own, Aggregate::Max), "1 2");
    hub.trim();
    assert_eq!(hub.show(&own, Aggregate::Max), "2");
    assert_eq!(hub.caveats(&own, Caveat::CutSummary), 1);
    assert_eq!(hub.show(&all, Aggregate::Max), "9 2");
}

#[test]
fn a_deleted_device_makes_its_rows_incomplete_until_it_is_forgotten() {
    let (mut hub, hours) = (
        Hub::new(Keep::DEFAULT_STEP),
        query(0..3 * HOUR, "1h", "UTC"),
    );
    hub.send(0, [0, HOUR, 2 * HOUR].map(|time| ("a", time, 1.0)));
    hub.send(1, [0, HOUR].map(|time| ("a", time, 9.0)));
    hub.expire();
    let identity = hub.devices[1].identity.clone();
    hub.replica.run(DeleteIdentity {
        identity: identity.clone(),
        precondition: Precondition::Any,
    });
    hub.replica.create(identity.device.as_str());
    assert_eq!(hub.show(&hours, Aggregate::Sum), "1? 1? 1");
    for (times, expected) in [
        (at(HOUR)..at(2 * HOUR), "1? 1 1"),
        (at(0)..at(3 * HOUR), "1 1 1"),
    ] {
        let found = hub.replica.reader().erase_summaries(
            (&hub.kept().1, &identity.device),
            &times,
            &mut Vec::new(),
        );
        let (transaction, count) = found.unwrap().unwrap();
        hub.commit(transaction);
        assert_eq!(
            (count, hub.show(&hours, Aggregate::Sum).as_str()),
            (1, expected)
        );
    }
}

#[test]
fn a_sweep_deletes_only_what_has_expired_or_is_no_longer_kept() {
    let (mut hub, days) = (
        Hub::new(Keep::DEFAULT_STEP),
        query(0..72 * HOUR, "1d", "UTC"),
    );
    hub.send(0, [0, 12, 24, 48].map(|hour| ("a", hour * HOUR, 1.0)));
    hub.expire();
    let after = |seconds| Some(at(seconds).saturating_add(PERIOD));
    for (now, expected) in [
        (None, "2 1 1"),
        (after(8 * HOUR - 1), "2 1 1"),
        (after(8 * HOUR), "1? 1 1"),
        (after(24 * HOUR), "1 1"),
    ] {
        hub.sweep(now);
        assert_eq!(hub.show(&days, Aggregate::Count), expected);
    }

    println!("a node that has not learned of the measurement deletes nothing");
    let known = std::mem::take(&mut hub.rules);
    hub.sweep(Some(day(0).saturating_add(1000 * DAY)));
    assert_eq!(
        [Keyspace::Summary, Keyspace::SummaryProgress].map(|it| hub.count(it)),
        [2, 1]
    );
    hub.rules = known;
    hub.rules
        .keep_measurement("m", (Duration::ZERO, None), day(5))
        .unwrap();
    hub.sweep(None);
    assert_eq!(
        [Keyspace::Summary, Keyspace::SummaryProgress].map(|it| hub.count(it)),
        [0, 0]
    );
}
