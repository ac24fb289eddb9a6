//! The pending and raised alarms of a partition, and their changes that have yet to be proposed.

use std::sync::Arc;

use roost_model::alarm::{FaultKind, ValueCause, Verdict};
use roost_model::document::RuleOptions;
use roost_model::{DeviceId, Generation, Timestamp};

use super::phases::{Phases, Slot};
use super::rule_set::RuleIndex;
use super::rules::Rules;
use super::transition::Transition;
use crate::op::ValueChange;
use crate::table::identity;

/// The number of changes after which no further event or timer is handled, until the changes are taken.
pub(super) const MAX_CHANGES: usize = 256;
/// The number of changes after which the remaining items of a message end no alarm. It bounds their flapping.
const MAX_ITEM_CHANGES: usize = 4096;

#[derive(Debug)]
pub(super) struct Alarms {
    pub(super) rules: Arc<Rules>,
    pub(super) phases: Phases,
    pub(super) changes: Vec<ValueChange>,
}

/// Where a message is from, and when it arrived.
#[derive(Debug, Clone, Copy)]
pub(super) struct Arrival<'a> {
    pub(super) device: &'a [u8],
    pub(super) generation: Generation,
    pub(super) at: Timestamp,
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
        self.phases.set(device, slot, rule, transition.phase);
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
                self.change(&sender.device, &Slot::new(rule, &verdict.sensor), |alarm| {
                    alarm.receive(verdict, arrival.at);
                    if starts && alarm.phase.is_none() {
                        alarm.start(verdict, cause(), arrival.generation, arrival.at);
                    }
                });
            }
        }
    }
}
