//! Builds the AMQP sections that the hub's outgoing messages have in common.

use bytes::Bytes;
use roost_model::{Event, SystemProperty, Timestamp};

use crate::codec::message::{MessageId, Properties};
use crate::codec::{Map, Symbol, Timestamp as AmqpTimestamp, Value};

/// Converts a hub timestamp to an AMQP value.
pub(super) fn timestamp_value(at: Timestamp) -> Value {
    Value::Timestamp(milliseconds(at))
}

fn milliseconds(at: Timestamp) -> i64 {
    i64::try_from(at.as_millis()).unwrap_or(i64::MAX)
}

/// Returns an event's standard properties, or `None` if it has none: the Python tools expect a content type whenever
/// the section is present.
pub(super) fn properties(event: &Event) -> Option<Properties> {
    let text = |property| event.system_property(property).map(str::to_owned);
    let id = |property| text(property).map(MessageId::String);
    let symbol = |property| text(property).map(Symbol::from);
    let time = |property| {
        let at = Timestamp::parse_iso(event.system_property(property)?).ok()?;
        Some(AmqpTimestamp(milliseconds(at)))
    };
    let properties = Properties {
        message_id: id(SystemProperty::MessageId),
        user_id: text(SystemProperty::UserId).map(Bytes::from),
        to: text(SystemProperty::To),
        correlation_id: id(SystemProperty::CorrelationId),
        content_type: symbol(SystemProperty::ContentType),
        content_encoding: symbol(SystemProperty::ContentEncoding),
        absolute_expiry_time: time(SystemProperty::AbsoluteExpiryTime),
        creation_time: time(SystemProperty::CreationTimeUtc),
        ..Properties::default()
    };
    (properties != Properties::default()).then_some(properties)
}

/// Returns an event's application properties, followed by its values of the `system` properties under their names.
/// Returns `None` if there are none.
pub(super) fn application(
    event: &Event,
    system: impl IntoIterator<Item = SystemProperty>,
) -> Option<Map> {
    let entry = |(name, value): &(String, Option<String>)| {
        let value = value.clone().map_or(Value::Null, Value::String);
        (Value::String(name.clone()), value)
    };
    let mut map = Map(event.properties.iter().map(entry).collect());
    for property in system {
        // Over MQTT and HTTPS, an application property can have the same name. A map must not repeat a key.
        if let Some(value) = event.system_property(property)
            && !value.is_empty()
            && map.get(property.name()).is_none()
        {
            map = map.string(property.name(), value);
        }
    }
    (!map.is_empty()).then_some(map)
}
