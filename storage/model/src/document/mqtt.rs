//! The settings of the plain MQTT dialect.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::{Document, DocumentKind, InvalidDocument, SettingsSection};
use crate::byte_size::ByteSize;
use crate::configuration::InvalidConfiguration;
use crate::plain::RetainedLimits;

/// The section `mqtt` of the hub's settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct MqttSettings {
    /// Whether devices may use a node's listener without TLS.
    pub plaintext: bool,
    pub max_profiles: u32,
    pub max_topic_bytes: u32,
    /// Per connection.
    pub max_subscriptions: u32,
    /// Per device.
    pub max_retained_topics: u32,
    /// Per device.
    pub max_retained_bytes: ByteSize,
    pub max_stream_sessions: u32,
    pub max_session_expiry_seconds: u32,
    /// Per gateway.
    pub max_children: u32,
}

impl Default for MqttSettings {
    fn default() -> Self {
        Self {
            plaintext: false,
            max_profiles: 100,
            max_topic_bytes: 1024,
            max_subscriptions: 256,
            max_retained_topics: 10_000,
            max_retained_bytes: ByteSize::new(16 << 20),
            max_stream_sessions: 100,
            max_session_expiry_seconds: 7 * 24 * 60 * 60,
            max_children: 1000,
        }
    }
}

impl MqttSettings {
    pub fn retained_limits(&self) -> RetainedLimits {
        RetainedLimits {
            topics: self.max_retained_topics.into(),
            bytes: self.max_retained_bytes.bytes(),
        }
    }
}

impl Document for MqttSettings {
    const KIND: DocumentKind = DocumentKind::MqttSettings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.check()
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl SettingsSection for MqttSettings {
    const NAME: &'static str = "mqtt";

    fn check(&self) -> Result<(), InvalidConfiguration> {
        let ranges = [
            ("max_profiles", self.max_profiles, 0..=1000),
            ("max_topic_bytes", self.max_topic_bytes, 1..=65_535),
            ("max_subscriptions", self.max_subscriptions, 0..=10_000),
            // Bounded because deleting a device removes all its retained topics in one log entry.
            ("max_retained_topics", self.max_retained_topics, 0..=100_000),
            ("max_stream_sessions", self.max_stream_sessions, 0..=10_000),
            ("max_children", self.max_children, 0..=100_000),
        ];
        match ranges
            .iter()
            .find(|(_, value, range)| !range.contains(value))
        {
            Some((name, value, range)) => Err(InvalidConfiguration::Setting {
                key: format!("{}.{name}", Self::NAME),
                problem: format!("must be {} to {}, not {value}", range.start(), range.end()),
            }),
            None => Ok(()),
        }
    }
}
