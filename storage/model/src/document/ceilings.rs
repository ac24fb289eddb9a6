//! The highest retention and limits that the cluster's operator allows a hub's owner to set.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use serde_json::{Map, Value};

use super::{
    AlarmSettings, BackupSettings, Document, DocumentKind, FileStoreSettings, HistorySettings,
    InvalidDocument, JobSettings, KafkaSettings, MqttSettings, SettingsSection, ThrottleSettings,
    TunnelSettings,
};
use crate::byte_size::ByteSize;
use crate::configuration::{HubConfiguration, InvalidConfiguration};
use crate::duration;
use crate::excerpt::shorten;
use crate::id::HubName;
use crate::level::Level;

const RETENTION_AGE: &str = "retention.age";
const PARTITION_SIZE: &str = "retention.partition_size";
const HISTORY_BYTES: &str = "history.max_bytes_per_query";
const LOG_SIZE: &str = "backup.max_log_size";
const SIZE_SETTINGS: [&str; 6] = [
    PARTITION_SIZE,
    LOG_SIZE,
    "files.max_total_size",
    "files.max_file_size",
    HISTORY_BYTES,
    "mqtt.max_retained_bytes",
];
/// Other settings that can have a ceiling, in addition to `SIZE_SETTINGS` and all `throttle` limits.
const COUNT_SETTINGS: [&str; 18] = [
    "alarms.max_rules",
    "backup.max_slots",
    "files.max_uploads_per_device",
    "history.max_events_per_query",
    "jobs.job_history_seconds",
    "jobs.max_active_jobs",
    "jobs.max_configurations",
    "jobs.max_downloads",
    "kafka.max_group_members",
    "kafka.max_groups",
    "mqtt.max_children",
    "mqtt.max_retained_topics",
    "mqtt.max_stream_sessions",
    "mqtt.max_subscription_bytes",
    "mqtt.max_subscriptions",
    "tunnels.max_new_per_second",
    "tunnels.max_open",
    "tunnels.max_per_device",
];
/// Settings that are bounded by the ceiling of another setting.
const SHARED_CEILINGS: [(&str, &str); 2] = [
    ("mqtt.max_message_bytes", "limits.max_message_bytes"),
    (
        "mqtt.max_connections_per_device",
        "limits.max_modules_per_device",
    ),
];
const DEFAULT_TTL: &str = "limits.devicebound_ttl_seconds";
const MAX_TTL: &str = "limits.max_devicebound_ttl_seconds";

/// Ceilings by the name of their setting, such as `limits.max_policies`, in seconds, bytes or items. A hub has none by
/// default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Ceilings(BTreeMap<String, u64>);

impl Document for Ceilings {
    const KIND: DocumentKind = DocumentKind::Ceilings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        let checked = Self::default().changed(&self.to_json());
        checked
            .map(drop)
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl Ceilings {
    /// Returns the ceilings after the changes in a JSON object; `null` removes one.
    ///
    /// # Errors
    /// Fails if a setting cannot have a ceiling, or a ceiling is below its setting's minimum.
    pub fn changed(&self, changes: &Map<String, Value>) -> Result<Self, InvalidConfiguration> {
        let sample = HubName::parse("hub").map_err(|error| invalid("name", error))?;
        let sample = HubConfiguration::new(sample);
        let known = values(&sample);
        let mut changed = self.clone();
        let rates = section_values(&ThrottleSettings::default());
        let others = [&SIZE_SETTINGS[1..], &COUNT_SETTINGS[..]].concat();
        for (setting, value) in changes {
            let is_rate = rates.contains_key(setting);
            let name = setting.as_str();
            if let Some(other) = shared_ceiling(name) {
                return Err(invalid(
                    setting,
                    format!("shares the ceiling of {other}: set that ceiling instead"),
                ));
            }
            if !known.contains_key(setting) && !is_rate && !others.contains(&name) {
                let others = others.join(", ");
                let problem = format!(
                    "has no ceiling: expected retention.age, retention.partition_size, one of limits.* or throttle.*, or {others}"
                );
                return Err(invalid(setting, problem));
            }
            if is_rate && *value == 0 {
                return Err(invalid(
                    setting,
                    "must be at least 1; null removes a ceiling",
                ));
            }
            match value {
                Value::Null => changed.0.remove(setting),
                value => changed.0.insert(setting.clone(), parse(setting, value)?),
            };
        }
        sample.changed(&changed.lowering(&sample))?;
        changed.lower(FileStoreSettings::default())?;
        changed.lower(HistorySettings::default())?;
        changed.lower(JobSettings::default())?;
        changed.lower(KafkaSettings::default())?;
        changed.lower(AlarmSettings::default())?;
        changed.lower(BackupSettings::default())?;
        changed.lower(MqttSettings::default())?;
        changed.lower(ThrottleSettings::default())?;
        changed.lower(TunnelSettings::default())?;
        Ok(changed)
    }

    /// Returns the ceiling of a setting, such as `throttle.max_connections`.
    pub fn get(&self, setting: &str) -> Option<u64> {
        self.0
            .get(shared_ceiling(setting).unwrap_or(setting))
            .copied()
    }

    /// Clamps a section's settings to the ceilings. Unlimited throttle settings are unchanged, because throttling
    /// enforces the ceilings directly.
    ///
    /// # Errors
    /// Fails if a ceiling is below its setting's minimum.
    pub fn lower<S: SettingsSection>(&self, section: S) -> Result<S, InvalidConfiguration> {
        let changes = self
            .excess_of(&section)
            .into_iter()
            .filter_map(|(setting, limit)| Some((setting.split_once('.')?.1.to_owned(), limit)));
        match Map::from_iter(changes) {
            changes if changes.is_empty() => Ok(section),
            changes => section.changed(&changes.into()),
        }
    }

    /// Returns the settings of a section that are above their ceilings, with those ceilings.
    pub fn excess_of<S: SettingsSection>(&self, section: &S) -> Vec<(String, Value)> {
        let shared = SHARED_CEILINGS
            .iter()
            .filter(|(_, other)| self.0.contains_key(*other));
        let mut capped = self
            .0
            .keys()
            .map(String::as_str)
            .chain(shared.map(|(setting, _)| *setting));
        if !capped.any(|setting| setting.starts_with(S::NAME)) {
            return Vec::new();
        }
        let above = section_values(section)
            .into_iter()
            .filter_map(|(setting, value)| {
                let limit =
                    format_value(&setting, self.get(&setting).filter(|limit| value > *limit)?);
                Some((setting, limit))
            });
        above.collect()
    }

    /// Returns the ceilings as JSON, each formatted like the setting that it limits.
    pub fn to_json(&self) -> Map<String, Value> {
        let all = self.0.iter();
        all.map(|(setting, limit)| (setting.clone(), format_value(setting, *limit)))
            .collect()
    }

    /// Returns the first setting that a change raises above its ceiling, with that ceiling as text.
    pub fn exceeded_by(
        &self,
        before: &HubConfiguration,
        after: &HubConfiguration,
    ) -> Option<(String, String)> {
        let before = values(before);
        let after = values(after);
        let (setting, limit) = self.0.iter().find(|(setting, limit)| {
            let (before, after) = (before.get(*setting), after.get(*setting));
            // A size without a limit is bounded by its ceiling, so choosing one above that raises it.
            let was_unlimited = before == Some(&u64::MAX) && after != before;
            after > Some(*limit) && (after > before || was_unlimited)
        })?;
        let ceiling = match format_value(setting, *limit) {
            Value::String(text) => text,
            number => number.to_string(),
        };
        Some((setting.clone(), ceiling))
    }

    /// Returns the changes that bring a configuration down to the ceilings, for [`HubConfiguration::changed`].
    pub fn lowering(&self, configuration: &HubConfiguration) -> Map<String, Value> {
        let mut changes = Map::new();
        for (setting, value) in values(configuration) {
            // The default time to live cannot exceed the maximum.
            let max_ttl = self.0.get(MAX_TTL).filter(|_| setting == DEFAULT_TTL);
            let limit = self.0.get(&setting).into_iter().chain(max_ttl).min();
            if let Some(limit) = limit.filter(|limit| value > **limit)
                && let Some((section, field)) = setting.split_once('.')
            {
                let section = changes.entry(section).or_insert_with(|| Map::new().into());
                section[field] = format_value(&setting, *limit);
            }
        }
        changes
    }
}

fn shared_ceiling(setting: &str) -> Option<&'static str> {
    SHARED_CEILINGS
        .into_iter()
        .find_map(|(name, other)| (name == setting).then_some(other))
}

/// Returns the values of the `limits` and `retention` settings, by setting name.
fn values(configuration: &HubConfiguration) -> BTreeMap<String, u64> {
    let limits = serde_json::to_value(&configuration.limits).unwrap_or_default();
    let limits = limits.as_object().into_iter().flatten();
    let limits =
        limits.filter_map(|(name, value)| Some((format!("limits.{name}"), value.as_u64()?)));
    let retention = &configuration.retention;
    let retention = [
        (RETENTION_AGE.to_owned(), retention.age.as_secs()),
        (
            PARTITION_SIZE.to_owned(),
            retention.size_limit(Level::NEWEST),
        ),
    ];
    limits.chain(retention).collect()
}

/// Returns the values of a section's numeric and size settings, by setting name.
fn section_values<S: SettingsSection>(section: &S) -> BTreeMap<String, u64> {
    let fields = serde_json::to_value(section).unwrap_or_default();
    let fields = fields.as_object().into_iter().flatten();
    let values = fields.filter_map(|(name, value)| {
        let setting = format!("{}.{name}", S::NAME);
        let value = parse(&setting, value).ok()?;
        Some((setting, value))
    });
    values.collect()
}

fn parse(setting: &str, value: &Value) -> Result<u64, InvalidConfiguration> {
    let parsed = match setting {
        RETENTION_AGE => duration::deserialize(value).map(|age| age.as_secs()),
        _ if SIZE_SETTINGS.contains(&setting) => {
            serde_json::from_value(value.clone()).map(ByteSize::bytes)
        }
        _ => {
            let problem = || invalid(setting, format!("must be a whole number, not {value}"));
            return value.as_u64().ok_or_else(problem);
        }
    };
    parsed.map_err(|error| invalid(setting, format!("is invalid: {error}")))
}

fn format_value(setting: &str, number: u64) -> Value {
    let formatted = match setting {
        RETENTION_AGE => {
            duration::serialize(&Duration::from_secs(number), serde_json::value::Serializer)
        }
        _ if SIZE_SETTINGS.contains(&setting) => serde_json::to_value(ByteSize::new(number)),
        _ => Ok(number.into()),
    };
    formatted.unwrap_or_default()
}

fn invalid(setting: &str, problem: impl ToString) -> InvalidConfiguration {
    InvalidConfiguration::Setting {
        key: shorten(setting, 64).to_owned(),
        problem: problem.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::codec;
    use crate::document::MqttLimits;

    fn ceilings(changes: &Value) -> Result<Ceilings, String> {
        let changed = Ceilings::default().changed(changes.as_object().unwrap());
        changed.map_err(|error| error.to_string())
    }

    fn hub(changes: &Value) -> HubConfiguration {
        let hub = HubConfiguration::new(HubName::parse("b").unwrap());
        hub.changed(changes.as_object().unwrap()).unwrap()
    }

    #[test]
    fn a_setting_may_rise_to_its_ceiling_and_no_further() {
        let limit = ceilings(&json!({PARTITION_SIZE: "8 GiB", "limits.max_policies": 20})).unwrap();
        let exceeded = |changes| limit.exceeded_by(&hub(&json!({})), &hub(&changes));
        assert_eq!(exceeded(json!({"limits": {"max_policies": 20}})), None);
        assert_eq!(
            exceeded(json!({"retention": {"partition_size": "1000 TiB"}})),
            Some((PARTITION_SIZE.to_owned(), "8 GiB".to_owned()))
        );
        let above = hub(&json!({"limits": {"max_policies": 30}}));
        assert_eq!(limit.exceeded_by(&above, &above), None);
    }

    #[test]
    fn lowering_settings_to_their_ceilings_gives_a_valid_configuration() {
        let limit = json!({RETENTION_AGE: "2h", PARTITION_SIZE: 20_000_001, MAX_TTL: 60, "limits.max_policies": 99});
        let limit = ceilings(&limit).unwrap();
        let before = hub(&json!({}));
        let after = before.changed(&limit.lowering(&before)).unwrap();
        assert_eq!(after.retention.age, Duration::from_secs(7200));
        assert_eq!(after.retention.partition_size.bytes(), 20_000_001);
        assert_eq!(after.limits.devicebound_ttl_seconds, 60);
        assert_eq!(after.limits.max_policies, before.limits.max_policies);
        assert_eq!(Document::validate(&limit), Ok(()));
    }

    #[test]
    fn an_invalid_ceiling_is_refused_with_its_cause() {
        for (changes, cause) in [
            (json!({"aliases": 1}), "aliases has no ceiling"),
            (json!({RETENTION_AGE: "5s"}), "at least 1 minute"),
            (json!({RETENTION_AGE: "soon"}), "retention.age is invalid"),
            (
                json!({"limits.max_policies": 0}),
                "max_policies must be from 1",
            ),
            (
                json!({"limits.max_policies": "x"}),
                "must be a whole number",
            ),
        ] {
            let error = ceilings(&changes).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn the_message_size_ceiling_also_applies_to_plain_mqtt() {
        let limit = ceilings(&json!({"limits.max_message_bytes": 300_000})).unwrap();
        let lowered = limit.lower(MqttLimits::default()).unwrap();
        assert_eq!(lowered.max_message_bytes, 300_000);
    }

    #[test]
    fn the_job_history_has_a_ceiling() {
        let limit = ceilings(&json!({"jobs.job_history_seconds": 60})).unwrap();
        let lowered = limit.lower(JobSettings::default()).unwrap();
        assert_eq!(lowered.job_history_seconds, 60);
    }

    #[test]
    fn the_stored_layout_is_stable() {
        let limit = ceilings(&json!({RETENTION_AGE: "1m"})).unwrap();
        assert_eq!(codec::encode(1, &limit), b"\x01\x01\x0dretention.age\x3c");
    }
}
