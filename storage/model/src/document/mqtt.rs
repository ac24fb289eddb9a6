//! The settings of the plain MQTT dialect.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::section::check_ranges;
use super::{Document, DocumentKind, InvalidDocument, SettingsSection, StoredDocument};
use crate::byte_size::ByteSize;
use crate::codec::{self, CodecError};
use crate::configuration::InvalidConfiguration;
use crate::limits::Limits;
use crate::plain::RetainedLimits;

/// The default of `max_subscriptions` in version 1.
const V1_SUBSCRIPTIONS: u32 = 256;
/// The default of `max_stream_sessions` in version 1.
const V1_STREAM_SESSIONS: u32 = 100;

/// The section `mqtt` of the hub's settings, apart from its [`MqttLimits`](super::MqttLimits).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct MqttSettings {
    /// Whether devices may use a node's listener without TLS.
    pub plaintext: bool,
    pub max_profiles: u32,
    pub max_topic_bytes: u32,
    /// Maximum subscriptions per connection.
    pub max_subscriptions: u32,
    /// Per device.
    pub max_retained_topics: u32,
    /// Per device.
    pub max_retained_bytes: ByteSize,
    pub max_stream_sessions: u32,
    pub max_session_expiry_seconds: u32,
    /// Maximum child devices per gateway.
    pub max_children: u32,
}

impl Default for MqttSettings {
    fn default() -> Self {
        Self {
            plaintext: false,
            max_profiles: 100,
            max_topic_bytes: 1024,
            max_subscriptions: 10_000,
            max_retained_topics: 10_000,
            max_retained_bytes: ByteSize::new(16 << 20),
            max_stream_sessions: 10_000,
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
    /// Both versions have the same layout, and differ in their defaults.
    const VERSION: u8 = 2;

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
            ("max_subscriptions", self.max_subscriptions, 0..=100_000),
            // Bounded because deleting a device removes all its retained topics in one log entry.
            ("max_retained_topics", self.max_retained_topics, 0..=100_000),
            ("max_stream_sessions", self.max_stream_sessions, 0..=100_000),
            ("max_children", self.max_children, 0..=100_000),
        ];
        check_ranges(Self::NAME, &ranges)
    }

    /// Replaces the defaults of version 1 with the current ones. A document stores every field, so a value
    /// that equals the old default is treated as unset.
    fn resolve(stored: Option<&StoredDocument>, _limits: &Limits) -> Result<Self, CodecError> {
        let mut settings = match stored {
            Some(stored) if codec::version(&stored.bytes) != Some(1) => return stored.read(),
            Some(stored) => stored.read::<Self>()?,
            None => return Ok(Self::default()),
        };
        if settings.max_subscriptions == V1_SUBSCRIPTIONS {
            settings.max_subscriptions = Self::default().max_subscriptions;
        }
        if settings.max_stream_sessions == V1_STREAM_SESSIONS {
            settings.max_stream_sessions = Self::default().max_stream_sessions;
        }
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etag::ETag;

    #[test]
    fn an_upgrade_raises_only_the_limits_that_were_never_changed() {
        let settings = MqttSettings {
            max_subscriptions: 256,
            max_stream_sessions: 7,
            ..MqttSettings::default()
        };
        for (version, expected) in [
            (None, (10_000, 10_000)),
            (Some(1), (10_000, 7)),
            (Some(2), (256, 7)),
        ] {
            let stored = version.map(|version| StoredDocument {
                etag: ETag::default(),
                bytes: codec::encode(version, &settings).into(),
            });
            let found = MqttSettings::resolve(stored.as_ref(), &Limits::default()).unwrap();
            assert_eq!(
                (found.max_subscriptions, found.max_stream_sessions),
                expected
            );
        }
    }
}
