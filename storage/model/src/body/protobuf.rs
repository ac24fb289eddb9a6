//! Turns a protobuf message into a tree, with the names of its `.proto` file.

use std::cell::Cell;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::{DynamicMessage, MessageDescriptor, ReflectMessage as _, Value};
use serde_json::{Map, Value as Json};

use super::Unreadable;
use super::tree::{Limits, from_f32, from_unix_time};

const MAX_BYTES: usize = 256 << 10;

pub(super) fn decode(descriptor: &MessageDescriptor, bytes: &[u8]) -> Result<Json, Unreadable> {
    if bytes.len() > MAX_BYTES {
        return Err(Unreadable::TooLarge("256 KiB of protobuf"));
    }
    let message = DynamicMessage::decode(descriptor.clone(), bytes)
        .map_err(|error| Unreadable::malformed("protobuf", error))?;
    // Any other message would be read as zeros.
    if message.fields().next().is_none() && message.unknown_fields().next().is_some() {
        let reason = format!("it has no field of {}", descriptor.full_name());
        return Err(Unreadable::malformed("protobuf", reason));
    }
    convert(&Value::Message(message), Limits::new(&Cell::new(0))).ok_or(Unreadable::TooManyValues)
}

fn convert(value: &Value, limits: Limits<'_>) -> Option<Json> {
    let child = |value: &Value| convert(value, limits.nested());
    let json = match value {
        _ if !limits.has_room() => return None,
        Value::Bool(value) => Json::from(*value),
        Value::I32(value) | Value::EnumNumber(value) => Json::from(*value),
        Value::I64(value) => Json::from(*value),
        Value::U32(value) => Json::from(*value),
        Value::U64(value) => Json::from(*value),
        Value::F32(value) => from_f32(*value),
        Value::F64(value) => Json::from(*value),
        Value::String(text) => Json::from(text.as_str()),
        Value::Bytes(bytes) => Json::from(STANDARD.encode(bytes)),
        Value::List(items) => items.iter().map(child).collect::<Option<_>>()?,
        Value::Map(entries) => {
            let members = entries.iter().map(|(key, value)| {
                let key = convert(&key.clone().into(), Limits::new(&Cell::new(0)))?;
                let name = key.as_str().map_or_else(|| key.to_string(), str::to_owned);
                Some((name, child(value)?))
            });
            members.collect::<Option<Map<_, _>>>()?.into()
        }
        Value::Message(message)
            if message.descriptor().full_name() == "google.protobuf.Timestamp" =>
        {
            let [seconds, nanos] = [1, 2].map(|number| message.get_field_by_number(number));
            let nanos = nanos.and_then(|it| u32::try_from(it.as_i32()?).ok());
            from_unix_time(
                seconds.and_then(|it| it.as_i64()).unwrap_or(0),
                nanos.unwrap_or(0),
            )
        }
        Value::Message(message) => {
            // A sender omits a zero unless the field has presence.
            let descriptor = message.descriptor();
            let fields = descriptor
                .fields()
                .filter(|it| !it.supports_presence() || message.has_field(it));
            let mut members = Map::new();
            for field in fields {
                members.insert(field.name().to_owned(), child(&message.get_field(&field))?);
            }
            members.into()
        }
    };
    limits.count(&json).then_some(json)
}
