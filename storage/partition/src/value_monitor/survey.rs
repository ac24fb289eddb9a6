//! Completes the [`Coverage`] from the stored messages of the devices that have sent none since the rules were loaded,
//! and answers questions about it.

use std::sync::Arc;

use parking_lot::Mutex;
use roost_model::alarm::{AlarmRecord, CoverageCounts, FaultKind, UnjudgedDevice, ValueCause};
use roost_model::body::Unreadable;
use roost_model::page::{PageRange, SortedPage};
use roost_model::{DeviceId, ETag, Timestamp};

use super::coverage::{Coverage, Finding, Status};
use super::evaluator::Evaluator;
use super::phases::Slot;
use super::rule_set::RuleIndex;
use super::rules::Rules;
use super::windows::Windows;
use crate::error::PartitionError;
use crate::reader::Reader;
use crate::table::identity::{device_key, parse_key};

/// The number of devices that one step examines.
const STEP_DEVICES: usize = 2048;

/// A handle to what a [`ValueMonitor`](super::ValueMonitor) knows about its devices. A rule is named by its entity tag.
/// All methods block, on the disk or on a step of the monitor, and fail on a database error or a corrupt row.
#[derive(Debug, Clone)]
pub struct RuleSurvey {
    pub(super) reader: Reader,
    pub(super) rules: Arc<Rules>,
    pub(super) coverage: Arc<Mutex<Coverage>>,
    pub(super) windows: Arc<Mutex<Windows>>,
}

impl RuleSurvey {
    pub(super) fn evaluator(&self) -> Evaluator {
        Evaluator::new(&self.reader, &self.rules, &self.windows)
    }

    /// Examines some devices, unless windows are being filled. Returns whether more can be examined now.
    pub fn step(&self) -> Result<bool, PartitionError> {
        if self.is_filling() {
            return Ok(false);
        }
        let mut coverage = self.coverage.lock();
        let mut devices =
            Vec::from_iter(std::iter::from_fn(|| coverage.changed.pop_first()).take(STEP_DEVICES));
        for device in &devices {
            coverage.remove(device_key(device));
        }
        let after = coverage.surveyed.clone();
        drop(coverage);
        let mut next = None;
        if let Some(after) = &after {
            let page;
            (page, next) = self.reader.scan_twins(after, STEP_DEVICES, |row| {
                (!row.identity().is_module()).then(|| row.identity().device.clone())
            })?;
            devices.extend(page);
        }
        let mut evaluator = self.evaluator();
        evaluator.read_ahead(devices.iter())?;
        for device in &devices {
            self.examine(&mut evaluator, device)?;
        }
        let mut coverage = self.coverage.lock();
        // The monitor may have restarted the survey.
        if coverage.surveyed == after {
            coverage.surveyed = next;
        }
        Ok(coverage.surveyed.is_some() || !coverage.changed.is_empty())
    }

    fn examine(&self, evaluator: &mut Evaluator, id: &DeviceId) -> Result<(), PartitionError> {
        let key = device_key(id);
        let mut set = evaluator.senders.device(key)?.rules;
        if let Some(standings) = self.coverage.lock().devices.get(key) {
            for (index, rule) in self.rules.select(set) {
                if standings[index].status == Status::HasField && !rule.conditions.has_sensors() {
                    set.remove(index);
                }
            }
        }
        if set.is_empty() {
            return Ok(());
        }
        let found = evaluator.latest(id, set, Timestamp::MAX, 0)?;
        let mut findings = Vec::new();
        for (
            Slot {
                rule: index,
                sensor,
            },
            latest,
        ) in found.slots
        {
            let rule = &self.rules.all[index];
            let meets = evaluator.is_unraised(id, index, &latest)?;
            if meets && rule.is_on_silence() {
                self.coverage.lock().to_raise.insert((id.clone(), index));
            }
            let is_noted = latest.fault.is_some() || meets && !rule.is_on_silence();
            let finding = Finding {
                sensor,
                fault: latest.fault,
                at: latest.newest.message_at,
            };
            findings.push((index, is_noted.then_some(finding)));
        }
        let status = if found.count == 0 {
            Status::NoMessage
        } else {
            Status::without_field(found.has_binary)
        };
        self.coverage.lock().update(key, |coverage| {
            for (index, _) in self.rules.select(set) {
                coverage.change(index, |standing| {
                    standing.status = standing.status.max(status)
                });
            }
            for (index, finding) in findings {
                coverage.change(index, |standing| {
                    // A new message may have been judged meanwhile.
                    let is_newest = standing.status != Status::HasField
                        || self.rules.all[index].conditions.has_sensors();
                    standing.status = Status::HasField;
                    if let Some(finding) = finding.filter(|_| is_newest) {
                        standing.add(finding);
                    }
                });
            }
        });
        Ok(())
    }

    pub fn counts(&self) -> Vec<(ETag, CoverageCounts)> {
        let coverage = self.coverage.lock();
        let is_partial = coverage.surveyed.is_some();
        let pairs = self.rules.all.iter().zip(&coverage.counts);
        Vec::from_iter(pairs.map(|(rule, counts)| {
            (
                rule.etag,
                CoverageCounts {
                    is_partial,
                    ..*counts
                },
            )
        }))
    }

    /// Returns a page of the devices that a rule cannot judge, those with a fault first.
    pub fn unjudged(
        &self,
        rule: ETag,
        range: &PageRange,
    ) -> Result<SortedPage<UnjudgedDevice>, PartitionError> {
        let coverage = self.coverage.lock();
        let mut page = SortedPage::new(range);
        let mut names = String::new();
        if let Some(index) = self.position(rule) {
            names = self.rules.all[index].conditions.field_names();
            for (key, standings) in coverage
                .devices
                .iter()
                .filter(|(_, all)| all[index].is_unjudged())
            {
                let standing = &standings[index];
                let rank = [u8::from(!standing.is_faulty())];
                page.push(
                    [&rank[..], key].concat(),
                    (parse_key(key)?.device, standing),
                );
            }
        }
        Ok(page.map(|(device, standing)| {
            let (finding, fault) = standing.first_fault().unzip();
            let fault = fault.cloned().unwrap_or_else(|| match standing.status {
                Status::NoMessage => {
                    FaultKind::NoMessage.with_text("no message of the device was found")
                }
                Status::Binary => FaultKind::Unreadable.with_text(Unreadable::Binary.to_string()),
                _ => FaultKind::NoField.with_text(format!("no recent message has {names}")),
            });
            let (sensor, at) = finding
                .map(|it| (it.sensor.clone(), it.at))
                .unwrap_or_default();
            UnjudgedDevice {
                device,
                sensor,
                fault,
                at,
            }
        }))
    }

    /// Has the monitor start the alarms of the devices that [meet](CoverageCounts::meeting) a rule's condition. A device
    /// leaves that count once its alarm is stored. Does nothing while the monitor is busy with earlier devices, so the caller
    /// repeats it until the count is zero.
    pub fn raise_existing(&self, rule: ETag) -> Result<(), PartitionError> {
        let coverage = &mut *self.coverage.lock();
        if let Some(index) = self.position(rule).filter(|_| coverage.to_raise.is_empty()) {
            for (key, _) in coverage
                .devices
                .iter()
                .filter(|(_, all)| all[index].meets_condition())
            {
                coverage.to_raise.insert((parse_key(key)?.device, index));
            }
        }
        Ok(())
    }

    /// Finds the newest values of each alarm's sensor. A customer gets none that are from before a handover.
    pub fn add_latest_values(
        &self,
        page: &mut SortedPage<(AlarmRecord, Option<ValueCause>)>,
        is_for_customer: bool,
    ) -> Result<(), PartitionError> {
        if self.is_filling() {
            return Ok(());
        }
        let mut evaluator = self.evaluator();
        let own = page.items.iter().map(|(_, (alarm, _))| alarm);
        let own = own.filter(|alarm| self.rules.position(alarm.rule_created_at).is_some());
        evaluator.read_ahead(own.map(|alarm| &alarm.device))?;
        let mut alarms = Vec::from_iter(page.items.iter_mut().map(|(_, item)| item));
        alarms.sort_by_cached_key(|(alarm, _)| alarm.key());
        for group in alarms.chunk_by_mut(|left, right| {
            left.0.device == right.0.device && left.0.rule == right.0.rule
        }) {
            let Some(index) = self.rules.position(group[0].0.rule_created_at) else {
                continue;
            };
            let mut found = evaluator.latest(
                &group[0].0.device,
                index.into(),
                Timestamp::MAX,
                group.len(),
            )?;
            for (alarm, values) in group {
                *values = found
                    .slots
                    .remove(&Slot::new(index, &alarm.details.sensor))
                    .filter(|latest| !(is_for_customer && latest.is_buffered))
                    .map(|latest| latest.newest);
            }
        }
        Ok(())
    }

    fn is_filling(&self) -> bool {
        self.windows.lock().unfilled_reach().is_some()
    }

    fn position(&self, rule: ETag) -> Option<RuleIndex> {
        self.rules.find(|it| it.etag == rule)
    }
}
