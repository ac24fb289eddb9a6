//! The settings of a hub's configuration, one by one.

use std::collections::BTreeMap;

use roost_model::document::{
    FileStoreSettings, JobSettings, MqttSettings, SettingsSection, ThrottleSettings, TunnelSettings,
};
use roost_model::{HubConfiguration, HubName};
use serde_json::{Value, json};

/// The value of each setting, under its name: `events`, `limits.max_twin_depth`.
pub type Settings = BTreeMap<String, Value>;

/// The settings in the JSON form of a configuration.
pub fn each(configuration: &Value) -> Settings {
    let members = configuration.as_object().into_iter().flatten();
    members
        .flat_map(|(name, value)| match value {
            Value::Object(section) => section
                .iter()
                .map(|(member, value)| (format!("{name}.{member}"), value.clone()))
                .collect(),
            value => vec![(name.clone(), value.clone())],
        })
        .collect()
}

/// The settings of a hub of this name that nobody has configured.
pub fn defaults(name: HubName) -> Settings {
    of(&HubConfiguration::new(name))
}

/// The defaults of the sections that only `roost hub set` changes.
pub fn section_defaults() -> Settings {
    each(&json!({
        TunnelSettings::NAME: TunnelSettings::default(),
        JobSettings::NAME: JobSettings::default(),
        FileStoreSettings::NAME: FileStoreSettings::default(),
        ThrottleSettings::NAME: ThrottleSettings::default(),
        MqttSettings::NAME: MqttSettings::default(),
    }))
}

/// The settings whose value in `file` is neither the default nor the hub's.
pub(crate) fn ignored(file: &HubConfiguration, hub: &HubConfiguration) -> Vec<String> {
    let (now, usual) = (of(hub), defaults(hub.name.clone()));
    let said = of(file).into_iter();
    said.filter(|(name, value)| now.get(name) != Some(value) && usual.get(name) != Some(value))
        .map(|(name, _)| name)
        .collect()
}

fn of(configuration: &HubConfiguration) -> Settings {
    // Numbers, texts and lists of texts have a form in JSON.
    each(&serde_json::to_value(configuration).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_told_of_what_it_says_on_purpose_and_not_of_its_defaults() {
        let mut hub = HubConfiguration::new(HubName::parse("hub.local").unwrap());
        let mut file = hub.clone();
        hub.limits.max_twin_depth = 12;
        assert_eq!(ignored(&file, &hub), [""; 0], "it says nothing of depth");
        file.limits.max_twin_depth = 11;
        file.limits.max_policies = 20;
        file.retention.age *= 2;
        file.name = HubName::parse("old.local").unwrap();
        let told = [
            "limits.max_policies",
            "limits.max_twin_depth",
            "name",
            "retention.age",
        ];
        assert_eq!(ignored(&file, &hub), told);
        assert_eq!(ignored(&hub, &hub), [""; 0]);
    }
}
