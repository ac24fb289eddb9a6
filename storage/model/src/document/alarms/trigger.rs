//! What raises an alarm, and how serious it is.

use std::collections::BTreeSet;
use std::time::Duration;

use bincode::{Decode, Encode};
use serde::Serialize;

use super::invalid;
use crate::condition::{AlarmCondition, WindowSpan};
use crate::document::InvalidDocument;
use crate::duration;
use crate::routing::describe_mistake;
use crate::time::Timestamp;

const MAX_HOLD_FOR: Duration = Duration::from_secs(7 * 24 * 3600);

/// How serious an alarm is. Variants are encoded by position: append only.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Encode, Decode,
)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    #[default]
    Warning,
    Critical,
}

/// What raises an alarm.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum AlarmTrigger {
    /// No telemetry for this long.
    Silence(Duration),
    Value(ValueTrigger),
}

/// Conditions on a device's messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct ValueTrigger {
    pub raise_when: String,
    /// How long `raise_when` must hold. Zero raises the alarm at once.
    pub hold_for: Duration,
    /// If empty, the alarm is cleared when `raise_when` is false.
    pub clear_when: String,
}

/// The stored part of a rule that reads messages. That of a rule on a silent field has an empty trigger.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ValueRule {
    pub trigger: ValueTrigger,
    /// Identifies this version of `raise_when`. It is unique in the hub, and increases.
    pub revision: Timestamp,
    /// When `raise_when` was saved. Earlier messages are not evaluated.
    pub starts_at: Timestamp,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }

    /// Parses a [name](Self::name), ignoring case.
    pub fn parse(text: &str) -> Option<Self> {
        let mut all = [Self::Warning, Self::Critical].into_iter();
        all.find(|severity| severity.name().eq_ignore_ascii_case(text))
    }
}

impl ValueTrigger {
    /// Compiles `raise_when` and `clear_when`.
    pub(crate) fn compile(
        &self,
    ) -> Result<(AlarmCondition, Option<AlarmCondition>), InvalidDocument> {
        let raise = compile("raiseWhen", &self.raise_when)?;
        if self.clear_when.trim().is_empty() {
            return Ok((raise, None));
        }
        Ok((raise, Some(compile("clearWhen", &self.clear_when)?)))
    }

    pub(super) fn check(&self) -> Result<(), InvalidDocument> {
        if self.raise_when.trim().is_empty() {
            return invalid("raiseWhen is empty: write for example `$body.temperature > 8`");
        }
        if self.hold_for > MAX_HOLD_FOR {
            return invalid(format!(
                "for: the duration must be at most {}, not {}",
                duration::to_text(MAX_HOLD_FOR),
                duration::to_text(self.hold_for)
            ));
        }
        self.compile().map(drop)
    }

    /// Refuses the mistakes for which a new route is refused. Stored rules are exempt, so that the list can grow.
    pub(super) fn check_intent(&self) -> Result<(), InvalidDocument> {
        for (field, compiled) in self.named_conditions() {
            if let Some(mistake) = describe_mistake(&compiled.condition) {
                return invalid(format!("invalid {field}: {mistake}"));
            }
        }
        Ok(())
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (field, compiled) in self.named_conditions() {
            let found = compiled.warnings().into_iter();
            warnings.extend(found.map(|warning| format!("{field} {warning}")));
        }
        if self.clear_when.trim() == self.raise_when.trim() {
            warnings
                .push("clearWhen is the same as raiseWhen, so no message clears an alarm".into());
        } else if let Ok((raise, Some(clear))) = self.compile()
            && raise.overlaps(&clear)
        {
            warnings.push(
                "clearWhen overlaps raiseWhen, and a value that meets both does not clear an alarm"
                    .into(),
            );
        }
        warnings
    }

    pub(super) fn windows(&self) -> BTreeSet<WindowSpan> {
        let conditions = self.named_conditions();
        let inputs = conditions.iter().flat_map(|(_, it)| &it.inputs);
        BTreeSet::from_iter(inputs.filter_map(|it| Some(it.window()?.span.clone())))
    }

    /// Returns nothing if a condition is invalid.
    pub(super) fn named_conditions(&self) -> Vec<(&'static str, AlarmCondition)> {
        let Ok((raise, clear)) = self.compile() else {
            return Vec::new();
        };
        let mut conditions = vec![("raiseWhen", raise)];
        conditions.extend(clear.map(|clear| ("clearWhen", clear)));
        conditions
    }
}

fn compile(field: &str, text: &str) -> Result<AlarmCondition, InvalidDocument> {
    AlarmCondition::parse(text).or_else(|error| invalid(format!("invalid {field}: {error}")))
}
