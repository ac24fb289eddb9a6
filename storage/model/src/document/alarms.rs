//! A hub's alarm rules, and the limit on their number.

mod measurements;
mod options;
mod trigger;

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

pub use self::measurements::{RuleGroup, find_measurement};
pub use self::options::RuleOptions;
pub use self::trigger::{AlarmTrigger, Severity, ValueRule, ValueTrigger};
use super::section::check_ranges;
use super::{DeviceConfiguration, Document, DocumentKind, InvalidDocument, SettingsSection};
use crate::body::Decoder;
use crate::codec::{self, CodecError};
use crate::condition::AlarmCondition;
use crate::configuration::InvalidConfiguration;
use crate::etag::ETag;
use crate::query::{Program, Source};
use crate::telemetry::Measurement;
use crate::time::Timestamp;

/// The maximum number of rules per hub. Must not exceed 128, because a leader keeps each device's rules in a `u128`.
const MAX_RULES: u32 = 100;
const MAX_NAME_CHARS: usize = 64;
const MAX_CONDITION_BYTES: usize = 4096;

/// Layout 1 of [`AlarmRules`]: the duration, target condition and creation time of each rule, and the last such time.
type SilenceRules = (BTreeMap<String, (Duration, String, Timestamp)>, Timestamp);

/// The section `alarms` of the hub's settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct AlarmSettings {
    pub max_rules: u32,
}

/// All alarm rules, measurements and decoders of a hub.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AlarmRules {
    pub by_name: BTreeMap<String, AlarmRule>,
    /// The newest creation time or revision that any of the hub's rules has ever had, or the newest id of summaries.
    pub last_created_at: Timestamp,
    pub measurements: BTreeMap<String, Measurement>,
    pub decoders: BTreeMap<String, Decoder>,
}

/// Raises an alarm for each enabled device that meets a condition and sends no telemetry for some time, or
/// certain values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlarmRule {
    /// Zero for a rule on values.
    pub silent_for: Duration,
    /// The condition that selects devices. An empty condition selects all of them.
    pub target_condition: String,
    /// Unique in the hub, so it distinguishes the rule from a deleted one of the same name.
    pub created_at: Timestamp,
    pub severity: Severity,
    /// `None` for a rule on the silence of a whole device.
    pub value: Option<ValueRule>,
    pub options: RuleOptions,
}

/// The writable fields of an alarm rule.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AlarmRuleSpec {
    pub trigger: AlarmTrigger,
    /// The condition that selects devices. An empty condition selects all of them.
    pub target_condition: String,
    pub severity: Severity,
    pub options: RuleOptions,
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
    pub fn etag(&self) -> ETag {
        ETag::of_content(self)
    }

    /// Returns the oldest layout of [`AlarmRules`] that can hold the rule.
    fn layout(&self) -> u8 {
        if self.options != RuleOptions::default() {
            3
        } else if self.value.is_some() || self.severity != Severity::default() {
            2
        } else {
            1
        }
    }

    /// Returns the conditions, or `None` for a rule on the silence of a device or a field.
    pub fn trigger(&self) -> Option<&ValueTrigger> {
        let value = self.value.as_ref().filter(|_| self.silent_for.is_zero())?;
        Some(&value.trigger)
    }

    /// Returns the revision of a rule on values.
    pub fn revision(&self) -> Option<Timestamp> {
        self.value.as_ref().map(|value| value.revision)
    }

    /// Describes what is probably a mistake in the conditions of a rule on values.
    pub fn warnings(&self) -> Vec<String> {
        self.trigger().map_or_else(Vec::new, ValueTrigger::warnings)
    }

    fn check(
        &self,
        name: &str,
        measurements: &BTreeMap<String, Measurement>,
    ) -> Result<(), InvalidDocument> {
        check_name("an alarm rule", name)?;
        if let Some(trigger) = self.trigger() {
            trigger.check()?;
        } else if self.silent_for < Self::MIN_SILENT_FOR {
            return invalid(format!(
                "silentFor must be at least {:?}, not {:?}",
                Self::MIN_SILENT_FOR,
                self.silent_for
            ));
        }
        self.check_measurement(measurements)?;
        self.options.check(self.trigger())?;
        self.condition().map(drop)
    }
}

impl AlarmRules {
    /// Adds or replaces a rule on silence. A replaced rule keeps its creation time.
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
        let spec = AlarmRuleSpec {
            trigger: AlarmTrigger::Silence(silent_for),
            target_condition: target_condition.to_owned(),
            severity: Severity::default(),
            options: RuleOptions::default(),
        };
        self.save(name, &spec, now)
    }

    /// Like [`AlarmRules::put`], for both kinds. A rule on values keeps its revision unless `raise_when`,
    /// `per`, `field` or its [group](RuleGroup) changes.
    ///
    /// # Errors
    /// Fails if the name, a duration or a condition is invalid.
    pub fn save(
        &mut self,
        name: &str,
        spec: &AlarmRuleSpec,
        now: Timestamp,
    ) -> Result<(), InvalidDocument> {
        let unused = self.unused_time(now);
        let replaced = self.by_name.get(name);
        let mut rule = AlarmRule {
            silent_for: Duration::ZERO,
            target_condition: spec.target_condition.clone(),
            created_at: replaced.map_or(unused, |rule| rule.created_at),
            severity: spec.severity,
            value: None,
            options: spec.options.clone(),
        };
        let trigger = match &spec.trigger {
            AlarmTrigger::Silence(silent_for) => {
                rule.silent_for = *silent_for;
                (!spec.options.field.is_empty() && !silent_for.is_zero())
                    .then(ValueTrigger::default)
            }
            AlarmTrigger::Value(trigger) => {
                trigger.check_intent()?;
                Some(trigger.clone())
            }
        };
        rule.value = trigger.map(|trigger| {
            let same = replaced
                .filter(|rule| rule.options.select_alike(&spec.options))
                .and_then(|rule| rule.value.as_ref())
                .filter(|value| {
                    AlarmCondition::is_same(&value.trigger.raise_when, &trigger.raise_when)
                        && value.trigger.windows().is_empty() == trigger.windows().is_empty()
                });
            ValueRule {
                trigger,
                revision: same.map_or(unused, |value| value.revision),
                starts_at: same.map_or(now, |value| value.starts_at),
            }
        });
        rule.check(name, &self.measurements)?;
        let newest = rule.revision().unwrap_or(rule.created_at);
        self.last_created_at = self.last_created_at.max(newest);
        self.by_name.insert(name.to_owned(), rule);
        Ok(())
    }

    /// Returns a creation time or revision that no rule has had.
    fn unused_time(&self, now: Timestamp) -> Timestamp {
        now.max(
            self.last_created_at
                .saturating_add(Duration::from_millis(1)),
        )
    }
}

impl Document for AlarmRules {
    const KIND: DocumentKind = DocumentKind::AlarmRules;
    const VERSION: u8 = 4;

    /// Uses the oldest layout that can hold the rules.
    fn encode_stored(&self) -> Vec<u8> {
        if !self.measurements.is_empty() || !self.decoders.is_empty() {
            return codec::encode(4, self);
        }
        if let Some(layout @ 2..) = self.by_name.values().map(AlarmRule::layout).max() {
            return codec::encode(layout, self);
        }
        let rules = self.by_name.iter().map(|(name, rule)| {
            let condition = rule.target_condition.clone();
            (name.clone(), (rule.silent_for, condition, rule.created_at))
        });
        codec::encode::<SilenceRules>(1, &(rules.collect(), self.last_created_at))
    }

    fn decode_stored(bytes: &[u8]) -> Result<Self, CodecError> {
        if codec::version(bytes) != Some(1) {
            return codec::decode_versioned(Self::VERSION, bytes);
        }
        let (_, (rules, last_created_at)) = codec::decode::<SilenceRules>(1, bytes)?;
        let mut by_name = BTreeMap::new();
        for (name, (silent_for, target_condition, created_at)) in rules {
            let rule = AlarmRule {
                silent_for,
                target_condition,
                created_at,
                severity: Severity::default(),
                value: None,
                options: RuleOptions::default(),
            };
            by_name.insert(name, rule);
        }
        Ok(Self {
            by_name,
            last_created_at,
            ..Self::default()
        })
    }

    fn validate(&self) -> Result<(), InvalidDocument> {
        if self.by_name.len() > MAX_RULES as usize {
            return invalid(format!("a hub has at most {MAX_RULES} alarm rules"));
        }
        self.check_measurements()?;
        self.compile_decoders()?;
        self.by_name
            .iter()
            .try_for_each(|(name, rule)| rule.check(name, &self.measurements))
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

fn check_name(kind: &str, name: &str) -> Result<(), InvalidDocument> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if name.is_empty() || name.len() > MAX_NAME_CHARS || !name.bytes().all(is_allowed) {
        return invalid(format!(
            "the name of {kind} must be 1 to {MAX_NAME_CHARS} characters of A-Z, a-z, 0-9 and -._"
        ));
    }
    Ok(())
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
