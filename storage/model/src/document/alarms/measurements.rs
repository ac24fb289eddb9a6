//! The measurements and decoders of a hub. They are stored with its rules, so that one write changes a definition and renews the rules
//! that read it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{AlarmRule, AlarmRules, ValueTrigger, check_name, invalid};
use crate::body::{Decoder, Decoders};
use crate::codec;
use crate::condition::{AlarmCondition, Input, WindowSpan};
use crate::document::InvalidDocument;
use crate::duration::to_text;
use crate::nearest::{Reach, nearest};
use crate::telemetry::{Keep, Measurement};
use crate::time::Timestamp;

const MAX_MEASUREMENTS: usize = 64;
const MAX_BYTES: usize = 64 << 10;
const MAX_WINDOWS: usize = 4;

/// The rules on values that a partition evaluates together. Those with windows are separate, so that filling their
/// windows delays no other rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RuleGroup {
    Plain,
    Windowed,
}

/// Returns the measurement with this name.
///
/// # Errors
/// Names the nearest one if there is none.
pub fn find_measurement<'m>(
    all: &'m BTreeMap<String, Measurement>,
    name: &str,
) -> Result<&'m Measurement, InvalidDocument> {
    all.get(name).map_or_else(
        || {
            let near = nearest(name, all.keys().map(String::as_str), Reach::Related);
            let hint = near.map(|near| format!(", did you mean {near}?"));
            invalid(format!(
                "there is no measurement {name:.64}{}",
                hint.unwrap_or_default()
            ))
        },
        Ok,
    )
}

impl AlarmRules {
    /// Adds or replaces a measurement. Unless the definition [extends](Measurement::extends) the one before, the rules that
    /// read it get new revisions. It stays [kept](Self::keep_measurement) as it was.
    ///
    /// # Errors
    /// Fails if the definition is invalid or exceeds a limit. The rules must then be discarded.
    pub fn save_measurement(
        &mut self,
        name: &str,
        measurement: &Measurement,
        now: Timestamp,
    ) -> Result<(), InvalidDocument> {
        let (replaced, mut saved) = (self.measurements.remove(name), measurement.clone());
        if let Some(earlier) = &replaced {
            saved.keep = earlier.keep.clone();
            if !saved.reads_like(earlier) {
                saved.keep.0.iter_mut().for_each(|it| it.revise(now));
            }
        }
        self.measurements.insert(name.to_owned(), saved);
        self.check_measurements()?;
        if replaced.is_some_and(|earlier| !measurement.extends(&earlier)) {
            self.renew(self.rules_on(name), now);
        }
        Ok(())
    }

    /// Keeps the summaries of a measurement for `period`, or none if that is zero. Without `step`, that stays as it is.
    ///
    /// # Errors
    /// Fails if either is invalid, or the step differs from the one before. The rules must then be discarded.
    pub fn keep_measurement(
        &mut self,
        name: &str,
        (period, step): (Duration, Option<Duration>),
        now: Timestamp,
    ) -> Result<(), InvalidDocument> {
        let mut measurement = find_measurement(&self.measurements, name)?.clone();
        let earlier = measurement.keep.0.pop();
        if !period.is_zero() {
            let keep = earlier.unwrap_or_else(|| Keep {
                id: self.unused_time(now),
                period,
                step: step.unwrap_or(Keep::DEFAULT_STEP),
                revision: 0,
                changed_at: Timestamp::NEVER,
            });
            if step.is_some_and(|it| it != keep.step) {
                return invalid(format!(
                    "{name} is kept in steps of {}, which cannot change: define another measurement",
                    to_text(keep.step)
                ));
            }
            self.last_created_at = self.last_created_at.max(keep.id);
            measurement.keep.0.push(Keep { period, ..keep });
        }
        self.measurements.insert(name.to_owned(), measurement);
        self.check_measurements()
    }

    /// Records that a decoder has changed the readings of the kept measurements.
    pub fn revise_kept(&mut self, now: Timestamp) {
        let kept = self.measurements.values_mut().flat_map(|it| &mut it.keep.0);
        kept.for_each(|it| it.revise(now));
    }

    /// Returns the kept measurements with their names.
    pub fn kept(&self) -> impl Iterator<Item = (&str, &Measurement, Keep)> {
        Keep::among(&self.measurements)
    }

    /// Adds, replaces or removes a decoder. If it changes one, the rules on measurements get new revisions.
    ///
    /// # Errors
    /// Fails if the decoder is invalid or exceeds a limit. The rules must then be discarded.
    pub fn set_decoder(
        &mut self,
        name: &str,
        decoder: Option<&Decoder>,
        now: Timestamp,
    ) -> Result<(), InvalidDocument> {
        let replaced = self.decoders.remove(name);
        self.decoders
            .extend(decoder.map(|it| (name.to_owned(), it.clone())));
        if replaced.is_some_and(|earlier| Some(&earlier) != decoder) {
            let rules = self.measurements.keys().flat_map(|it| self.rules_on(it));
            self.renew(rules.collect(), now);
            self.revise_kept(now);
        }
        self.compile_decoders().map(drop)
    }

    /// # Errors
    /// Fails if a decoder is invalid, or they exceed a limit.
    pub fn compile_decoders(&self) -> Result<Decoders, InvalidDocument> {
        self.decoders
            .keys()
            .try_for_each(|name| check_name("a decoder", name))?;
        Decoders::compile(&self.decoders).or_else(invalid)
    }

    fn renew(&mut self, rules: Vec<String>, now: Timestamp) {
        for name in rules {
            self.last_created_at = self.unused_time(now);
            if let Some(value) = self.by_name.get_mut(&name).and_then(|it| it.value.as_mut()) {
                (value.revision, value.starts_at) = (self.last_created_at, now);
            }
        }
    }

    /// Checks the name of a measurement.
    ///
    /// # Errors
    /// Says which names are valid.
    pub fn check_measurement_name(name: &str) -> Result<(), InvalidDocument> {
        check_name("a measurement", name)
    }

    /// Returns the names of the rules that read a measurement.
    pub fn rules_on(&self, measurement: &str) -> Vec<String> {
        let rules = self
            .by_name
            .iter()
            .filter(|(_, rule)| rule.reads(measurement));
        rules.map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn check_measurements(&self) -> Result<(), InvalidDocument> {
        for (name, measurement) in &self.measurements {
            Self::check_measurement_name(name)?;
            measurement.check().or_else(invalid)?;
            if measurement.sources.is_empty() {
                return invalid(r#"a measurement needs sources, such as [{"path":"temperature"}]"#);
            }
        }
        if self.measurements.len() > MAX_MEASUREMENTS
            || codec::encode(1, &self.measurements).len() > MAX_BYTES
        {
            return invalid(format!(
                "a hub has at most {MAX_MEASUREMENTS} measurements, of {} KiB together",
                MAX_BYTES >> 10
            ));
        }
        Ok(())
    }
}

impl AlarmRule {
    /// Returns the name of the measurement at whose readings the rule is judged.
    pub fn measurement(&self) -> Option<String> {
        let (_, first) = self.conditions().into_iter().next()?;
        first.measurement().map(str::to_owned)
    }

    /// Returns whether the rule reads a measurement, or a window of it.
    pub fn reads(&self, measurement: &str) -> bool {
        let conditions = self.conditions();
        let mut inputs = conditions.iter().flat_map(|(_, it)| &it.inputs);
        inputs.any(|it| it.any_measurement() == Some(measurement))
    }

    /// Returns whether a condition reads `$sensor`, the name of a measurement's sensor.
    pub fn reads_sensor(&self) -> bool {
        let conditions = self.conditions();
        let mut names = conditions
            .iter()
            .flat_map(|(_, it)| it.condition.system_names());
        self.measurement().is_some() && names.any(|it| it.eq_ignore_ascii_case("sensor"))
    }

    /// Returns the windows that the rule's conditions name.
    pub fn windows(&self) -> BTreeSet<WindowSpan> {
        self.trigger()
            .map(ValueTrigger::windows)
            .unwrap_or_default()
    }

    pub fn group(&self) -> RuleGroup {
        if self.windows().is_empty() {
            RuleGroup::Plain
        } else {
            RuleGroup::Windowed
        }
    }

    /// Returns whether a device can have several alarms of the rule.
    pub fn has_sensors(&self) -> bool {
        !self.options.per.is_empty() || self.measurement().is_some()
    }

    /// Returns the name in a device's history of the only field that the rule's first condition reads. A `$body` path has no
    /// topic.
    pub fn only_field(&self) -> Option<String> {
        let (_, first) = self.conditions().into_iter().next()?;
        let mut fields = first.inputs.iter().filter(|input| input.is_in_body());
        fields
            .next()
            .filter(|_| fields.next().is_none())?
            .history_name()
    }

    /// Describes the thresholds that no valid reading of the rule's measurement can cross.
    pub fn range_warnings(&self, measurement: &Measurement) -> Vec<String> {
        let mut warnings = Vec::new();
        for (field, condition) in self.conditions() {
            for threshold in condition
                .measurement_thresholds()
                .into_iter()
                .filter(|it| !measurement.is_in_range(*it))
            {
                warnings.push(format!(
                    "{field} compares with {threshold}, but {}",
                    measurement.describe_range()
                ));
            }
        }
        warnings
    }

    /// Checks that all conditions can be judged at the readings of one known measurement, or that none reads any.
    pub(super) fn check_measurement(
        &self,
        known: &BTreeMap<String, Measurement>,
    ) -> Result<(), InvalidDocument> {
        let conditions = self.conditions();
        let Some(name) = conditions.iter().find_map(|(_, it)| it.measurement()) else {
            return Ok(());
        };
        let inputs = || conditions.iter().flat_map(|(_, it)| &it.inputs);
        let options = &self.options;
        if inputs().filter_map(Input::measurement).any(|it| it != name) {
            invalid(
                "a rule is judged at the readings of only one measurement: read the others with last('NAME', '1h')",
            )
        } else if self.windows().len() > MAX_WINDOWS {
            invalid(format!("a rule has at most {MAX_WINDOWS} windows"))
        } else if conditions.iter().any(|(_, it)| it.measurement().is_none()) {
            invalid(
                "raiseWhen and clearWhen must both read the measurement, because the rule judges only its readings",
            )
        } else if !options.per.is_empty()
            || !options.time_from.is_empty()
            || options.tests_every_item
        {
            invalid(
                "a rule on a measurement cannot have per, timeFrom or everyItem: the measurement defines sensors and times",
            )
        } else {
            let mut names = inputs().filter_map(Input::any_measurement);
            names.try_for_each(|name| find_measurement(known, name).map(drop))
        }
    }

    /// Returns the conditions by their fields' names, or nothing if one is invalid.
    fn conditions(&self) -> Vec<(&'static str, AlarmCondition)> {
        let presence = self.options.presence_trigger().ok().flatten();
        let trigger = presence.as_ref().or(self.trigger());
        trigger.map_or_else(Vec::new, ValueTrigger::named_conditions)
    }
}
