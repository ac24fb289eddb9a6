//! Finds the alarms that a rule would have raised, without storing anything.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use roost_model::alarm::{AlarmRecord, DryRun, DryRunAlarm};
use roost_model::document::{AlarmRule, AlarmRules};
use roost_model::{DeviceId, SequenceNumber, Timestamp};

use super::evaluator::Evaluator;
use crate::error::PartitionError;
use crate::op::ValueChange;
use crate::reader::Reader;

/// A dry run of one rule over one partition's recent events, with the current devices and twins.
#[derive(Debug)]
pub struct AlarmDryRun {
    evaluator: Evaluator,
    remaining: Range<SequenceNumber>,
    available: u64,
    end: Timestamp,
    pending: BTreeMap<DeviceId, AlarmRecord>,
    /// The position of each device's open alarm in the result, if it is listed.
    open: BTreeMap<DeviceId, usize>,
    devices: BTreeSet<DeviceId>,
    result: DryRun,
}

impl AlarmDryRun {
    /// Prepares to read the events that were enqueued within `times`, or the newest `max_events` of them.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row, or if a condition does not compile.
    pub fn new(
        reader: &Reader,
        name: &str,
        rule: AlarmRule,
        times: Range<Timestamp>,
        max_events: u64,
    ) -> Result<Self, PartitionError> {
        let mut rules = AlarmRules::default();
        rules.by_name.insert(name.to_owned(), rule);
        let mut result = DryRun {
            from: times.start,
            ..DryRun::default()
        };
        let mut first = reader.sequence_at_or_after(times.start)?;
        let next = reader.bounds().next;
        let available = next.get().saturating_sub(first.get());
        if available > max_events {
            first = SequenceNumber(next.get() - max_events);
            let oldest = reader.events(first, 1, 1)?.pop();
            result.from = oldest.map_or(times.end, |batch| batch.header.enqueued_at);
            result.is_truncated = true;
        }
        Ok(Self {
            evaluator: Evaluator::new(reader, &rules, times.start)?,
            remaining: first..next,
            available,
            end: times.end,
            pending: BTreeMap::new(),
            open: BTreeMap::new(),
            devices: BTreeSet::new(),
            result,
        })
    }

    /// Returns the number of events within the run's times, including those that `max_events` leaves out. Numbers that
    /// a restore has skipped count as events.
    pub fn available(&self) -> u64 {
        self.available
    }

    /// Does a bounded amount of work, and returns whether the run is complete. Blocks on the disk.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn step(&mut self) -> Result<bool, PartitionError> {
        let range = self.remaining.clone();
        self.remaining.start = self.evaluator.evaluate(range, Some(&mut self.result))?.next;
        let is_complete = self.remaining.is_empty() && self.evaluator.expire_timers(self.end)?;
        for change in self.evaluator.take_changes() {
            self.apply(change);
        }
        Ok(is_complete)
    }

    /// Returns the result of a complete run.
    pub fn finish(mut self) -> DryRun {
        self.result.devices = self.devices.len() as u64;
        self.result
    }

    fn apply(&mut self, change: ValueChange) {
        match change {
            ValueChange::StartTimer(alarm) => {
                self.pending.insert(alarm.device.clone(), *alarm);
            }
            ValueChange::CancelTimer { device, .. } => {
                self.pending.remove(&device);
            }
            ValueChange::ExpireTimer { device, .. } => {
                if let Some(alarm) = self.pending.remove(&device) {
                    self.raise(alarm);
                }
            }
            ValueChange::Raise(alarm) => self.raise(*alarm),
            ValueChange::Clear { device, at, .. } => {
                if let Some(index) = self.open.remove(&device) {
                    self.result.alarms[index].cleared_at = Some(at);
                }
            }
        }
    }

    fn raise(&mut self, alarm: AlarmRecord) {
        self.result.raised += 1;
        self.devices.insert(alarm.device.clone());
        let listed = &mut self.result.alarms;
        if listed.len() < DryRun::MAX_ALARMS {
            self.open.insert(alarm.device.clone(), listed.len());
            listed.push(DryRunAlarm {
                alarm,
                cleared_at: None,
            });
        }
    }
}
