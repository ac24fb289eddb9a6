//! Alarms on values, and the acknowledgement and history of alarms.

mod fleet;
mod leader;
mod measurements;
mod model;
mod sensors;
mod sources;
mod windows;

use std::time::Duration;

use roost_model::alarm::{AlarmField, AlarmRecord, ClearReason, Severity};
use roost_model::document::{AlarmRuleSpec, AlarmTrigger};
use roost_model::{Level, Status, Timestamp};
use serde_json::json;

use self::leader::{Leader, spec};
use super::support::{id, merge, one_shot, update, update_twin};
use crate::op::ValueChange;
use crate::operation::OperationError;
use crate::{AcknowledgeAlarm, AlarmDryRun, TrimEvents, UpdateTwin};

const TOO_WARM: &str = "$body.t > 8";

fn set_tags(leader: &mut Leader, name: &str, json: &str) {
    leader.replica.update_twin(UpdateTwin {
        tags: merge(json),
        ..update_twin(name)
    });
}

/// Returns whether the acknowledgement was accepted.
fn acknowledge(leader: &mut Leader, since: Timestamp, by: &str) -> bool {
    let operation = AcknowledgeAlarm {
        device: id("a").device,
        rule: "r".to_owned(),
        since,
        by: by.to_owned(),
    };
    let result = leader.replica.execute(operation);
    assert!(matches!(result, Ok(()) | Err(OperationError::AlarmNotOpen)));
    result.is_ok()
}

#[test]
fn a_threshold_comes_from_the_current_twin_and_is_recorded_with_the_value() {
    let mut leader = Leader::new(&["a", "b"]);
    leader.save(&spec("$body.t > $twin.tags.max", 0, ""));
    set_tags(&mut leader, "a", r#"{"max":10}"#);
    leader.send("a", 9);
    leader.send("b", 9);
    leader.run();
    assert_eq!(leader.summary(), [""; 0]);
    set_tags(&mut leader, "a", r#"{"max":8}"#);
    leader.send("a", 9);
    leader.run();
    assert_eq!(leader.summary(), ["a raised"]);
    let values = json!({"$body.t": 9, "$twin.tags.max": 8});
    assert_eq!(leader.events()[0]["values"], values);
    let counts = leader.silence.counts().unwrap()[0];
    assert_eq!((counts.matched, counts.open), (2, 1));
}

#[test]
fn a_message_from_before_the_rule_is_ignored_and_a_modules_counts_for_its_device() {
    let mut leader = Leader::new(&["a", "b", "b/m"]);
    leader.send("a", 9);
    leader.wait(1);
    leader.save(&spec(TOO_WARM, 0, ""));
    leader.send("b/m", 9);
    leader.run();
    assert_eq!(leader.summary(), ["b raised"]);
    assert_eq!(leader.events()[0]["moduleId"], "m");
}

#[test]
fn messages_without_effect_cost_one_write_and_an_idle_partition_none() {
    let mut leader = Leader::new(&["a"]);
    leader.save(&spec(TOO_WARM, 0, ""));
    (0..20).for_each(|_| leader.send("a", 1));
    let entries = leader.replica.log.len();
    leader.run();
    assert_eq!(leader.replica.log.len(), entries);
    (0..10).for_each(|_| leader.wait(60));
    assert_eq!(leader.replica.log.len(), entries + 1);
}

#[test]
fn changes_of_devices_clear_alarms_and_cancel_timers() {
    for (hold_for, expected) in [
        (
            0,
            &["a deviceDeleted", "b deviceDisabled", "c noLongerMatched"][..],
        ),
        (60, &[]),
    ] {
        let mut leader = Leader::new(&["a", "b", "c"]);
        leader.save(&AlarmRuleSpec {
            target_condition: "NOT IS_DEFINED(tags.spare)".to_owned(),
            ..spec(TOO_WARM, hold_for, "")
        });
        for name in ["a", "b", "c"] {
            leader.send(name, 9);
        }
        leader.run();
        let raised = leader.summary().len();
        leader.recreate("a");
        let mut disable = update(&leader.replica.reader().identity(&id("b")).unwrap().unwrap());
        disable.status = Status::Disabled;
        leader.replica.update(disable);
        set_tags(&mut leader, "c", r#"{"spare":true}"#);
        leader.send("c", 9);
        leader.wait(120);
        assert_eq!(leader.summary()[raised..], *expected);
        assert_eq!(leader.timers(), 0);
    }
}

#[test]
fn the_rules_continue_after_retention_has_overtaken_them() {
    let mut leader = Leader::new(&["a"]);
    leader.save(&spec(TOO_WARM, 0, ""));
    leader.send("a", 9);
    leader.run();
    leader.send("a", 1);
    let before = leader.replica.reader().bounds().next;
    leader.replica.run(TrimEvents { before });
    leader.begin_term();
    leader.send("a", 2);
    leader.run();
    assert_eq!(leader.gaps, 1);
    assert_eq!(leader.summary(), ["a conditionCleared"]);
}

#[test]
fn the_first_acknowledgement_of_a_silent_device_stays_and_reaches_the_history() {
    let mut leader = Leader::new(&["a"]);
    leader.save(&AlarmRuleSpec {
        trigger: AlarmTrigger::Silence(Duration::from_secs(10)),
        target_condition: String::new(),
        severity: Severity::Critical,
        options: Default::default(),
    });
    leader.wait(11);
    let since = leader.open()[0].since;
    assert!(!acknowledge(&mut leader, Timestamp(1), "nobody"));
    assert!(acknowledge(&mut leader, since, "first"));
    assert!(acknowledge(&mut leader, since, "second"));
    leader.restore();
    leader.send("a", 1);
    leader.run();
    assert!(!acknowledge(&mut leader, since, "late"));
    let past = leader.history(None).remove(0);
    assert_eq!(past.reason, ClearReason::MessageReceived);
    assert_eq!(past.alarm.severity, Severity::Critical);
    assert_eq!(past.alarm.acknowledgement.unwrap().by, "first");
}

#[test]
fn the_changes_in_logs_of_level_8_cancel_raise_and_clear_alarms() {
    let mut leader = Leader::new(&["a", "b"]);
    leader.save(&spec(TOO_WARM, 30, ""));
    leader.send("a", 9);
    leader.send("b", 9);
    leader.run();
    assert_eq!(leader.timers(), 2);

    leader.replica.level = Level::V0_5;
    let (rule, at) = ("r".to_owned(), leader.replica.now);
    leader.apply_change(ValueChange::CancelTimer {
        device: id("b").device,
        rule: rule.clone(),
    });
    leader.apply_change(ValueChange::ExpireTimer {
        device: id("a").device,
        rule: rule.clone(),
        severity: Severity::Warning,
        at,
    });
    assert_eq!(leader.timers(), 0);
    let revision = leader.open()[0].revision().unwrap();
    leader.apply_change(ValueChange::Clear {
        device: id("a").device,
        rule,
        revision,
        at,
    });
    assert_eq!(leader.summary(), ["a raised", "a conditionCleared"]);
}

#[test]
fn below_level_8_alarms_have_neither_new_fields_nor_a_history() {
    let mut leader = Leader::new(&["a"]);
    leader.replica.level = Level::V0_4;
    leader.save(&AlarmRuleSpec {
        trigger: AlarmTrigger::Silence(Duration::from_secs(10)),
        ..spec(TOO_WARM, 0, "")
    });
    leader.wait(11);
    leader.send("a", 1);
    leader.run();
    let cleared = leader.events().remove(1);
    let fields = Vec::from_iter(cleared.as_object().unwrap().keys().cloned());
    let expected = "deviceId lastMessageTime reason rule silentFor since";
    assert_eq!(fields.join(" "), expected);
    assert!(leader.history(None).is_empty());
}

#[test]
fn the_history_is_bounded_for_each_device_and_for_the_partition() {
    let names = Vec::from_iter((0..102).map(|number| format!("d{number}")));
    let mut leader = Leader::new(&Vec::from_iter(names.iter().map(String::as_str)));
    leader.save(&spec(TOO_WARM, 0, ""));
    let flap = |leader: &mut Leader, name: &str, times: usize| {
        let record = leader
            .replica
            .reader()
            .identity(&id(name))
            .unwrap()
            .unwrap();
        let pair = [r#"{"t":9}"#, r#"{"t":1}"#].map(|body| one_shot(&record, body));
        let records = Vec::from_iter(pair.iter().cycle().take(2 * times).cloned());
        leader.replica.append(&records);
        leader.run();
    };
    flap(&mut leader, "d0", 1);
    flap(&mut leader, "d1", 300);
    assert_eq!(leader.history(Some("d0")).len(), 1);
    assert_eq!(leader.history(Some("d1")).len(), 100);
    for name in &names[2..] {
        flap(&mut leader, name, 100);
    }
    assert_eq!(leader.history(None).len(), 10_000);
    assert!(leader.history(Some("d1")).is_empty());
    assert_eq!(leader.history(Some("d2")).len(), 100);
}

#[test]
fn a_dry_run_finds_the_alarms_that_the_rule_has_raised() {
    let mut leader = Leader::new(&["a"]);
    leader.save(&spec(TOO_WARM, 30, "$body.t < 7"));
    let start = leader.replica.now;
    for value in [9, 1, 9, 9, 8, 6, 9] {
        leader.send("a", value);
        leader.wait(20);
    }
    leader.wait(20);
    let (reader, rules) = (leader.replica.reader(), leader.rules.clone());
    let times = start..leader.replica.now;
    let mut dry_run = AlarmDryRun::new(&reader, &rules, times, u64::MAX, Level::NEWEST).unwrap();
    while !dry_run.step().unwrap() {}
    let result = dry_run.finish().0;
    assert_eq!((result.raised, result.messages, result.matched), (2, 7, 4));
    let past = leader.history(None).remove(0);
    // A dry run writes no events, and so has no times of them.
    let unannounced = |mut alarm: AlarmRecord| {
        alarm
            .details
            .extension
            .0
            .retain(|it| !matches!(it, AlarmField::AnnouncedAt(_)));
        alarm
    };
    assert_eq!(result.alarms[0].alarm, unannounced(past.alarm));
    assert_eq!(result.alarms[0].cleared_at, Some(past.cleared_at));
    assert_eq!(result.alarms[1].alarm, unannounced(leader.open().remove(0)));
}

#[test]
fn a_limited_dry_run_reads_the_newest_events_and_says_where_it_began() {
    let mut leader = Leader::new(&["a"]);
    leader.save(&spec(TOO_WARM, 0, ""));
    let start = leader.replica.now.saturating_add(Duration::from_secs(1));
    // The monitors do not run, so that the stream has only these events.
    for value in [9, 1, 1, 9] {
        leader.replica.now.0 += 20_000;
        leader.send("a", value);
    }
    let newest = leader.replica.reader().bounds().last_enqueued_at;
    let run = |max_events| {
        let (reader, rules) = (leader.replica.reader(), leader.rules.clone());
        let times = start..leader.replica.now;
        let mut dry_run =
            AlarmDryRun::new(&reader, &rules, times, max_events, Level::NEWEST).unwrap();
        assert_eq!(dry_run.available(), 4);
        while !dry_run.step().unwrap() {}
        dry_run.finish().0
    };
    let limited = run(1);
    assert_eq!((limited.messages, limited.is_truncated), (1, true));
    assert_eq!(limited.from, newest);
    assert_eq!(limited.alarms[0].alarm.since, newest);
    let whole = run(4);
    assert_eq!((whole.messages, whole.is_truncated), (4, false));
    assert_eq!((whole.from, whole.raised), (start, 2));
}

#[test]
fn the_coverage_has_the_newest_message_of_quiet_devices_behind_a_busy_one() {
    let mut leader = Leader::new(&["busy", "cooled", "mute", "warm", "warm-door"]);
    for (name, first, last) in [("cooled", 9, 1), ("warm", 1, 9), ("warm-door", 1, 9)] {
        leader.send(name, first);
        leader.send(name, last);
    }
    leader.send_body("warm-door", r#"{"door":"open"}"#);
    leader.wait(600);
    let busy = leader.replica.reader().identity(&id("busy")).unwrap();
    let batch = vec![one_shot(&busy.unwrap(), r#"{"t":1}"#); 1000];
    while leader.replica.reader().recent_window().start.get() < 1000 {
        leader.replica.append(&batch);
    }
    leader.wait(1);
    leader.save(&spec(TOO_WARM, 0, ""));
    leader.run();
    let counts = leader.values.survey().counts()[0].1;
    assert_eq!((counts.judged, counts.unjudged, counts.meeting), (4, 1, 2));
}
