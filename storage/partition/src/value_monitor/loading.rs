//! Takes over stored alarms, and starts alarms from earlier messages.

use roost_model::alarm::{AlarmId, AlarmProgress, AlarmRecord, ClearReason};
use roost_model::kv::Keyspace;
use roost_model::{DeviceId, Level, Timestamp};

use super::alarms::Arrival;
use super::evaluator::Evaluator;
use super::latest::{LastMessages, Latest};
use super::phases::{Phase, Slot};
use crate::error::PartitionError;
use crate::op::{AlarmUpdate, ValueChange};
use crate::table::identity::device_key;

impl Evaluator {
    /// Takes over sorted alarms of a keyspace. Cancels the pending ones whose rule or device has changed.
    pub(super) fn load(
        &mut self,
        keyspace: Keyspace,
        records: &[AlarmRecord],
        now: Timestamp,
    ) -> Result<(), PartitionError> {
        let is_raised = keyspace == Keyspace::Alarm;
        for group in
            records.chunk_by(|left, right| left.device == right.device && left.rule == right.rule)
        {
            let (mut latest, mut renamed) = (None, None);
            for record in group {
                let Some(index) = self.rule_of(record)? else {
                    // A new leader's copy of the rules can be older than the alarm.
                    if !is_raised && record.revision() <= Some(self.rules.last_revision) {
                        self.update(record, AlarmUpdate::Cancel);
                    }
                    continue;
                };
                let (slot, rule) = (
                    (index, record.details.sensor.clone()),
                    &self.rules.all[index],
                );
                let earlier = self.previous.as_ref().and_then(|previous| {
                    let index = previous.rules.position(rule.created_at)?;
                    let phase = previous
                        .phases
                        .get(device_key(&record.device), index, &slot.1);
                    phase.filter(|_| previous.rules.all[index].timeout() == rule.timeout())
                });
                let mut phase = Some(Phase::of(record, is_raised).resume(earlier, rule, now));
                let lacks_branches =
                    record.details.progress.branches == 0 && rule.conditions.all_branches() != 1;
                if record.revision() != Some(rule.revision) || lacks_branches {
                    let latest = match &mut latest {
                        Some(latest) => latest,
                        None => latest.insert(self.latest(
                            &record.device,
                            1 << index,
                            Timestamp::MAX,
                            group.len(),
                        )?),
                    };
                    let is_known = latest.slots.contains_key(&slot);
                    self.reconsider(record, &slot, &mut phase, latest, now)?;
                    renamed = renamed.or((phase.is_none() && !is_known).then_some(index));
                }
                self.alarms
                    .phases
                    .set(&record.device, &slot, &self.rules.all[index], phase);
            }
            // With another `per`, what still holds continues under the new names of its sensors.
            if let Some(index) = renamed {
                self.raise_existing(&group[0].device, index, now)?;
            }
        }
        Ok(())
    }

    /// Forgets those alarms of a changed device that have ended, or are about to.
    pub(super) fn reload(
        &mut self,
        device: &DeviceId,
        now: Timestamp,
    ) -> Result<(), PartitionError> {
        let known = self.alarms.phases.of_device(device_key(device)).to_vec();
        for (slot, _) in &known {
            self.alarms.change(device, slot, |alarm| alarm.phase = None);
        }
        for keyspace in [Keyspace::PendingAlarm, Keyspace::Alarm] {
            self.load(keyspace, &self.reader.alarms_of(keyspace, device)?, now)?;
        }
        // The time of the last message is more exact in memory.
        for (slot, phase) in known {
            self.alarms.change(device, &slot, |alarm| {
                if alarm
                    .phase
                    .is_some_and(|it| it.is_raised == phase.is_raised)
                {
                    alarm.phase = Some(phase);
                }
            });
        }
        Ok(())
    }

    /// Returns whether a sensor has had no alarm for a message that still meets a rule, which did not apply to it then.
    pub(super) fn is_unraised(
        &self,
        device: &DeviceId,
        rule: usize,
        latest: &Latest,
    ) -> Result<bool, PartitionError> {
        let rule = &self.rules.all[rule];
        let Some((verdict, cause)) = &latest.raising else {
            return Ok(false);
        };
        let id = AlarmId {
            device: device.clone(),
            rule: rule.name.clone(),
            sensor: verdict.sensor.clone(),
        };
        Ok(!self
            .reader
            .has_alarm_since(&id, rule.starts_at.max(cause.message_at))?)
    }

    /// Starts the alarms of a device's [unraised](Self::is_unraised) sensors.
    pub(super) fn raise_existing(
        &mut self,
        id: &DeviceId,
        rule: usize,
        now: Timestamp,
    ) -> Result<(), PartitionError> {
        let device = device_key(id);
        let generation = self.senders.device(device)?.generation;
        let hold_for = self.rules.all[rule].hold_for;
        for latest in self
            .latest(id, 1 << rule, Timestamp::MAX, 0)?
            .slots
            .into_values()
        {
            if self.is_unraised(id, rule, &latest)?
                && let Some((mut verdict, cause)) = latest.raising
            {
                let at = cause.message_at.max(now.saturating_sub(hold_for));
                self.alarms.receive(
                    Arrival {
                        device,
                        generation,
                        at,
                    },
                    rule,
                    &mut verdict,
                    &|| cause.clone(),
                );
            }
        }
        Ok(())
    }

    /// Judges an alarm by the last messages, because its condition has changed or it began below level 9. In the second
    /// case it stays, whatever they say.
    fn reconsider(
        &mut self,
        record: &AlarmRecord,
        slot: &Slot,
        phase: &mut Option<Phase>,
        latest: &mut LastMessages,
        now: Timestamp,
    ) -> Result<(), PartitionError> {
        let revision = record.revision().unwrap_or_default();
        let is_changed = revision != self.rules.all[slot.0].revision;
        let (mut raising, decided) = latest
            .slots
            .remove(slot)
            .map_or((None, 0), |it| (it.raising, it.decided));
        let contradicted = if is_changed { decided } else { 0 };
        let all = self.rules.all[slot.0].conditions.all_branches();
        if decided != all || raising.is_none() && !is_changed {
            // The message that started the alarm can be older than those that were read.
            let mut first = self.latest(&record.device, 1 << slot.0, record.message_at(), 1)?;
            if let Some((mut verdict, cause)) = first.slots.remove(slot).and_then(|it| it.raising) {
                verdict.true_branches &= !contradicted;
                verdict.true_branches |= raising.map_or(0, |(newer, _)| newer.true_branches);
                raising = (verdict.true_branches != 0).then_some((verdict, cause));
            }
        }
        match (
            raising.filter(|_| !self.rules.all[slot.0].is_on_silence()),
            phase.as_mut(),
        ) {
            (Some((verdict, cause)), Some(phase)) => {
                phase.progress = AlarmProgress {
                    branches: verdict.true_branches,
                    has_ended: false,
                    ..phase.progress
                };
                self.update(
                    record,
                    AlarmUpdate::Revise {
                        revision: cause.revision,
                        raise_when: cause.raise_when,
                    },
                );
                self.update(record, AlarmUpdate::Progress(phase.progress));
            }
            _ if !is_changed => {}
            _ => {
                let is_raised = phase.take().is_some_and(|phase| phase.is_raised);
                let clear = AlarmUpdate::Clear {
                    revision,
                    at: now,
                    reason: ClearReason::RuleChanged,
                };
                self.update(
                    record,
                    if is_raised {
                        clear
                    } else {
                        AlarmUpdate::Cancel
                    },
                );
            }
        }
        Ok(())
    }

    /// Returns the position of a stored alarm's rule, unless the device has changed, or below level 9 the condition.
    fn rule_of(&mut self, record: &AlarmRecord) -> Result<Option<usize>, PartitionError> {
        let (Some(index), Some(revision)) = (
            self.rules.position(record.rule_created_at),
            record.revision(),
        ) else {
            return Ok(None);
        };
        let newest = self.rules.all[index].revision;
        let device = self.senders.device(device_key(&record.device))?;
        let is_current = (revision == newest
            || revision < newest && self.rules.level >= Level::V0_6)
            && device.generation == record.generation
            && device.is_target_of(index);
        Ok(is_current.then_some(index))
    }

    fn update(&mut self, record: &AlarmRecord, update: AlarmUpdate) {
        self.alarms
            .changes
            .push(ValueChange::Update(record.id(), update));
    }
}
