//! Evaluates a partition's events by the rules on values, behind a stored cursor.
//!
//! ```text
//!  stored open and pending alarms, once ─┐
//!  changed devices and twins ────────────┤
//!  events from the cursor on ────────────┼─► evaluator ─► changes and the new cursor, in one operation
//!  timers that are due ──────────────────┘
//! ```
//!
//! Each [`RuleGroup`] has a monitor and a cursor of its own. That of the rules with windows fills them first.
//!
//! The [`AlarmMonitor`](crate::AlarmMonitor) clears the alarms whose device has changed, or whose rule is gone.

mod alarms;
mod coverage;
mod dry_run;
mod evaluator;
mod inspection;
mod latest;
mod loading;
mod phases;
mod repeats;
mod rule_set;
mod rules;
mod senders;
mod sources;
mod survey;
mod transition;
mod window;
mod windows;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::document::{AlarmRules, RuleGroup};
use roost_model::kv::{Key, Keyspace};
use roost_model::query::{Lookup, Program};
use roost_model::{DeviceId, Level, SequenceNumber, Timestamp};

use self::alarms::MAX_CHANGES;
use self::coverage::Coverage;
pub use self::dry_run::AlarmDryRun;
use self::evaluator::Evaluator;
use self::rule_set::RuleIndex;
use self::rules::{Rule, Rules};
pub use self::survey::RuleSurvey;
use self::windows::Windows;
use crate::change_feed::{Change, ChangeFeed};
use crate::error::PartitionError;
use crate::op::AlarmEvaluation;
use crate::reader::Reader;
use crate::table::alarm::AlarmCursor;
use crate::table::identity::device_key;

/// The maximum number of stored alarms, or of changed devices, that one step reads.
const STEP_ROWS: usize = 512;
/// How often a cursor is stored that has passed only events without effect. A new leader reads these events again.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);
/// Windows are filled this much further back, so that a reading that is a little older than its message needs no search.
const FILL_MARGIN: Duration = Duration::from_mins(2);

/// Follows one partition's stream under one version of a group of rules.
#[derive(Debug)]
pub struct ValueMonitor {
    reader: Reader,
    evaluator: Evaluator,
    survey: RuleSurvey,
    /// The devices and rules for which the last step has raised existing alarms.
    raised: Vec<(DeviceId, RuleIndex)>,
    feed: ChangeFeed,
    /// While windows are being filled: the time from which they get events, and the next of those.
    filling: Option<(Timestamp, SequenceNumber)>,
    /// The keyspace whose alarms are being loaded, and the last key that was read. `None` once all are loaded.
    loading: Option<(Keyspace, Option<Vec<u8>>)>,
    /// The devices whose alarms must be read again before the next event.
    outdated: BTreeSet<DeviceId>,
    /// The cursor as it is stored once the last evaluation has been applied.
    cursor: Option<AlarmCursor>,
    /// The position of the last evaluation, or at the start, and the time of it.
    saved: (SequenceNumber, Timestamp),
    next: SequenceNumber,
    /// Where a new leader must resume while only some of the last step's changes are applied.
    resume_at: SequenceNumber,
}

/// The result of [`ValueMonitor::step`].
#[derive(Debug, Default)]
pub struct ValueStep {
    /// Must be applied before the next step. If that fails, the monitor must be discarded.
    pub evaluation: Option<AlarmEvaluation>,
    /// Whether the next step has work without a new event.
    pub has_backlog: bool,
    /// Whether the step has filled windows, which is background work.
    pub is_filling: bool,
    /// The number of telemetry messages that were evaluated.
    pub messages: u64,
    /// The age of the last evaluated event if more are waiting, and otherwise zero.
    pub lag: Duration,
    /// Whether retention has deleted events before they were evaluated.
    pub has_skipped: bool,
}

impl ValueMonitor {
    /// # Errors
    /// Fails on a database error or a corrupt row, or if a condition does not compile.
    pub fn new(
        reader: &Reader,
        rules: &AlarmRules,
        group: RuleGroup,
        now: Timestamp,
        level: Level,
    ) -> Result<Self, PartitionError> {
        let feed = reader.follow_alarm_changes(Change::AlarmCleared);
        let rules = Rules::compile(rules, group, now, level)?;
        let cursor = reader.alarm_cursor(group)?;
        let starts_at = rules.starts_at().unwrap_or(Timestamp::MAX);
        let next = match cursor {
            Some(cursor) if cursor.saved_at >= starts_at => cursor.next,
            // The cursor was left behind by rules that no longer exist.
            _ => {
                let first = reader.sequence_at_or_after(starts_at)?;
                cursor.map_or(first, |cursor| cursor.next.max(first))
            }
        };
        let next = next.min(reader.bounds().next);
        let survey = RuleSurvey {
            reader: reader.clone(),
            coverage: Arc::new(Mutex::new(Coverage::new(rules.all.len()))),
            windows: Arc::new(Mutex::new(Windows::new(&rules))),
            rules,
        };
        Ok(Self {
            reader: reader.clone(),
            evaluator: survey.evaluator(),
            survey,
            filling: None,
            raised: Vec::new(),
            feed,
            loading: Some((Keyspace::PendingAlarm, None)),
            outdated: BTreeSet::new(),
            cursor,
            saved: (next, now),
            next,
            resume_at: next,
        })
    }

    /// Continues the timeouts and windows of this leader's previous monitor, so that a change of one rule does not delay the
    /// others. Keeps its coverage too, unless a rule may judge differently now.
    pub fn continue_from(&mut self, mut previous: Self) {
        // Windows cannot go back to events whose changes were not applied.
        let is_applied =
            previous.cursor == self.cursor && previous.evaluator.alarms.changes.is_empty();
        if is_applied
            && self
                .survey
                .windows
                .lock()
                .take_over(&mut previous.survey.windows.lock())
        {
            self.next = previous.next;
        }
        let coverage = Arc::clone(&previous.survey.coverage);
        previous.take_changes(&mut coverage.lock());
        drop(coverage);
        let RuleSurvey {
            rules, coverage, ..
        } = previous.survey;
        let same = |own: &Rule| rules.find(|it| it.coverage_etag == own.coverage_etag);
        let positions: Option<Vec<_>> = self.survey.rules.all.iter().map(same).collect();
        // A step of the survey may still be running, and its results would be lost.
        if let Some(positions) = positions.filter(|_| is_applied && previous.raised.is_empty())
            && let Some(coverage) = Arc::into_inner(coverage)
        {
            *self.survey.coverage.lock() = coverage.into_inner().select(&positions);
        }
        self.evaluator.previous = previous
            .evaluator
            .previous
            .or(Some(previous.evaluator.alarms));
    }

    /// Returns the survey of the devices, whose steps the caller runs beside those of the monitor.
    pub fn survey(&self) -> RuleSurvey {
        self.survey.clone()
    }

    /// Returns whether there is no rule on values, and nothing is left of earlier ones.
    pub fn is_finished(&self) -> bool {
        self.loading.is_none() && self.evaluator.rules.all.is_empty()
    }

    /// Does a bounded amount of work. Blocks on the disk.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row. The monitor must then be discarded.
    pub fn step(&mut self, now: Timestamp) -> Result<ValueStep, PartitionError> {
        let mut step = ValueStep {
            has_backlog: true,
            ..ValueStep::default()
        };
        self.survey.rules.set_time(now);
        if self.evaluator.alarms.changes.is_empty() {
            self.resume_at = self.next;
            self.advance(&mut step, now)?;
        }
        step.evaluation = self.take_evaluation(now);
        step.has_backlog |= !self.evaluator.alarms.changes.is_empty();
        Ok(step)
    }

    fn advance(&mut self, step: &mut ValueStep, now: Timestamp) -> Result<(), PartitionError> {
        // The bounds are read first, so that no event is evaluated with a twin that is older than the event.
        let bounds = self.reader.bounds();
        let coverage = Arc::clone(&self.survey.coverage);
        let coverage = &mut *coverage.lock();
        self.take_changes(coverage);
        let reach = self.survey.windows.lock().unfilled_reach();
        if let Some(reach) = reach {
            return self.fill_windows(reach, coverage, step, now);
        }
        if self.loading.is_some() {
            return self.load_page(now);
        }
        self.evaluator.previous = None;
        if !self.reload_outdated(now)? {
            return Ok(());
        }
        step.has_backlog = false;
        if self.is_finished() {
            return Ok(());
        }
        step.has_skipped = self.next < bounds.begin;
        let range = self.next.max(bounds.begin)..bounds.next;
        let progress = self.evaluator.evaluate(range, coverage, None)?;
        self.next = progress.next;
        // Only the last message can have more changes than one operation holds.
        self.resume_at = self
            .resume_at
            .max(SequenceNumber(self.next.get().saturating_sub(1)));
        step.messages = progress.messages;
        if self.next < bounds.next {
            step.has_backlog = true;
            step.lag = progress.last_at.map_or(Duration::ZERO, |at| now.since(at));
        } else {
            self.raise_existing(coverage, now)?;
            step.has_backlog = !self.evaluator.expire_timers(now)? || !self.raised.is_empty();
        }
        Ok(())
    }

    /// Adds some of the events that have arrived within `reach` before the cursor.
    fn fill_windows(
        &mut self,
        reach: Duration,
        coverage: &mut Coverage,
        step: &mut ValueStep,
        now: Timestamp,
    ) -> Result<(), PartitionError> {
        let waiting = self.reader.events(self.next, 1, 1)?.pop();
        let cursor_at = waiting.map_or(now, |batch| batch.header.enqueued_at);
        let (since, next) = if let Some(filling) = self.filling.take() {
            filling
        } else {
            let since = cursor_at.saturating_sub(reach + FILL_MARGIN);
            (since, self.reader.sequence_at_or_after(since)?)
        };
        let next = self
            .evaluator
            .evaluate(next..self.next, coverage, None)?
            .next;
        if next < self.next {
            self.filling = Some((since, next));
        } else {
            self.survey.windows.lock().set_filled(since);
        }
        (step.is_filling, step.lag) = (true, now.since(cursor_at));
        Ok(())
    }

    /// Forgets what is known about changed devices and twins.
    fn take_changes(&mut self, coverage: &mut Coverage) {
        let rules = &self.survey.rules;
        let changed = self.feed.take_classified(usize::MAX);
        if self.feed.take_overflow() {
            self.evaluator = self.survey.evaluator();
            *coverage = Coverage::new(rules.all.len());
            self.outdated.clear();
            self.loading = Some((Keyspace::PendingAlarm, None));
        }
        let targets = rules.all.iter().filter_map(|rule| rule.target.as_ref());
        let with_reports = targets
            .flat_map(Program::lookups)
            .any(|it| matches!(it, Lookup::Reported(_)));
        for (identity, is_report) in changed {
            self.evaluator.senders.forget(&identity);
            if identity.is_module() || is_report && !with_reports {
                continue;
            }
            if !self
                .evaluator
                .alarms
                .phases
                .of_device(device_key(&identity.device))
                .is_empty()
            {
                self.outdated.insert(identity.device.clone());
            }
            coverage.changed.insert(identity.device);
        }
    }

    fn load_page(&mut self, now: Timestamp) -> Result<(), PartitionError> {
        let Some((keyspace, after)) = self.loading.take() else {
            return Ok(());
        };
        let prefix = Key::new(keyspace, "");
        let records = self.reader.alarms(&prefix, after.as_deref(), STEP_ROWS)?;
        let has_rules = !self.evaluator.rules.all.is_empty();
        self.loading = match records.last() {
            Some(last) => Some((keyspace, Some(last.key().bytes))),
            None if keyspace == Keyspace::PendingAlarm && has_rules => {
                Some((Keyspace::Alarm, None))
            }
            None => None,
        };
        self.evaluator.load(keyspace, &records, now)
    }

    /// Returns whether no outdated device is left.
    fn reload_outdated(&mut self, now: Timestamp) -> Result<bool, PartitionError> {
        for _ in 0..STEP_ROWS {
            if !self.evaluator.alarms.is_full()
                && let Some(device) = self.outdated.pop_first()
            {
                self.evaluator.reload(&device, now)?;
            }
        }
        Ok(self.outdated.is_empty())
    }

    fn raise_existing(
        &mut self,
        coverage: &mut Coverage,
        now: Timestamp,
    ) -> Result<(), PartitionError> {
        for (device, rule) in self.raised.drain(..) {
            coverage.update(device_key(&device), |coverage| {
                coverage.change(rule, |standing| {
                    standing.findings.retain(|finding| finding.fault.is_some())
                });
            });
        }
        let next = coverage.to_raise.iter().take(MAX_CHANGES);
        self.evaluator.read_ahead(next.map(|(device, _)| device))?;
        while self.raised.len() < MAX_CHANGES
            && !self.evaluator.alarms.is_full()
            && let Some((device, rule)) = coverage.to_raise.pop_first()
        {
            self.evaluator.raise_existing(&device, rule, now)?;
            self.raised.push((device, rule));
        }
        self.evaluator.newest.clear();
        Ok(())
    }

    fn take_evaluation(&mut self, now: Timestamp) -> Option<AlarmEvaluation> {
        let waiting = &mut self.evaluator.alarms.changes;
        let changes = Vec::from_iter(waiting.drain(..waiting.len().min(2 * MAX_CHANGES)));
        let next = if waiting.is_empty() {
            self.next
        } else {
            self.resume_at
        };
        let (saved, saved_at) = self.saved;
        // The second term holds if the clock was set back.
        let is_due = now.since(saved_at) >= SAVE_INTERVAL || now < saved_at;
        if changes.is_empty() && (self.next == saved || !is_due) {
            return None;
        }
        let to = AlarmCursor {
            step: self.cursor.map_or(0, |cursor| cursor.step + 1),
            next,
            saved_at: now,
        };
        self.saved = (next, now);
        let from = self.cursor.replace(to);
        Some(AlarmEvaluation { from, to, changes })
    }
}
