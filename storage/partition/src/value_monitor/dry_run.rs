//! Finds the alarms that a rule would have raised, without storing anything.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use roost_model::alarm::{AlarmId, AlarmRecord, DryRun, DryRunAlarm, DryRunFindings};
use roost_model::document::AlarmRules;
use roost_model::{DeviceId, Level, SequenceNumber, Timestamp};

use super::coverage::Coverage;
use super::evaluator::Evaluator;
use super::inspection::Inspection;
use super::rules::Rules;
use crate::error::PartitionError;
use crate::op::{AlarmUpdate, ValueChange};
use crate::reader::Reader;

/// A dry run of one rule over one partition's recent events, with the current devices and twins.
#[derive(Debug)]
pub struct AlarmDryRun {
    evaluator: Evaluator,
    remaining: Range<SequenceNumber>,
    available: u64,
    end: Timestamp,
    pending: BTreeMap<AlarmId, AlarmRecord>,
    /// The position of each open alarm in the result, if it is listed.
    open: BTreeMap<AlarmId, Option<usize>>,
    devices: BTreeSet<DeviceId>,
    coverage: Coverage,
    inspection: Inspection,
}

impl AlarmDryRun {
    /// Prepares to read the events that were enqueued within `times`, or the newest `max_events` of them. `rules`
    /// must have exactly one rule, which reads messages.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row, or if a condition does not compile.
    pub fn new(
        reader: &Reader,
        rules: &AlarmRules,
        times: Range<Timestamp>,
        max_events: u64,
        level: Level,
    ) -> Result<Self, PartitionError> {
        let mut inspection = Inspection::default();
        let result = &mut inspection.result;
        result.from = times.start;
        let mut first = reader.sequence_at_or_after(times.start)?;
        let next = reader.bounds().next;
        let gaps = reader.gaps()?;
        let available = gaps.count_events(first..next);
        if available > max_events {
            first = gaps.rewind(next, max_events);
            let oldest = reader.events(first, 1, 1)?.pop();
            result.from = oldest.map_or(times.end, |batch| batch.header.enqueued_at);
            result.is_truncated = true;
        }
        Ok(Self {
            evaluator: Evaluator::new(reader, &Rules::compile(rules, times.start, level)?),
            remaining: first..next,
            available,
            end: times.end,
            pending: BTreeMap::new(),
            open: BTreeMap::new(),
            devices: BTreeSet::new(),
            coverage: Coverage::new(1),
            inspection,
        })
    }

    /// Returns the number of events within the run's times, including those that `max_events` leaves out.
    pub fn available(&self) -> u64 {
        self.available
    }

    /// Does a bounded amount of work, and returns whether the run is complete. Blocks on the disk.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn step(&mut self) -> Result<bool, PartitionError> {
        let range = self.remaining.clone();
        self.remaining.start = self
            .evaluator
            .evaluate(range, &mut self.coverage, Some(&mut self.inspection))?
            .next;
        let is_complete = self.remaining.is_empty() && self.evaluator.expire_timers(self.end)?;
        for change in std::mem::take(&mut self.evaluator.alarms.changes) {
            self.apply(change);
        }
        Ok(is_complete)
    }

    /// Returns the result of a complete run.
    pub fn finish(self) -> (DryRun, DryRunFindings) {
        let Inspection {
            mut result,
            mut findings,
            ..
        } = self.inspection;
        result.devices = self.devices.len() as u64;
        let pending = self
            .pending
            .keys()
            .filter(|_| !self.evaluator.rules.all[0].is_on_silence());
        let meeting = BTreeSet::from_iter(self.open.keys().chain(pending).map(|id| &id.device));
        findings.coverage = self.coverage.counts[0];
        findings.coverage.meeting = meeting.len() as u64;
        (result, findings)
    }

    fn apply(&mut self, change: ValueChange) {
        match change {
            ValueChange::StartTimer(alarm) => drop(self.pending.insert(alarm.id(), *alarm)),
            ValueChange::Raise(alarm) => self.raise(*alarm),
            ValueChange::Update(id, AlarmUpdate::Cancel) => drop(self.pending.remove(&id)),
            ValueChange::Update(id, AlarmUpdate::Raise { at, .. }) => {
                if let Some(alarm) = self.pending.remove(&id) {
                    self.raise(AlarmRecord { since: at, ..alarm });
                }
            }
            ValueChange::Update(id, AlarmUpdate::Progress(progress)) => {
                self.pending
                    .entry(id)
                    .and_modify(|alarm| alarm.details.progress = progress);
            }
            ValueChange::Update(id, AlarmUpdate::Sources(sources)) => {
                let raised = self.open.get(&id).copied().flatten();
                let raised = raised.map(|index| &mut self.inspection.result.alarms[index].alarm);
                if let Some(alarm) = self.pending.get_mut(&id).or(raised) {
                    alarm.details.extension = sources.to_extension();
                }
            }
            ValueChange::Update(id, AlarmUpdate::Clear { at, .. }) => {
                if let Some(index) = self.open.remove(&id).flatten() {
                    self.inspection.result.alarms[index].cleared_at = Some(at);
                }
            }
            _ => {}
        }
    }

    fn raise(&mut self, alarm: AlarmRecord) {
        let result = &mut self.inspection.result;
        result.raised += 1;
        self.devices.insert(alarm.device.clone());
        let index = Some(result.alarms.len()).filter(|index| *index < DryRun::MAX_ALARMS);
        self.open.insert(alarm.id(), index);
        result.alarms.extend(index.map(|_| DryRunAlarm {
            alarm,
            cleared_at: None,
        }));
    }
}
