//! Converts between plain MQTT publishes and events.
//!
//! Readers and routes see topic, QoS and the other fields as application properties. Any device may send properties of
//! those names, so subscribers trust them only in an event with [`SystemProperty::MqttDelivery`], set only by the hub.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use super::will::{WillOptions, is_will_option};
use crate::event::{Event, Record, SystemProperty};
use crate::time::Timestamp;

/// The application property with the topic.
pub const TOPIC_PROPERTY: &str = "mqtt-topic";
pub(super) const QOS: &str = "mqtt-qos";
const RETAIN: &str = "mqtt-retain";
const RESPONSE_TOPIC: &str = "mqtt-response-topic";
const CORRELATION_DATA: &str = "mqtt-correlation-data";
/// The property that the broker adds to a message that it has also queued as a command.
const COMMAND_PROPERTY: &str = "mqtt-command";
const RESERVED_PROPERTIES: [&str; 5] = [
    TOPIC_PROPERTY,
    QOS,
    RETAIN,
    RESPONSE_TOPIC,
    CORRELATION_DATA,
];

// The values of `SystemProperty::MqttDelivery`.
pub(crate) const RETAINED: &str = "retained";
const LIVE: &str = "live";
const RETAINED_NOTICE: &str = "retained-notice";
const LIVE_NOTICE: &str = "live-notice";

const UTF_8: &str = "utf-8";

/// An application message of MQTT 3.1.1 or 5.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Publish {
    pub topic: String,
    pub qos: u8,
    pub retain: bool,
    pub payload: Bytes,
    /// The Payload Format Indicator.
    pub is_utf8: bool,
    pub content_type: Option<String>,
    pub expires_at: Option<Timestamp>,
    pub response_topic: Option<String>,
    pub correlation_data: Option<Bytes>,
    /// The user properties, in order. Any with a reserved name are not stored.
    pub user_properties: Vec<(String, String)>,
}

impl Publish {
    pub fn into_event(self) -> Event {
        let delivery = if self.retain { RETAINED } else { LIVE };
        self.into_event_with(delivery)
    }

    /// Returns the event of a gateway's notice about a child.
    pub fn into_notice(self) -> Event {
        let delivery = if self.retain {
            RETAINED_NOTICE
        } else {
            LIVE_NOTICE
        };
        self.into_event_with(delivery)
    }

    fn into_event_with(self, delivery: &str) -> Event {
        let system = [
            (SystemProperty::MqttDelivery, Some(delivery.to_owned())),
            (SystemProperty::ContentType, self.content_type),
            (
                SystemProperty::ContentEncoding,
                self.is_utf8.then(|| UTF_8.to_owned()),
            ),
            (
                SystemProperty::AbsoluteExpiryTime,
                self.expires_at.map(Timestamp::to_iso),
            ),
        ];
        let hub_properties = [
            (TOPIC_PROPERTY, Some(self.topic)),
            (QOS, Some(self.qos.to_string())),
            (RETAIN, Some(self.retain.to_string())),
            (RESPONSE_TOPIC, self.response_topic),
            (
                CORRELATION_DATA,
                self.correlation_data.map(|data| STANDARD.encode(data)),
            ),
        ];
        let hub_properties = hub_properties
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)));
        let user_properties = self.user_properties.into_iter();
        let user_properties = user_properties.filter(|(name, _)| {
            !RESERVED_PROPERTIES.contains(&name.as_str()) && !is_will_option(name)
        });
        Event {
            system: system
                .into_iter()
                .filter_map(|(name, value)| Some((name, value?)))
                .collect(),
            properties: hub_properties
                .chain(user_properties)
                .map(|(name, value)| (name, Some(value)))
                .collect(),
            body: self.payload,
        }
    }

    /// Returns the event of a will. A delayed will is not published when a new connection resumes its session
    /// (MQTT 5, 3.1.3.2.2); the connection's node waits out the delay before it ends the session.
    pub fn into_will(self, is_delayed: bool) -> Event {
        let mut event = self.into_event();
        let options = WillOptions {
            is_delayed,
            ..WillOptions::default()
        };
        options.attach(&mut event);
        event
    }

    /// Returns the event of a will that its partition publishes `delay` after the connection is lost, and that expires
    /// `lifetime` later (MQTT 5, 3.1.3.2.4).
    pub fn into_timed_will(mut self, delay: Duration, lifetime: Option<Duration>) -> Event {
        self.expires_at = None;
        let mut event = self.into_event();
        let options = WillOptions {
            is_delayed: !delay.is_zero(),
            delay: Some(delay),
            lifetime,
            ..WillOptions::default()
        };
        options.attach(&mut event);
        event
    }

    /// Returns the total length of the client's topic, payload and properties, which is less than that of its packet.
    pub fn size(&self) -> usize {
        let properties = self.user_properties.iter();
        let properties = properties.filter(|(name, _)| name != COMMAND_PROPERTY);
        let properties: usize = properties
            .map(|(name, value)| name.len() + value.len())
            .sum();
        self.topic.len()
            + self.payload.len()
            + self.content_type.as_ref().map_or(0, String::len)
            + self.response_topic.as_ref().map_or(0, String::len)
            + self.correlation_data.as_ref().map_or(0, Bytes::len)
            + properties
    }

    /// Returns the publish in a record; `None` for any other event, or a corrupt one.
    pub fn of(record: &Record) -> Option<Self> {
        record.first_system_property(SystemProperty::MqttDelivery)?;
        Self::of_event(record.event().ok()?)
    }

    /// Like [`Publish::of`], for a decoded event.
    pub fn of_event(event: Event) -> Option<Self> {
        let system = |property| event.system_property(property);
        let mut publish = Self {
            retain: is_retained_delivery(system(SystemProperty::MqttDelivery)?.as_bytes()),
            is_utf8: system(SystemProperty::ContentEncoding).is_some(),
            content_type: system(SystemProperty::ContentType).map(str::to_owned),
            expires_at: system(SystemProperty::AbsoluteExpiryTime).and_then(|at| at.parse().ok()),
            ..Self::default()
        };
        publish.payload = event.body;
        for (name, value) in event.properties {
            let value = value.unwrap_or_default();
            match name.as_str() {
                TOPIC_PROPERTY => publish.topic = value,
                QOS => publish.qos = value.parse().ok()?,
                RESPONSE_TOPIC => publish.response_topic = Some(value),
                CORRELATION_DATA => {
                    publish.correlation_data = Some(STANDARD.decode(value).ok()?.into())
                }
                RETAIN => {}
                other if is_will_option(other) => {}
                _ => publish.user_properties.push((name, value)),
            }
        }
        Some(publish)
    }

    /// Returns whether a record is a publish with the retain flag, without decoding it.
    pub fn is_retained(record: &Record) -> bool {
        record
            .first_system_property(SystemProperty::MqttDelivery)
            .is_some_and(is_retained_delivery)
    }
}

fn is_retained_delivery(delivery: &[u8]) -> bool {
    delivery == RETAINED.as_bytes() || delivery == RETAINED_NOTICE.as_bytes()
}

/// Returns whether a value of [`SystemProperty::MqttDelivery`] marks a gateway's notice.
pub(crate) fn is_notice_delivery(delivery: &str) -> bool {
    matches!(delivery, LIVE_NOTICE | RETAINED_NOTICE)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_notice(event: &Event) -> bool {
        is_notice_delivery(event.system_property(SystemProperty::MqttDelivery).unwrap())
    }

    #[test]
    fn a_publish_round_trips_and_user_properties_cannot_override_its_topic() {
        let mut publish = Publish {
            topic: "tele/lamp-1/STATE".into(),
            qos: 1,
            retain: true,
            payload: b"{}".as_slice().into(),
            is_utf8: true,
            content_type: Some("application/json".into()),
            expires_at: Some(Timestamp(1_800_000_000_123)),
            response_topic: Some("answers".into()),
            correlation_data: Some([0, 255].as_slice().into()),
            user_properties: vec![("b".into(), "1".into()), ("a".into(), String::new())],
        };
        let original = publish.clone();
        publish
            .user_properties
            .push((TOPIC_PROPERTY.into(), "cmnd/other".into()));
        assert_eq!(Publish::of_event(publish.into_event()), Some(original));
    }

    #[test]
    fn subscribers_do_not_see_the_mark_of_a_notice() {
        for retain in [false, true] {
            let publish = Publish {
                retain,
                ..Publish::default()
            };
            let event = publish.clone().into_notice();
            assert!(is_notice(&event));
            assert_eq!(Publish::of_event(event), Some(publish));
        }
    }

    #[test]
    fn a_user_property_is_delivered_and_marks_no_notice() {
        let publish = Publish {
            user_properties: vec![
                ("mqtt-notice".into(), "true".into()),
                ("mqtt-delivery".into(), LIVE_NOTICE.into()),
            ],
            ..Publish::default()
        };
        let event = publish.clone().into_event();
        assert!(!is_notice(&event));
        assert_eq!(Publish::of_event(event), Some(publish));
    }

    #[test]
    fn an_event_without_the_delivery_marker_is_not_a_publish() {
        let mut event = Publish::default().into_event();
        event.system.clear();
        assert_eq!(Publish::of_event(event), None);
    }
}
