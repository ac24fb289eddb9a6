//! Warnings about input that is accepted but has no effect. They name fields, never values, which may be secrets.

use std::collections::BTreeSet;

use reqwest::Url;
use roost_admin::Endpoint;
use roost_model::nearest::{Reach, nearest};
use roost_model::routing::SYSTEM_NAMES;
use roost_model::twin::Object;
use serde_json::Value;
use serde_json::value::RawValue;

use super::input::{fields, warn};

/// Warns of each name that occurs more than once, ignoring case. `label` is their kind, such as `the setting`.
pub(super) fn repeated_names<'a>(label: &str, names: impl Iterator<Item = &'a str>) {
    let mut seen = BTreeSet::new();
    for name in names.filter(|name| !seen.insert(name.to_ascii_lowercase())) {
        warn(&format!(
            "{label} {name} is repeated; only one value is used"
        ));
    }
}

/// Warns if an object has a key twice, at any depth.
pub(super) fn repeated_keys(label: &str, json: &RawValue) {
    if let Some(cause) = repeated_key(json.get()) {
        warn(&format!("in {label}, {cause}"));
    }
}

fn repeated_key(json: &str) -> Option<String> {
    let error = serde_json::from_str::<Object>(json).err()?;
    // A `Value` keeps only the last of repeated keys, so any other error occurs again.
    let deduplicated: Value = serde_json::from_str(json).ok()?;
    let is_repeated = serde_json::from_value::<Object>(deduplicated).is_ok();
    is_repeated.then(|| error.to_string())
}

/// Warns of each key that is a misspelling of a system property.
pub(super) fn system_properties(label: &str, json: &RawValue) {
    for name in fields(json).unwrap_or_default().keys() {
        if let Some(suggestion) = intended_property(name) {
            warn(&format!("{label} has {name}, did you mean {suggestion}?"));
        }
    }
}

fn intended_property(name: &str) -> Option<&'static str> {
    nearest(name, SYSTEM_NAMES, Reach::Mistyped)
        .filter(|suggestion| !suggestion.eq_ignore_ascii_case(name))
}

/// Warns about endpoint settings that the hub accepts, but that have no effect with the endpoint's URL.
pub(super) fn endpoint_settings(endpoint: &Endpoint) {
    for unused in unused_settings(endpoint) {
        warn(&format!("endpoint {}: {unused}", endpoint.name));
    }
}

fn unused_settings(endpoint: &Endpoint) -> Vec<String> {
    let text = |name: &str| endpoint.settings.get(name).and_then(Value::as_str);
    let first_url = text("url").and_then(|urls| urls.split(',').next());
    let Some(url) = first_url.and_then(|url| Url::parse(url).ok()) else {
        return Vec::new();
    };
    let scheme = url.scheme();
    let candidates: &[&str] = match scheme {
        "hub" | "folder" => &[
            "username",
            "password",
            "region",
            "serviceUrl",
            "credentials",
            "query",
        ],
        "s3" => &["credentials", "query"],
        "gs" => &["username", "password", "region", "query"],
        "kafka" | "kafkas" | "nats" | "tls" => &["path", "query"],
        "mqtt" | "mqtts" => &["path"],
        _ => &[],
    };
    let mut unused = Vec::new();
    for &name in candidates {
        let (is_given, prefix) = match name {
            "path" => (url.path().len() > 1, "the URL's "),
            "query" => (url.query().is_some(), "the URL's "),
            _ => (text(name).is_some(), ""),
        };
        if is_given {
            unused.push(format!("{prefix}{name} has no effect with {scheme}://"));
        }
    }
    for (name, in_url) in [
        ("username", url.username()),
        ("password", url.password().unwrap_or_default()),
    ] {
        if !in_url.is_empty() && text(name).is_some_and(|value| value != in_url) {
            unused.push(format!("{name} is replaced by the one in the URL"));
        }
    }
    unused
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn settings_unused_by_the_url_scheme_are_reported() {
        for (url, field, expected) in [
            ("s3://bucket/a", "region", ""),
            ("https://server/a?b=c", "token", ""),
            ("kafka://one:9092,kafka://two:9092", "topic", ""),
            ("hub://a", "region", "region has no effect with hub://"),
            (
                "mqtt://server/a",
                "topic",
                "the URL's path has no effect with mqtt://",
            ),
            (
                "amqp://me@server",
                "username",
                "username is replaced by the one in the URL",
            ),
        ] {
            let endpoint: Endpoint =
                serde_json::from_value(json!({"name": "e", "url": url, field: "x"})).unwrap();
            assert_eq!(unused_settings(&endpoint).join("; "), expected);
        }
    }

    #[test]
    fn a_misspelt_system_property_gets_a_suggestion() {
        for name in ["contentTyp", "content-type", "$contentType"] {
            assert_eq!(intended_property(name), Some("contentType"), "{name}");
        }
        for name in ["contentType", "CONTENTTYPE", "dt-subject"] {
            assert_eq!(intended_property(name), None, "{name}");
        }
    }

    #[test]
    fn a_repeated_key_is_found_at_any_depth() {
        let cause = repeated_key(r#"{"a":[{"b":1,"b":2}]}"#).unwrap();
        assert!(cause.contains("`b` occurs twice"), "{cause}");
        assert_eq!(repeated_key(r#"{"a":{"a":1}}"#), None);
        assert_eq!(repeated_key(r#""secret""#), None);
        assert_eq!(repeated_key(r#"{"a":9223372036854775808}"#), None);
    }
}
