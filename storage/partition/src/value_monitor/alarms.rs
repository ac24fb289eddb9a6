//! The pending and raised alarms of a partition, and their changes that have yet to be proposed.

use std::collections::BTreeMap;
use std::sync::Arc;

use roost_model::DeviceId;
use roost_model::alarm::{AlarmSources, FaultKind, ValueCause, Verdict};
use roost_model::document::RuleOptions;

use super::phases::{Phases, Slot};
use super::rule_set::RuleIndex;
use super::rules::Rules;
use super::sources::record_source;
use super::transition::{Arrival, Transition};
use crate::op::{AlarmUpdate, ValueChange};
use crate::table::identity;

/// The number of changes after which no further event or timer is handled, until the changes are taken.
pub(super) const MAX_CHANGES: usize = 256;
/// The number of changes after which the remaining items of a message end no alarm. It bounds their flapping.
const MAX_ITEM_CHANGES: usize = 4096;

#[derive(Debug)]
pub(super) struct Alarms {
    pub(super) rules: Arc<Rules>,
    pub(super) phases: Phases,
    /// The sources of each alarm that has any. Its rule has no sensors.
    pub(super) sources: BTreeMap<(DeviceId, RuleIndex), AlarmSources>,
    pub(super) changes: Vec<ValueChange>,
}

/// What a verdict can do to its alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Nothing,
    Continues,
    StartsOrEnds,
}

impl Alarms {
    pub(super) fn is_full(&self) -> bool {
        self.changes.len() >= MAX_CHANGES
    }

    pub(super) fn change(
        &mut self,
        device: &DeviceId,
        slot: &Slot,
        change: impl FnOnce(&mut Transition<'_>),
    ) {
        let rule = &self.rules.all[slot.rule];
        let mut transition = Transition {
            rule,
            device,
            sensor: &slot.sensor,
            phase: self
                .phases
                .get(identity::device_key(device), slot.rule, &slot.sensor),
            changes: &mut self.changes,
        };
        change(&mut transition);
        if transition.phase.is_none() {
            self.sources.remove(&(device.clone(), slot.rule));
        }
        self.phases.set(device, slot, rule, transition.phase);
    }

    pub(super) fn effect_of(&self, device: &[u8], index: RuleIndex, verdict: &Verdict) -> Effect {
        let (rule, is_true) = (&self.rules.all[index], verdict.true_branches != 0);
        let may_end = verdict.clears || !rule.conditions.has_clear_condition();
        match self.phases.get(device, index, &verdict.sensor) {
            _ if !verdict.is_decisive() => Effect::Nothing,
            _ if rule.is_on_silence() => Effect::Continues,
            None if is_true => Effect::StartsOrEnds,
            None => Effect::Nothing,
            Some(phase) if is_true != phase.progress.has_ended => Effect::Continues,
            Some(phase) if is_true || may_end || !phase.is_raised => Effect::StartsOrEnds,
            Some(_) => Effect::Continues,
        }
    }

    pub(super) fn set_sources(&mut self, key: (DeviceId, RuleIndex), sources: AlarmSources) {
        if sources != AlarmSources::default() {
            self.sources.insert(key, sources);
        }
    }

    /// Applies what a message says about a rule. If that is not possible, sets the verdict's fault.
    pub(super) fn receive(
        &mut self,
        arrival: Arrival<'_>,
        rule: RuleIndex,
        verdict: &mut Verdict,
        cause: &dyn Fn() -> ValueCause,
    ) {
        let starts = verdict.true_branches != 0 || self.rules.all[rule].is_on_silence();
        let own = || {
            self.phases
                .of_device(arrival.device)
                .iter()
                .filter(|(slot, _)| slot.rule == rule)
        };
        match self.phases.get(arrival.device, rule, &verdict.sensor) {
            _ if !verdict.is_decisive() => {}
            None if !starts => {}
            None if own().count() >= RuleOptions::MAX_SENSORS => {
                verdict.fault = Some(FaultKind::TooManySensors.with_text(format!(
                    "the limit of {} sensors with an alarm or a timer is reached, so further ones raise none",
                    RuleOptions::MAX_SENSORS
                )));
            }
            Some(_) if !starts && self.changes.len() >= MAX_ITEM_CHANGES => {}
            Some(phase)
                if !starts
                    && verdict
                        .time
                        .is_some_and(|time| phase.is_late(time, arrival.at)) =>
            {
                let text =
                    "a reading is older than one that met the condition, so it ends no alarm";
                verdict.fault = Some(FaultKind::BadTime.with_text(text));
            }
            _ => {
                let Ok(sender) = identity::parse_key(arrival.device) else {
                    return;
                };
                let key = (sender.device, rule);
                let before = self.sources.remove(&key).unwrap_or_default();
                let mut sources = before.clone();
                let mut exists = false;
                self.change(&key.0, &Slot::new(rule, &verdict.sensor), |alarm| {
                    // The coverage still needs the message's own verdict.
                    let mut verdict = verdict.clone();
                    record_source(&mut sources, &mut verdict, alarm.needs_clear_condition());
                    alarm.receive(&verdict, arrival.at);
                    alarm.confirm(&verdict, cause);
                    if starts && alarm.phase.is_none() {
                        alarm.start(&verdict, cause(), &sources, arrival);
                    } else if alarm.phase.is_some() && sources != before {
                        alarm.update(AlarmUpdate::Sources(sources.clone()));
                    }
                    exists = alarm.phase.is_some();
                });
                if exists {
                    self.set_sources(key, sources);
                }
            }
        }
    }
}
