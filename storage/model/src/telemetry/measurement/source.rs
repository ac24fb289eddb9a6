//! The sources of a measurement: their fields, checks and encoding.

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};

use super::parsed::Parsed;
use super::pattern::{self, EACH_POSITION};
use super::{Measurement, SENSOR_PLACEHOLDER, check_finite};
use crate::codec::Extension;
use crate::condition::Formula;
use crate::id::DEVICE_PLACEHOLDER;
use crate::level::Level;
use crate::telemetry::fields::MAX_NAME_BYTES;
use crate::time::Zone;

/// One place in which messages have the measurement. An empty string is not set.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Source {
    /// An MQTT filter. Without one, all messages match.
    pub topic: String,
    /// The name of a field without its topic or component. Without one, the value is the whole body.
    pub path: String,
    /// The path of the sensor's name, in an item around the value or else in the body.
    pub sensor: String,
    /// The path of the reading's time, which is looked up like `sensor`.
    pub time: String,
    /// The sensors to skip.
    pub except: Vec<String>,
    pub scale: Option<f64>,
    /// Added after scaling.
    pub offset: Option<f64>,
    /// The last part of each sensor's name.
    pub name: String,
    /// Unless this is true, the value is left to later sources.
    pub when: Parsed<Formula>,
    /// Replaces the value, before scaling.
    pub value: Parsed<Formula>,
    /// The zone of times without an offset.
    pub time_zone: Parsed<Zone>,
}

/// The fields that a source has gained since level 10. Variants are encoded by position: append only.
#[derive(Encode, Decode)]
enum SourceField {
    Name(String),
    When(String),
    Value(String),
    TimeZone(String),
}

impl Source {
    pub(super) fn check(&self) -> Result<(), String> {
        for (name, text) in [
            ("topic", &self.topic),
            ("path", &self.path),
            ("sensor", &self.sensor),
            ("time", &self.time),
        ] {
            if text.len() > MAX_NAME_BYTES {
                return Err(format!("{name} has at most {MAX_NAME_BYTES} bytes"));
            }
            if name != "topic" && text.starts_with("$body") {
                return Err(format!(
                    "{name} is written without $body, as in `env.temperature`"
                ));
            }
            let mut rest = text.replace(DEVICE_PLACEHOLDER, "");
            if matches!(name, "topic" | "path") {
                rest = rest.replace(SENSOR_PLACEHOLDER, "");
            }
            if rest.contains(['{', '}']) {
                return Err(format!(
                    "{name} has an unknown placeholder: there are {DEVICE_PLACEHOLDER}, and in topic and path {SENSOR_PLACEHOLDER}"
                ));
            }
        }
        pattern::check_topic(&self.topic)?;
        pattern::check_path(&self.path)?;
        check_finite("scale and offset", [self.scale, self.offset])?;
        self.when.check("when")?;
        self.value.check("value")?;
        self.time_zone.check("timeZone")?;
        if self.scale == Some(0.0) {
            Err("scale must not be 0".to_owned())
        } else if self.name.len() > Measurement::MAX_SENSOR_BYTES {
            Err(format!(
                "name has at most {} bytes",
                Measurement::MAX_SENSOR_BYTES
            ))
        } else if self.when.get().is_some_and(|it| !it.can_be_true()) {
            Err("when must be a condition, such as `$item.ok = true`".to_owned())
        } else if self.time_zone.get().is_some() && self.time.is_empty() {
            Err("timeZone needs time".to_owned())
        } else {
            Ok(())
        }
    }

    pub(super) fn level(&self) -> Level {
        if self.added_fields().is_empty() && !self.path.contains(EACH_POSITION) {
            Level::FLOOR
        } else {
            Level::V0_8
        }
    }

    /// Returns the name that the source's field has in a device's history.
    pub fn field_name(&self) -> String {
        let has_dot =
            !(self.topic.is_empty() || self.path.is_empty() || self.path.starts_with('['));
        [
            self.topic.as_str(),
            if has_dot { "." } else { "" },
            &self.path,
        ]
        .concat()
    }

    fn added_fields(&self) -> Vec<SourceField> {
        let field = |text: &str, variant: fn(String) -> SourceField| {
            (!text.is_empty()).then(|| variant(text.to_owned()))
        };
        let fields = [
            field(&self.name, SourceField::Name),
            field(self.when.as_str(), SourceField::When),
            field(self.value.as_str(), SourceField::Value),
            field(self.time_zone.as_str(), SourceField::TimeZone),
        ];
        fields.into_iter().flatten().collect()
    }
}

impl Encode for Source {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let paths = (&self.topic, &self.path, &self.sensor, &self.time);
        (
            Extension(self.added_fields()),
            paths,
            &self.except,
            self.scale,
            self.offset,
        )
            .encode(encoder)
    }
}

impl<C> Decode<C> for Source {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (Extension(added), (topic, path, sensor, time), except, scale, offset) =
            Decode::decode(decoder)?;
        let mut source = Self {
            topic,
            path,
            sensor,
            time,
            except,
            scale,
            offset,
            ..Self::default()
        };
        for field in added {
            match field {
                SourceField::Name(text) => source.name = text,
                SourceField::When(text) => source.when = text.into(),
                SourceField::Value(text) => source.value = text.into(),
                SourceField::TimeZone(text) => source.time_zone = text.into(),
            }
        }
        Ok(source)
    }
}

bincode::impl_borrow_decode!(Source);
