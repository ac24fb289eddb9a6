//! The compiled rules on values.

use std::time::Duration;

use roost_model::Timestamp;
use roost_model::alarm::{Severity, ValueConditions};
use roost_model::document::AlarmRules;
use roost_model::query::Program;

use crate::error::PartitionError;

/// A rule on values. Its position in the list is its bit in sets of rules.
#[derive(Debug)]
pub(super) struct Rule {
    pub(super) name: String,
    pub(super) created_at: Timestamp,
    pub(super) revision: Timestamp,
    pub(super) severity: Severity,
    pub(super) hold_for: Duration,
    /// Earlier messages are not evaluated.
    pub(super) starts_at: Timestamp,
    pub(super) conditions: ValueConditions,
    pub(super) target: Option<Program>,
}

impl Rule {
    /// Compiles a hub's rules on values. None starts later than `now`, even if the clock that saved it was ahead.
    pub(super) fn compile_all(
        rules: &AlarmRules,
        now: Timestamp,
    ) -> Result<Vec<Self>, PartitionError> {
        debug_assert!(rules.by_name.len() <= u128::BITS as usize);
        let invalid = |error| PartitionError::row("alarm rule", error);
        let mut all = Vec::new();
        for (name, rule) in &rules.by_name {
            let Some(value) = &rule.value else {
                continue;
            };
            all.push(Self {
                name: name.clone(),
                created_at: rule.created_at,
                revision: value.revision,
                severity: rule.severity,
                hold_for: value.trigger.hold_for,
                starts_at: value.starts_at.min(now),
                conditions: ValueConditions::new(value).map_err(invalid)?,
                target: rule.condition().map_err(invalid)?,
            });
        }
        Ok(all)
    }
}
