//! Finds the alarms that a rule would have raised, without storing anything.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use roost_model::alarm::{AlarmId, AlarmRecord, DryRun, DryRunAlarm, DryRunFindings, FaultKind};
use roost_model::document::{AlarmRule, AlarmRules, RuleGroup};
use roost_model::{DeviceId, Level, SequenceNumber, Timestamp, duration};

use super::coverage::Coverage;
use super::evaluator::Evaluator;
use super::inspection::Inspection;
use super::rules::Rules;
use super::windows::Windows;
use crate::error::PartitionError;
use crate::op::{AlarmUpdate, ValueChange};
use crate::reader::Reader;

/// Filling a partition's windows with more events than this causes a warning.
const MANY_EVENTS: u64 = 10_000_000;

/// A dry run of one rule over one partition's recent events, with the current devices and twins.
#[derive(Debug)]
pub struct AlarmDryRun {
    evaluator: Evaluator,
    remaining: Range<SequenceNumber>,
    /// The events before this one only fill the windows, with what has arrived from that time on.
    filling: (SequenceNumber, Timestamp),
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
        let group = rules.by_name.values().map(AlarmRule::group).max();
        let rules = Rules::compile(rules, group.unwrap_or(RuleGroup::Plain), times.start, level)?;
        let windows = Windows::new(&rules);
        let reach = windows.unfilled_reach().unwrap_or_default();
        let mut inspection = Inspection::default();
        let result = &mut inspection.result;
        result.from = times.start;
        let mut filled_since = times.start.saturating_sub(reach);
        let mut first = reader.sequence_at_or_after(filled_since)?;
        let (bounds, gaps) = (reader.bounds(), reader.gaps()?);
        let next = bounds.next;
        let available = gaps.count_events(first..next);
        result.is_truncated = available > max_events;
        if result.is_truncated {
            first = gaps.rewind(next, max_events);
        }
        let is_trimmed = first <= bounds.begin && bounds.begin > SequenceNumber::FIRST;
        if result.is_truncated || is_trimmed && rules.has_windows() {
            let oldest = reader.events(first, 1, 1)?.pop();
            let oldest = oldest.map_or(times.end, |batch| batch.header.enqueued_at);
            // If the events do not even fill one window, they are judged with what they have.
            (result.from, filled_since) = match oldest.saturating_add(reach) {
                full if full < times.end => (full, oldest),
                _ => (oldest, Timestamp::NEVER),
            };
        }
        let mut filled_at = first;
        if rules.has_windows() {
            filled_at = reader
                .sequence_at_or_after(result.from)?
                .min(next)
                .max(first);
            let recent = reader.sequence_at_or_after(times.end.saturating_sub(reach))?;
            if gaps.count_events(recent..next) > MANY_EVENTS {
                let text = format!(
                    "after a failover, all rules with windows wait until a partition has read more than {MANY_EVENTS} events again: use a shorter window"
                );
                inspection
                    .findings
                    .warnings
                    .insert(FaultKind::LargeWindows, text);
            }
        }
        Ok(Self {
            evaluator: Evaluator::new(reader, &rules, &Arc::new(Mutex::new(windows))),
            filling: (filled_at, filled_since),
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

    /// Returns the number of events that the run needs, including those that `max_events` leaves out.
    pub fn available(&self) -> u64 {
        self.available
    }

    /// Does a bounded amount of work, and returns whether the run is complete. Blocks on the disk.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn step(&mut self) -> Result<bool, PartitionError> {
        let (mut range, (filled_at, filled_since)) = (self.remaining.clone(), self.filling);
        if range.start < filled_at {
            range.end = filled_at;
        } else {
            self.evaluator.windows.lock().set_filled(filled_since);
        }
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
        if let Some(window) = self.evaluator.windows.lock().sparse() {
            let text = format!(
                "most sensors have only one reading of {} in {}: use a longer window",
                window.span.measurement,
                duration::to_text(window.span.length)
            );
            findings.warnings.insert(FaultKind::SparseWindows, text);
        }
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
