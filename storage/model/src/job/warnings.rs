//! Warnings about a job that is valid, but probably a mistake.

use serde_json::Value;

use super::overlap::{TwinWrites, is_link};
use super::spec::{JobKind, JobSpec, JobTargets};
use crate::query::QueryText;
use crate::time::Timestamp;

impl JobSpec {
    /// Returns the warnings that apply at `now`.
    pub fn warnings(&self, now: Timestamp) -> Vec<String> {
        let mut warnings = Vec::new();
        let template: Value = serde_json::from_str(self.action.template()).unwrap_or_default();
        if self.action.kind() == JobKind::UpdateTwin {
            if TwinWrites::of(&self.action).is_empty() {
                let warning = "the job changes nothing: updateTwin needs values in tags \
                               or properties.desired";
                warnings.push(warning.to_owned());
            }
            if template["properties"]["desired"].is_object() {
                let warning = "the job writes properties.desired.properties.desired: \
                               give only the inner object";
                warnings.push(warning.to_owned());
            }
        }
        if let Some(text) = misplaced_link(&template) {
            warnings.push(format!(
                "devices get the text \"{text:.80}\", not a link: \"${{file:NAME}}\" must be a whole value"
            ));
        }
        if self.rollout.as_ref().is_some_and(|rollout| {
            rollout.soak_seconds > 0 && rollout.abort.is_none() && !rollout.manual
        }) {
            warnings.push(
                "failures during the soak do not stop the rollout: set rollout.abort (--abort-at)"
                    .to_owned(),
            );
        }
        warnings.extend(self.window_warning(now));
        let desired = match self.action.kind() {
            JobKind::UpdateTwin => &template,
            JobKind::InvokeMethod => &Value::Null,
        };
        for condition in self.condition_texts() {
            let text = QueryText::Condition(condition, self.source);
            warnings.extend(text.stored_warnings_given(desired));
        }
        warnings
    }

    /// Returns when the window next opens in the job's own time zone. `None` if there is no window, or it is open at
    /// the later of `now` and the job's start.
    pub fn next_window(&self, now: Timestamp) -> Option<Timestamp> {
        let from = now.max(self.start_at);
        let window = self.rollout.as_ref()?.window.as_ref()?;
        window.next_opening(from).filter(|opening| *opening > from)
    }

    fn condition_texts(&self) -> impl Iterator<Item = &String> {
        let targets = match &self.targets {
            JobTargets::Condition(text) => Some(text),
            _ => None,
        };
        let outcomes = self
            .rollout
            .iter()
            .flat_map(|rollout| rollout.succeed_when.iter().chain(&rollout.fail_when));
        targets.into_iter().chain(outcomes)
    }

    fn window_warning(&self, now: Timestamp) -> Option<String> {
        let end = self.end_at();
        let opening = self.next_window(now).filter(|opening| *opening >= end)?;
        let tag = &self.rollout.as_ref()?.window.as_ref()?.time_zone_tag;
        let qualifier = tag
            .as_ref()
            .map_or_else(String::new, |tag| format!(" without {tag}"));
        Some(format!(
            "no device{qualifier} can start: rollout.window next opens at {opening}, but the job ends at {end}; \
             it needs a longer maxExecutionTimeInSeconds (--for)"
        ))
    }
}

/// Finds a key or string that resembles a file placeholder, but is not replaced.
fn misplaced_link(value: &Value) -> Option<&str> {
    let looks_like_placeholder = |text: &str| {
        text.to_ascii_lowercase()
            .replace(' ', "")
            .contains("{file:")
    };
    match value {
        Value::String(text) => {
            (looks_like_placeholder(text) && !is_link(value)).then_some(text.as_str())
        }
        Value::Array(values) => values.iter().find_map(misplaced_link),
        Value::Object(fields) => fields.iter().find_map(|(key, value)| {
            if looks_like_placeholder(key) {
                Some(key.as_str())
            } else {
                misplaced_link(value)
            }
        }),
        _ => None,
    }
}
