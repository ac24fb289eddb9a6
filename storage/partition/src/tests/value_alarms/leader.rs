//! A replica with all alarm monitors, driven as its leader would.

use std::time::Duration;

use roost_model::alarm::{AlarmMutes, AlarmRecord, PastAlarm, Severity};
use roost_model::document::{AlarmRuleSpec, AlarmRules, AlarmTrigger, RuleGroup, ValueTrigger};
use roost_model::event::EventKind;
use roost_model::kv::{Key, Keyspace};
use roost_model::{Level, Precondition};
use serde_json::Value;

use crate::op::{AlarmEvaluation, ValueChange};
use crate::operation::{ChangeAlarms, EvaluateAlarms, EvaluateWindows};
use crate::tests::backups::restored;
use crate::tests::support::{Replica, id, one_shot};
use crate::{AlarmMonitor, DeleteIdentity, ValueMonitor};

/// Its methods change and read the rule `r`.
pub(super) struct Leader {
    pub(super) rules: AlarmRules,
    pub(super) mutes: AlarmMutes,
    pub(super) silence: AlarmMonitor,
    pub(super) values: ValueMonitor,
    pub(super) windows: ValueMonitor,
    /// The evaluations that were applied.
    pub(super) applied: Vec<EvaluateAlarms>,
    pub(super) gaps: usize,
    /// Last, so that the monitors do not keep its database open.
    pub(super) replica: Replica,
}

pub(super) fn spec(raise_when: &str, hold_for_seconds: u64, clear_when: &str) -> AlarmRuleSpec {
    AlarmRuleSpec {
        trigger: AlarmTrigger::Value(ValueTrigger {
            raise_when: raise_when.to_owned(),
            hold_for: Duration::from_secs(hold_for_seconds),
            clear_when: clear_when.to_owned(),
        }),
        target_condition: String::new(),
        severity: Severity::Warning,
        options: Default::default(),
    }
}

fn monitor(replica: &Replica, rules: &AlarmRules, group: RuleGroup) -> ValueMonitor {
    ValueMonitor::new(&replica.reader(), rules, group, replica.now, replica.level).unwrap()
}

impl Leader {
    pub(super) fn new(identities: &[&str]) -> Self {
        let mut replica = Replica::new();
        replica.level = Level::NEWEST;
        for name in identities {
            replica.create(name);
        }
        let (reader, rules) = (replica.reader(), AlarmRules::default());
        Self {
            silence: AlarmMonitor::new(&reader, &rules, replica.now).unwrap(),
            values: monitor(&replica, &rules, RuleGroup::Plain),
            windows: monitor(&replica, &rules, RuleGroup::Windowed),
            rules,
            mutes: AlarmMutes::default(),
            applied: Vec::new(),
            gaps: 0,
            replica,
        }
    }

    /// Returns the previous monitors of values and of windows.
    pub(super) fn begin_term(&mut self) -> [ValueMonitor; 2] {
        let (reader, now) = (self.replica.reader(), self.replica.now);
        self.silence = AlarmMonitor::new(&reader, &self.rules, now).unwrap();
        [
            (&mut self.values, RuleGroup::Plain),
            (&mut self.windows, RuleGroup::Windowed),
        ]
        .map(|(own, group)| std::mem::replace(own, monitor(&self.replica, &self.rules, group)))
    }

    /// Continues with the changed rules.
    pub(super) fn apply_rules(&mut self) {
        let [values, windows] = self.begin_term();
        self.values.continue_from(values);
        self.windows.continue_from(windows);
    }

    pub(super) fn save(&mut self, spec: &AlarmRuleSpec) {
        self.rules.save("r", spec, self.replica.now).unwrap();
        self.apply_rules();
    }

    /// Continues with a restored backup.
    pub(super) fn restore(&mut self) {
        let target = restored(&mut self.replica, |_, _| {});
        let _source = std::mem::replace(&mut self.replica, target);
        self.begin_term();
    }

    pub(super) fn recreate(&mut self, name: &str) {
        self.replica.run(DeleteIdentity {
            identity: id(name),
            precondition: Precondition::None,
        });
        self.replica.create(name);
    }

    pub(super) fn send(&mut self, name: &str, value: u64) {
        self.send_body(name, &format!(r#"{{"t":{value}}}"#));
    }

    pub(super) fn send_body(&mut self, name: &str, body: &str) {
        let record = self.replica.reader().identity(&id(name)).unwrap().unwrap();
        self.replica.append(&[one_shot(&record, body)]);
    }

    /// Runs one step of the rules on values. Returns whether there may be more to do.
    pub(super) fn step_values(&mut self) -> bool {
        let step = self.values.step(self.replica.now).unwrap();
        self.gaps += usize::from(step.has_skipped);
        let Some(mut evaluation) = step.evaluation.map(Box::new) else {
            return step.has_backlog;
        };
        let hub = "hub".to_owned();
        evaluation.mute(&self.mutes, self.replica.now);
        let operation = EvaluateAlarms { hub, evaluation };
        self.replica.execute(operation.clone()).unwrap();
        self.applied.push(operation);
        true
    }

    /// Like [`Leader::step_values`], for the rules with windows.
    pub(super) fn step_windows(&mut self) -> bool {
        let step = self.windows.step(self.replica.now).unwrap();
        let Some(evaluation) = step.evaluation.map(Box::new) else {
            return step.has_backlog;
        };
        let hub = "hub".to_owned();
        self.replica
            .run(EvaluateWindows(EvaluateAlarms { hub, evaluation }));
        true
    }

    /// Applies a change that no monitor has proposed.
    pub(super) fn apply_change(&mut self, change: ValueChange) {
        let from = self
            .replica
            .reader()
            .alarm_cursor(RuleGroup::Plain)
            .unwrap();
        let evaluation = Box::new(AlarmEvaluation {
            from,
            to: from.unwrap(),
            changes: vec![change],
        });
        let hub = "hub".to_owned();
        self.replica
            .execute(EvaluateAlarms { hub, evaluation })
            .unwrap();
    }

    /// Like [`Leader::step_values`], for the other monitor.
    pub(super) fn step_silence(&mut self) -> bool {
        self.silence
            .configure(self.mutes.clone(), self.replica.level, self.replica.now);
        let changes = self.silence.step(self.replica.now).unwrap();
        if changes.is_empty() {
            return self.silence.has_backlog();
        }
        let hub = "hub".to_owned();
        self.replica.run(ChangeAlarms { hub, changes });
        true
    }

    /// Runs the monitors until none has anything to do.
    pub(super) fn run(&mut self) {
        while self.step_values()
            || self.values.survey().step().unwrap()
            || self.step_windows()
            || self.windows.survey().step().unwrap()
            || self.step_silence()
        {}
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        self.replica.now.0 += seconds * 1000;
        self.run();
    }

    pub(super) fn open(&self) -> Vec<AlarmRecord> {
        self.replica.reader().open_alarms(None, 1000).unwrap()
    }

    pub(super) fn timers(&self) -> u64 {
        let prefix = Key::new(Keyspace::PendingAlarm, "");
        self.replica.reader().count_entries(&prefix).unwrap()
    }

    /// Returns the past alarms, newest first. Reads them in pages.
    pub(super) fn history(&self, device: Option<&str>) -> Vec<PastAlarm> {
        let (reader, device) = (self.replica.reader(), device.map(|name| id(name).device));
        let mut all = Vec::new();
        let mut before = None;
        loop {
            let page = reader.past_alarms(Some("r"), (device.as_ref(), ""), None, before, 999);
            let page = page.unwrap();
            let Some((last, _)) = page.last() else {
                return all;
            };
            before = Some(*last);
            all.extend(page.into_iter().map(|(_, past)| past));
        }
    }

    /// Returns the bodies of the alarms' events.
    pub(super) fn events(&self) -> Vec<Value> {
        let reader = self.replica.reader();
        let batches = reader.events(reader.bounds().begin, usize::MAX, usize::MAX);
        let batches = batches.unwrap();
        let records = batches.iter().flat_map(|batch| batch.iter());
        records
            .map(|record| record.unwrap().1)
            .filter(|record| record.kind() == EventKind::DeviceAlarm)
            .map(|record| serde_json::from_slice(&record.event().unwrap().body).unwrap())
            .collect()
    }

    /// Returns `DEVICE raised` or `DEVICE REASON` for each event. A sensor replaces its device.
    pub(super) fn summary(&self) -> Vec<String> {
        let describe = |body: &Value| {
            let device = body["sensor"]
                .as_str()
                .or(body["deviceId"].as_str())
                .unwrap();
            format!("{device} {}", body["reason"].as_str().unwrap_or("raised"))
        };
        self.events().iter().map(describe).collect()
    }
}
