//! Rules on the recent readings of measurements.

use std::collections::BTreeMap;

use roost_model::alarm::FaultKind;
use roost_model::page::PageRange;
use roost_model::telemetry::{Measurement, Source};
use roost_model::{Level, Timestamp};
use serde_json::{Value, json};

use super::leader::{Leader, spec};
use super::model::Random;
use super::set_tags;
use crate::AlarmDryRun;

const WARM: &str = "avg('t', '12m') > 55";

/// Returns a hub with the measurements `t` and `door`, each in a message or its `items`.
fn leader_with(condition: &str) -> Leader {
    let mut leader = Leader::new(&["a", "b"]);
    leader.replica.now.0 = 1_800_000_000_000;
    for name in ["t", "door"] {
        let sources = [name.to_owned(), format!("items[*].{name}")].map(|path| Source {
            path,
            sensor: "id".to_owned(),
            time: "at".to_owned(),
            ..Source::default()
        });
        let mut sources = Vec::from(sources);
        if name == "door" {
            sources.iter_mut().for_each(|it| it.sensor.clear());
        }
        let definition = Measurement {
            sources,
            max: Some(1000.0),
            ..Measurement::default()
        };
        leader
            .rules
            .save_measurement(name, &definition, leader.replica.now)
            .unwrap();
    }
    leader.save(&spec(condition, 0, ""));
    leader
}

fn reading(leader: &Leader, value: f64, age: u64) -> Value {
    json!({"id": "s", "t": value, "at": leader.replica.now.0 / 1000 - age})
}

/// Sends one value of the device `a` each minute.
fn send_each_minute(leader: &mut Leader, values: &[f64]) {
    for value in values {
        leader.send_body("a", &reading(leader, *value, 0).to_string());
        leader.wait(60);
    }
}

fn causes(leader: &Leader) -> Vec<FaultKind> {
    let range = PageRange {
        limit: 10,
        ..PageRange::default()
    };
    let page = leader
        .windows
        .survey()
        .unjudged(leader.rules.by_name["r"].etag(), &range);
    Vec::from_iter(page.unwrap().items.into_iter().map(|(_, it)| it.fault.kind))
}

#[test]
fn a_dip_does_not_end_the_alarm_of_an_average_and_a_peak_starts_none() {
    let mut leader = leader_with(WARM);
    send_each_minute(&mut leader, &[50.0, 50.0, 50.0, 66.0, 50.0]);
    assert_eq!(leader.summary(), [""; 0]);
    send_each_minute(&mut leader, &[70.0, 62.0, 62.0, 50.0, 62.0]);
    assert_eq!(leader.summary(), ["s raised"]);
    assert_eq!(leader.events()[0]["values"], json!({"avg('t', '12m')": 56}));
    send_each_minute(&mut leader, &[20.0]);
    assert_eq!(leader.summary(), ["s raised", "s conditionCleared"]);
}

#[test]
fn decimal_readings_do_not_cross_a_limit_by_rounding() {
    for (condition, values) in [
        ("avg('t', '1h') > 0.1", [0.1, 0.1, 0.1]),
        ("sum('t', '1h') > 0.3", [0.1, 0.1, 0.1]),
        ("change('t', '1h') > 0.1", [900.0, 900.0, 900.1]),
    ] {
        let mut leader = leader_with(condition);
        send_each_minute(&mut leader, &values);
        assert_eq!(leader.summary(), [""; 0], "{condition}");
        send_each_minute(&mut leader, &[values[2] + 0.001]);
        assert_eq!(leader.summary(), ["s raised"], "{condition}");
    }
}

#[test]
fn an_excursion_while_a_new_leader_fills_its_windows_is_judged_and_other_rules_do_not_wait() {
    let mut leader = leader_with("avg('t', '12m') > 55 AND count('t', '12m') > 3");
    leader
        .rules
        .save(
            "plain",
            &spec("measurement('t') > 99", 0, ""),
            leader.replica.now,
        )
        .unwrap();
    leader.apply_rules();
    send_each_minute(&mut leader, &[50.0; 3]);
    for value in [100.0, 0.0] {
        leader.begin_term();
        leader.send_body("a", &reading(&leader, value, 0).to_string());
        leader.replica.now.0 += 60_000;
        while leader.step_values() {}
    }
    let rules =
        |leader: &Leader| Vec::from_iter(leader.events().iter().map(|it| it["rule"].clone()));
    assert_eq!(rules(&leader), ["plain", "plain"]);
    leader.run();
    assert_eq!(rules(&leader), ["plain", "plain", "r", "r"]);
    assert_eq!(leader.events()[2]["values"]["avg('t', '12m')"], 62.5);
}

#[test]
fn a_changed_limit_keeps_the_window_and_the_alarm_that_still_meets_it() {
    let mut leader = leader_with("measurement('t') > 55");
    send_each_minute(&mut leader, &[60.0, 64.0]);
    leader.save(&spec(WARM, 0, ""));
    assert!(leader.windows.step(leader.replica.now).unwrap().is_filling);
    leader.run();
    leader.save(&spec("avg('t', '12m') > 61", 0, ""));
    assert!(!leader.windows.step(leader.replica.now).unwrap().is_filling);
    leader.run();
    assert_eq!(leader.summary(), ["s raised"]);
    leader.save(&spec("avg('t', '12m') > 63", 0, ""));
    leader.run();
    assert_eq!(leader.summary(), ["s raised", "s ruleChanged"]);
}

#[test]
fn the_last_reading_of_a_quiet_device_is_judged_with_its_whole_window() {
    for (limit, expected) in [(60, &[][..]), (40, &[json!(50)])] {
        let mut leader = leader_with("measurement('t') > 999");
        for (value, pause) in [(0.0, 25), (100.0, 228)] {
            leader.send_body("a", &reading(&leader, value, 0).to_string());
            leader.wait(pause);
        }
        leader.save(&spec(&format!("avg('t', '1m') > {limit}"), 0, ""));
        leader.run();
        let survey = leader.windows.survey();
        while survey.step().unwrap() {}
        survey
            .raise_existing(leader.rules.by_name["r"].etag())
            .unwrap();
        leader.run();
        let averages = leader.events().into_iter();
        let averages = averages.map(|it| it["values"]["avg('t', '1m')"].clone());
        assert_eq!(Vec::from_iter(averages), expected);
    }
}

#[test]
fn a_timer_survives_the_other_group_and_ends_with_its_rule() {
    let mut leader = leader_with(WARM);
    leader.save(&spec(WARM, 600, ""));
    send_each_minute(&mut leader, &[60.0]);
    leader.begin_term();
    leader.run();
    assert_eq!(leader.timers(), 1);
    leader.rules.by_name.clear();
    leader.apply_rules();
    leader.run();
    assert_eq!(leader.timers(), 0);
}

#[test]
fn another_measurement_is_read_from_the_unnamed_sensor() {
    let mut leader = leader_with("last('door', '1d') = 0 AND measurement('t') > 8");
    send_each_minute(&mut leader, &[9.0]);
    assert!(causes(&leader).contains(&FaultKind::MissingValue));
    leader.send_body("a", r#"{"door": 1}"#);
    send_each_minute(&mut leader, &[9.0]);
    leader.send_body("a", r#"{"door": 0}"#);
    leader.wait(7200);
    assert_eq!(leader.summary(), [""; 0]);
    leader.begin_term();
    send_each_minute(&mut leader, &[9.0]);
    assert_eq!(leader.summary(), ["s raised"]);
}

#[test]
fn a_recreated_device_starts_with_an_empty_window() {
    let mut leader = leader_with("count('t', '1h') > 2");
    send_each_minute(&mut leader, &[1.0, 1.0]);
    leader.recreate("a");
    send_each_minute(&mut leader, &[1.0, 1.0]);
    assert_eq!(leader.summary(), [""; 0]);
    send_each_minute(&mut leader, &[1.0]);
    assert_eq!(leader.summary(), ["s raised"]);
}

#[test]
fn a_handover_ends_the_alarm_and_empties_the_window_also_for_a_new_leader() {
    for has_new_leader in [false, true] {
        let mut leader = leader_with(WARM);
        set_tags(&mut leader, "a", r#"{"customer": "first"}"#);
        send_each_minute(&mut leader, &[900.0; 3]);
        set_tags(&mut leader, "a", r#"{"customer": "second"}"#);
        if has_new_leader {
            leader.begin_term();
        }
        leader.wait(1);
        send_each_minute(&mut leader, &[50.0]);
        assert_eq!(leader.summary(), ["s raised", "s handedOver"]);
        send_each_minute(&mut leader, &[70.0]);
        assert_eq!(leader.events()[2]["values"], json!({"avg('t', '12m')": 60}));
    }
}

#[test]
fn readings_dated_before_a_handover_raise_an_alarm_that_later_ones_confirm_without_them() {
    for has_new_leader in [false, true] {
        let mut leader = leader_with(WARM);
        set_tags(&mut leader, "a", r#"{"customer": "first"}"#);
        set_tags(&mut leader, "a", r#"{"customer": "second"}"#);
        for value in [20.0, 900.0] {
            leader.wait(60);
            leader.send_body("a", &reading(&leader, value, 300).to_string());
            leader.run();
        }
        assert_eq!(
            leader.events()[0]["values"],
            json!({"avg('t', '12m')": 460})
        );
        assert!(leader.open()[0].details.is_buffered());
        if has_new_leader {
            leader.begin_term();
        }
        send_each_minute(&mut leader, &[60.0]);
        let alarm = &leader.open()[0];
        assert!(!alarm.details.is_buffered());
        assert_eq!(
            alarm.to_json(None)["values"],
            json!({"avg('t', '12m')": 60})
        );
        assert_eq!(leader.summary(), ["s raised"]);
    }
}

#[test]
fn a_wrong_time_of_handover_stops_no_alarm() {
    for since in ["2099-01-01", "soon"] {
        let mut leader = leader_with(WARM);
        set_tags(
            &mut leader,
            "a",
            &json!({"customerSince": since}).to_string(),
        );
        send_each_minute(&mut leader, &[60.0; 2]);
        assert_eq!(leader.summary(), ["s raised"]);
    }
}

#[test]
fn a_device_that_becomes_a_target_is_judged_with_its_earlier_readings() {
    let mut leader = leader_with(WARM);
    let mut rule = spec(WARM, 0, "");
    rule.target_condition = "tags.watched = true".to_owned();
    leader.save(&rule);
    leader.wait(3600);
    for (earlier, peak) in [(&[40.0; 3][..], 70.0), (&[30.0; 2], 90.0)] {
        set_tags(&mut leader, "a", r#"{"watched": false}"#);
        send_each_minute(&mut leader, earlier);
        set_tags(&mut leader, "a", r#"{"watched": true}"#);
        send_each_minute(&mut leader, &[peak]);
        assert_eq!(leader.summary(), [""; 0]);
    }
    send_each_minute(&mut leader, &[108.0]);
    assert_eq!(leader.events()[0]["values"], json!({"avg('t', '12m')": 56}));
}

#[test]
fn a_condition_on_the_sensor_leaves_out_the_others() {
    for operand in ["measurement('t')", "avg('t', '12m')"] {
        let mut leader = leader_with(&format!("$sensor = 's' AND {operand} > 55"));
        leader.send_body(
            "a",
            r#"{"items": [{"id": "r", "t": 60}, {"id": "s", "t": 60}]}"#,
        );
        leader.run();
        assert_eq!(leader.summary(), ["s raised"]);
        assert!(!causes(&leader).contains(&FaultKind::MissingValue));
    }
}

#[test]
fn a_late_reading_or_a_stuck_clock_shows_in_the_coverage() {
    for age in [90, 60] {
        let mut leader = leader_with(WARM);
        send_each_minute(&mut leader, &[50.0]);
        leader.send_body("a", &reading(&leader, 99.0, age).to_string());
        leader.run();
        assert_eq!(leader.summary(), [""; 0]);
        assert!(causes(&leader).contains(&FaultKind::BadTime));
    }
}

#[test]
fn a_new_leader_finds_the_previous_upload_of_a_device_that_buffers() {
    let mut leader = leader_with(WARM);
    let upload = |leader: &mut Leader, first: f64| {
        let values = (0..60).map(|minute| (if minute == 0 { first } else { 50.0 }, 59 - minute));
        let items = Vec::from_iter(values.map(|(value, age)| reading(leader, value, age * 60)));
        leader.send_body("a", &json!({"items": items}).to_string());
        leader.wait(3600);
    };
    upload(&mut leader, 50.0);
    leader.begin_term();
    upload(&mut leader, 80.0);
    assert_eq!(leader.summary(), [""; 0]);
    upload(&mut leader, 128.0);
    assert_eq!(leader.events()[0]["values"], json!({"avg('t', '12m')": 56}));
}

#[test]
fn a_dry_run_fills_its_windows_first_and_warns_of_those_with_one_reading() {
    let mut leader = leader_with(WARM);
    send_each_minute(&mut leader, &[50.0; 5]);
    let start = leader.replica.now;
    send_each_minute(&mut leader, &[70.0, 70.0]);
    let run = |leader: &Leader| {
        let (reader, times) = (leader.replica.reader(), start..leader.replica.now);
        let mut run =
            AlarmDryRun::new(&reader, &leader.rules, times, u64::MAX, Level::NEWEST).unwrap();
        while !run.step().unwrap() {}
        run.finish()
    };
    let (result, findings) = run(&leader);
    assert_eq!((result.raised, result.messages), (1, 2));
    assert_eq!(result.alarms[0].alarm.cause, leader.open()[0].cause);
    assert!(result.warnings().is_empty() && findings.warnings.is_empty());
    leader.wait(3600);
    send_each_minute(&mut leader, &[70.0]);
    assert!(
        run(&leader)
            .1
            .warnings
            .contains_key(&FaultKind::SparseWindows)
    );
}

#[test]
fn a_bad_window_is_refused_with_its_cause() {
    let five = Vec::from_iter((1..=5).map(|it| format!("avg('t', '{it}m') > 1"))).join(" OR ");
    for (condition, cause) in [
        ("avg('tt', '5m') > 1", "there is no measurement tt"),
        ("avg('t') > 1", "a length such as '15m'"),
        ("avg('t', $twin.tags.length) > 1", "a length in quotes"),
        ("avg('t', '15') > 1", "unit"),
        ("avg('t', '59s') > 1", "from 1m to 1d"),
        ("avg('t', '25h') > 1", "from 1m to 1d"),
        ("avg($body.t, '5m') > 1", "the name of a measurement"),
        (
            "measurement('t') > measurement('door')",
            "last('NAME', '1h')",
        ),
        (&five, "at most 4 windows"),
    ] {
        let saved = leader_with(WARM)
            .rules
            .save("r", &spec(condition, 0, ""), Timestamp(1));
        let error = saved.unwrap_err().to_string();
        assert!(error.contains(cause), "{condition}: {error}");
    }
}

#[test]
fn a_rule_that_waits_for_an_empty_window_of_its_own_measurement_is_warned_of() {
    for (condition, count) in [
        ("count('t', '1h') = 0", 1),
        ("count('t', '1h') < 2", 0),
        ("measurement('t') > 8 AND count('door', '1h') = 0", 0),
    ] {
        assert_eq!(
            leader_with(condition).rules.by_name["r"].warnings().len(),
            count,
            "{condition}"
        );
    }
}

/// Computes a function over the 13 minutes that end with that of the newest reading.
fn naive(function: &str, readings: &BTreeMap<u64, f64>) -> Option<f64> {
    let start = (readings.last_key_value()?.0 / 60 - 12) * 60;
    let values = Vec::from_iter(readings.range(start..).map(|(_, value)| *value));
    let (sum, count) = (values.iter().sum::<f64>(), values.len() as f64);
    match function {
        "avg" => Some(sum / count),
        "min" => values.into_iter().reduce(f64::min),
        "max" => values.into_iter().reduce(f64::max),
        "sum" => Some(sum),
        "count" => Some(count),
        "last" => values.last().copied(),
        _ => (values.len() > 1).then(|| values[values.len() - 1] - values[0]),
    }
}

#[test]
fn windows_equal_a_naive_model_with_late_repeated_and_invalid_readings_and_failovers() {
    let limits = [
        ("avg", 50.01),
        ("min", 5.5),
        ("max", 95.5),
        ("sum", 700.5),
        ("count", 14.5),
        ("last", 50.5),
        ("change", 0.5),
    ];
    for (seed, (function, limit)) in (1..=14).zip(limits.into_iter().cycle()) {
        let mut leader = leader_with(&format!("{function}('t', '12m') > {limit}"));
        let mut random = Random(seed);
        let mut sensors = BTreeMap::<&str, (BTreeMap<u64, f64>, bool)>::new();
        let mut expected = Vec::new();
        for _ in 0..400 {
            leader.replica.now.0 += 1000
                * if random.below(40) == 0 {
                    900
                } else {
                    1 + random.below(49)
                };
            let (now, name) = (
                leader.replica.now.0 / 1000,
                ["x", "y"][random.below(2) as usize],
            );
            let (readings, is_open) = sensors.entry(name).or_default();
            let newest = readings.keys().last().copied().unwrap_or(now);
            let time = match random.below(10) {
                0 => newest - random.below(900),
                1 => readings
                    .keys()
                    .rev()
                    .nth(random.below(5) as usize)
                    .copied()
                    .unwrap_or(now),
                _ => now,
            };
            let value = if random.below(20) == 0 {
                5000.0
            } else {
                random.below(101) as f64
            };
            leader.send_body(
                "a",
                &json!({"id": name, "t": value, "at": time}).to_string(),
            );
            if value < 5000.0 && !readings.contains_key(&time) {
                let is_newest = readings.keys().all(|other| *other < time);
                readings.insert(time, value);
                let result = naive(function, readings).filter(|_| is_newest);
                if let Some(result) = result.filter(|it| (*it > limit) != *is_open) {
                    *is_open = !*is_open;
                    expected.push((name, is_open.then(|| format!("{result:.6}"))));
                }
            }
            match random.below(20) {
                0 => drop(leader.begin_term()),
                1 => leader.apply_rules(),
                2..8 => leader.run(),
                _ => {}
            }
        }
        leader.run();
        let events = leader.events();
        let found = events.iter().map(|event| {
            let value = event["values"][format!("{function}('t', '12m')")]
                .as_f64()
                .unwrap();
            (
                event["sensor"].as_str().unwrap(),
                event["reason"].is_null().then(|| format!("{value:.6}")),
            )
        });
        assert!(expected.len() > 4, "{function}");
        assert_eq!(Vec::from_iter(found), expected, "{function}");
    }
}
