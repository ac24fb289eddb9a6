//! Message encodings shared by several sinks.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use roost_model::routing::{RoutedMessage, Subject as _, replace_lone_surrogates};
use serde::de::IgnoredAny;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

/// A line of a JSON file, as IoT Hub writes it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct JsonRecord<'m> {
    /// The event's global id. It is omitted in files, where the file name identifies the events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) event_id: Option<String>,
    enqueued_time_utc: String,
    properties: Properties<'m>,
    system_properties: SystemProperties<'m>,
    body: Body<'m>,
}

/// Application properties and enrichments, as an object.
pub(crate) struct Properties<'m>(pub(crate) &'m RoutedMessage);

pub(crate) struct SystemProperties<'m>(pub(crate) &'m RoutedMessage);

/// The body: verbatim if it is valid JSON and either declared so or from a plain MQTT device, otherwise base64.
pub(crate) struct Body<'m>(pub(crate) &'m RoutedMessage);

impl<'m> JsonRecord<'m> {
    pub(crate) fn of(message: &'m RoutedMessage) -> Self {
        Self {
            event_id: None,
            enqueued_time_utc: message.enqueued_at.to_iso(),
            properties: Properties(message),
            system_properties: SystemProperties(message),
            body: Body(message),
        }
    }
}

impl Serialize for Properties<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.properties())
    }
}

impl Serialize for SystemProperties<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.system_properties())
    }
}

impl Serialize for Body<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = self
            .0
            .declared_json()
            .filter(|text| !has_lone_surrogate(text));
        match text.as_deref().map(serde_json::from_str::<&RawValue>) {
            // In valid JSON, line breaks occur only between tokens, so they can safely become spaces.
            Some(Ok(json)) if json.get().contains(['\n', '\r']) => {
                let line = RawValue::from_string(json.get().replace(['\n', '\r'], " "));
                line.map_err(serde::ser::Error::custom)?
                    .serialize(serializer)
            }
            Some(Ok(json)) => json.serialize(serializer),
            _ => serializer.serialize_str(&STANDARD.encode(&self.0.event.body)),
        }
    }
}

/// Appends `value` as JSON. Serializing this crate's types cannot fail.
pub(crate) fn write_json(out: &mut Vec<u8>, value: &impl Serialize) {
    let _ = serde_json::to_writer(out, value);
}

/// Returns the body if it is JSON, declared or not.
pub(crate) fn json_text(message: &RoutedMessage) -> Option<Cow<'_, str>> {
    message
        .text()
        .filter(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
}

/// Returns whether JSON text has half of a surrogate pair, for which many readers refuse a whole file.
pub(crate) fn has_lone_surrogate(json: &str) -> bool {
    matches!(replace_lone_surrogates(json), Cow::Owned(_))
}

/// Returns the sender's authentication method and generation id, under their Event Hubs and Event Grid names.
pub(crate) fn authentication(
    message: &RoutedMessage,
) -> impl Iterator<Item = (&'static str, Cow<'_, str>)> {
    let names = [
        ("iothub-connection-auth-method", "connectionAuthMethod"),
        (
            "iothub-connection-auth-generation-id",
            "connectionDeviceGenerationId",
        ),
    ];
    (names.into_iter()).filter_map(|(name, key)| Some((name, message.system_property(key)?)))
}
