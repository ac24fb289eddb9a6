//! Compares the alarms of seeded histories with those of a model that has no cursor, no lag and no failover.

use roost_model::Timestamp;
use serde_json::Value;

use super::leader::{Leader, spec};
use crate::operation::OperationError;

const DEVICES: [&str; 3] = ["a", "b", "c"];

#[derive(Debug, Clone, Copy, PartialEq)]
struct Rule {
    above: u64,
    hold_for_seconds: u64,
    clear_below: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
enum State {
    #[default]
    Normal,
    /// With the time and the value of the message.
    Pending(Timestamp, u64),
    Raised,
}

/// The expected alarm of one device.
#[derive(Debug, Default)]
struct Model {
    state: State,
    events: Vec<String>,
    last_value: u64,
}

impl Model {
    fn advance(&mut self, rule: Rule, now: Timestamp) {
        if let State::Pending(at, value) = self.state {
            let due = Timestamp(at.0 + rule.hold_for_seconds * 1000);
            if due <= now {
                self.state = State::Raised;
                self.events.push(format!("{value} at {}", due.to_iso()));
            }
        }
    }

    fn receive(&mut self, rule: Rule, value: u64, at: Timestamp) {
        self.advance(rule, at);
        self.last_value = value;
        match (self.state, value > rule.above) {
            (State::Normal, true) => self.state = State::Pending(at, value),
            (State::Pending(..), false) => self.state = State::Normal,
            (State::Raised, false) if rule.clear_below.is_none_or(|below| value < below) => {
                self.reset("conditionCleared");
            }
            _ => {}
        }
        self.advance(rule, at);
    }

    fn reset(&mut self, reason: &str) {
        if std::mem::take(&mut self.state) == State::Raised {
            self.events.push(reason.to_owned());
        }
    }
}

/// A linear congruential generator, with its seed.
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.0 >> 33) % limit
    }
}

struct History {
    random: Random,
    /// Whether the monitors catch up around each change of the rule or a device. Only then is the model exact.
    is_orderly: bool,
    rule: Rule,
    models: [Model; 3],
    leader: Leader,
}

impl History {
    fn save_rule(&mut self) {
        let rule = self.rule;
        let clear_when = rule.clear_below.map(|below| format!("$body.t < {below}"));
        self.leader.save(&spec(
            &format!("$body.t > {}", rule.above),
            rule.hold_for_seconds,
            &clear_when.unwrap_or_default(),
        ));
    }

    fn send(&mut self, device: usize, value: u64) {
        self.leader.send(DEVICES[device], value);
        self.models[device].receive(self.rule, value, self.leader.replica.now);
    }

    /// Evaluates all events, and lets the cursor be stored.
    fn catch_up(&mut self) {
        self.leader.run();
        self.leader.wait(5);
        for model in &mut self.models {
            model.advance(self.rule, self.leader.replica.now);
        }
    }

    fn change(&mut self, device: usize) {
        if self.is_orderly {
            self.catch_up();
        }
        let mut reason = None;
        match self.random.below(5) {
            0 => {
                self.leader.recreate(DEVICES[device]);
                self.models[device].reset("deviceDeleted");
            }
            1 => {
                self.leader.rules.by_name.clear();
                reason = Some("ruleDeleted");
            }
            2 => {
                self.rule.above = if self.rule.above == 8 { 9 } else { 8 };
                reason = Some("ruleChanged");
            }
            3 => self.rule.hold_for_seconds = 10 * self.random.below(3),
            _ => self.rule.clear_below = [None, Some(7), Some(10)][self.random.below(3) as usize],
        }
        if let Some(reason) = reason {
            let keeps = reason == "ruleChanged";
            let ended = self
                .models
                .iter_mut()
                .filter(|model| !keeps || model.last_value <= self.rule.above);
            ended.for_each(|model| model.reset(reason));
        }
        self.save_rule();
        if self.is_orderly {
            self.catch_up();
        }
    }

    fn step(&mut self) {
        let device = self.random.below(3) as usize;
        match self.random.below(100) {
            0..45 => {
                let value = 5 + self.random.below(8);
                self.send(device, value);
            }
            45..52 => self.leader.send_body(DEVICES[device], r#"{"humidity":1}"#),
            52..64 => {
                let milliseconds = self.random.below(15_000);
                self.leader.replica.now.0 += milliseconds;
            }
            64..78 => _ = self.leader.step_values(),
            78..82 => _ = self.leader.step_silence(),
            82..87 => self.leader.run(),
            87..92 => {
                // The leader fails before its last decision is committed.
                self.leader.values.step(self.leader.replica.now).unwrap();
                self.leader.begin_term();
            }
            92..95 => {
                if let Some(repeated) = self.leader.applied.last().cloned() {
                    let outcome = self.leader.replica.execute(repeated);
                    assert_eq!(outcome, Err(OperationError::StaleEvaluation));
                }
            }
            95..99 => self.change(device),
            _ => self.leader.restore(),
        }
    }
}

fn describe(event: &Value) -> String {
    let since = event["since"].as_str().unwrap();
    match event["reason"].as_str() {
        Some(reason) => reason.to_owned(),
        None => format!("{} at {since}", event["values"]["$body.t"]),
    }
}

#[test]
fn alarms_follow_the_model_through_flapping_gaps_rule_changes_failovers_and_restores() {
    for seed in 1..=12 {
        let mut history = History {
            random: Random(seed),
            is_orderly: seed <= 8,
            rule: Rule {
                above: 8,
                hold_for_seconds: 10 * (seed % 2),
                clear_below: None,
            },
            models: Default::default(),
            leader: Leader::new(&DEVICES),
        };
        history.save_rule();
        (0..500).for_each(|_| history.step());
        for (value, open) in [(20, DEVICES.len()), (0, 0)] {
            (0..DEVICES.len()).for_each(|device| history.send(device, value));
            history.leader.wait(30);
            history.catch_up();
            assert_eq!(history.leader.open().len(), open, "seed {seed}");
            let counts = history.leader.silence.counts().unwrap()[0];
            assert_eq!(counts.open, open as u64, "seed {seed}");
            assert_eq!(history.leader.timers(), 0, "seed {seed}");
        }
        let events = history.leader.events();
        for (device, model) in DEVICES.into_iter().zip(&history.models) {
            let events = Vec::from_iter(events.iter().filter(|event| event["deviceId"] == device));
            for (index, event) in events.iter().enumerate() {
                let is_raised = event["reason"].is_null();
                assert_eq!(is_raised, index % 2 == 0, "seed {seed}: {event}");
            }
            let past = history.leader.history(Some(device));
            assert_eq!(past.len() * 2, events.len(), "seed {seed}");
            if history.is_orderly {
                let found = Vec::from_iter(events.into_iter().map(describe));
                assert_eq!(found, model.events, "seed {seed}, device {device}");
            }
        }
    }
}
