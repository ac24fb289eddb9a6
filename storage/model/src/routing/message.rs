//! Decoded events for conditions and endpoints.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use serde_json::{Value as Json, json};

use super::routed_reading::RoutedReading;
use super::unreadable::{UnreadableBody, parse_object};
use crate::body::{
    self, Content, Decoders, Payload, TextEncoding, Unreadable, declared_encoding,
    replace_lone_surrogates,
};
use crate::condition::{Subject, routing_name};
use crate::event::{
    AuthMethod, Event, EventKind, MessageSource, Record, RecordError, SystemProperty,
};
use crate::id::{Generation, Identity, PartitionId};
use crate::plain::TOPIC_PROPERTY;
use crate::sequence::SequenceNumber;
use crate::time::Timestamp;
use crate::twin::{TwinRef, TwinSection};

/// A decoded event with its position in the stream.
#[derive(Debug)]
pub struct Message {
    pub partition: PartitionId,
    pub sequence: SequenceNumber,
    pub enqueued_at: Timestamp,
    pub source: MessageSource,
    pub sender: Identity,
    pub event: Event,
    kind: EventKind,
    generation: Generation,
    auth: AuthMethod,
    /// Whether it is a plain MQTT publish, whose payload counts as JSON without being declared.
    is_plain: bool,
    /// What is needed to decode the body, if that is compressed or in a binary format.
    encoded: Option<Arc<(Record, Decoders)>>,
    /// For an endpoint with `readings`, those of the message, or why it cannot be read.
    readings: Option<Result<Vec<RoutedReading>, Unreadable>>,
    /// Parsed lazily, when a condition first reads `$body`.
    body: OnceLock<Option<Json>>,
}

/// A message that a route has selected for one endpoint.
#[derive(Debug, Clone)]
pub struct RoutedMessage {
    pub message: Arc<Message>,
    /// Enrichments replace application properties of the same names.
    pub enrichments: Vec<(String, String)>,
}

// === impl Message ===

impl Message {
    /// # Errors
    /// Fails if the record is corrupt.
    pub fn decode(
        partition: PartitionId,
        sequence: SequenceNumber,
        enqueued_at: Timestamp,
        record: &Record,
    ) -> Result<Self, RecordError> {
        let event = record.event()?;
        Ok(Self {
            partition,
            sequence,
            enqueued_at,
            source: record.source(),
            kind: record.kind(),
            sender: record.identity()?,
            is_plain: event
                .system_property(SystemProperty::MqttDelivery)
                .is_some(),
            event,
            generation: record.generation(),
            auth: record.auth(),
            encoded: None,
            readings: None,
            body: OnceLock::new(),
        })
    }

    /// Lets conditions and databases read the body of the message's `record` after decoding it.
    #[must_use]
    pub fn with_decoders(mut self, record: &Record, decoders: &Decoders) -> Self {
        if self.kind == EventKind::Telemetry && body::is_encoded(&Payload::of(record), decoders) {
            self.encoded = Some(Arc::new((record.clone(), decoders.clone())));
        }
        self
    }

    /// Returns a copy whose body is a JSON array of these readings.
    pub(super) fn with_readings(&self, readings: Result<Vec<RoutedReading>, Unreadable>) -> Self {
        let mut event = self.event.clone();
        if let Ok(readings) = &readings {
            event.body = serde_json::to_vec(readings).unwrap_or_default().into();
            event.set_system_property(SystemProperty::ContentType, "application/json".to_owned());
            event.set_system_property(SystemProperty::ContentEncoding, "utf-8".to_owned());
        }
        Self {
            encoded: None,
            readings: Some(readings),
            ..self.with_event(event)
        }
    }

    /// Returns the readings that an endpoint with `readings` gets instead of the body.
    pub fn readings(&self) -> Option<&[RoutedReading]> {
        self.readings.as_ref()?.as_deref().ok()
    }

    /// Returns why an endpoint with `readings` cannot get those of this message.
    pub fn readings_fault(&self) -> Option<&Unreadable> {
        self.readings.as_ref()?.as_ref().err()
    }

    fn with_event(&self, event: Event) -> Self {
        Self {
            sender: self.sender.clone(),
            event,
            encoded: self.encoded.clone(),
            readings: self.readings.clone(),
            body: OnceLock::new(),
            ..*self
        }
    }

    /// Returns the event's kind. Unlike the `source` field, it distinguishes alarm events.
    pub fn kind(&self) -> EventKind {
        self.kind
    }

    /// Returns the message's id, `{partition}-{sequence}`, which is unique in the hub and stable across retries.
    pub fn id(&self) -> String {
        format!("{}-{}", self.partition, self.sequence)
    }

    /// Returns the system properties under the names used in conditions and files.
    pub fn system_properties(&self) -> impl Iterator<Item = (&'static str, Cow<'_, str>)> {
        let from_hub = HUB_PROPERTIES
            .iter()
            .filter_map(|(name, read)| Some((*name, read(self)?)));
        let sent = self.event.system.iter();
        from_hub.chain(sent.map(|(property, value)| (routing_name(*property), value.into())))
    }

    /// Returns the topic of a plain MQTT publish. Other devices cannot set it.
    pub fn topic(&self) -> Option<&str> {
        self.event.system_property(SystemProperty::MqttDelivery)?;
        self.application_property(TOPIC_PROPERTY)
    }

    /// Returns whether endpoints format the message as a plain MQTT publish: a JSON body needs no content type, and the
    /// topic is part of a time series' key.
    pub fn is_plain(&self) -> bool {
        self.is_plain
    }

    /// Returns a copy that endpoints format like IoT Hub telemetry, not like a plain MQTT publish.
    #[must_use]
    pub fn without_plain_format(&self) -> Self {
        Self {
            is_plain: false,
            ..self.with_event(self.event.clone())
        }
    }

    /// Returns a copy in which an application property has another value.
    #[must_use]
    pub fn with_property(&self, name: &str, value: &str) -> Self {
        let mut event = self.event.clone();
        event.properties.retain(|(key, _)| key != name);
        event
            .properties
            .push((name.to_owned(), Some(value.to_owned())));
        self.with_event(event)
    }

    /// Returns the decoded body if it is declared as JSON or [plain](Self::is_plain). Does not check that it parses.
    pub fn declared_json(&self) -> Option<Cow<'_, str>> {
        self.declared_encoding()?.decode(&self.event.body)
    }

    /// Returns why `$body` is undefined for this message, if it is.
    pub fn body_fault(&self) -> Option<UnreadableBody> {
        match self.decoded_text() {
            Some(Ok(text)) => return parse_object(&text).err(),
            Some(Err(cause)) => return Some(UnreadableBody::Undecodable(cause)),
            None => {}
        }
        let Some(encoding) = self.declared_encoding() else {
            return Some(UnreadableBody::Undeclared);
        };
        let body = &self.event.body;
        match encoding.decode_lossy(body).map(|text| parse_object(&text)) {
            Some(Ok(_)) => None,
            Some(Err(fault)) if encoding.decode(body).is_some() => Some(fault),
            _ => Some(UnreadableBody::NotText),
        }
    }

    fn declared_encoding(&self) -> Option<TextEncoding> {
        if self.source == MessageSource::DigitalTwinChange {
            // The hub itself writes digital twin change events, as `application/json-patch+json`.
            return Some(TextEncoding::Utf8);
        }
        let property = |name| self.event.system_property(name);
        declared_encoding(
            property(SystemProperty::ContentType),
            property(SystemProperty::ContentEncoding),
        )
        .or(self.is_plain.then_some(TextEncoding::Utf8))
    }

    /// Returns the body as text: in the declared encoding, or else in UTF-8.
    pub fn text(&self) -> Option<Cow<'_, str>> {
        let plain = || TextEncoding::Utf8.decode(&self.event.body);
        self.declared_json().or_else(plain)
    }

    /// Returns the body as JSON or other text if it is compressed or in a binary format, and otherwise `None`.
    pub fn decoded_text(&self) -> Option<Result<String, Unreadable>> {
        Some(self.content()?.map(|content| match content {
            Content::Text { text, .. } => text.into_owned(),
            Content::Tree(tree) => tree.to_string(),
        }))
    }

    fn content(&self) -> Option<Result<Content<'_>, Unreadable>> {
        let (record, decoders) = self.encoded.as_deref()?;
        Some(body::decode(&Payload::of(record), decoders))
    }

    /// Like [`Message::text`], but replaces characters that were cut in half by U+FFFD.
    pub fn text_lossy(&self) -> Option<Cow<'_, str>> {
        let encoding = self.declared_encoding().unwrap_or(TextEncoding::Utf8);
        self.text()
            .or_else(|| encoding.decode_lossy(&self.event.body))
    }
}

type ReadProperty = fn(&Message) -> Option<Cow<'_, str>>;

/// The system properties that only the hub sets.
const HUB_PROPERTIES: [(&str, ReadProperty); 5] = [
    ("connectionDeviceId", |message| {
        Some(message.sender.device.as_str().into())
    }),
    ("connectionModuleId", |message| {
        Some(message.sender.module.as_ref()?.as_str().into())
    }),
    ("connectionAuthMethod", |message| {
        Some(message.auth.json().into())
    }),
    ("connectionDeviceGenerationId", |message| {
        Some(message.generation.to_string().into())
    }),
    ("enqueuedTime", |message| {
        Some(message.enqueued_at.to_iso().into())
    }),
];

impl Subject for Message {
    fn application_property(&self, name: &str) -> Option<&str> {
        let mut all = self.event.properties.iter();
        let (_, value) = all.find(|(key, _)| key.eq_ignore_ascii_case(name))?;
        Some(value.as_deref().unwrap_or_default())
    }

    fn system_property(&self, name: &str) -> Option<Cow<'_, str>> {
        if let Some((_, read)) = HUB_PROPERTIES
            .iter()
            .find(|(key, _)| key.eq_ignore_ascii_case(name))
        {
            return read(self);
        }
        let mut sent = self.event.system.iter();
        let (_, value) = sent.find(|(key, _)| routing_name(*key).eq_ignore_ascii_case(name))?;
        Some(value.into())
    }

    fn json_body(&self) -> Option<&Json> {
        let parse = || {
            let text = match self.content().transpose().ok()? {
                Some(Content::Tree(tree)) => return Some(tree),
                Some(Content::Text { text, .. }) => text,
                None => self.declared_encoding()?.decode_lossy(&self.event.body)?,
            };
            serde_json::from_str::<Json>(&replace_lone_surrogates(&text)).ok()
        };
        self.body.get_or_init(parse).as_ref()
    }
}

// === impl RoutedMessage ===

impl RoutedMessage {
    /// Returns application properties, then enrichments. A property without a value is empty.
    pub fn properties(&self) -> impl Iterator<Item = (&str, &str)> {
        let added = self.enrichments.iter();
        let added = added.map(|(key, value)| (key.as_str(), value.as_str()));
        let original = self.message.event.properties.iter();
        original
            .filter(|(name, _)| !self.is_enriched_with(name))
            .map(|(name, value)| (name.as_str(), value.as_deref().unwrap_or_default()))
            .chain(added)
    }

    /// Like [`Event::size`], with the enrichments.
    pub fn size(&self) -> usize {
        let added = self.enrichments.iter();
        self.message.event.size()
            + added
                .map(|(key, value)| key.len() + value.len())
                .sum::<usize>()
    }

    fn is_enriched_with(&self, name: &str) -> bool {
        self.enrichments
            .iter()
            .any(|(key, _)| key.eq_ignore_ascii_case(name))
    }
}

impl std::ops::Deref for RoutedMessage {
    type Target = Message;

    fn deref(&self) -> &Message {
        &self.message
    }
}

/// Returns the parts of a twin that conditions can read through `$twin`.
pub fn twin_for_conditions(twin: TwinRef<'_>) -> Json {
    json!({
        "tags": twin.section(TwinSection::Tags),
        "properties": {
            "desired": twin.section(TwinSection::Desired),
            "reported": twin.section(TwinSection::Reported),
        },
    })
}
