//! A hub's configuration as a flat map of settings.

use std::collections::BTreeMap;

use roost_model::document::{
    AccessSettings, AlarmSettings, BackupSettings, DiskSettings, FileStoreSettings,
    HistorySettings, JobSettings, KafkaSettings, MqttLimits, MqttSettings, SettingsSection,
    ThrottleSettings, TunnelSettings,
};
use roost_model::{HubConfiguration, HubName};
use serde_json::{Value, json};

/// The value of each setting, under its name: `events`, `limits.max_twin_depth`.
pub type Settings = BTreeMap<String, Value>;

/// Flattens the JSON form of a configuration into its settings.
pub fn each(configuration: &Value) -> Settings {
    let fields = configuration.as_object().into_iter().flatten();
    fields
        .flat_map(|(name, value)| match value {
            Value::Object(section) => section
                .iter()
                .map(|(field, value)| (format!("{name}.{field}"), value.clone()))
                .collect(),
            value => vec![(name.clone(), value.clone())],
        })
        .collect()
}

/// Returns the default settings of a hub with this name.
pub fn defaults(name: HubName) -> Settings {
    flatten_configuration(&HubConfiguration::new(name))
}

/// Returns the defaults of the sections that only `roost hub set` changes.
pub fn section_defaults() -> Settings {
    let mut defaults = each(&json!({
        TunnelSettings::NAME: TunnelSettings::default(),
        JobSettings::NAME: JobSettings::default(),
        HistorySettings::NAME: HistorySettings::default(),
        FileStoreSettings::NAME: FileStoreSettings::default(),
        ThrottleSettings::NAME: ThrottleSettings::default(),
        MqttSettings::NAME: MqttSettings::default(),
        AccessSettings::NAME: AccessSettings { least_privilege: true, ..AccessSettings::default() },
        AlarmSettings::NAME: AlarmSettings::default(),
        BackupSettings::NAME: BackupSettings::default(),
        DiskSettings::NAME: DiskSettings::default(),
        KafkaSettings::NAME: KafkaSettings::default(),
    }));
    defaults.extend(each(&json!({MqttLimits::NAME: MqttLimits::default()})));
    defaults
}

/// Returns the settings whose value in `file` is neither the default nor the hub's.
pub(crate) fn ignored(file: &HubConfiguration, hub: &HubConfiguration) -> Vec<String> {
    let current = flatten_configuration(hub);
    let default_values = defaults(hub.name.clone());
    let in_file = flatten_configuration(file).into_iter();
    in_file
        .filter(|(name, value)| {
            current.get(name) != Some(value) && default_values.get(name) != Some(value)
        })
        .map(|(name, _)| name)
        .collect()
}

fn flatten_configuration(configuration: &HubConfiguration) -> Settings {
    // Serializing numbers, strings and lists of strings cannot fail.
    each(&serde_json::to_value(configuration).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_non_default_settings_of_the_file_are_reported_as_ignored() {
        let mut hub = HubConfiguration::new(HubName::parse("hub.local").unwrap());
        let mut file = hub.clone();
        hub.limits.max_twin_depth = 12;
        assert_eq!(ignored(&file, &hub), [""; 0], "the file has the default");
        file.limits.max_twin_depth = 11;
        file.limits.max_policies = 20;
        file.retention.age *= 2;
        file.name = HubName::parse("old.local").unwrap();
        let expected = [
            "limits.max_policies",
            "limits.max_twin_depth",
            "name",
            "retention.age",
        ];
        assert_eq!(ignored(&file, &hub), expected);
        assert_eq!(ignored(&hub, &hub), [""; 0]);
    }
}
