//! The rate limits and quotas of a hub.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::{Document, DocumentKind, InvalidDocument, SettingsSection};
use crate::configuration::InvalidConfiguration;

/// The behaviour when a limit is exceeded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(rename_all = "lowercase")]
pub enum ThrottleMode {
    /// Operations wait or are refused.
    #[default]
    Enforce,
    /// Excess operations are counted, but still served. The cluster operator's ceilings are still enforced.
    Count,
}

/// The `throttle` section of the hub's settings. Limits are cluster-wide; zero is unlimited.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct ThrottleSettings {
    pub mode: ThrottleMode,
    pub telemetry_per_second: u32,
    pub connects_per_second: u32,
    pub twins_per_second: u32,
    pub methods_per_second: u32,
    pub registry_per_second: u32,
    pub queries_per_second: u32,
    pub messages_per_second: u32,
    pub jobs_per_second: u32,
    /// Per device or module.
    pub device_telemetry_per_second: u32,
    /// Twin reads and reports per device or module.
    pub device_twins_per_second: u32,
    pub max_connections: u32,
    /// Telemetry messages per UTC day.
    pub daily_messages: u64,
}

impl Document for ThrottleSettings {
    const KIND: DocumentKind = DocumentKind::ThrottleSettings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        Ok(())
    }
}

impl SettingsSection for ThrottleSettings {
    const NAME: &'static str = "throttle";

    fn check(&self) -> Result<(), InvalidConfiguration> {
        Ok(())
    }
}
