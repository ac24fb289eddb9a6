use std::time::Duration;

use serde_json::json;

use super::*;

fn hub() -> HubConfiguration {
    HubConfiguration::new(HubName::parse("hub.local").unwrap())
}

fn changed(before: &HubConfiguration, changes: Value) -> Result<HubConfiguration, String> {
    let changes = changes.as_object().unwrap();
    before.changed(changes).map_err(|error| error.to_string())
}

#[test]
fn json_matches_the_configuration_file_format() {
    let serialized = serde_json::to_value(hub()).unwrap();
    assert_eq!(serialized["name"], "hub.local");
    assert_eq!(serialized["events"], json!([]));
    assert_eq!(
        serialized["retention"],
        json!({ "age": "1day", "max_age": "0s", "partition_size": "0 B" })
    );
    assert_eq!(serialized["limits"]["max_twin_depth"], 10);
}

#[test]
fn omitted_settings_are_unchanged() {
    let first = json!({ "limits": { "max_twin_depth": 12 }, "retention": { "age": "7d" } });
    let first = changed(&hub(), first).unwrap();
    assert_eq!(first.limits.max_twin_depth, 12);
    assert_eq!(first.retention.age, Duration::from_secs(7 * 86_400));
    let second = json!({ "limits": { "max_policies": 20 }, "events": ["twinChangeEvents"] });
    let second = changed(&first, second).unwrap();
    assert_eq!(
        (second.limits.max_twin_depth, second.limits.max_policies),
        (12, 20)
    );
    assert_eq!(second.retention, first.retention);
    assert!(second.events.contains(MessageSource::TwinChange));
    assert_eq!(changed(&second, json!({})), Ok(second));
}

#[test]
fn null_restores_a_default() {
    let changes = json!({
        "limits": { "max_twin_depth": 12, "max_policies": 20 },
        "retention": { "partition_size": 1 << 30 },
        "aliases": ["10.0.0.1"],
        "events": ["twinChangeEvents"],
    });
    let before = changed(&hub(), changes).unwrap();
    assert_eq!(
        before.retention.partition_size.to_string(),
        "1 GiB",
        "a number is bytes"
    );
    let nulls = json!({
        "limits": { "max_twin_depth": null },
        "retention": { "partition_size": null },
        "aliases": null,
        "events": null,
    });
    let after = changed(&before, nulls).unwrap();
    assert_eq!(after.retention, Retention::default());
    assert_eq!(
        (after.aliases, after.events),
        (vec![], EventSources::default())
    );
    assert_eq!(
        (after.limits.max_twin_depth, after.limits.max_policies),
        (10, 20)
    );
}

#[test]
fn a_renamed_hub_keeps_its_old_name_as_an_alias() {
    let names =
        |hub: &HubConfiguration| -> Vec<String> { hub.hosts().map(ToString::to_string).collect() };
    let renamed = changed(&hub(), json!({ "name": "new.local" })).unwrap();
    assert_eq!(names(&renamed), ["new.local", "hub.local"]);
    let both = json!({ "name": "new.local", "aliases": ["HUB.local", "10.0.0.1"] });
    let both = changed(&hub(), both).unwrap();
    assert_eq!(names(&both), ["new.local", "hub.local", "10.0.0.1"]);
    let without_aliases = changed(&renamed, json!({ "aliases": [] })).unwrap();
    assert_eq!(names(&without_aliases), ["new.local"]);
}

#[test]
fn an_invalid_setting_is_refused_by_name() {
    for (changes, expected) in [
        (json!({ "nam": "x" }), "nam is not a setting"),
        (
            json!({ "limits": { "max_twin_dept": 1 } }),
            "limits.max_twin_dept is not a setting",
        ),
        (
            json!({ "limits": { "max_twin_dept": null } }),
            "limits.max_twin_dept is not a setting",
        ),
        (
            json!({ "limits": { "max_policies": 20, "max_twin_depth": "deep" } }),
            "limits.max_twin_depth is invalid",
        ),
        (
            json!({ "limits": { "max_twin_depth": 33 } }),
            "limits.max_twin_depth must be from 1 to 32, not 33",
        ),
        (
            json!({ "limits": 3 }),
            "limits must be an object of settings",
        ),
        (
            json!({ "retention": { "age": "soon" } }),
            "retention.age is invalid",
        ),
        (
            json!({ "retention": { "age": "59s" } }),
            "retention.age must be",
        ),
        (
            json!({ "retention": { "partition_size": MIN_RETENTION_BYTES - 1 } }),
            "retention.partition_size must be",
        ),
        (json!({ "events": ["Telemetry"] }), "events cannot have"),
        (json!({ "events": ["tweets"] }), "events is invalid"),
        (json!({ "name": "not a host" }), "name is invalid"),
        (json!({ "name": null }), "name is invalid"),
        (json!({ "aliases": "10.0.0.1" }), "aliases is invalid"),
    ] {
        let error = changed(&hub(), changes).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn a_missing_or_wrong_unit_is_refused_with_an_example() {
    for (changes, expected) in [
        (json!({ "retention": { "age": 7 } }), "`7days`"),
        (json!({ "retention": { "age": "7" } }), "`7days`"),
        (
            json!({ "retention": { "age": "30M" } }),
            "`30M` may mean minutes or months: write `30min`, or for example `30days`",
        ),
        (json!({ "retention": { "age": true } }), "\"7days\""),
        (
            json!({ "retention": { "partition_size": "4G" } }),
            "\"64 MiB\"",
        ),
        (
            json!({ "retention": { "partition_size": true } }),
            "\"64 MiB\"",
        ),
        (
            json!({ "limits": { "feedback_ttl_seconds": "1h" } }),
            "it must be a whole number of seconds, such as 3600, not string \"1h\"",
        ),
        (
            json!({ "limits": { "max_tags_bytes": "8 KiB" } }),
            "it must be a whole number of bytes, such as 65536, not string",
        ),
        (
            json!({ "limits": { "max_twin_depth": -1 } }),
            "it must be a whole number, not integer `-1`",
        ),
    ] {
        let error = changed(&hub(), changes).unwrap_err();
        assert!(error.contains(expected), "{error}");
        for jargon in ["u8", "u32", "usize", "invalid type"] {
            assert!(!error.contains(jargon), "{error}");
        }
    }
}

#[test]
fn minimum_retention_and_maximum_aliases_are_accepted() {
    let minimum = json!({ "age": "1min", "partition_size": MIN_RETENTION_BYTES });
    let minimum = changed(&hub(), json!({ "retention": minimum })).unwrap();
    assert_eq!(minimum.retention.age.as_secs(), MIN_RETENTION_SECONDS);
    let aliases = |count: usize| json!({ "aliases": vec!["10.0.0.1"; count] });
    assert!(changed(&hub(), aliases(MAX_ALIASES)).is_ok());
    let error = changed(&hub(), aliases(MAX_ALIASES + 1)).unwrap_err();
    assert_eq!(error, "aliases must have at most 256 entries");
}
