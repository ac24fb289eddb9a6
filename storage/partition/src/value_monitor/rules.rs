//! The compiled rules on values.

use std::sync::Arc;
use std::time::Duration;

use roost_model::alarm::{MessageReader, Severity, ValueConditions};
use roost_model::body::Decoders;
use roost_model::document::{AlarmRules, RuleOptions};
use roost_model::query::Program;
use roost_model::{ETag, Level, Timestamp};

use super::rule_set::{RuleIndex, RuleSet};
use crate::error::PartitionError;

/// One version of a hub's rules on values.
#[derive(Debug)]
pub(super) struct Rules {
    pub(super) all: Box<[Rule]>,
    /// The newest revision that the hub had when the rules were read.
    pub(super) last_revision: Timestamp,
    /// Whether a reading is skipped if an earlier message had its sensor and time.
    pub(super) skips_repeats: bool,
    pub(super) decoders: Decoders,
}

/// A rule on values, or on a silent field.
#[derive(Debug)]
pub(super) struct Rule {
    pub(super) name: String,
    pub(super) etag: ETag,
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
}

impl Rules {
    /// Compiles a hub's rules on values. None starts later than `now`, even if the clock that saved it was ahead.
    pub(super) fn compile(
        rules: &AlarmRules,
        now: Timestamp,
        level: Level,
    ) -> Result<Arc<Self>, PartitionError> {
        let invalid = |error| PartitionError::row("alarm rule", error);
        let mut all = Vec::new();
        for (name, rule) in &rules.by_name {
            let Some(value) = &rule.value else {
                continue;
            };
            all.push(Rule {
                name: name.clone(),
                etag: rule.etag(),
                created_at: rule.created_at,
                revision: value.revision,
                severity: rule.severity,
                hold_for: value.trigger.hold_for.max(rule.silent_for),
                options: rule.options.clone(),
                starts_at: value.starts_at.min(now),
                conditions: ValueConditions::new(value, &rule.options, &rules.measurements, level)
                    .map_err(invalid)?,
                target: rule.condition().map_err(invalid)?,
            });
        }
        Ok(Arc::new(Self {
            all: all.into(),
            last_revision: rules.last_created_at,
            skips_repeats: level >= Level::V0_8,
            decoders: rules.compile_decoders().map_err(invalid)?,
        }))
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
            self.decoders.clone(),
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
