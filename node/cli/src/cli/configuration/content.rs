//! Parses the accepted formats of `--content`.

use anyhow::{Context as _, ensure};
use roost_model::document::ModulesContent;
use roost_model::identity::{EDGE_AGENT, EDGE_HUB};
use roost_model::twin::Object;
use serde_json::value::to_raw_value;
use serde_json::{Map, Value};

use crate::cli::input::{self, DESIRED, RawObject};

const DEVICE_CONTENT: &str = "deviceContent";
const MODULE_CONTENT: &str = "moduleContent";
pub(super) const MODULES_CONTENT: &str = "modulesContent";
const KINDS: [&str; 3] = [DEVICE_CONTENT, MODULE_CONTENT, MODULES_CONTENT];
/// The writable fields of a configuration, other than its content.
const SETTINGS: [&str; 6] = [
    "id",
    "labels",
    "metrics",
    "priority",
    "schemaVersion",
    "targetCondition",
];
/// Fields that the hub or a text editor adds, and that are ignored without a warning.
const GENERATED: [&str; 6] = [
    "$schema",
    "createdTimeUtc",
    "etag",
    "lastUpdatedTimeUtc",
    "systemMetrics",
    "warnings",
];

/// The value of `--content`.
#[derive(Debug, Default)]
pub(super) struct Content {
    /// The configuration's `content` object, keyed by kind, such as `deviceContent`.
    pub(super) kinds: RawObject,
    /// The other writable fields, if the value is a whole configuration.
    pub(super) settings: Map<String, Value>,
    /// The warnings that [`Content::read`] has printed.
    pub(super) warnings: Vec<String>,
}

impl Content {
    /// Reads the option, and prints a warning for each part that is ignored or likely a mistake.
    pub(super) fn read(argument: &str, is_for_modules: bool) -> anyhow::Result<Self> {
        let json = input::json("--content", argument)?;
        let mut object = input::fields(&json).context("--content must be a JSON object")?;
        // Unlike `fields`, this refuses duplicate keys.
        serde_json::from_str::<Object>(json.get()).context("invalid --content")?;
        let mut content = Self::default();
        let inner = object.get("content").and_then(|inner| input::fields(inner));
        if let Some(inner) = inner.filter(has_kind) {
            object.remove("content");
            content.add_fields(inner)?;
            content.add_fields(object)?;
        } else if has_kind(&object) {
            content.add_fields(object)?;
        } else if object.contains_key(EDGE_AGENT) || object.contains_key(EDGE_HUB) {
            content.kinds.insert(MODULES_CONTENT.to_owned(), json);
        } else {
            let paths = if object.keys().any(|key| key.starts_with(DESIRED)) {
                json
            } else {
                let desired = input::twin_section("--content", DESIRED, &json, false)?;
                to_raw_value(&RawObject::from([(DESIRED.to_owned(), desired)]))?
            };
            let kind = if is_for_modules {
                MODULE_CONTENT
            } else {
                DEVICE_CONTENT
            };
            content.kinds.insert(kind.to_owned(), paths);
        }
        content.check_settings()?;
        content.check_values();
        for warning in &content.warnings {
            input::warn(warning);
        }
        Ok(content)
    }

    fn add_fields(&mut self, object: RawObject) -> anyhow::Result<()> {
        for (name, json) in object {
            if json.get() == "null" || GENERATED.contains(&name.as_str()) {
                continue;
            }
            let is_repeated = self.kinds.contains_key(&name) || self.settings.contains_key(&name);
            ensure!(!is_repeated, "--content has {name} twice");
            if KINDS.contains(&name.as_str()) {
                self.kinds.insert(name, json);
            } else if SETTINGS.contains(&name.as_str()) {
                self.settings
                    .insert(name, serde_json::from_str(json.get())?);
            } else {
                self.warnings.push(format!(
                    "{name} of --content is ignored: a configuration has content, {}",
                    SETTINGS.join(", ")
                ));
            }
        }
        Ok(())
    }

    fn check_settings(&mut self) -> anyhow::Result<()> {
        let labels = self.settings.get("labels").unwrap_or_default();
        let metrics = self.settings.get("metrics").unwrap_or_default();
        for (name, value) in [
            ("labels", labels),
            ("metrics", metrics),
            ("metrics.queries", &metrics["queries"]),
        ] {
            ensure!(
                value.is_null() || value.is_object(),
                "{name} of --content must be a JSON object, not {value}"
            );
        }
        for name in metrics.as_object().into_iter().flat_map(Map::keys) {
            if name != "queries" && name != "results" {
                self.warnings.push(format!(
                    "metrics.{name} of --content is ignored: queries belong in metrics.queries"
                ));
            }
        }
        Ok(())
    }

    /// Adds warnings about content that the hub accepts. The hub itself reports invalid content.
    fn check_values(&mut self) {
        for (kind, json) in &self.kinds {
            let twins = if kind == MODULES_CONTENT {
                self.warnings.extend(
                    ModulesContent::parse(json.get())
                        .unwrap_or_default()
                        .warnings(),
                );
                Vec::from_iter(input::fields(json).unwrap_or_default().into_values())
            } else {
                vec![json.clone()]
            };
            let sections = twins.iter().filter_map(|paths| {
                let desired = input::fields(paths)?.remove(DESIRED)?;
                input::fields(&desired)
            });
            for (name, _) in sections.flatten() {
                if name.starts_with('$') && !input::is_hub_key(&name) {
                    self.warnings.push(format!(
                        "{name} of --content is ignored: a property's name must not begin with $"
                    ));
                }
            }
        }
    }
}

fn has_kind(object: &RawObject) -> bool {
    KINDS.iter().any(|kind| object.contains_key(*kind))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_form_of_desired_properties_gives_the_same_content() {
        for argument in [
            r#"{"x":1}"#,
            r#"{"properties":{"desired":{"x":1}}}"#,
            r#"{"properties.desired":{"x":1}}"#,
            r#"{"content":{"deviceContent":{"properties.desired":{"x":1}}}}"#,
        ] {
            let content = Content::read(argument, false).unwrap();
            assert_eq!(
                content.kinds[DEVICE_CONTENT].get(),
                r#"{"properties.desired":{"x":1}}"#
            );
            assert!(content.warnings.is_empty(), "{content:?}");
        }
        assert!(
            Content::read(
                r#"{"properties.desired.x":1,"properties.desired.x":2}"#,
                false
            )
            .is_err()
        );
    }

    #[test]
    fn a_whole_configuration_keeps_its_settings_and_ignored_fields_are_named() {
        let settings = json!({"priority": 50, "labels": {"a": "b"}, "metrics": {"queries": {}}});
        let mut argument = settings.clone();
        argument["content"] = json!({"deviceContent": {"properties.desired": {"x": 1, "$y": 1}}});
        argument["etag"] = json!("1");
        argument["lables"] = json!({});
        let content = Content::read(&argument.to_string(), false).unwrap();
        assert_eq!(Value::Object(content.settings), settings);
        let ignored = content
            .warnings
            .iter()
            .filter_map(|text| text.split(' ').next());
        assert_eq!(Vec::from_iter(ignored), ["lables", "$y"]);
    }
}
