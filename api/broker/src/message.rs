//! Converts events to messages for subscribers.

use bytes::Bytes;
use roost_actors::StoredEvent;
use roost_model::event::EventKind;
use roost_model::plain::Publish;
use roost_model::{Event, Identity, PartitionId, SystemProperty, Timestamp};

/// The first level of the topics on which the hub delivers its own events.
pub(crate) const HUB_EVENTS_LEVEL: &str = "$roost";
/// The first level of the topics on which the hub delivers the telemetry of IoT Hub devices.
pub(crate) const TELEMETRY_LEVEL: &str = "devices";
/// The property that links the event of a command to its queued copy, or marks a reply. Clients can neither set nor
/// see it.
pub(crate) const COMMAND_PROPERTY: &str = "mqtt-command";
/// The memory that a queued message uses in addition to its content.
const OVERHEAD_BYTES: usize = 256;
/// Maximum length of a string in a packet (MQTT 5.0, 1.5.4).
const MAX_STRING_BYTES: usize = 65_535;

/// A message in the log.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) partition: PartitionId,
    pub(crate) sequence: u64,
    pub(crate) enqueued_at: Timestamp,
    pub(crate) sender: Identity,
    pub(crate) publish: Publish,
    /// The values of [`COMMAND_PROPERTY`].
    pub(crate) tags: Vec<String>,
}

impl Message {
    /// Decodes an event, or returns `None` if it is malformed. The payload shares the buffer of the event's batch.
    pub(crate) fn of(partition: PartitionId, event: &StoredEvent) -> Option<Self> {
        let record = &event.record;
        let sender = record.identity().ok()?;
        let (tags, publish) = match Publish::of(record) {
            Some(mut publish) => (take_tags(&mut publish), publish),
            None => (
                Vec::new(),
                to_publish(hub_topic(record.kind(), &sender), record.event().ok()?),
            ),
        };
        Some(Self {
            partition,
            sequence: event.sequence.get(),
            enqueued_at: event.enqueued_at,
            sender,
            publish,
            tags,
        })
    }

    /// Copies the payload, so that a waiting message does not keep its whole batch in memory.
    pub(crate) fn with_copied_payload(mut self) -> Self {
        self.publish.payload = Bytes::copy_from_slice(&self.publish.payload);
        self
    }

    pub(crate) fn size(&self) -> usize {
        size_of_publish(&self.publish)
    }
}

/// Returns the approximate memory of a queued message, in bytes.
pub(crate) fn size_of_publish(publish: &Publish) -> usize {
    let properties = publish
        .user_properties
        .iter()
        .map(|(name, value)| name.len() + value.len());
    OVERHEAD_BYTES
        + publish.topic.len()
        + publish.payload.len()
        + properties.sum::<usize>()
        + publish.correlation_data.as_ref().map_or(0, Bytes::len)
        + publish.response_topic.as_ref().map_or(0, String::len)
        + publish.content_type.as_ref().map_or(0, String::len)
}

/// Removes the values of [`COMMAND_PROPERTY`] from a message, and returns them.
pub(crate) fn take_tags(publish: &mut Publish) -> Vec<String> {
    let tags = publish
        .user_properties
        .extract_if(.., |(name, _)| name.as_str() == COMMAND_PROPERTY);
    tags.map(|(_, value)| value).collect()
}

pub(crate) fn is_expired(publish: &Publish, now: Timestamp) -> bool {
    publish.expires_at.is_some_and(|at| at <= now)
}

/// Returns the topic for an event that did not come from a plain MQTT client, and so has no topic of its own.
fn hub_topic(source: EventKind, sender: &Identity) -> String {
    let mut id = topic_level(sender.device.as_str());
    if let Some(module) = &sender.module {
        id = format!("{id}/modules/{}", topic_level(module.as_str()));
    }
    let (before, after) = hub_topic_affixes(source);
    [&*before, &id, after].concat()
}

/// Returns the text before and after the sender in the topic of an event that is not a publish.
pub(crate) fn hub_topic_affixes(kind: EventKind) -> (String, &'static str) {
    match kind {
        EventKind::Telemetry => ([TELEMETRY_LEVEL, "/"].concat(), "/messages/events"),
        kind => (format!("{HUB_EVENTS_LEVEL}/events/{}/", kind.name()), ""),
    }
}

/// Percent-encodes the characters that are not allowed in a topic level.
pub(crate) fn topic_level(name: &str) -> String {
    let escapes = [("/", "%2F"), ("+", "%2B"), ("#", "%23"), ("\0", "%00")];
    escapes
        .iter()
        .fold(name.to_owned(), |name, (from, to)| name.replace(from, to))
}

/// Converts an event to a QoS 1 message. Properties that MQTT cannot carry are left out.
pub(crate) fn to_publish(topic: String, event: Event) -> Publish {
    let fits = |text: &str| text.len() <= MAX_STRING_BYTES && !text.contains('\0');
    let content_type = event.system_property(SystemProperty::ContentType);
    let content_type = content_type.filter(|text| fits(text)).map(str::to_owned);
    let properties = event.properties.into_iter();
    let properties = properties.map(|(name, value)| (name, value.unwrap_or_default()));
    Publish {
        topic,
        qos: 1,
        payload: event.body,
        content_type,
        user_properties: properties
            .filter(|(name, value)| fits(name) && fits(value))
            .collect(),
        ..Publish::default()
    }
}
