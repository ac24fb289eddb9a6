//! Records which devices each rule can judge. Nothing here is persisted.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use roost_model::alarm::{CoverageCounts, Fault, FaultKind, Verdict};
use roost_model::{DeviceId, Timestamp};

use super::rule_set::RuleIndex;
use super::rules::Rules;

/// The maximum number of findings about one device and rule.
const MAX_FINDINGS: usize = 16;
/// A fault of a sensor that has sent nothing since is forgotten after this time.
const FAULT_LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// A field has stopped once it is absent from this many messages more than twice its longest gap so far.
const STOPPED_MESSAGES: u16 = 5;
/// A field comes regularly once this many of its gaps were at least half as long as the longest, and none much longer.
const REGULAR_GAPS: u8 = 3;

/// What one version of the rules has found in one partition.
#[derive(Debug)]
pub(super) struct Coverage {
    pub(super) devices: HashMap<Box<[u8]>, Box<[Standing]>>,
    /// For each rule, the sum over `devices`.
    pub(super) counts: Box<[CoverageCounts]>,
    /// The last device that the survey has examined. `None` once it has seen all.
    pub(super) surveyed: Option<Vec<u8>>,
    /// The devices that the survey must examine again.
    pub(super) changed: BTreeSet<DeviceId>,
    /// The devices and rules whose alarms are to be started from past messages.
    pub(super) to_raise: BTreeSet<(DeviceId, RuleIndex)>,
}

/// What one rule knows about one device.
#[derive(Debug, Clone, Default)]
pub(super) struct Standing {
    pub(super) status: Status,
    /// The number of messages since the last one with the rule's fields.
    gap: u16,
    longest_gap: u16,
    regular_gaps: u8,
    pub(super) findings: Vec<Finding>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Status {
    /// The device has not been examined, or is not a target of the rule.
    #[default]
    Unknown,
    NoMessage,
    NoField,
    /// No message has had the fields, and one was binary.
    Binary,
    HasField,
}

/// Something about a sensor's last message.
#[derive(Debug, Clone)]
pub(super) struct Finding {
    pub(super) sensor: String,
    /// `None` if the message meets the condition, but has raised no alarm.
    pub(super) fault: Option<Fault>,
    pub(super) at: Timestamp,
}

/// Changes the standings of one device, and keeps the counts in step.
pub(super) struct DeviceCoverage<'a> {
    standings: &'a mut [Standing],
    counts: &'a mut [CoverageCounts],
}

impl Coverage {
    pub(super) fn new(rules: usize) -> Self {
        Self {
            devices: HashMap::new(),
            counts: vec![CoverageCounts::default(); rules].into(),
            surveyed: Some(Vec::new()),
            changed: BTreeSet::new(),
            to_raise: BTreeSet::new(),
        }
    }

    /// Returns the coverage of the rules at these positions.
    pub(super) fn select(mut self, rules: &[RuleIndex]) -> Self {
        for standings in self.devices.values_mut() {
            *standings = rules
                .iter()
                .map(|it| std::mem::take(&mut standings[*it]))
                .collect();
        }
        Self {
            counts: rules.iter().map(|it| self.counts[*it]).collect(),
            to_raise: BTreeSet::new(),
            ..self
        }
    }

    pub(super) fn update(&mut self, device: &[u8], update: impl FnOnce(&mut DeviceCoverage<'_>)) {
        let counts = &mut *self.counts;
        let standings = match self.devices.get_mut(device) {
            Some(standings) => standings,
            None => self
                .devices
                .entry(device.into())
                .or_insert(vec![Standing::default(); counts.len()].into()),
        };
        update(&mut DeviceCoverage { standings, counts });
    }

    pub(super) fn remove(&mut self, device: &[u8]) {
        let standings = self.devices.remove(device).unwrap_or_default();
        for (standing, counts) in standings.iter().zip(&mut self.counts) {
            standing.add_to(counts, -1);
        }
    }
}

impl Status {
    pub(super) fn without_field(is_binary: bool) -> Self {
        if is_binary {
            Self::Binary
        } else {
            Self::NoField
        }
    }
}

impl Standing {
    pub(super) fn first_fault(&self) -> Option<(&Finding, &Fault)> {
        self.findings
            .iter()
            .find_map(|finding| Some((finding, finding.fault.as_ref()?)))
    }

    pub(super) fn is_unjudged(&self) -> bool {
        matches!(self.status, Status::NoMessage | Status::NoField) || self.is_faulty()
    }

    pub(super) fn is_faulty(&self) -> bool {
        self.status == Status::Binary || self.first_fault().is_some()
    }

    /// Ends the current gap, because a message has the fields.
    fn end_gap(&mut self) {
        let (gap, limit) = (std::mem::take(&mut self.gap), stopped_at(self.longest_gap));
        if self.status != Status::HasField || gap >= limit {
            self.regular_gaps = 0;
        } else if gap >= self.longest_gap / 2 {
            self.regular_gaps = REGULAR_GAPS.min(self.regular_gaps + 1);
        }
        // A long failure must not hide the next one.
        self.longest_gap = self.longest_gap.max(gap.min(limit));
        self.status = Status::HasField;
    }

    pub(super) fn meets_condition(&self) -> bool {
        self.findings.iter().any(|finding| finding.fault.is_none())
    }

    /// Adds a finding, unless its sensor has one. Only a fault displaces another finding.
    pub(super) fn add(&mut self, finding: Finding) {
        let has_room = finding.fault.is_some() || self.findings.len() < MAX_FINDINGS;
        if has_room
            && self
                .findings
                .iter()
                .all(|other| other.sensor != finding.sensor)
        {
            self.findings.truncate(MAX_FINDINGS - 1);
            self.findings.insert(0, finding);
        }
    }

    fn add_to(&self, counts: &mut CoverageCounts, sign: i64) {
        for (count, applies) in [
            (
                &mut counts.judged,
                self.status == Status::HasField && !self.is_unjudged(),
            ),
            (&mut counts.unjudged, self.is_unjudged()),
            (&mut counts.faulty, self.is_faulty()),
            (&mut counts.meeting, self.meets_condition()),
        ] {
            *count = count.saturating_add_signed(sign * i64::from(applies));
        }
    }
}

impl DeviceCoverage<'_> {
    pub(super) fn change(&mut self, rule: RuleIndex, change: impl FnOnce(&mut Standing)) {
        let standing = &mut self.standings[rule];
        standing.add_to(&mut self.counts[rule], -1);
        change(standing);
        standing.add_to(&mut self.counts[rule], 1);
    }

    /// Records a message that has the rule's fields.
    pub(super) fn record_verdict(&mut self, rule: RuleIndex, verdict: Verdict, at: Timestamp) {
        let Standing {
            status,
            gap,
            regular_gaps,
            findings,
            ..
        } = &self.standings[rule];
        if *status == Status::HasField
            && *gap == 0
            && *regular_gaps == REGULAR_GAPS
            && findings.is_empty()
            && verdict.fault.is_none()
        {
            return;
        }
        self.change(rule, |standing| {
            standing.end_gap();
            standing.findings.retain(|finding| {
                let is_outdated = |fault: &Fault| {
                    matches!(fault.kind, FaultKind::FieldStopped | FaultKind::Unreadable)
                        || at.since(finding.at) > FAULT_LIFETIME
                };
                finding.sensor != verdict.sensor && !finding.fault.as_ref().is_some_and(is_outdated)
            });
            if verdict.fault.is_some() {
                standing.add(Finding {
                    sensor: verdict.sensor,
                    fault: verdict.fault,
                    at,
                });
            }
        });
    }

    /// Records a message that lacks them.
    pub(super) fn record_gap(
        &mut self,
        index: RuleIndex,
        rules: &Rules,
        is_binary: bool,
        at: Timestamp,
    ) {
        let rule = &rules.all[index];
        self.change(index, |standing| {
            standing.status = standing.status.max(Status::without_field(is_binary));
            standing.gap = standing.gap.saturating_add(1);
            let has_stopped = standing.status == Status::HasField
                && standing.gap == stopped_at(standing.longest_gap)
                && standing.regular_gaps == REGULAR_GAPS;
            if has_stopped && !rule.is_on_silence() {
                let text = format!(
                    "the device still sends, but no longer {}",
                    rule.conditions.field_names()
                );
                standing.add(Finding {
                    sensor: String::new(),
                    fault: Some(FaultKind::FieldStopped.with_text(text)),
                    at,
                });
            }
        });
    }
}

fn stopped_at(longest_gap: u16) -> u16 {
    longest_gap
        .saturating_mul(2)
        .saturating_add(STOPPED_MESSAGES)
}
