//! Decides which of one device's alarms to raise and clear.

use std::time::Duration;

use roost_model::alarm::{Alarm, AlarmCause, AlarmMutes, AlarmRecord, ClearReason};
use roost_model::document::{AlarmRule, AlarmRules};
use roost_model::query::{Lookup, Program};
use roost_model::{Level, Timestamp};

use crate::error::PartitionError;
use crate::op::AlarmChange;
use crate::query::TwinRow;

/// The longest time for which a new leader raises no alarm.
pub(crate) const MAX_GRACE: Duration = Duration::from_secs(600);
/// How long a new leader waits for a rule that is newer than its copy of the rules. After a restore, the rule may never
/// arrive.
const RULES_TIMEOUT: Duration = Duration::from_secs(60);

/// A hub's rules, ordered by name.
#[derive(Debug)]
pub(super) struct CompiledRules {
    all: Vec<CompiledRule>,
    /// The bit set of the rules on silence.
    pub(super) on_silence: u128,
    last_created_at: Timestamp,
    /// Since when the partition has been able to receive messages.
    available_since: Timestamp,
    pub(super) mutes: AlarmMutes,
    pub(super) level: Level,
}

#[derive(Debug)]
struct CompiledRule {
    name: String,
    rule: AlarmRule,
    condition: Option<Program>,
}

/// The in-memory state of a device. `matched` and `open` are bit sets, in which bit `i` stands for rule `i`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct DeviceState {
    pub(super) matched: u128,
    pub(super) open: u128,
    /// The rule of each open alarm, and whether a mute withholds it.
    pub(super) alarms: Box<[(usize, bool)]>,
    /// When to examine the device again.
    pub(super) due: Option<Timestamp>,
}

impl DeviceState {
    /// Makes the device due no later than `at`.
    pub(super) fn schedule(&mut self, at: Timestamp) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }
}

impl CompiledRules {
    pub(super) fn new(
        rules: &AlarmRules,
        available_since: Timestamp,
    ) -> Result<Self, PartitionError> {
        debug_assert!(rules.by_name.len() <= u128::BITS as usize);
        let mut all = Vec::new();
        let mut on_silence = 0;
        for (name, rule) in &rules.by_name {
            on_silence |= u128::from(rule.value.is_none()) << all.len();
            let condition = rule
                .condition()
                .map_err(|error| PartitionError::row("alarm rule", error))?;
            all.push(CompiledRule {
                name: name.clone(),
                rule: rule.clone(),
                condition,
            });
        }
        Ok(Self {
            all,
            on_silence,
            last_created_at: rules.last_created_at,
            available_since,
            mutes: AlarmMutes::default(),
            level: Level::FLOOR,
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns whether a condition depends on reported properties.
    pub(super) fn depend_on_reported(&self) -> bool {
        let conditions = self
            .all
            .iter()
            .filter_map(|compiled| compiled.condition.as_ref());
        conditions
            .flat_map(Program::lookups)
            .any(|lookup| matches!(lookup, Lookup::Reported(_)))
    }

    /// Returns a device's state and the changes to its `open` alarms. `row` is `None` for a deleted device, and
    /// `event_at` is the time of a message that was seen in the stream.
    pub(super) fn decide(
        &self,
        row: Option<&TwinRow<'_>>,
        open: &[AlarmRecord],
        event_at: Timestamp,
        now: Timestamp,
    ) -> (DeviceState, Vec<AlarmChange>) {
        let mut state = DeviceState::default();
        let mut changes = Vec::new();
        for alarm in open {
            let timeout = self.available_since.saturating_add(RULES_TIMEOUT);
            let written_at = alarm.revision().unwrap_or(alarm.rule_created_at);
            if written_at > self.last_created_at && now < timeout {
                state.schedule(timeout);
            } else if let Some(reason) = self.clear_reason(alarm, row, event_at, now) {
                changes.push(AlarmChange::clear(alarm, reason));
            } else if alarm.details.is_withheld {
                match self.mutes.until(&alarm.id(), now) {
                    Some(until) => state.schedule(until),
                    None => changes.push(AlarmChange::Announce(alarm.id())),
                }
            }
        }
        let Some(row) = row.filter(|row| row.is_enabled()) else {
            return (state, changes);
        };
        let last = row.last_message_at();
        for (index, compiled) in self
            .all
            .iter()
            .enumerate()
            .filter(|(_, compiled)| compiled.matches(row))
        {
            state.matched |= 1 << index;
            let grace = compiled.rule.silent_for.min(MAX_GRACE);
            let due = self
                .deadline(compiled, row, last, now)
                .max(self.available_since.saturating_add(grace));
            if open.iter().any(|alarm| alarm.rule == compiled.name) {
                state.open |= 1 << index;
            } else if compiled.rule.value.is_some() {
                continue;
            } else if now < due {
                state.schedule(due);
            } else {
                let device = row.identity().device.clone();
                let alarm = Alarm::new(
                    device,
                    row.generation(),
                    &compiled.name,
                    &compiled.rule,
                    last,
                );
                let severity = compiled.rule.severity;
                changes.push(
                    match self
                        .mutes
                        .until(&AlarmRecord::from(alarm.clone()).id(), now)
                    {
                        Some(_) => AlarmChange::RaiseMuted(alarm, severity),
                        None => AlarmChange::raise(alarm, severity),
                    },
                );
            }
        }
        let counted = open.iter().filter_map(|alarm| {
            let index = self.all.iter().position(|it| it.name == alarm.rule)?;
            (state.open & (1 << index) != 0).then_some((index, alarm.details.is_withheld))
        });
        state.alarms = counted.collect();
        (state, changes)
    }

    fn deadline(
        &self,
        compiled: &CompiledRule,
        row: &TwinRow<'_>,
        last_message_at: Timestamp,
        now: Timestamp,
    ) -> Timestamp {
        let mut silent_since = if last_message_at.is_never() {
            row.created_at().max(compiled.rule.created_at)
        } else {
            last_message_at
        };
        // The monitor was started again when the clock was set back.
        if silent_since.is_ahead_of(now) {
            silent_since = self.available_since;
        }
        silent_since.saturating_add(compiled.rule.silent_for)
    }

    fn clear_reason(
        &self,
        alarm: &AlarmRecord,
        row: Option<&TwinRow<'_>>,
        event_at: Timestamp,
        now: Timestamp,
    ) -> Option<ClearReason> {
        let Some(row) = row.filter(|row| row.generation() == alarm.generation) else {
            return Some(ClearReason::DeviceDeleted);
        };
        let Some(compiled) = self
            .all
            .iter()
            .find(|compiled| compiled.rule.created_at == alarm.rule_created_at)
        else {
            return Some(ClearReason::RuleDeleted);
        };
        if !row.is_enabled() {
            return Some(ClearReason::DeviceDisabled);
        } else if self.level >= Level::V0_8 && alarm.began_at() < row.handed_over_at(now) {
            return Some(ClearReason::HandedOver);
        } else if !compiled.matches(row) {
            return Some(ClearReason::NoLongerMatched);
        } else if compiled.rule.revision() != alarm.revision() {
            // The monitor of values decides whether an alarm outlasts its condition.
            let is_earlier =
                alarm.revision().is_some() && alarm.revision() < compiled.rule.revision();
            return (!is_earlier).then_some(ClearReason::RuleChanged);
        }
        let AlarmCause::Silence {
            silent_for,
            last_message_at,
        } = alarm.cause
        else {
            return None;
        };
        let mut times = [row.last_message_at(), event_at].into_iter();
        if times.any(|time| time.follows(last_message_at, now)) {
            Some(ClearReason::MessageReceived)
        } else if compiled.rule.silent_for > silent_for
            && now < self.deadline(compiled, row, last_message_at, now)
        {
            Some(ClearReason::RuleChanged)
        } else {
            None
        }
    }
}

impl CompiledRule {
    fn matches(&self, row: &TwinRow<'_>) -> bool {
        self.condition
            .as_ref()
            .is_none_or(|condition| row.matches(condition))
    }
}
