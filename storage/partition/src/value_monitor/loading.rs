//! Takes over stored alarms, and starts alarms from earlier messages.

use roost_model::alarm::{
    AlarmCause, AlarmId, AlarmProgress, AlarmRecord, AlarmSources, ClearReason, ValueCause, Verdict,
};
use roost_model::kv::Keyspace;
use roost_model::{DeviceId, Timestamp};

use super::evaluator::Evaluator;
use super::latest::Latest;
use super::phases::{Phase, Slot};
use super::rule_set::RuleIndex;
use super::sources::record_source;
use super::transition::Arrival;
use crate::error::PartitionError;
use crate::op::{AlarmUpdate, ValueChange};
use crate::table::identity::device_key;

impl Evaluator {
    /// Takes over sorted alarms of a keyspace.
    ///
    /// | stored alarm | result |
    /// |---|---|
    /// | of a rule in the other group | left alone |
    /// | its rule is gone, or its device has changed | a pending one is cancelled; the alarm monitor clears a raised one |
    /// | of a rule that is newer than this leader's copy | left alone until the rule arrives |
    /// | of the current revision | continues, with the timeout that it had under the previous rules |
    /// | of an earlier revision, or from an earlier level without its branches or sources | [reconsidered](Self::reconsider) |
    ///
    /// Afterwards, each alarm in memory has the current revision of its rule once the queued changes are applied.
    pub(super) fn load(
        &mut self,
        keyspace: Keyspace,
        records: &[AlarmRecord],
        now: Timestamp,
    ) -> Result<(), PartitionError> {
        records
            .chunk_by(|left, right| left.device == right.device && left.rule == right.rule)
            .try_for_each(|sensors| self.load_sensors(sensors, keyspace == Keyspace::Alarm, now))
    }

    /// Takes over the alarms of one device and rule, for which the last messages are read at most once.
    fn load_sensors(
        &mut self,
        records: &[AlarmRecord],
        is_raised: bool,
        now: Timestamp,
    ) -> Result<(), PartitionError> {
        if !self.rules.owns(&records[0].rule) {
            return Ok(());
        }
        let device = &records[0].device;
        let mut messages = None;
        let mut rule_with_new_sensors = None;
        for record in records {
            let Some(index) = self.rule_of(record)? else {
                if !is_raised && record.revision() <= Some(self.rules.last_revision) {
                    self.update(record, AlarmUpdate::Cancel);
                }
                continue;
            };
            let (slot, rule) = (
                Slot::new(index, &record.details.sensor),
                &self.rules.all[index],
            );
            let resumed =
                Phase::of(record, is_raised).resume(self.previous_phase(device, &slot), rule, now);
            let lacks_branches =
                record.details.progress.branches == 0 && rule.conditions.all_branches() != 1;
            let lacks_sources = rule.conditions.has_sources()
                && record.details.sources().0.is_empty()
                && !record.details.progress.has_ended;
            let mut phase = Some(resumed);
            if record.revision() != Some(rule.revision) || lacks_branches || lacks_sources {
                let messages = match &mut messages {
                    Some(messages) => messages,
                    None => messages.insert(self.latest(
                        device,
                        index.into(),
                        Timestamp::MAX,
                        records.len(),
                    )?),
                };
                let latest = messages.slots.remove(&slot);
                let is_sensor_gone = latest.is_none();
                phase = self.reconsider(record, &slot, resumed, latest, now)?;
                if is_sensor_gone && phase.is_none() {
                    rule_with_new_sensors = Some(index);
                }
            } else {
                let key = (device.clone(), index);
                self.alarms.set_sources(key, record.details.sources());
            }
            self.alarms
                .phases
                .set(device, &slot, &self.rules.all[index], phase);
        }
        // What still holds continues under the new names of its sensors.
        rule_with_new_sensors.map_or(Ok(()), |rule| self.raise_existing(device, rule, now))
    }

    /// Returns an alarm's phase under the previous version of the rules, if its timeout is the same.
    fn previous_phase(&self, device: &DeviceId, slot: &Slot) -> Option<Phase> {
        let (previous, rule) = (self.previous.as_ref()?, &self.rules.all[slot.rule]);
        let index = previous.rules.position(rule.created_at)?;
        let phase = previous.phases.get(device_key(device), index, &slot.sensor);
        phase.filter(|_| previous.rules.all[index].timeout() == rule.timeout())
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
        rule: RuleIndex,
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
        rule: RuleIndex,
        now: Timestamp,
    ) -> Result<(), PartitionError> {
        let device = device_key(id);
        let generation = self.senders.device(device)?.created.generation;
        let hold_for = self.rules.all[rule].hold_for;
        for latest in self
            .latest(id, rule.into(), Timestamp::MAX, 0)?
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

    /// Judges a stored alarm by its sensor's last messages, and returns its new phase.
    ///
    /// | condition | [still met](Self::raising_message) | not met |
    /// |---|---|---|
    /// | changed | continues with the new revision and branches | ends with `ruleChanged` or `measurementChanged` |
    /// | the same, but the alarm lacks its branches or sources | continues with them | continues as it is |
    ///
    /// A rule on silence counts as met if its measurement has changed and still reads the sensor, but not if it has another
    /// field. So an alarm ends here only if somebody has changed its rule, and never because of an upgrade.
    fn reconsider(
        &mut self,
        record: &AlarmRecord,
        slot: &Slot,
        mut phase: Phase,
        latest: Option<Latest>,
        now: Timestamp,
    ) -> Result<Option<Phase>, PartitionError> {
        let (revision, rule) = (
            record.revision().unwrap_or_default(),
            &self.rules.all[slot.rule],
        );
        let is_changed = revision != rule.revision;
        let has_same_field = matches!(&record.cause, AlarmCause::SilentField { field, .. } if *field == rule.options.field);
        let reason = if rule
            .conditions
            .has_new_measurement(&record.cause, &rule.options.field)
        {
            ClearReason::MeasurementChanged
        } else {
            ClearReason::RuleChanged
        };
        let mut raising = Vec::new();
        if !rule.is_on_silence() || has_same_field && rule.conditions.measurement().is_some() {
            raising.extend(self.raising_message(record, slot, None, latest, is_changed)?);
            // The last message of one source says nothing about the others.
            for source in self.sources_of(record, slot)?.into_iter().map(Some) {
                let mut own =
                    self.latest_of(&record.device, source, slot.rule.into(), Timestamp::MAX, 0)?;
                let latest = own.slots.remove(slot);
                raising.extend(self.raising_message(record, slot, source, latest, is_changed)?);
            }
        }
        // The stored sources have the branches of the former condition.
        let mut sources = AlarmSources::default();
        let mut branches = 0;
        for (verdict, _) in &mut raising {
            record_source(&mut sources, verdict, false);
            branches |= verdict.true_branches;
        }
        if let Some((_, cause)) = raising.into_iter().next() {
            phase.progress = AlarmProgress {
                branches,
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
            if sources != record.details.sources() {
                self.update(record, AlarmUpdate::Sources(sources.clone()));
            }
            let key = (record.device.clone(), slot.rule);
            self.alarms.set_sources(key, sources);
        } else if is_changed {
            let clear = AlarmUpdate::Clear {
                revision,
                at: now,
                reason,
            };
            self.update(
                record,
                if phase.is_raised {
                    clear
                } else {
                    AlarmUpdate::Cancel
                },
            );
            return Ok(None);
        }
        Ok(Some(phase))
    }

    /// Returns the stored sources of an alarm, or else that of the message that started it.
    fn sources_of(
        &mut self,
        record: &AlarmRecord,
        slot: &Slot,
    ) -> Result<Vec<u32>, PartitionError> {
        let stored = record.details.sources().0;
        if !stored.is_empty() || !self.rules.all[slot.rule].conditions.has_sources() {
            return Ok(stored.into_keys().collect());
        }
        let mut first = self.latest(&record.device, slot.rule.into(), record.message_at(), 1)?;
        Ok(Vec::from_iter(
            first.slots.remove(slot).and_then(|it| it.raising?.0.source),
        ))
    }

    /// Returns a message that meets the condition, with all branches that still hold.
    ///
    /// The last messages suffice if they decide all branches. Otherwise the message that started the alarm counts too, which
    /// can be older than those. Under a changed condition, it counts only for the undecided branches.
    fn raising_message(
        &mut self,
        record: &AlarmRecord,
        slot: &Slot,
        source: Option<u32>,
        latest: Option<Latest>,
        is_changed: bool,
    ) -> Result<Option<(Verdict, ValueCause)>, PartitionError> {
        let (raising, decided) = latest.map_or((None, 0), |it| (it.raising, it.decided));
        if decided == self.rules.all[slot.rule].conditions.all_branches()
            && (is_changed || raising.is_some())
        {
            return Ok(raising);
        }
        let mut first = self.latest_of(
            &record.device,
            source,
            slot.rule.into(),
            record.message_at(),
            1,
        )?;
        let Some((mut verdict, cause)) = first.slots.remove(slot).and_then(|it| it.raising) else {
            return Ok(raising);
        };
        if is_changed {
            verdict.true_branches &= !decided;
        }
        verdict.true_branches |= raising.map_or(0, |(newer, _)| newer.true_branches);
        Ok((verdict.true_branches != 0).then_some((verdict, cause)))
    }

    /// Returns the position of a stored alarm's rule, unless its device has changed or it ends with its condition.
    fn rule_of(&mut self, record: &AlarmRecord) -> Result<Option<RuleIndex>, PartitionError> {
        let (Some(index), Some(revision)) = (
            self.rules.position(record.rule_created_at),
            record.revision(),
        ) else {
            return Ok(None);
        };
        let newest = self.rules.all[index].revision;
        let device = self.senders.device(device_key(&record.device))?;
        let is_current = revision <= newest
            && device.created.generation == record.generation
            && device.handed_over_at <= record.began_at()
            && device.is_target_of(index);
        Ok(is_current.then_some(index))
    }

    fn update(&mut self, record: &AlarmRecord, update: AlarmUpdate) {
        self.alarms
            .changes
            .push(ValueChange::Update(record.id(), update));
    }
}
