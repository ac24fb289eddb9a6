//! Turns events into changes of alarms, for the leader and for a dry run. It writes nothing.
//!
//! Timers expire in the order of the stream: before the first event that was enqueued at or after their deadline. So
//! the result does not depend on how far the evaluation lags behind.

use std::ops::Range;

use roost_model::alarm::{
    AlarmCause, AlarmPhase, AlarmRecord, DryRun, MessageReader, ValueConditions,
};
use roost_model::document::AlarmRules;
use roost_model::event::EventKind;
use roost_model::kv::Keyspace;
use roost_model::{DeviceId, Identity, Record, SequenceNumber, Timestamp};
use serde_json::Value as Json;

use super::phases::Phases;
use super::rules::Rule;
use super::senders::Senders;
use crate::error::PartitionError;
use crate::op::ValueChange;
use crate::reader::Reader;
use crate::table::identity;

/// The size of the events that one call of [`Evaluator::evaluate`] reads.
const STEP_BYTES: usize = 1 << 20;
/// The number of changes after which no further event or timer is handled, until the changes are taken.
const MAX_CHANGES: usize = 256;

/// The state of one partition's alarms under one version of the rules.
#[derive(Debug)]
pub(super) struct Evaluator {
    reader: Reader,
    rules: Vec<Rule>,
    /// The newest revision that the hub had when the rules were read.
    last_revision: Timestamp,
    messages: MessageReader,
    senders: Senders,
    phases: Phases,
    changes: Vec<ValueChange>,
}

/// How far [`Evaluator::evaluate`] has come.
#[derive(Debug)]
pub(super) struct Progress {
    pub(super) next: SequenceNumber,
    pub(super) messages: u64,
    /// The enqueue time of the last event that was read.
    pub(super) last_at: Option<Timestamp>,
}

impl Evaluator {
    /// Creates an evaluator whose rules start no later than `now`.
    pub(super) fn new(
        reader: &Reader,
        rules: &AlarmRules,
        now: Timestamp,
    ) -> Result<Self, PartitionError> {
        let compiled = Rule::compile_all(rules, now)?;
        Ok(Self {
            reader: reader.clone(),
            messages: ValueConditions::message_reader(compiled.iter().map(|it| &it.conditions)),
            rules: compiled,
            last_revision: rules.last_created_at,
            senders: Senders::new(reader),
            phases: Phases::default(),
            changes: Vec::new(),
        })
    }

    /// Returns when the oldest rule starts, or `None` without rules.
    pub(super) fn starts_at(&self) -> Option<Timestamp> {
        self.rules.iter().map(|rule| rule.starts_at).min()
    }

    pub(super) fn is_full(&self) -> bool {
        self.changes.len() >= MAX_CHANGES
    }

    pub(super) fn take_changes(&mut self) -> Vec<ValueChange> {
        std::mem::take(&mut self.changes)
    }

    pub(super) fn has_alarms(&self, device: &DeviceId) -> bool {
        self.phases.contains(device)
    }

    pub(super) fn forget_alarms(&mut self, device: &DeviceId) {
        self.phases.remove(device);
    }

    pub(super) fn forget_sender(&mut self, identity: &Identity) {
        self.senders.forget(identity);
    }

    pub(super) fn forget_all(&mut self) {
        self.phases = Phases::default();
        self.senders.clear();
    }

    /// Takes over the stored alarms of a keyspace. Cancels the pending ones whose rule or device has changed.
    pub(super) fn load(
        &mut self,
        keyspace: Keyspace,
        records: Vec<AlarmRecord>,
    ) -> Result<(), PartitionError> {
        for record in records {
            match (self.rule_of(&record)?, keyspace == Keyspace::PendingAlarm) {
                (Some(index), true) => {
                    let due = record
                        .message_at()
                        .saturating_add(self.rules[index].hold_for);
                    self.phases.set_pending(&record.device, index, due);
                }
                (Some(index), false) => self.phases.set_raised(&record.device, index),
                // A new leader's copy of the rules can be older than the alarm.
                (None, true) if record.revision() <= Some(self.last_revision) => {
                    let AlarmRecord { device, rule, .. } = record;
                    self.changes.push(ValueChange::CancelTimer { device, rule });
                }
                (None, _) => {}
            }
        }
        Ok(())
    }

    /// Evaluates the first events of `range`, and counts them in `run` if this is a dry run.
    pub(super) fn evaluate(
        &mut self,
        range: Range<SequenceNumber>,
        mut run: Option<&mut DryRun>,
    ) -> Result<Progress, PartitionError> {
        let mut progress = Progress {
            next: range.end.max(range.start),
            messages: 0,
            last_at: None,
        };
        if range.is_empty() {
            return Ok(progress);
        }
        // If nothing is returned, the range has only the numbers that a restore has skipped.
        for batch in self.reader.events(range.start, usize::MAX, STEP_BYTES)? {
            let at = batch.header.enqueued_at;
            for item in &batch {
                let (sequence, record) =
                    item.map_err(|error| PartitionError::row("event", error))?;
                progress.next = sequence.min(range.end);
                progress.last_at = Some(at);
                if sequence >= range.end || !self.expire_timers(at)? || self.is_full() {
                    return Ok(progress);
                }
                if record.kind() == EventKind::Telemetry {
                    self.evaluate_message(&record, at, run.as_deref_mut())?;
                    progress.messages += 1;
                }
                progress.next = sequence.next();
            }
        }
        Ok(progress)
    }

    /// Raises the pending alarms that are due at `now`. Returns whether none is left.
    pub(super) fn expire_timers(&mut self, now: Timestamp) -> Result<bool, PartitionError> {
        while let Some((at, device, index)) = self.phases.first_due(now) {
            if self.is_full() {
                return Ok(false);
            }
            let rule = self.rules[index].name.clone();
            let key = identity::device_key(&device);
            if self.senders.device(key, &self.rules)?.is_target_of(index) {
                self.phases.set_raised(&device, index);
                let severity = self.rules[index].severity;
                self.changes.push(ValueChange::ExpireTimer {
                    device,
                    rule,
                    severity,
                    at,
                });
            } else {
                self.phases.set_normal(&device, index);
                self.changes.push(ValueChange::CancelTimer { device, rule });
            }
        }
        Ok(true)
    }

    fn evaluate_message(
        &mut self,
        record: &Record,
        at: Timestamp,
        mut run: Option<&mut DryRun>,
    ) -> Result<(), PartitionError> {
        let key = identity::device_part(record.identity_key());
        let phases = self.phases.get(key);
        let reading = self.messages.read(record, at);
        let mut sender_twin = None;
        for (index, rule) in self.rules.iter().enumerate() {
            if at < rule.starts_at {
                continue;
            }
            let needs_twin = rule.conditions.needs_twin(&reading);
            if sender_twin.is_none() && (needs_twin || run.is_some()) {
                sender_twin = Some(self.senders.twin(record.identity_key(), &self.rules)?);
            }
            let whole_twin: &Json = sender_twin.as_deref().unwrap_or(&Json::Null);
            let twin = if needs_twin { whole_twin } else { &Json::Null };
            let phase = phases.of(index);
            let has_effect = rule.conditions.ends(phase, &reading, twin);
            if !has_effect && run.is_none() {
                continue;
            }
            let device = self.senders.device(key, &self.rules)?;
            if !device.is_target_of(index) || !device.has_sent(record, at) {
                continue;
            }
            if let Some(run) = &mut run {
                rule.conditions.count(&reading, whole_twin, run);
            }
            if !has_effect {
                continue;
            }
            let Identity { device: id, module } = identity::parse_key(record.identity_key())?;
            if phase != AlarmPhase::Normal {
                self.phases.set_normal(&id, index);
                self.changes.push(end_of(phase, id, rule, at));
                continue;
            }
            let alarm = Box::new(AlarmRecord {
                device: id,
                generation: device.generation,
                rule: rule.name.clone(),
                rule_created_at: rule.created_at,
                severity: rule.severity,
                since: at.saturating_add(rule.hold_for),
                cause: AlarmCause::Value(rule.conditions.cause(&reading, twin, module)),
                acknowledgement: None,
            });
            if rule.hold_for.is_zero() {
                self.phases.set_raised(&alarm.device, index);
                self.changes.push(ValueChange::Raise(alarm));
            } else {
                self.phases.set_pending(&alarm.device, index, alarm.since);
                self.changes.push(ValueChange::StartTimer(alarm));
            }
        }
        Ok(())
    }

    /// Returns the index of a stored alarm's rule, unless the rule or the device has changed.
    fn rule_of(&mut self, record: &AlarmRecord) -> Result<Option<usize>, PartitionError> {
        let mut rules = self.rules.iter();
        let Some(index) = rules.position(|rule| Some(rule.revision) == record.revision()) else {
            return Ok(None);
        };
        let key = identity::device_key(&record.device);
        let device = self.senders.device(key, &self.rules)?;
        let is_current = device.generation == record.generation && device.is_target_of(index);
        Ok(is_current.then_some(index))
    }
}

/// Returns the change that ends a pending or raised alarm.
fn end_of(phase: AlarmPhase, device: DeviceId, rule: &Rule, at: Timestamp) -> ValueChange {
    let name = rule.name.clone();
    if phase == AlarmPhase::Pending {
        return ValueChange::CancelTimer { device, rule: name };
    }
    ValueChange::Clear {
        device,
        rule: name,
        revision: rule.revision,
        at,
    }
}
