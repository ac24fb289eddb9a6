//! Batches, repeated readings, several senders of one field, and a clock that is corrected.

use roost_model::Level;
use roost_model::document::{AlarmRule, AlarmRuleSpec, AlarmTrigger};
use serde_json::{Value, json};

use super::TOO_WARM;
use super::leader::{Leader, spec};

const YEAR: u64 = 365 * 86_400_000;

fn start(spec: &AlarmRuleSpec) -> Leader {
    let mut leader = Leader::new(&["a", "a/m", "a/n"]);
    leader.replica.now.0 += 50 * YEAR;
    leader.save(spec);
    leader
}

/// Sends a body, and returns the number of open alarms.
fn send(leader: &mut Leader, sender: &str, body: Value) -> usize {
    leader.send_body(sender, &body.to_string());
    leader.run();
    leader.open().len()
}

#[test]
fn every_item_is_tested_once_the_upgrade_is_finished() {
    let batch = json!({"readings": [{"t": 15}, {"t": 16}, {"t": 4}]});
    for (level, field, events) in [
        (Level::NEWEST, "readings[*].t", 1),
        (Level::NEWEST, "readings[2].t", 0),
        (Level::FLOOR, "readings[*].t", 0),
    ] {
        let mut leader = Leader::new(&["a"]);
        leader.replica.level = level;
        leader.save(&spec(&format!("field('{field}') > 8"), 0, ""));
        send(&mut leader, "a", batch.clone());
        assert_eq!(leader.summary().len(), events, "{field} at {level}");
    }
}

#[test]
fn a_cold_item_ends_the_alarm_of_a_warm_one_only_if_it_is_later() {
    for (seconds_later, open) in [(0, 1), (1, 0)] {
        let mut rule = spec("field('[*].t') > 8", 0, "");
        rule.options.time_from = "field('[*].at')".to_owned();
        let mut leader = start(&rule);
        let at = leader.replica.now.as_secs() - 60;
        let batch = json!([{"at": at, "t": 15}, {"at": at + seconds_later, "t": 4}]);
        assert_eq!(send(&mut leader, "a", batch), open);
    }
}

#[test]
fn an_alarm_from_before_the_upgrade_is_ended_only_by_its_own_source() {
    let mut leader = Leader::new(&["a", "a/m", "a/n"]);
    leader.replica.level = Level::FLOOR;
    leader.save(&spec(TOO_WARM, 0, ""));
    assert_eq!(send(&mut leader, "a/m", json!({"t": 15})), 1);
    leader.replica.level = Level::NEWEST;
    leader.begin_term();
    assert_eq!(send(&mut leader, "a/n", json!({"t": 4})), 1);
    assert_eq!(send(&mut leader, "a/m", json!({"t": 4})), 0);
    assert_eq!(leader.summary().len(), 2);
}

#[test]
fn an_alarm_stays_until_each_module_that_was_warm_is_cold() {
    for clear_when in ["", "$body.t < 6"] {
        let mut leader = start(&spec(TOO_WARM, 0, clear_when));
        for (sender, t, open) in [
            ("a/m", 15, 1),
            ("a/n", 4, 1),
            ("a", 4, 1),
            ("a/n", 16, 1),
            ("a/m", 4, 1),
            ("a/n", 4, 0),
        ] {
            assert_eq!(
                send(&mut leader, sender, json!({"t": t})),
                open,
                "{sender} {t}"
            );
            leader.restore();
        }
        assert_eq!(leader.summary().len(), 2);
    }
}

#[test]
fn another_module_ends_neither_a_timer_nor_a_hysteresis_but_can_reset_the_alarm() {
    let mut leader = start(&spec(TOO_WARM, 5, "$body.t < 6"));
    send(&mut leader, "a/m", json!({"t": 15}));
    send(&mut leader, "a/n", json!({"t": 4}));
    leader.wait(6);
    assert_eq!(send(&mut leader, "a/m", json!({"t": 7})), 1);
    assert_eq!(send(&mut leader, "a/n", json!({"t": 4})), 1);
    assert_eq!(send(&mut leader, "a/m", json!({"t": 4})), 0);

    for clear_when in [
        "$body.reset = 1",
        "$connectionModuleId = 'n' AND $body.t < 6",
    ] {
        let mut leader = start(&spec(TOO_WARM, 0, clear_when));
        assert_eq!(send(&mut leader, "a/m", json!({"t": 15})), 1);
        assert_eq!(send(&mut leader, "a/n", json!({"t": 4, "reset": 1})), 0);
    }
}

#[test]
fn a_changed_rule_judges_each_source_by_its_own_last_message() {
    for (other, threshold, open) in [(4, 10, 1), (9, 10, 1), (4, 20, 0), (30, 20, 1)] {
        let mut leader = start(&spec(TOO_WARM, 0, ""));
        send(&mut leader, "a/m", json!({"t": 15}));
        send(&mut leader, "a/n", json!({"t": other}));
        leader.save(&spec(&format!("$body.t > {threshold}"), 0, ""));
        leader.run();
        assert_eq!(leader.open().len(), open, "{other} {threshold}");
        assert_eq!(send(&mut leader, "a", json!({"t": 4})), open);
        send(&mut leader, "a/m", json!({"t": 4}));
        assert_eq!(send(&mut leader, "a/n", json!({"t": 4})), 0);
    }
}

#[test]
fn a_module_that_was_created_while_the_clock_was_ahead_raises_alarms() {
    let mut leader = start(&spec(TOO_WARM, 0, ""));
    leader.replica.now.0 += YEAR;
    leader.replica.create("b");
    leader.replica.create("b/m");
    leader.replica.now.0 -= YEAR;
    leader.begin_term();
    assert_eq!(send(&mut leader, "b/m", json!({"t": 15})), 1);
}

#[test]
fn a_repeated_reading_is_skipped_and_a_late_one_is_judged() {
    let mut rule = spec("field('[*].t') > 8", 0, "");
    rule.options.time_from = "field('[*].at')".to_owned();
    let mut leader = start(&rule);
    let first = leader.replica.now.as_secs() - 7200;
    let batch =
        |minute: u64, t| json!([0, 1].map(|n| json!({"at": first + 60 * (minute + n), "t": t})));
    assert_eq!(send(&mut leader, "a", batch(10, 15)), 1);
    assert_eq!(send(&mut leader, "a", batch(20, 4)), 0);
    assert_eq!(send(&mut leader, "a", batch(10, 15)), 0);
    leader.restore();
    assert_eq!(send(&mut leader, "a", batch(10, 15)), 0);
    // The late batch raises an alarm, and the repeated cold one says nothing new about it.
    assert_eq!(send(&mut leader, "a", batch(0, 15)), 1);
    assert_eq!(send(&mut leader, "a", batch(20, 4)), 1);
    assert_eq!(send(&mut leader, "a", batch(30, 4)), 0);
    // One of these two readings is new.
    assert_eq!(send(&mut leader, "a", batch(11, 15)), 1);
    assert_eq!(leader.summary().len(), 5);
}

#[test]
fn alarms_are_raised_in_time_after_a_clock_that_was_ahead_is_corrected() {
    let on_silence = AlarmRuleSpec {
        trigger: AlarmTrigger::Silence(AlarmRule::MIN_SILENT_FOR),
        ..spec(TOO_WARM, 0, "")
    };
    for (rule, sends_again) in [
        (&on_silence, false),
        (&on_silence, true),
        (&spec(TOO_WARM, 5, ""), false),
    ] {
        let mut leader = start(rule);
        leader.replica.now.0 += YEAR;
        leader.send("a", 15);
        leader.run();
        leader.replica.now.0 -= YEAR;
        leader.begin_term();
        leader.wait(3);
        if sends_again {
            leader.send("a", 15);
            leader.wait(8);
        }
        assert_eq!(leader.open().len(), 0);
        leader.wait(8);
        assert_eq!(leader.open().len(), 1);
        assert_eq!(send(&mut leader, "a", json!({"t": 4})), 0);
    }
}
