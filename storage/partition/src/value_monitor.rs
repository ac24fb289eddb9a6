//! Evaluates a partition's events by the rules on values, behind a stored cursor.
//!
//! ```text
//!  stored open and pending alarms, once ─┐
//!  changed devices and twins ────────────┤
//!  events from the cursor on ────────────┼─► evaluator ─► changes and the new cursor, in one command
//!  timers that are due ──────────────────┘
//! ```
//!
//! The [`AlarmMonitor`](crate::AlarmMonitor) clears the alarms whose device or rule has changed.

mod dry_run;
mod evaluator;
mod phases;
mod rules;
mod senders;

use std::collections::BTreeSet;
use std::time::Duration;

use roost_model::document::AlarmRules;
use roost_model::kv::{Key, Keyspace};
use roost_model::{DeviceId, SequenceNumber, Timestamp};

pub use self::dry_run::AlarmDryRun;
use self::evaluator::Evaluator;
use crate::change_feed::{Change, ChangeFeed};
use crate::error::PartitionError;
use crate::op::AlarmEvaluation;
use crate::reader::Reader;
use crate::table::alarm::AlarmCursor;

/// The maximum number of stored alarms, or of changed devices, that one step reads.
const STEP_ROWS: usize = 512;
/// How often a cursor is stored that has passed only events without effect. A new leader reads these events again.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);

/// Follows one partition's stream under one version of the rules.
#[derive(Debug)]
pub struct ValueMonitor {
    reader: Reader,
    evaluator: Evaluator,
    feed: ChangeFeed,
    /// The keyspace whose alarms are being loaded, and the last key that was read. `None` once all are loaded.
    loading: Option<(Keyspace, Option<Vec<u8>>)>,
    /// The devices whose alarms must be read again before the next event.
    outdated: BTreeSet<DeviceId>,
    /// The cursor as it is stored once the last evaluation has been applied.
    cursor: Option<AlarmCursor>,
    /// The position of the last evaluation, or at the start, and the time of it.
    saved: (SequenceNumber, Timestamp),
    next: SequenceNumber,
}

/// The result of [`ValueMonitor::step`].
#[derive(Debug, Default)]
pub struct ValueStep {
    /// Must be applied before the next step. If that fails, the monitor must be discarded.
    pub evaluation: Option<AlarmEvaluation>,
    /// Whether the next step has work without a new event.
    pub has_backlog: bool,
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
        now: Timestamp,
    ) -> Result<Self, PartitionError> {
        let feed = reader.follow_alarm_changes(Change::AlarmCleared);
        let evaluator = Evaluator::new(reader, rules, now)?;
        let cursor = reader.alarm_cursor()?;
        let starts_at = evaluator.starts_at().unwrap_or(Timestamp::MAX);
        let next = match cursor {
            Some(cursor) if cursor.saved_at >= starts_at => cursor.next,
            // The cursor was left behind by rules that no longer exist.
            _ => {
                let first = reader.sequence_at_or_after(starts_at)?;
                cursor.map_or(first, |cursor| cursor.next.max(first))
            }
        };
        let next = next.min(reader.bounds().next);
        Ok(Self {
            reader: reader.clone(),
            evaluator,
            feed,
            loading: Some((Keyspace::PendingAlarm, None)),
            outdated: BTreeSet::new(),
            cursor,
            saved: (next, now),
            next,
        })
    }

    /// Returns whether there is no rule on values, and nothing is left of earlier ones.
    pub fn is_finished(&self) -> bool {
        self.loading.is_none() && self.evaluator.starts_at().is_none()
    }

    /// Does a bounded amount of work. Blocks on the disk.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row. The monitor must then be discarded.
    pub fn step(&mut self, now: Timestamp) -> Result<ValueStep, PartitionError> {
        // The bounds are read first, so that no event is evaluated with a twin that is older than the event.
        let bounds = self.reader.bounds();
        self.take_changes();
        let mut step = ValueStep::default();
        if self.loading.is_some() {
            self.load_page()?;
            step.has_backlog = true;
        } else if !self.reload_outdated()? {
            step.has_backlog = true;
        } else if !self.is_finished() {
            step.has_skipped = self.next < bounds.begin;
            let range = self.next.max(bounds.begin)..bounds.next;
            let progress = self.evaluator.evaluate(range, None)?;
            self.next = progress.next;
            step.messages = progress.messages;
            if self.next < bounds.next {
                step.has_backlog = true;
                step.lag = progress.last_at.map_or(Duration::ZERO, |at| now.since(at));
            } else {
                step.has_backlog = !self.evaluator.expire_timers(now)?;
            }
        }
        step.evaluation = self.take_evaluation(now);
        Ok(step)
    }

    /// Forgets what is cached about changed devices and twins.
    fn take_changes(&mut self) {
        let changed = self.feed.take_classified(usize::MAX);
        if self.feed.take_overflow() {
            self.evaluator.forget_all();
            self.outdated.clear();
            self.loading = Some((Keyspace::PendingAlarm, None));
        }
        for (identity, is_report) in changed {
            self.evaluator.forget_sender(&identity);
            if !is_report && !identity.is_module() && self.evaluator.has_alarms(&identity.device) {
                self.outdated.insert(identity.device);
            }
        }
    }

    fn load_page(&mut self) -> Result<(), PartitionError> {
        let Some((keyspace, after)) = self.loading.take() else {
            return Ok(());
        };
        let prefix = Key::new(keyspace, "");
        let records = self.reader.alarms(&prefix, after.as_deref(), STEP_ROWS)?;
        let has_rules = self.evaluator.starts_at().is_some();
        self.loading = match records.last() {
            Some(last) => Some((keyspace, Some(last.key().bytes))),
            None if keyspace == Keyspace::PendingAlarm && has_rules => {
                Some((Keyspace::Alarm, None))
            }
            None => None,
        };
        self.evaluator.load(keyspace, records)
    }

    /// Returns whether no outdated device is left.
    fn reload_outdated(&mut self) -> Result<bool, PartitionError> {
        for _ in 0..STEP_ROWS {
            if self.evaluator.is_full() {
                break;
            }
            let Some(device) = self.outdated.pop_first() else {
                break;
            };
            self.evaluator.forget_alarms(&device);
            for keyspace in [Keyspace::PendingAlarm, Keyspace::Alarm] {
                let prefix = Key::of_device(keyspace, &device, &[]);
                let records = self.reader.alarms(&prefix, None, STEP_ROWS)?;
                self.evaluator.load(keyspace, records)?;
            }
        }
        Ok(self.outdated.is_empty())
    }

    fn take_evaluation(&mut self, now: Timestamp) -> Option<AlarmEvaluation> {
        let changes = self.evaluator.take_changes();
        let (saved, saved_at) = self.saved;
        // The second term holds if the clock was set back.
        let is_due = now.since(saved_at) >= SAVE_INTERVAL || now < saved_at;
        if changes.is_empty() && (self.next == saved || !is_due) {
            return None;
        }
        let to = AlarmCursor {
            step: self.cursor.map_or(0, |cursor| cursor.step + 1),
            next: self.next,
            saved_at: now,
        };
        self.saved = (self.next, now);
        let from = self.cursor.replace(to);
        Some(AlarmEvaluation { from, to, changes })
    }
}
