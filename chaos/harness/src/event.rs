use std::collections::BTreeMap;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use roost_model::Timestamp;
use serde::Deserialize;

/// An event as returned by the service API.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Event {
    pub sequence_number: u64,
    pub offset: String,
    pub enqueued_time_utc: String,
    pub partition: u16,
    pub system_properties: BTreeMap<String, String>,
    pub properties: BTreeMap<String, Option<String>>,
    body: String,
}

/// A page of events from one partition.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EventPage {
    pub events: Vec<Event>,
    /// The start of the next page.
    pub next_sequence_number: u64,
}

impl Event {
    /// Returns the id of the device that sent the event.
    pub fn device(&self) -> &str {
        self.system("iothub-connection-device-id")
            .unwrap_or_default()
    }

    /// Returns whether the event was sent by a device rather than by the hub itself.
    pub fn is_telemetry(&self) -> bool {
        self.system("iothub-message-source") == Some("Telemetry")
    }

    /// Returns the event's enqueue time.
    ///
    /// # Errors
    /// The timestamp is malformed.
    pub fn enqueued_at(&self) -> anyhow::Result<Timestamp> {
        Ok(Timestamp::parse_iso(&self.enqueued_time_utc)?)
    }

    /// Returns the system property that Event Hubs clients know as `name`.
    pub fn system(&self, name: &str) -> Option<&str> {
        self.system_properties.get(name).map(String::as_str)
    }

    /// Returns the value of an application property, or `None` if it is missing or null.
    pub fn property(&self, name: &str) -> Option<&str> {
        self.properties.get(name)?.as_deref()
    }

    /// Returns the decoded payload.
    ///
    /// # Errors
    /// The service sent something that is not base64.
    pub fn body(&self) -> anyhow::Result<Vec<u8>> {
        STANDARD
            .decode(&self.body)
            .context("the body of an event is not base64")
    }
}
