//! The limits of a hub's Kafka consumer groups.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::section::check_ranges;
use super::{Document, DocumentKind, InvalidDocument, SettingsSection};
use crate::configuration::InvalidConfiguration;

/// The section `kafka` of the hub's settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct KafkaSettings {
    /// The maximum number of groups in the hub; 0 refuses every new group.
    pub max_groups: u32,
    /// The maximum number of members of one group.
    pub max_group_members: u32,
}

impl Default for KafkaSettings {
    fn default() -> Self {
        Self {
            max_groups: 1000,
            max_group_members: 256,
        }
    }
}

impl Document for KafkaSettings {
    const KIND: DocumentKind = DocumentKind::KafkaSettings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.check()
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl SettingsSection for KafkaSettings {
    const NAME: &'static str = "kafka";

    fn check(&self) -> Result<(), InvalidConfiguration> {
        let ranges = [
            // Bounded because all groups are listed in one response.
            ("max_groups", self.max_groups, 0..=10_000),
            // Bounded because a group's members share one row.
            ("max_group_members", self.max_group_members, 1..=1024),
        ];
        check_ranges(Self::NAME, &ranges)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::document::Ceilings;

    fn ceiling(setting: &str, value: u32) -> Result<Ceilings, InvalidConfiguration> {
        Ceilings::default().changed(json!({setting: value}).as_object().unwrap())
    }

    #[test]
    fn the_error_names_the_invalid_setting() {
        for (setting, value) in [("max_groups", 10_001), ("max_group_members", 0)] {
            let result = KafkaSettings::default().changed(&json!({setting: value}));
            let text = result.unwrap_err().to_string();
            assert!(text.starts_with(&format!("kafka.{setting} ")), "{text}");
        }
    }

    #[test]
    fn a_ceiling_lowers_only_its_setting() {
        let ceilings = ceiling("kafka.max_groups", 5).unwrap();
        let lowered = ceilings.lower(KafkaSettings::default()).unwrap();
        assert_eq!((lowered.max_groups, lowered.max_group_members), (5, 256));
        assert!(ceiling("kafka.max_group_members", 0).is_err());
    }
}
