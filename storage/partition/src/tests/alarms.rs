//! The time of a device's last message, and alarms for silent devices.

use std::collections::BTreeSet;
use std::time::Duration;

use roost_model::document::AlarmRules;
use roost_model::event::EventKind;
use roost_model::query::{Program, Source};
use roost_model::{Level, Precondition, Status, Timestamp};
use serde_json::Value;

use super::support::{GROUP, PARTITION, Replica, id, merge, one_shot, update, update_twin, will};
use crate::operation::ChangeAlarms;
use crate::table::window;
use crate::{AlarmChange, AlarmMonitor, DeleteIdentity, DetachReason, UpdateTwin};

const SILENT_FOR: Duration = Duration::from_secs(10);

/// A replica with one rule, driven as its leader would.
struct Leader {
    replica: Replica,
    rules: AlarmRules,
    monitor: AlarmMonitor,
}

impl Leader {
    fn new(devices: &[&str]) -> Self {
        let mut replica = Replica::new();
        replica.level = Level::V0_4;
        for device in devices {
            replica.create(device);
        }
        let mut rules = AlarmRules::default();
        rules
            .put("r", SILENT_FOR, "NOT IS_DEFINED(tags.spare)", replica.now)
            .unwrap();
        let monitor = AlarmMonitor::new(&replica.reader(), &rules, replica.now).unwrap();
        Self {
            replica,
            rules,
            monitor,
        }
    }

    fn begin_term(&mut self) {
        self.monitor =
            AlarmMonitor::new(&self.replica.reader(), &self.rules, self.replica.now).unwrap();
    }

    fn apply(&mut self, changes: Vec<AlarmChange>) {
        self.replica.run(ChangeAlarms {
            hub: "hub".to_owned(),
            changes,
        });
    }

    /// Advances the clock, and applies and returns the changes that are due.
    fn advance(&mut self, seconds: u64) -> Vec<AlarmChange> {
        self.replica.now.0 += seconds * 1000;
        let mut all = Vec::new();
        loop {
            let changes = self.monitor.step(self.replica.now).unwrap();
            if changes.is_empty() && !self.monitor.has_backlog() {
                return all;
            }
            all.extend(changes.clone());
            self.apply(changes);
        }
    }

    fn send_without_session(&mut self, name: &str) {
        let record = self.replica.reader().identity(&id(name)).unwrap().unwrap();
        self.replica.append(&[one_shot(&record, "x")]);
    }

    fn delete(&mut self, name: &str) {
        self.replica.run(DeleteIdentity {
            identity: id(name),
            precondition: Precondition::None,
        });
    }

    fn last_message_at(&self, name: &str) -> Timestamp {
        self.replica
            .reader()
            .last_message_at(&id(name).device)
            .unwrap()
    }

    /// Returns `DEVICE raised` or `DEVICE REASON` for each event of an alarm.
    fn events(&self) -> Vec<String> {
        let reader = self.replica.reader();
        let batches = reader
            .events(reader.bounds().begin, usize::MAX, usize::MAX)
            .unwrap();
        let records = batches.iter().flat_map(|batch| batch.iter());
        records
            .map(|record| record.unwrap().1)
            .filter(|record| record.kind() == EventKind::DeviceAlarm)
            .map(|record| {
                let body: Value = serde_json::from_slice(&record.event().unwrap().body).unwrap();
                let device = body["deviceId"].as_str().unwrap();
                format!("{device} {}", body["reason"].as_str().unwrap_or("raised"))
            })
            .collect()
    }
}

#[test]
fn the_last_message_time_outlives_sessions_and_modules_but_not_the_device() {
    let mut leader = Leader::new(&["d", "d/m", "d2"]);
    for name in ["d", "d/m"] {
        leader.replica.attach(name);
        leader.replica.send_event(name, "x");
        let sent = leader.replica.now;
        assert_eq!(leader.last_message_at("d"), sent);
        leader.replica.attach(name);
        assert_eq!(leader.last_message_at("d"), sent);
    }
    leader.replica.send_event("d/m", "x");
    let sent = leader.replica.now;
    leader.delete("d/m");
    assert_eq!(leader.last_message_at("d"), sent);
    let text = format!("lastMessageTime = '{}'", sent.to_iso());
    let condition = Program::of_condition(&text, Source::Devices).unwrap();
    let found = leader.replica.reader().select_targets(&condition, &[], 10);
    assert_eq!(found.unwrap().0, [id("d")]);

    leader.replica.create("d/m");
    leader.replica.attach("d/m");
    leader.replica.send_event("d/m", "x");
    leader.delete("d");
    assert_eq!(leader.last_message_at("d"), Timestamp::NEVER);
}

#[test]
fn a_sessions_last_message_time_is_saved_before_a_fork() {
    let mut leader = Leader::new(&["d"]);
    leader.replica.attach("d");
    leader.replica.send_event("d", "x");
    let sent = leader.replica.now;
    let store = &leader.replica.store;
    crate::save_last_messages(store, GROUP, PARTITION).unwrap();
    crate::fork(store, GROUP, PARTITION, bytes::Bytes::new(), sent, 0).unwrap();
    leader.replica.switch_to(GROUP);
    assert_eq!(leader.last_message_at("d"), sent);
}

#[test]
fn a_sessionless_message_updates_the_last_message_time_from_level_7() {
    let mut leader = Leader::new(&["d"]);
    for level in [Level::DOCUMENTS, Level::V0_4] {
        leader.replica.level = level;
        leader.send_without_session("d");
        let last = leader.last_message_at("d");
        assert_eq!(last == leader.replica.now, level == Level::V0_4);
        let record = leader.replica.reader().identity(&id("d")).unwrap();
        assert_eq!(record.unwrap().last_activity_at, last);
    }
}

#[test]
fn the_index_finds_the_message_that_clears_an_alarm() {
    // The message is in the open window, or in a stored one.
    for later in [0, 1, 40] {
        let mut leader = Leader::new(&["busy", "quiet"]);
        leader.replica.attach("quiet");
        assert_eq!(leader.advance(10).len(), 2);
        leader.send_without_session("busy");
        leader.advance(5);
        let reader = leader.replica.reader();
        let from = reader.bounds().next;
        let is_quiet = |hash: u32| hash == window::hash(b"quiet");
        let skip = || {
            reader
                .skip_to_match(from..reader.bounds().next, &is_quiet)
                .unwrap()
        };
        (0..40).for_each(|_| leader.send_without_session("busy"));
        let message = reader.bounds().next;
        assert_eq!(skip(), message);
        leader.replica.send_event("quiet", "x");
        (0..later).for_each(|_| leader.send_without_session("busy"));
        assert_eq!(skip(), message);
        leader.advance(0);
        assert_eq!(leader.events()[3..], ["quiet messageReceived"]);
    }
}

#[test]
fn a_new_leader_delays_alarms_and_a_message_before_the_apply_prevents_one() {
    let mut leader = Leader::new(&["a", "b"]);
    leader.advance(9);
    leader.begin_term();
    assert!(leader.advance(9).is_empty());
    leader.replica.now.0 += 1000;
    let decided = leader.monitor.step(leader.replica.now).unwrap();
    assert_eq!(decided.len(), 2);
    leader.send_without_session("a");
    leader.apply(decided);
    assert_eq!(leader.events(), ["b raised"]);
}

#[test]
fn an_alarm_is_cleared_with_its_reason_but_not_by_a_connection_or_a_will() {
    let mut leader = Leader::new(&["a", "b", "c", "d", "e"]);
    assert_eq!(leader.advance(10).len(), 5);
    leader.advance(5);
    leader.send_without_session("a");
    leader.delete("b");
    let replica = &mut leader.replica;
    let mut disable = update(&replica.reader().identity(&id("c")).unwrap().unwrap());
    disable.status = Status::Disabled;
    replica.update(disable);
    replica.update_twin(UpdateTwin {
        tags: merge(r#"{"spare":true}"#),
        ..update_twin("d")
    });
    replica.attach_with("e", |attach| attach.will = Some(will("gone")));
    replica.detach("e", DetachReason::NodeLost);
    leader.advance(0);
    leader.rules.by_name.clear();
    leader.begin_term();
    leader.advance(0);
    assert_eq!(
        leader.events()[5..],
        [
            "a messageReceived",
            "b deviceDeleted",
            "c deviceDisabled",
            "d noLongerMatched",
            "e ruleDeleted"
        ]
    );
    assert!(leader.monitor.is_finished());
}

#[test]
fn raised_and_cleared_alternate_across_new_leaders_and_repeated_proposals() {
    const DEVICES: [&str; 3] = ["a", "b", "c"];
    for seed in 1..=4_u64 {
        let mut state = seed;
        let mut below = |limit: usize| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (state >> 33) as usize % limit
        };
        let mut leader = Leader::new(&DEVICES);
        let mut proposed = Vec::new();
        for _ in 0..300 {
            let name = DEVICES[below(DEVICES.len())];
            match below(10) {
                0 => leader.begin_term(),
                1 => leader.apply(proposed.clone()),
                2 => leader.send_without_session(name),
                3 => {
                    leader.replica.attach(name);
                    leader.replica.send_event(name, "x");
                }
                4 => {
                    leader.delete(name);
                    leader.replica.create(name);
                }
                _ => proposed.extend(leader.advance(below(8) as u64)),
            }
        }
        leader.advance(10);
        let mut open = BTreeSet::new();
        for event in leader.events() {
            let alternates = match event.split_once(' ').unwrap() {
                (device, "raised") => open.insert(device.to_owned()),
                (device, _) => open.remove(device),
            };
            assert!(alternates, "seed {seed}: {event}");
        }
        assert_eq!(open.len(), DEVICES.len(), "seed {seed}");
        assert_eq!(leader.monitor.counts().unwrap()[0].open, 3, "seed {seed}");
    }
}
