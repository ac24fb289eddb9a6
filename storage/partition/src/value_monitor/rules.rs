//! The compiled rules on values.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use roost_model::alarm::{MessageReader, Severity, ValueConditions};
use roost_model::document::{AlarmRules, RuleGroup, RuleOptions};
use roost_model::query::Program;
use roost_model::telemetry::Definitions;
use roost_model::{ETag, Level, Timestamp};

use super::rule_set::{RuleIndex, RuleSet};
use crate::error::PartitionError;
use crate::query::TwinRow;

/// One version of a group of a hub's rules on values.
#[derive(Debug)]
pub(super) struct Rules {
    pub(super) group: RuleGroup,
    pub(super) all: Box<[Rule]>,
    /// The names of the hub's rules with windows.
    windowed: BTreeSet<String>,
    /// The newest revision that the hub had when the rules were read.
    pub(super) last_revision: Timestamp,
    /// Whether a reading is skipped if an earlier message had its sensor and time. Windows do that themselves.
    pub(super) skips_repeats: bool,
    /// The time of the monitor's last step, in milliseconds. `None` at a level without handovers.
    now: Option<AtomicU64>,
    pub(super) definitions: Definitions,
    pub(super) decoders_etag: ETag,
}

/// A rule on values, or on a silent field.
#[derive(Debug)]
pub(super) struct Rule {
    pub(super) name: String,
    pub(super) etag: ETag,
    /// Changes with everything that decides which devices the rule can judge.
    pub(super) coverage_etag: ETag,
    pub(super) created_at: Timestamp,
    pub(super) revision: Timestamp,
    pub(super) severity: Severity,
    /// `for`, or `silentFor`.
    pub(super) hold_for: Duration,
    pub(super) options: RuleOptions,
    /// Earlier messages are not evaluated.
    pub(super) starts_at: Timestamp,
    pub(super) conditions: ValueConditions,
    pub(super) target: Option<Program>,
    pub(super) target_condition: String,
}

impl Rules {
    /// Compiles a group of rules. None starts later than `now`, even if the clock that saved it was ahead.
    pub(super) fn compile(
        rules: &AlarmRules,
        group: RuleGroup,
        now: Timestamp,
        level: Level,
    ) -> Result<Arc<Self>, PartitionError> {
        let invalid = |error| PartitionError::row("alarm rule", error);
        let decoders_etag = ETag::of_content(&rules.decoders);
        let mut all = Vec::new();
        let mut windowed = BTreeSet::new();
        for (name, rule) in &rules.by_name {
            let own = rule.group();
            windowed.extend((own == RuleGroup::Windowed).then(|| name.clone()));
            let Some(value) = rule.value.as_ref().filter(|_| own == group) else {
                continue;
            };
            let conditions = ValueConditions::new(value, &rule.options, &rules.measurements, level)
                .map_err(invalid)?;
            let definitions = Vec::from_iter(conditions.definitions());
            let judging = (value, &rule.options, &rule.target_condition, definitions);
            all.push(Rule {
                coverage_etag: ETag::of_content(&(judging, decoders_etag)),
                name: name.clone(),
                etag: rule.etag(),
                created_at: rule.created_at,
                revision: value.revision,
                severity: rule.severity,
                hold_for: value.trigger.hold_for.max(rule.silent_for),
                options: rule.options.clone(),
                starts_at: value.starts_at.min(now),
                conditions,
                target: rule.condition().map_err(invalid)?,
                target_condition: rule.target_condition.clone(),
            });
        }
        Ok(Arc::new(Self {
            group,
            all: all.into(),
            windowed,
            last_revision: rules.last_created_at,
            skips_repeats: level >= Level::V0_8 && group == RuleGroup::Plain,
            now: (level >= Level::V0_8).then(|| now.0.into()),
            definitions: Definitions {
                decoders: rules.compile_decoders().map_err(invalid)?,
                measurements: rules.measurements.clone(),
            },
            decoders_etag,
        }))
    }

    pub(super) fn set_time(&self, time: Timestamp) {
        if let Some(now) = &self.now {
            now.store(time.0, Ordering::Relaxed);
        }
    }

    /// Returns the time before which the rules ignore a device's messages.
    pub(super) fn handed_over_at(&self, row: &TwinRow<'_>) -> Timestamp {
        let now = self
            .now
            .as_ref()
            .map(|it| Timestamp(it.load(Ordering::Relaxed)));
        now.map_or(Timestamp::NEVER, |now| row.handed_over_at(now))
    }

    pub(super) fn has_windows(&self) -> bool {
        self.group == RuleGroup::Windowed
    }

    /// Returns whether this group handles the stored alarms of a rule. Those of a deleted rule belong to the plain rules.
    pub(super) fn owns(&self, name: &str) -> bool {
        self.windowed.contains(name) == self.has_windows()
    }

    /// Returns when the oldest rule starts, or `None` without rules.
    pub(super) fn starts_at(&self) -> Option<Timestamp> {
        self.all.iter().map(|rule| rule.starts_at).min()
    }

    pub(super) fn select(&self, set: RuleSet) -> impl Iterator<Item = (RuleIndex, &Rule)> {
        RuleIndex::enumerate(&self.all).filter(move |(index, _)| set.contains(*index))
    }

    pub(super) fn find(&self, is_wanted: impl Fn(&Rule) -> bool) -> Option<RuleIndex> {
        RuleIndex::enumerate(&self.all).find_map(|(index, rule)| is_wanted(rule).then_some(index))
    }

    pub(super) fn position(&self, created_at: Timestamp) -> Option<RuleIndex> {
        self.find(|rule| rule.created_at == created_at)
    }

    pub(super) fn message_reader(&self) -> MessageReader {
        ValueConditions::message_reader(
            self.all.iter().map(|rule| &rule.conditions),
            self.definitions.decoders.clone(),
        )
    }
}

impl Rule {
    pub(super) fn is_on_silence(&self) -> bool {
        !self.options.field.is_empty()
    }

    /// Returns how long after the last true message an alarm changes by itself, or zero.
    pub(super) fn timeout(&self) -> Duration {
        if self.is_on_silence() {
            self.hold_for
        } else {
            self.options.clear_after
        }
    }
}
