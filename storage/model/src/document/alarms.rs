//! A hub's alarm rules, and the limit on their number.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::section::check_ranges;
use super::{DeviceConfiguration, Document, DocumentKind, InvalidDocument, SettingsSection};
use crate::configuration::InvalidConfiguration;
use crate::etag::ETag;
use crate::query::{Program, Source};
use crate::time::Timestamp;

/// The maximum number of rules per hub. Must not exceed 128, because a leader keeps each device's rules in a `u128`.
const MAX_RULES: u32 = 100;
const MAX_NAME_CHARS: usize = 64;
const MAX_CONDITION_BYTES: usize = 4096;

/// The section `alarms` of the hub's settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct AlarmSettings {
    pub max_rules: u32,
}

/// All alarm rules of a hub.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct AlarmRules {
    pub by_name: BTreeMap<String, AlarmRule>,
    /// The creation time of the newest rule that the hub has ever had.
    pub last_created_at: Timestamp,
}

/// Raises an alarm for each enabled device that meets a condition and sends no telemetry for some time.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct AlarmRule {
    pub silent_for: Duration,
    /// The condition that selects devices. An empty condition selects all of them.
    pub target_condition: String,
    /// Unique in the hub, so it distinguishes the rule from a deleted one of the same name.
    pub created_at: Timestamp,
}

impl AlarmRule {
    pub const MIN_SILENT_FOR: Duration = Duration::from_secs(10);

    /// Compiles the target condition. Returns `None` if the rule is for all devices.
    ///
    /// # Errors
    /// Fails like [`DeviceConfiguration::compile_condition`], or if the condition is too long or selects modules.
    pub fn condition(&self) -> Result<Option<Program>, InvalidDocument> {
        if self.target_condition.len() > MAX_CONDITION_BYTES {
            return invalid(format!(
                "invalid targetCondition: it is longer than {MAX_CONDITION_BYTES} bytes"
            ));
        }
        match DeviceConfiguration::compile_condition(&self.target_condition, Source::Devices)? {
            Some(program) if program.source != Source::Devices => {
                invalid("invalid targetCondition: an alarm rule selects devices, not modules")
            }
            program => Ok(program),
        }
    }

    /// Returns an entity tag that changes with every change of the rule.
    #[doc(hidden)]
    pub fn etag(&self) -> ETag {
        ETag::of_content(self)
    }

    fn check(&self, name: &str) -> Result<(), InvalidDocument> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        if name.is_empty() || name.len() > MAX_NAME_CHARS || !name.bytes().all(is_allowed) {
            return invalid(format!(
                "the name of an alarm rule must be 1 to {MAX_NAME_CHARS} characters of A-Z, a-z, 0-9 and -._"
            ));
        }
        if self.silent_for < Self::MIN_SILENT_FOR {
            return invalid(format!(
                "silentFor must be at least {:?}, not {:?}",
                Self::MIN_SILENT_FOR,
                self.silent_for
            ));
        }
        self.condition().map(drop)
    }
}

impl AlarmRules {
    /// Adds or replaces a rule. A replaced rule keeps its creation time.
    ///
    /// # Errors
    /// Fails if the name, the duration or the condition is invalid.
    pub fn put(
        &mut self,
        name: &str,
        silent_for: Duration,
        target_condition: &str,
        now: Timestamp,
    ) -> Result<(), InvalidDocument> {
        let created_at = match self.by_name.get(name) {
            Some(replaced) => replaced.created_at,
            None => now.max(
                self.last_created_at
                    .saturating_add(Duration::from_millis(1)),
            ),
        };
        let rule = AlarmRule {
            silent_for,
            target_condition: target_condition.to_owned(),
            created_at,
        };
        rule.check(name)?;
        self.last_created_at = self.last_created_at.max(created_at);
        self.by_name.insert(name.to_owned(), rule);
        Ok(())
    }
}

impl Document for AlarmRules {
    const KIND: DocumentKind = DocumentKind::AlarmRules;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        if self.by_name.len() > MAX_RULES as usize {
            return invalid(format!("a hub has at most {MAX_RULES} alarm rules"));
        }
        self.by_name
            .iter()
            .try_for_each(|(name, rule)| rule.check(name))
    }
}

impl Default for AlarmSettings {
    fn default() -> Self {
        Self { max_rules: 20 }
    }
}

impl Document for AlarmSettings {
    const KIND: DocumentKind = DocumentKind::AlarmSettings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.check().or_else(|error| invalid(error.to_string()))
    }
}

impl SettingsSection for AlarmSettings {
    const NAME: &'static str = "alarms";

    fn check(&self) -> Result<(), InvalidConfiguration> {
        check_ranges(Self::NAME, &[("max_rules", self.max_rules, 0..=MAX_RULES)])
    }
}

fn invalid<T>(reason: impl Into<String>) -> Result<T, InvalidDocument> {
    Err(InvalidDocument::Content(reason.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_alarm_rule_is_refused_with_its_cause_and_changes_nothing() {
        for (name, seconds, condition, cause) in [
            ("a b", 10, "", "name"),
            ("r", 9, "", "silentFor"),
            ("r", 10, "tags.kind =", "targetCondition"),
            ("r", 10, "lastMessageTime < '2020'", "lastMessageTime"),
            ("r", 10, "FROM devices.modules WHERE tags.a = 1", "modules"),
        ] {
            let mut rules = AlarmRules::default();
            let result = rules.put(name, Duration::from_secs(seconds), condition, Timestamp(1));
            let error = result.unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
            assert_eq!(rules, AlarmRules::default());
        }
    }
}
