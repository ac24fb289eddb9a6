//! Explains why a valid route matches none of the recent messages.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

use super::SYSTEM_NAMES;
use crate::condition::{Condition, Subject, Truth};
use crate::nearest::{Reach, nearest};
use crate::routing::message::Message;
use crate::routing::route::Route;
use crate::routing::sample::Sample;
use crate::routing::unreadable::UnreadableBody;

/// The names of a condition that are looked for.
const MAX_NAMES: usize = 16;
/// The fields of a body that are candidates for a suggestion.
const MAX_FIELDS: usize = 64;

/// The recent messages of a route's source.
struct Recent<'m, M> {
    messages: Vec<&'m M>,
    /// Their bodies, read as JSON whatever their content type.
    bodies: Vec<Sample>,
}

impl Route {
    /// Returns a warning if the condition is true for none of `recent`, and reads a name that none of them has.
    pub fn warning(&self, recent: &[Message]) -> Option<String> {
        let source = self.input().events();
        let messages = Vec::from_iter(recent.iter().filter(|message| message.kind() == source));
        let bodies = messages
            .iter()
            .filter_map(|message| match message.decoded_text() {
                Some(decoded) => decoded.ok().map(Into::into),
                None => message.text(),
            });
        let bodies = bodies.map(|text| declared_as_json(&text)).collect();
        let cause = Recent { messages, bodies }.explain(self.filter().condition?)?;
        Some(format!("route {} may never match: {cause}", self.name))
    }
}

impl<M: Subject> Recent<'_, M> {
    fn explain(&self, text: &str) -> Option<String> {
        let condition = Condition::parse(text).ok()?;
        let messages = self.messages.iter();
        let results =
            Vec::from_iter(messages.map(|message| condition.evaluate(*message, &Json::Null)));
        if results.contains(&Truth::True) {
            return None;
        }
        let names = Condition::message_names(text).into_iter().take(MAX_NAMES);
        let missing = Vec::from_iter(names.filter(|name| !self.has(name)));
        if let Some(advice) = missing.iter().find_map(|name| self.advice(name)) {
            return Some(advice);
        }
        let is_undefined = !results.is_empty() && !results.contains(&Truth::False);
        let name = missing.first().filter(|_| is_undefined)?;
        Some(format!("no recent message has {name:.64}"))
    }

    fn has(&self, name: &str) -> bool {
        any_defines(self.messages.iter().copied(), name)
    }

    /// Returns what was probably meant by a name that no message has.
    fn advice(&self, name: &str) -> Option<String> {
        if !name.starts_with('$') {
            let field = format!("$body.{name}");
            let meant = if any_defines(&self.bodies, &field) {
                field
            } else {
                with_prefix(name)?
            };
            return Some(format!(
                "{name:.64} is read as a message property, did you mean {meant:.80}?"
            ));
        }
        if any_defines(&self.bodies, name) {
            let cause = UnreadableBody::Undeclared;
            return Some(format!("recent messages have {name:.64}, but {cause}"));
        }
        let (_, path) = name.split_once('.')?;
        let meant = if self.has(path) {
            format!("the message property {path:.64}")
        } else {
            format!("$body.{:.64}", self.nearest_field(path)?)
        };
        Some(format!(
            "no recent message has {name:.64}, did you mean {meant}?"
        ))
    }

    /// Returns the path whose last name is most like that of `path`.
    fn nearest_field(&self, path: &str) -> Option<String> {
        let last = path.rsplit('.').next()?;
        let parent = path.strip_suffix(last)?;
        let objects = self.bodies.iter().filter_map(|sample| {
            let mut steps = parent.split_terminator('.');
            steps
                .try_fold(sample.json_body()?, |value, step| value.get(step))?
                .as_object()
        });
        let fields = objects.flat_map(|object| object.keys().take(MAX_FIELDS));
        let fields: BTreeSet<&str> = fields.map(String::as_str).collect();
        let found = nearest(last, fields, Reach::Mistyped)?;
        Some(format!("{parent}{found}"))
    }
}

fn declared_as_json(body: &str) -> Sample {
    let content_type = "application/json;charset=utf-8".to_owned();
    let system = BTreeMap::from([("contentType".to_owned(), content_type)]);
    Sample::new(body, BTreeMap::new(), system)
}

fn any_defines<'s, S: Subject + 's>(subjects: impl IntoIterator<Item = &'s S>, name: &str) -> bool {
    Condition::parse(&format!("is_defined({name})")).is_ok_and(|test| {
        let mut subjects = subjects.into_iter();
        subjects.any(|subject| test.evaluate(subject, &Json::Null) == Truth::True)
    })
}

/// Returns the name in conditions for one that is written as in a twin query, or lacks its `$`.
fn with_prefix(name: &str) -> Option<String> {
    let begins_with = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
    if begins_with(&["body.", "twin."]) || SYSTEM_NAMES.contains(&name) {
        return Some(format!("${name}"));
    }
    begins_with(&["tags.", "properties.desired.", "properties.reported."])
        .then(|| format!("$twin.{name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: &str = r#"{"temperature": 5, "env": {"humidity": 40}}"#;

    fn explain(condition: &str, messages: &[Sample]) -> String {
        let recent = Recent {
            messages: messages.iter().collect(),
            bodies: messages.iter().map(|_| declared_as_json(BODY)).collect(),
        };
        recent.explain(condition).unwrap_or_default()
    }

    fn undeclared() -> Sample {
        let properties = BTreeMap::from([("lane".to_owned(), "slow".to_owned())]);
        Sample::new(BODY, properties, BTreeMap::new())
    }

    #[test]
    fn a_name_that_no_message_has_is_explained() {
        let declared = [declared_as_json(BODY)];
        for (condition, ending) in [
            ("as_number(temperature) > 6", "mean $body.temperature?"),
            ("$body.Temperature > 6", "mean $body.temperature?"),
            ("$body.env.humidty > 6", "mean $body.env.humidity?"),
            ("$body.pressure > 6", "no recent message has $body.pressure"),
        ] {
            let warning = explain(condition, &declared);
            assert!(warning.ends_with(ending), "{condition}: {warning}");
        }
        assert!(explain("$body.temperature > 6", &[undeclared()]).contains("content type"));
        assert!(explain("$body.lane = 'a'", &[undeclared()]).ends_with("message property lane?"));
        assert!(explain("tags.site = 'a'", &[]).ends_with("mean $twin.tags.site?"));
    }

    #[test]
    fn a_condition_that_is_only_false_so_far_gets_no_warning() {
        let messages = [declared_as_json(BODY), undeclared()];
        for condition in [
            "$body.temperature > 80",
            "lane = 'fast'",
            "NOT is_defined(temperature)",
            "$body.temperature > 80 AND level = 'high'",
            "$twin.tags.site = 'north'",
            "",
        ] {
            assert_eq!(explain(condition, &messages), "", "{condition}");
        }
        assert_eq!(explain("as_number(temperature) > 6", &[]), "");
    }
}
