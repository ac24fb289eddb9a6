//! Alternatives, sensors, mutes and the other options of rules.

use std::time::Duration;

use roost_model::alarm::{Acknowledgement, AlarmAction, AlarmMute, AlarmProgress, AlarmRefusal};
use roost_model::document::{AlarmRuleSpec, AlarmTrigger, RuleOptions};
use roost_model::page::PageRange;
use serde_json::{Value, json};

use super::leader::{Leader, spec};
use super::{TOO_WARM, acknowledge, set_tags};
use crate::op::{AlarmUpdate, ValueChange};
use crate::operation::HandleAlarms;

const MINUTE: Duration = Duration::from_secs(60);
const EITHER: &str = "$body.l1 > 16 OR $body.l2 > 16";

fn start(raise_when: &str, seconds: u64, set: impl FnOnce(&mut AlarmRuleSpec)) -> Leader {
    let mut leader = Leader::new(&["a", "a/m", "b"]);
    let mut spec = spec(raise_when, seconds, "");
    set(&mut spec);
    leader.save(&spec);
    leader
}

/// Sends each item of `bodies` from the device `a`, and returns the number of open alarms.
fn send(leader: &mut Leader, bodies: Value) -> usize {
    for body in bodies.as_array().unwrap() {
        leader.send_body("a", &body.to_string());
    }
    leader.run();
    leader.open().len()
}

fn unjudged(leader: &Leader) -> String {
    let range = PageRange {
        after: Vec::new(),
        limit: 10,
    };
    let survey = leader.values.survey();
    let page = survey
        .unjudged(leader.rules.by_name["r"].etag(), &range)
        .unwrap();
    let counts = survey.counts()[0].1;
    assert_eq!(
        (counts.unjudged, counts.judged),
        (page.total, 2 - page.total)
    );
    Vec::from_iter(
        page.items
            .iter()
            .map(|(_, it)| format!("{} {}", it.device, it.fault.kind.name())),
    )
    .join(", ")
}

#[test]
fn each_sensor_has_its_own_timer_and_alarm() {
    for (per, expected) in [
        ("$body.id", &["11 raised", "11 deviceDeleted"][..]),
        ("", &[]),
    ] {
        let mut leader = start(TOO_WARM, 30, |spec| spec.options.per = per.to_owned());
        for _ in 0..2 {
            send(
                &mut leader,
                json!([{"id": 11, "t": 12}, {"id": 22, "t": 3}]),
            );
            leader.restore();
            leader.wait(20);
        }
        leader.recreate("a");
        leader.run();
        assert_eq!(leader.summary(), expected);
    }
}

#[test]
fn the_limit_on_sensors_is_reported() {
    let mut leader = start("field('[*].t') > 8", 0, |spec| {
        spec.options.per = "field('[*].id')".to_owned();
        spec.options.tests_every_item = true;
    });
    let all = |t| (0..300).map(move |id| json!({"id": id, "t": t}));
    // These are more changes than one operation holds.
    let items = Vec::from_iter(all(9).chain(all(1)).chain(all(9)));
    assert_eq!(send(&mut leader, json!([items])), RuleOptions::MAX_SENSORS);
    assert_eq!(leader.silence.counts().unwrap()[0].open, 256);
    assert_eq!(unjudged(&leader), "a tooManySensors, b noMessage");
    assert_eq!(send(&mut leader, json!([Vec::from_iter(all(1))])), 0);
    assert_eq!(unjudged(&leader), "b noMessage");
}

#[test]
fn an_alarm_ends_once_each_true_alternative_has_been_false() {
    let mut leader = start(EITHER, 0, |_| ());
    assert_eq!(send(&mut leader, json!([{"l1": 20}, {"l2": 3}])), 1);
    assert_eq!(send(&mut leader, json!([{"l2": 20}, {"l1": 3}])), 1);
    leader.restore();
    assert_eq!(send(&mut leader, json!([{"l1": 3}])), 1);
    assert_eq!(send(&mut leader, json!([{"l1": null, "l2": 3}])), 0);
    assert_eq!(leader.summary().len(), 2);
}

#[test]
fn an_alarm_of_level_8_stays_open_until_a_message_ends_it() {
    let mut leader = Leader::new(&["a"]);
    leader.replica.level = roost_model::Level::FLOOR;
    leader.save(&spec(EITHER, 0, ""));
    assert_eq!(send(&mut leader, json!([{"l1": 20}])), 1);
    leader.wait(1);
    assert_eq!(send(&mut leader, json!([{"l2": 3}])), 1);
    leader.wait(10);
    // Such an alarm does not record which alternatives are true.
    let alarm = leader.open().remove(0);
    let progress = AlarmProgress {
        branches: 0,
        ..alarm.details.progress
    };
    leader.apply_change(ValueChange::Update(
        alarm.id(),
        AlarmUpdate::Progress(progress),
    ));
    leader.begin_term();
    assert_eq!(send(&mut leader, json!([{"l2": 3}])), 1);
    assert_eq!(send(&mut leader, json!([{"l1": 3}])), 0);
}

#[test]
fn a_buffered_peak_counts_by_the_sensors_time_and_stays_for_a_while() {
    for (minutes, open) in [(3, 0), (6, 1)] {
        let mut leader = start("field('[*].t') > 8", 300, |spec| {
            spec.options.time_from = "field('[*].at')".to_owned();
            spec.options.tests_every_item = true;
            spec.options.keep_for = MINUTE;
        });
        leader.replica.now.0 += 1_000_000_000_000;
        let first = leader.replica.now.as_secs() - 3600;
        let items = (0..10)
            .rev()
            .map(|at| json!({"at": first + 60 * at, "t": if at < minutes { 15 } else { 3 }}));
        assert_eq!(send(&mut leader, json!([Vec::from_iter(items)])), open);
        leader.restore();
        leader.wait(50);
        assert_eq!(leader.open().len(), open);
        leader.wait(11);
        assert_eq!(leader.summary().len(), 2 * open);
    }
}

#[test]
fn a_field_that_stops_raises_an_alarm_also_after_a_failover() {
    let mut leader = start("", 0, |spec| {
        spec.trigger = AlarmTrigger::Silence(MINUTE);
        spec.options.field = "t".to_owned();
        spec.options.per = "$body.id".to_owned();
    });
    send(&mut leader, json!([{"id": 1, "t": 4}, {"id": 2, "t": 4}]));
    leader.begin_term();
    for _ in 0..5 {
        leader.wait(40);
        send(
            &mut leader,
            json!([{"id": 1, "t": 4}, {"id": 2, "t": null}]),
        );
    }
    assert_eq!(send(&mut leader, json!([{"id": 2, "t": 4}])), 0);
    assert_eq!(leader.summary(), ["2 raised", "2 messageReceived"]);
    assert_eq!(leader.timers(), 2);
}

#[test]
fn after_a_handover_only_the_sensors_that_have_sent_since_can_fall_silent() {
    for has_new_leader in [false, true] {
        let mut leader = start("", 0, |spec| {
            spec.trigger = AlarmTrigger::Silence(MINUTE);
            spec.options.field = "t".to_owned();
            spec.options.per = "$body.id".to_owned();
        });
        set_tags(&mut leader, "a", r#"{"customer": "first"}"#);
        send(&mut leader, json!([{"id": 1, "t": 4}, {"id": 2, "t": 4}]));
        leader.wait(10);
        set_tags(&mut leader, "a", r#"{"customer": "second"}"#);
        if has_new_leader {
            leader.begin_term();
        }
        leader.wait(1);
        send(&mut leader, json!([{"id": 2, "t": 4}]));
        for _ in 0..10 {
            leader.wait(40);
        }
        assert_eq!(leader.summary(), ["2 raised"]);
    }
}

#[test]
fn a_changed_rule_keeps_an_alarm_that_still_holds_and_raises_others_on_request() {
    let mut leader = start(TOO_WARM, 0, |_| ());
    leader.send("b", 7);
    send(&mut leader, json!([{"t": 20}, {"h": 1}]));
    let since = leader.open()[0].since;
    assert!(acknowledge(&mut leader, since, "operator"));
    leader.save(&spec("$body.t > 6", 0, ""));
    leader.run();
    assert_eq!(leader.summary(), ["a raised"]);
    assert!(leader.open()[0].acknowledgement.is_some());
    let survey = leader.values.survey();
    assert_eq!(survey.counts()[0].1.meeting, 1);
    survey.raise_existing(survey.counts()[0].0).unwrap();
    leader.run();
    assert_eq!(survey.counts()[0].1.meeting, 0);
    leader.save(&spec("$body.t > 9", 0, ""));
    leader.run();
    assert_eq!(leader.summary(), ["a raised", "b raised", "b ruleChanged"]);
}

#[test]
fn a_rule_names_the_devices_that_it_cannot_judge() {
    let mut leader = start("$body.t > ($twin.tags.limit ?? 50)", 0, |_| ());
    set_tags(&mut leader, "a", r#"{"limit":"8,5"}"#);
    leader.send_body("b", "{}");
    send(&mut leader, json!([{"t": 1}]));
    assert_eq!(unjudged(&leader), "a wrongType, b noField");
    set_tags(&mut leader, "a", r#"{"limit":"8.5"}"#);
    leader.run();
    assert_eq!(unjudged(&leader), "b noField");
    send(&mut leader, json!([{"t": 1}, {"t": 1}, {"t": 1}, {"t": 1}]));
    send(&mut leader, json!([{}, {}, {}, {}, {}]));
    assert_eq!(unjudged(&leader), "a fieldStopped, b noField");
    leader.send_body("a", r#"{"t":12,"h":ovf}"#);
    leader.run();
    assert_eq!(unjudged(&leader), "a unreadable, b noField");
    send(&mut leader, json!([{"t": null}]));
    leader.wait(10);
    leader.begin_term();
    leader.run();
    assert_eq!(unjudged(&leader), "a missingValue, b noField");
}

#[test]
fn a_module_has_the_tags_of_its_device_unless_it_has_its_own() {
    let mut leader = start("$body.t > ($twin.tags.limit ?? 50)", 0, |_| ());
    for (owner, tags, open) in [("a", r#"{"limit":8}"#, 1), ("a/m", r#"{"Limit":20}"#, 0)] {
        set_tags(&mut leader, owner, tags);
        leader.send("a/m", 12);
        leader.run();
        assert_eq!(leader.open().len(), open);
    }
}

#[test]
fn a_cleared_or_expired_alarm_returns_with_the_next_true_message() {
    let mut leader = start(TOO_WARM, 0, |spec| spec.options.clear_after = MINUTE);
    send(&mut leader, json!([{"t": 9}]));
    let clear = HandleAlarms {
        hub: "hub".to_owned(),
        alarms: vec![(leader.open()[0].id(), None); 2],
        action: AlarmAction::Clear,
        by: "operator".to_owned(),
        note: "probe replaced".to_owned(),
    };
    assert_eq!(
        leader.replica.execute(clear),
        Ok(vec![None, Some(AlarmRefusal::NotOpen)])
    );
    for _ in 0..3 {
        send(&mut leader, json!([{"t": 9}]));
        leader.wait(40);
    }
    assert_eq!(leader.open().len(), 1);
    leader.wait(21);
    assert_eq!(
        leader.summary(),
        ["a raised", "a clearedManually", "a raised", "a expired"]
    );
    assert_eq!(leader.history(None)[1].alarm.details.notes.len(), 1);
}

#[test]
fn only_what_is_open_at_the_end_of_a_mute_gets_an_event() {
    for (is_on_silence, ends_early) in [(false, false), (false, true), (true, false)] {
        let mut leader = start(TOO_WARM, 0, |spec| {
            if is_on_silence {
                spec.trigger = AlarmTrigger::Silence(MINUTE);
            }
        });
        let now = leader.replica.now;
        let mute = AlarmMute {
            customers: None.into(),
            devices: Default::default(),
            rule: Some("r".to_owned()),
            sensor: None,
            until: now.saturating_add(2 * MINUTE),
            author: Acknowledgement::new("operator", now),
            window: Default::default(),
            note: String::new(),
        };
        leader.mutes.add(mute).unwrap();
        leader.send("a", 9);
        leader.send("b", 9);
        leader.wait(100);
        assert_eq!(leader.silence.withheld(), [2]);
        leader.restore();
        leader.send("b", 1);
        leader.run();
        assert_eq!(leader.summary(), [""; 0]);
        leader.mutes.by_id.retain(|_, _| !ends_early);
        leader.wait(if ends_early { 0 } else { 21 });
        assert_eq!(leader.summary(), ["a raised"]);
        assert_eq!(leader.history(Some("b")).len(), 1);
    }
}

#[test]
fn hysteresis_follows_the_alternatives_but_a_reset_message_clears_all() {
    for (clear_when, last) in [
        ("$body.l1 < 15 OR $body.l2 < 15", json!({"l1": 3})),
        ("$body.reset", json!({"reset": true, "l2": 3})),
    ] {
        let mut leader = start("", 0, |it| *it = spec(EITHER, 0, clear_when));
        assert_eq!(
            send(&mut leader, json!([{"l1": 20}, {"l1": 16}, {"l2": 3}])),
            1
        );
        assert_eq!(send(&mut leader, json!([last])), 0);
    }
}

#[test]
fn an_alarm_continues_under_a_new_per_and_saving_again_delays_no_timeout() {
    let mut leader = start(TOO_WARM, 0, |_| ());
    send(
        &mut leader,
        json!([{"id": 1, "t": 3}, {"id": 2.0, "t": 12}]),
    );
    let mut changed = spec(TOO_WARM, 0, "");
    changed.options.per = "$body.id".to_owned();
    changed.options.clear_after = MINUTE;
    for _ in 0..5 {
        leader.save(&changed);
        leader.wait(20);
    }
    assert_eq!(
        leader.summary(),
        ["a raised", "a ruleChanged", "2 raised", "2 expired"]
    );
}
