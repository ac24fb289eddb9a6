//! One event in a page or a stream.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use roost_actors::client::StoredEvent;
use roost_model::body::Decoders;
use roost_model::telemetry::Fields;
use roost_model::{PartitionId, RecordError};
use serde::Serialize;
use serde_json::{Map, Value};

use super::Properties;

/// One event as a back end reads it. The names of system properties are those of the Event Hubs
/// side (IoT Hub developer guide, "Read from the built-in endpoint").
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = Event))]
#[serde(rename_all = "camelCase")]
pub(crate) struct EventDocument {
    pub(crate) sequence_number: u64,
    /// The sequence number as text.
    offset: String,
    enqueued_time_utc: String,
    partition: u16,
    /// The system properties; only the message's own properties among them come from the device.
    #[cfg_attr(test, schema(value_type = std::collections::BTreeMap<String, String>))]
    system_properties: Map<String, Value>,
    /// The application properties; one without a value is null.
    #[cfg_attr(test, schema(value_type = std::collections::BTreeMap<String, Option<String>>))]
    properties: Properties,
    /// Base64.
    body: String,
    /// The body as text, when it is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    body_text: Option<String>,
    /// Up to 100 values of the body, by the names that a series takes. Only in a device's telemetry, with `fields=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    fields: Option<BTreeMap<String, Value>>,
}

impl EventDocument {
    pub(crate) fn new(partition: PartitionId, stored: &StoredEvent) -> Result<Self, RecordError> {
        let event = stored.record.event()?;
        let enqueued = stored.enqueued_at.to_iso();
        let properties = event.properties.into_iter().collect();
        let mut system: Map<String, Value> = event
            .system
            .into_iter()
            .map(|(property, value)| (property.name().to_owned(), Value::String(value)))
            .collect();
        // Add the hub's properties last, so that they overwrite any of the same name from the device.
        add_hub_properties(&mut system, stored, &enqueued)?;
        Ok(EventDocument {
            sequence_number: stored.sequence.get(),
            offset: stored.sequence.to_string(),
            enqueued_time_utc: enqueued,
            partition: partition.get(),
            system_properties: system,
            properties,
            body: STANDARD.encode(&event.body),
            body_text: std::str::from_utf8(&event.body).ok().map(str::to_owned),
            fields: None,
        })
    }

    /// Like [`EventDocument::new`], and lists the fields of the body.
    pub(crate) fn with_fields(
        partition: PartitionId,
        stored: &StoredEvent,
        decoders: &Decoders,
    ) -> Result<Self, RecordError> {
        let fields = Fields::of(&stored.record, decoders).map(|fields| fields.to_map());
        Ok(Self {
            fields: Some(fields.unwrap_or_default()),
            ..Self::new(partition, stored)?
        })
    }
}

/// Adds the properties that only the hub may set.
fn add_hub_properties(
    system: &mut Map<String, Value>,
    stored: &StoredEvent,
    enqueued: &str,
) -> Result<(), RecordError> {
    let record = &stored.record;
    let identity = record.identity()?;
    let mut set = |name: &str, value: String| system.insert(name.to_owned(), Value::String(value));
    set("iothub-connection-device-id", identity.device.to_string());
    if let Some(module) = &identity.module {
        set("iothub-connection-module-id", module.to_string());
    }
    set(
        "iothub-connection-auth-method",
        record.auth().json().to_string(),
    );
    set(
        "iothub-connection-auth-generation-id",
        record.generation().to_string(),
    );
    set("iothub-enqueuedtime", enqueued.to_owned());
    set("iothub-message-source", record.kind().name().to_string());
    Ok(())
}

#[cfg(test)]
mod tests;
