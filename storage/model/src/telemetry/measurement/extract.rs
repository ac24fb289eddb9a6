//! Turns a message into readings.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use super::pattern::{Context, match_topic, select, wildcard_levels};
use super::{Measurement, Source, round, senml};
use crate::event::raw::Property;
use crate::event::{Record, SystemProperty};
use crate::plain::{TOPIC_PROPERTY, is_notice_delivery};
use crate::telemetry::{Fields, number_in};
use crate::time::Timestamp;

/// A sensor whose time is before 2001 has not set its clock.
const MIN_SENSOR_TIME: Timestamp = Timestamp::from_secs(978_307_200);

/// A longer time is not examined, because every reading of a message may refer to it.
const MAX_TIME_BYTES: usize = 128;
/// A smaller lead of a sensor's clock is not reported.
const MAX_SKEW: Duration = Duration::from_secs(60);
/// How far a working clock may be ahead. Local time without a zone is up to 14 hours ahead.
pub const MAX_SENSOR_LEAD: Duration = Duration::from_secs(15 * 3600);
/// A negative time of up to this many seconds is relative to now (RFC 8428, 4.5.3).
const MAX_RELATIVE_SECONDS: f64 = (1 << 28) as f64;

/// One value of a measurement.
#[derive(Debug, Clone, PartialEq)]
pub struct SensorReading {
    /// Empty for the device's only sensor.
    pub sensor: String,
    /// The reading's own time, or else that of its message's arrival. It is never later than that.
    pub time: Timestamp,
    /// Like `time`, but by the sensor's clock even if that is ahead. Only this is comparable between its messages.
    pub own_time: Timestamp,
    pub value: Result<f64, InvalidReading>,
    /// Whether the message has a time for it that is unusable, or over a minute ahead.
    pub has_bad_time: bool,
    /// The position of the source that has read it.
    pub source: usize,
}

/// Why a reading is only counted.
#[derive(Debug, Clone, PartialEq)]
pub enum InvalidReading {
    Null,
    /// Has the start of the value, in JSON.
    NotANumber(String),
    OutOfRange(f64),
    /// The sensor's name is missing or too long.
    NoSensor,
}

/// A message, as sources match it.
#[derive(Debug)]
pub(super) struct Envelope<'m> {
    pub(super) device: &'m str,
    /// The topic of a plain MQTT message.
    pub(super) topic: Option<&'m str>,
    /// The module and the component of any other.
    origin: [Option<&'m str>; 2],
    pub(super) body: Cow<'m, Value>,
    pub(super) arrived_at: Timestamp,
}

/// The addresses of the values in a body that a source has selected.
pub(super) type Selected = BTreeSet<*const Value>;

impl<'m> Envelope<'m> {
    /// Returns `None` for a gateway's notice, and for a corrupt record.
    pub(super) fn new(record: &'m Record, body: &'m Value, arrived_at: Timestamp) -> Option<Self> {
        let (device, module) = record.sender_ids().ok()?;
        let (mut delivery, mut component, mut topic) = (None, None, None);
        let visit = |property| match property {
            Property::System(SystemProperty::MqttDelivery, value) => {
                delivery = delivery.or(Some(value))
            }
            Property::System(SystemProperty::Subject, value) => {
                component = component.or(Some(value))
            }
            Property::Application(TOPIC_PROPERTY, value) => topic = topic.or(value),
            _ => {}
        };
        record.visit_properties(visit).ok()?;
        let (topic, origin) = match delivery {
            Some(delivery) if is_notice_delivery(delivery) => return None,
            // A plain MQTT client is a temporary module, whose name means nothing.
            Some(_) => (topic, [None; 2]),
            None => (None, [module, component]),
        };
        Some(Self {
            device,
            topic,
            origin,
            body: senml::resolve(body),
            arrived_at,
        })
    }
}

impl Measurement {
    /// Returns the readings in a message whose [body](Fields::body) has been parsed, oldest first.
    ///
    /// A value belongs to the first source that selects it and names its sensor, and a sensor to the first source that has a value of it.
    pub fn extract(
        &self,
        record: &Record,
        body: &Value,
        arrived_at: Timestamp,
    ) -> Vec<SensorReading> {
        let message = Envelope::new(record, body, arrived_at);
        message.map_or_else(Vec::new, |message| {
            self.read(&message, &mut Selected::new())
        })
    }

    pub(super) fn read(
        &self,
        message: &Envelope<'_>,
        selected: &mut Selected,
    ) -> Vec<SensorReading> {
        let mut readings = Vec::<SensorReading>::new();
        // The values whose sensor a source cannot name. A later source may still read them.
        let mut unnamed = BTreeMap::new();
        // The sensors of the sources before the current one, and the number of their readings.
        let (mut read_sensors, mut earlier) = (BTreeSet::new(), 0);
        for (index, source) in self.sources.iter().enumerate() {
            let captures = match message.topic {
                _ if source.topic.is_empty() => Some(Vec::new()),
                topic => topic.and_then(|topic| match_topic(&source.topic, topic, message.device)),
            };
            let Some(captures) = captures else {
                continue;
            };
            read_sensors.extend(readings[earlier..].iter().map(|it| it.sensor.clone()));
            earlier = readings.len();
            let mut context = Context {
                captures,
                items: Vec::new(),
            };
            let path = Fields::name_for(&source.path, message.device);
            select(&message.body, &path, &mut context, &mut |context, value| {
                let Some(sensor) = source.sensor_name(message, context) else {
                    unnamed.entry(std::ptr::from_ref(value)).or_insert(index);
                    return;
                };
                if !selected.insert(value)
                    || source.except.contains(&sensor)
                    || read_sensors.contains(&sensor)
                {
                    return;
                }
                let value = self.value(source, value);
                let text = look_up(&source.time, message, context);
                let own = text
                    .as_deref()
                    .map(|text| own_time(text, message.arrived_at));
                let has_bad_time = own.is_some_and(|time| {
                    time.is_none_or(|it| it.since(message.arrived_at) > MAX_SKEW)
                });
                let time = own.flatten().unwrap_or(message.arrived_at);
                readings.push(SensorReading {
                    sensor,
                    time,
                    own_time: time,
                    value,
                    has_bad_time,
                    source: index,
                });
            });
        }
        for (_, source) in unnamed
            .into_iter()
            .filter(|(value, _)| selected.insert(*value))
        {
            let (sensor, value) = (String::new(), Err(InvalidReading::NoSensor));
            readings.push(SensorReading {
                sensor,
                time: message.arrived_at,
                own_time: message.arrived_at,
                value,
                has_bad_time: false,
                source,
            });
        }
        subtract_leads(&mut readings, message.arrived_at);
        readings.sort_by_key(|reading| reading.time);
        readings
    }

    fn value(&self, source: &Source, value: &Value) -> Result<f64, InvalidReading> {
        let mut number = number_or_switch(value).ok_or_else(|| match value {
            Value::Null => InvalidReading::Null,
            _ => InvalidReading::NotANumber(format!("{:.64}", value.to_string())),
        })?;
        if source.scale.is_some() || source.offset.is_some() {
            number = round(number * source.scale.unwrap_or(1.0) + source.offset.unwrap_or(0.0));
        }
        self.is_in_range(number)
            .then_some(number)
            .ok_or(InvalidReading::OutOfRange(number))
    }
}

impl Source {
    /// Joins module, component, captures and the value of `sensor`. Returns `None` if that is missing, or the name too long.
    ///
    /// Without `sensor`, the name also has the [`wildcard_levels`], so that one topic does not clear the alarm of another.
    fn sensor_name(&self, message: &Envelope<'_>, context: &Context<'_>) -> Option<String> {
        let named = look_up(&self.sensor, message, context);
        if named.is_none() && !self.sensor.is_empty() {
            return None;
        }
        let topic = message.topic.filter(|_| self.sensor.is_empty());
        let parts = message
            .origin
            .into_iter()
            .flatten()
            .chain(
                topic
                    .into_iter()
                    .flat_map(|topic| wildcard_levels(&self.topic, topic)),
            )
            .chain(context.captures.iter().copied());
        let parts = Vec::from_iter(
            parts
                .chain(named.as_deref())
                .filter(|part| !part.is_empty() && *part != message.device),
        );
        let length: usize = parts.iter().map(|part| part.len() + 1).sum();
        (length <= Measurement::MAX_SENSOR_BYTES + 1).then(|| parts.join("/"))
    }
}

/// Shifts the times of each sensor whose clock is ahead, so that its newest reading has the time of arrival. Readings
/// more than [`MAX_SENSOR_LEAD`] ahead are shifted separately, so that one corrupt time does not affect the others.
fn subtract_leads(readings: &mut [SensorReading], arrived_at: Timestamp) {
    let clock = |it: &SensorReading| {
        (
            it.sensor.clone(),
            it.time.since(arrived_at) > MAX_SENSOR_LEAD,
        )
    };
    let mut leads = BTreeMap::<_, Duration>::new();
    for reading in readings.iter().filter(|it| it.time > arrived_at) {
        let lead = leads.entry(clock(reading)).or_default();
        *lead = reading.time.since(arrived_at).max(*lead);
    }
    if leads.is_empty() {
        return;
    }
    for reading in readings {
        let lead = leads.get(&clock(reading)).copied().unwrap_or_default();
        reading.time = reading.time.saturating_sub(lead);
    }
}

/// Returns the text at `path` in the innermost item that has it, or else in the body.
fn look_up<'v>(
    path: &str,
    message: &'v Envelope<'_>,
    context: &Context<'v>,
) -> Option<Cow<'v, str>> {
    let path = Fields::name_for(Some(path).filter(|path| !path.is_empty())?, message.device);
    let mut scopes = context.items.iter().copied().rev().chain([&*message.body]);
    scopes.find_map(|scope| {
        let mut found = None;
        select(scope, &path, &mut Context::default(), &mut |_, value| {
            found = text_of(value)
        });
        found
    })
}

/// Returns a string, a number or a boolean as text.
pub(super) fn text_of(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::String(text) => Some(Cow::Borrowed(text)),
        Value::Number(_) | Value::Bool(_) => Some(Cow::Owned(value.to_string())),
        _ => None,
    }
}

/// Like [`number_in`], but `true` and `ON` are 1, and `false` and `OFF` are 0.
pub(super) fn number_or_switch(value: &Value) -> Option<f64> {
    let switch = || match value.as_str()?.trim_ascii() {
        text if text.eq_ignore_ascii_case("on") => Some(true),
        text => text.eq_ignore_ascii_case("off").then_some(false),
    };
    number_in(value).or_else(|| value.as_bool().or_else(switch).map(f64::from))
}

/// Returns a reading's absolute or relative time, unless its clock is not set.
fn own_time(text: &str, arrived_at: Timestamp) -> Option<Timestamp> {
    let offset = (text.len() <= MAX_TIME_BYTES)
        .then(|| text.parse().ok())
        .flatten()
        .filter(|seconds| (-MAX_RELATIVE_SECONDS..=0.0).contains(seconds));
    let relative = offset
        .map(|seconds: f64| arrived_at.saturating_sub(Duration::from_secs_f64(seconds.abs())));
    relative.or_else(|| parse_time(text).filter(|time| *time >= MIN_SENSOR_TIME))
}

/// Returns a sensor's time, unless its clock is not set or more than `max_lead` ahead.
pub(crate) fn plausible_time(
    text: &str,
    arrived_at: Timestamp,
    max_lead: Duration,
) -> Option<Timestamp> {
    parse_time(text)
        .filter(|time| (MIN_SENSOR_TIME..=arrived_at.saturating_add(max_lead)).contains(time))
}

/// Parses ISO 8601, or Unix time in seconds, milliseconds, microseconds or nanoseconds.
fn parse_time(text: &str) -> Option<Timestamp> {
    let text = Some(text)
        .filter(|text| text.len() <= MAX_TIME_BYTES)?
        .trim();
    let Ok(number) = text.parse::<f64>() else {
        return Timestamp::parse_iso(text).ok();
    };
    let in_each_unit = [number * 1e3, number, number / 1e3, number / 1e6];
    let millis = in_each_unit.into_iter().find(|millis| *millis < 1e14)?;
    Some(Timestamp(millis as u64))
}
