//! The limits of a hub's device streams.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::{Document, DocumentKind, InvalidDocument, SettingsSection};
use crate::configuration::InvalidConfiguration;

/// The lowest rate limit. One frame of 64 KiB then takes 16 s, well within the keep-alive timeout.
const MIN_BYTES_PER_SECOND: u64 = 4096;

/// The section `tunnels` of the hub's settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct TunnelSettings {
    /// Maximum open or opening streams in the hub; 0 turns the feature off.
    pub max_open: u32,
    /// Maximum streams per device, including its modules.
    pub max_per_device: u32,
    /// Maximum stream requests per second.
    pub max_new_per_second: u32,
    /// A stream that carries no byte for this long is closed; 0 is no limit.
    pub idle_timeout_seconds: u32,
    /// A stream is closed at this age; 0 is no limit.
    pub max_duration_seconds: u32,
    /// The rate of one stream in each direction; 0 is no limit.
    pub max_bytes_per_second: u64,
}

impl Default for TunnelSettings {
    fn default() -> Self {
        Self {
            max_open: 1000,
            max_per_device: 16,
            max_new_per_second: 50,
            idle_timeout_seconds: 0,
            max_duration_seconds: 12 * 60 * 60,
            max_bytes_per_second: 0,
        }
    }
}

impl Document for TunnelSettings {
    const KIND: DocumentKind = DocumentKind::TunnelSettings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.check()
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl SettingsSection for TunnelSettings {
    const NAME: &'static str = "tunnels";

    fn check(&self) -> Result<(), InvalidConfiguration> {
        let rate = self.max_bytes_per_second;
        let (setting, problem) = if self.max_per_device == 0 {
            ("max_per_device", "must be at least 1".to_owned())
        } else if self.max_new_per_second == 0 {
            ("max_new_per_second", "must be at least 1".to_owned())
        } else if (1..MIN_BYTES_PER_SECOND).contains(&rate) {
            let problem = format!("must be 0 or at least {MIN_BYTES_PER_SECOND}, not {rate}");
            ("max_bytes_per_second", problem)
        } else {
            return Ok(());
        };
        let key = format!("{}.{setting}", Self::NAME);
        Err(InvalidConfiguration::Setting { key, problem })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_change_keeps_other_settings_and_null_restores_the_default() {
        let defaults = TunnelSettings::default();
        let changed = defaults.changed(&json!({"max_open": 0})).unwrap();
        assert_eq!((changed.max_open, changed.max_per_device), (0, 16));
        assert_eq!(changed.changed(&json!({"max_open": null})), Ok(defaults));
    }

    #[test]
    fn the_error_names_the_invalid_setting() {
        for (setting, value) in [
            ("max_per_device", json!(0)),
            ("max_new_per_second", json!(0)),
            ("max_bytes_per_second", json!(4095)),
            ("idle_timeout_seconds", json!("1h")),
            ("max_opened", json!(1)),
        ] {
            let result = TunnelSettings::default().changed(&json!({setting: value}));
            let text = result.unwrap_err().to_string();
            assert!(text.starts_with(&format!("tunnels.{setting} ")), "{text}");
        }
    }
}
