//! Encodes messages in InfluxDB's line protocol.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt::Write as _;

use roost_model::body::Unreadable;
use roost_model::routing::{RoutedMessage, RoutedReading, replace_lone_surrogates};
use serde_json::{Value as Json, json};

/// Limits the line size. Each field repeats its full path, so a line can be far larger than the message body.
const MAX_LINE_BYTES: usize = 1 << 20;
const NANOS_PER_MILLI: u64 = 1_000_000;
/// The limit up to which an `f64` represents every integer exactly.
const MAX_EXACT_INTEGER: f64 = (1u64 << 53) as f64;
/// Names that fields and enrichments may not use. InfluxDB reserves `time`.
const RESERVED: [&str; 3] = ["deviceId", "moduleId", "time"];
/// The names that the point of a reading uses.
const READING_NAMES: [&str; 5] = ["device", "sensor", "unit", "value", "time"];
/// The tag with the topic of a plain MQTT publish.
const TOPIC_TAG: &str = "topic";

/// The reason a message cannot be converted to a point.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PointError {
    #[error("its body is not JSON")]
    NotJson,
    #[error(transparent)]
    Undecodable(Unreadable),
    #[error("its body has no number, string or boolean")]
    NoValue,
    #[error("its fields take more than 1 MiB")]
    TooLong,
}

struct Fields {
    /// The encoded fields, each preceded by a comma.
    written: String,
    path: String,
    /// The names of the tags and fields, each with the number of later fields that would have had it too.
    taken: HashMap<String, usize>,
}

/// Encodes a message as a point, tagged with its sender, topic and enrichments. The nanoseconds of its time come from
/// the sequence number, so that a duplicate replaces the point and no two events share a point.
pub(crate) fn of(measurement: &str, message: &RoutedMessage) -> Result<String, PointError> {
    if let Some(readings) = message.readings() {
        return Ok(of_readings(readings, message));
    }
    let decoded = message
        .decoded_text()
        .transpose()
        .map_err(PointError::Undecodable)?;
    let text = decoded
        .as_deref()
        .map(Cow::from)
        .or_else(|| message.text_lossy());
    let text = text.ok_or(PointError::NotJson)?;
    let text = replace_lone_surrogates(&text);
    let body = match serde_json::from_str::<Json>(&text) {
        Ok(body) => body,
        // The body is plain text, such as `ON`. It cannot go into `value`, because InfluxDB allows only one type per
        // field.
        Err(_) if message.is_plain() && !text.is_empty() => {
            let exact = decoded.as_deref().map(Cow::from).or_else(|| message.text());
            json!({"value_text": exact.ok_or(PointError::NotJson)?})
        }
        Err(_) => return Err(PointError::NotJson),
    };
    let topic = message.topic().filter(|_| message.is_plain());
    let mut line = escape(measurement, ", ");
    let module = message.sender.module.as_ref();
    let sender = [
        ("deviceId".to_owned(), message.sender.device.as_str()),
        (
            "moduleId".to_owned(),
            module.map_or("", |module| module.as_str()),
        ),
    ];
    let enrichments = enrichments(message, &|name| {
        RESERVED.contains(&name) || topic.is_some() && name == TOPIC_TAG
    });
    let topic_tag = topic.map(|topic| (TOPIC_TAG.to_owned(), topic));
    let tags: Vec<_> = sender
        .into_iter()
        .chain(topic_tag)
        .chain(enrichments)
        .collect();
    line.extend(tags.iter().map(|(key, value)| tag(key, value)));
    let mut fields = Fields {
        written: String::new(),
        path: String::new(),
        taken: tags
            .iter()
            .map(|(key, _)| key.as_str())
            .chain(RESERVED)
            .map(|name| (name.to_owned(), 0))
            .collect(),
    };
    let quoted = quote_long_integers(&text).and_then(|text| serde_json::from_str(&text).ok());
    fields.write(&body, quoted.as_ref().unwrap_or(&Json::Null))?;
    let fields = fields
        .written
        .strip_prefix(',')
        .ok_or(PointError::NoValue)?;
    let nanos = message
        .enqueued_at
        .as_millis()
        .saturating_mul(NANOS_PER_MILLI);
    let time = nanos.saturating_add(message.sequence.get() % NANOS_PER_MILLI);
    let _ = writeln!(line, " {fields} {time}");
    Ok(line)
}

/// Encodes a point for each reading. One with its own time replaces an earlier point of that time. The others get
/// nanoseconds that keep them apart.
fn of_readings(readings: &[RoutedReading], message: &RoutedMessage) -> String {
    let enrichments = enrichments(message, &|name| READING_NAMES.contains(&name));
    let mut shared = tag("device", message.sender.device.as_str());
    shared.extend(enrichments.iter().map(|(key, value)| tag(key, value)));
    let mut lines = String::new();
    for reading in readings {
        let nanos = reading.time.as_millis().saturating_mul(NANOS_PER_MILLI);
        let time = nanos.saturating_add(reading.ordinal % NANOS_PER_MILLI);
        let (sensor, unit) = (tag("sensor", &reading.sensor), tag("unit", &reading.unit));
        let _ = writeln!(
            lines,
            "{}{shared}{sensor}{unit} value={:?} {time}",
            reading.measurement, reading.value
        );
    }
    lines
}

/// Returns a message's enrichments, with underscores after each name that is taken.
fn enrichments<'m>(
    message: &'m RoutedMessage,
    is_taken: &dyn Fn(&str) -> bool,
) -> Vec<(String, &'m str)> {
    let keys = || message.enrichments.iter().map(|(key, _)| key.as_str());
    let renamed = message.enrichments.iter().map(|(key, value)| {
        let mut name = key.clone();
        while is_taken(&name) || name != *key && keys().any(|other| other == name) {
            name.push('_');
        }
        (name, value.as_str())
    });
    renamed.collect()
}

/// Encodes a tag after its comma. The protocol has no empty tags.
fn tag(key: &str, value: &str) -> String {
    if value.is_empty() {
        return String::new();
    }
    format!(",{}={}", escape(key, ",= "), escape(value, ",= "))
}

impl Fields {
    /// Flattens `value` into fields. All numbers are written as floats: InfluxDB allows only one type per field, and
    /// devices write 20 for 20.0.
    /// `quoted` is the same value with its long integers as strings, which are written beside their floats.
    fn write(&mut self, value: &Json, quoted: &Json) -> Result<(), PointError> {
        match value {
            Json::Object(entries) => (entries.iter())
                .try_for_each(|(name, value)| self.write_nested(name, value, &quoted[name])),
            Json::Array(items) => (items.iter().enumerate()).try_for_each(|(index, value)| {
                self.write_nested(&index.to_string(), value, &quoted[index])
            }),
            Json::Null => Ok(()),
            Json::String(text) => {
                let text = text
                    .replace('\\', r"\\")
                    .replace('"', "\\\"")
                    .replace('\n', r"\n");
                self.write_field("", &format!("\"{text}\""))
            }
            Json::Bool(_) | Json::Number(_) => {
                self.write_field("", &value.to_string())?;
                if quoted.is_string() {
                    self.write_field("_text", &quoted.to_string())
                } else {
                    Ok(())
                }
            }
        }
    }

    fn write_nested(&mut self, name: &str, value: &Json, quoted: &Json) -> Result<(), PointError> {
        let length = self.path.len();
        if length > 0 {
            self.path.push('.');
        }
        self.path.push_str(name);
        self.write(value, quoted)?;
        self.path.truncate(length);
        Ok(())
    }

    /// Writes one field. Renames it if its name is taken, because it would hide a tag from queries, or replace a field.
    fn write_field(&mut self, suffix: &str, value: &str) -> Result<(), PointError> {
        let path = if self.path.is_empty() {
            "value"
        } else {
            &self.path
        };
        let mut key = escape(path, ",= ") + suffix;
        while let Some(count) = self.taken.get_mut(&key) {
            *count += 1;
            key += &"_".repeat(*count);
        }
        let _ = write!(self.written, ",{key}={value}");
        self.taken.insert(key, 0);
        if self.written.len() > MAX_LINE_BYTES {
            Err(PointError::TooLong)
        } else {
            Ok(())
        }
    }
}

/// Quotes the integers in valid JSON that a float could round. Returns `None` if there are none.
fn quote_long_integers(json: &str) -> Option<String> {
    let bytes = json.as_bytes();
    let mut quoted = String::new();
    let mut index = 0;
    let mut copied = 0;
    let mut is_in_string = false;
    while let Some(byte) = bytes.get(index) {
        let start = index;
        index += 1;
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => index += 1,
            b'-' | b'0'..=b'9' if !is_in_string => {
                index += bytes[index..]
                    .iter()
                    .take_while(|byte| b"0123456789.eE+-".contains(byte))
                    .count();
                let number = &json[start..index];
                if number.len() > 15
                    && !number.contains(['.', 'e', 'E'])
                    && number
                        .parse()
                        .is_ok_and(|number: f64| number.abs() >= MAX_EXACT_INTEGER)
                {
                    let _ = write!(quoted, "{}\"{number}\"", &json[copied..start]);
                    copied = index;
                }
            }
            _ => {}
        }
    }
    (copied > 0).then(|| quoted + &json[copied..])
}

/// Escapes a name. Control characters and backslashes become `_`, because the protocol cannot represent line breaks or
/// a trailing backslash.
fn escape(name: &str, special: &str) -> String {
    name.chars().fold(String::new(), |mut text, character| {
        if special.contains(character) {
            text.push('\\');
        }
        let is_unwritable = character == '\\' || character.is_control();
        text.push(if is_unwritable { '_' } else { character });
        text
    })
}
