//! The limits on the messages, filters and connections of plain MQTT clients.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::section::check_ranges;
use super::{Document, DocumentKind, InvalidDocument, SettingsSection, StoredDocument};
use crate::codec::CodecError;
use crate::configuration::InvalidConfiguration;
use crate::limits::{Limits, MAX_CONFIGURABLE_MESSAGE_BYTES};

/// The part of the section `mqtt` that is not in [`MqttSettings`](super::MqttSettings).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct MqttLimits {
    /// Maximum total size of the topic, payload and properties of a message or will.
    pub max_message_bytes: u32,
    /// Maximum total size of one connection's filters, with a fixed overhead for each.
    pub max_subscription_bytes: u32,
    /// Applies to profiles with `"connections": "many"`. The device's registered modules count, too.
    pub max_connections_per_device: u32,
}

impl Default for MqttLimits {
    fn default() -> Self {
        Self {
            max_message_bytes: 2 << 20,
            max_subscription_bytes: 4 << 20,
            max_connections_per_device: 10_000,
        }
    }
}

impl Document for MqttLimits {
    const KIND: DocumentKind = DocumentKind::MqttLimits;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.check()
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl SettingsSection for MqttLimits {
    const NAME: &'static str = "mqtt";

    fn check(&self) -> Result<(), InvalidConfiguration> {
        let ranges = [
            (
                "max_message_bytes",
                self.max_message_bytes,
                1..=MAX_CONFIGURABLE_MESSAGE_BYTES as u32,
            ),
            // Bounded because a persistent session's filters must fit into one log entry.
            (
                "max_subscription_bytes",
                self.max_subscription_bytes,
                0..=8 * 1024 * 1024,
            ),
            (
                "max_connections_per_device",
                self.max_connections_per_device,
                1..=u32::MAX,
            ),
        ];
        check_ranges(Self::NAME, &ranges)
    }

    /// Without a stored document, each limit inherits the corresponding value in `limits` if that is below its own
    /// default or above the MQTT default.
    fn resolve(stored: Option<&StoredDocument>, limits: &Limits) -> Result<Self, CodecError> {
        if let Some(stored) = stored {
            return stored.read();
        }
        let inherit = |default: u32, field: fn(&Limits) -> u32| {
            let general = field(limits);
            if general < field(&Limits::default()) {
                general
            } else {
                general.max(default)
            }
        };
        let defaults = Self::default();
        Ok(Self {
            max_message_bytes: inherit(defaults.max_message_bytes, |limits| {
                limits.max_message_bytes as u32
            }),
            max_connections_per_device: inherit(defaults.max_connections_per_device, |limits| {
                limits.max_modules_per_device
            }),
            ..defaults
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_general_limit_that_was_changed_still_applies_to_plain_clients() {
        for (max_message_bytes, expected) in [
            (256 << 10, (2 << 20, 10_000)),
            (4096, (4096, 10_000)),
            (4 << 20, (4 << 20, 10_000)),
        ] {
            let limits = Limits {
                max_message_bytes,
                ..Limits::default()
            };
            let found = MqttLimits::resolve(None, &limits).unwrap();
            assert_eq!(
                (found.max_message_bytes, found.max_connections_per_device),
                expected
            );
            found.check().unwrap();
        }
    }
}
