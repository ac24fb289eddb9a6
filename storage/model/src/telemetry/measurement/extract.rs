//! Turns a message into readings.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use super::clock::{Clock, MAX_SENSOR_LEAD, MAX_SKEW, OwnTime};
use super::pattern::{Place, Step, match_topic, select, wildcard_levels};
use super::{Measurement, Source, round, senml};
use crate::body::{Payload, number_in};
use crate::condition::{Subject, routing_name};
use crate::event::Record;
use crate::event::raw::Property;
use crate::id::with_device;
use crate::telemetry::Fields;
use crate::time::Timestamp;

/// One value of a measurement.
#[derive(Debug, Clone, PartialEq)]
pub struct SensorReading {
    /// Empty for the device's only sensor.
    pub sensor: String,
    /// The reading's own time, or else that of its message's arrival. It is at most [`MAX_SKEW`] later than that.
    pub time: Timestamp,
    /// Like `time`, but by the sensor's clock even if that is ahead. Only this is comparable between its messages.
    pub own_time: Timestamp,
    pub clock: Clock,
    pub value: Result<f64, InvalidReading>,
    /// The position of the source that has read it.
    pub source: usize,
}

/// Why a reading is only counted.
#[derive(Debug, Clone, PartialEq)]
pub enum InvalidReading {
    Null,
    /// Has the start of the value, in JSON.
    NotANumber(String),
    /// An array or object, in a message of which no other source reads anything.
    Nested,
    OutOfRange(f64),
    /// The sensor's name is missing or too long.
    NoSensor,
    /// The source's `value` is undefined or infinite.
    Undefined,
    /// An earlier source gives the sensor another value for the same time.
    Conflict(f64),
}

/// A message, as sources match it.
#[derive(Debug)]
pub(crate) struct Envelope<'m> {
    record: &'m Record,
    pub(super) payload: Payload<'m>,
    pub(super) body: Cow<'m, Value>,
    pub(super) arrived_at: Timestamp,
}

/// What a formula reads.
struct Operands<'o>(&'o Envelope<'o>, &'o Place<'o, 'o>);

/// Is called for each value that a source takes, with its reading unless `except` skips that.
pub(super) type Inspect<'i> = dyn FnMut(&Place<'_, '_>, Option<&SensorReading>) + 'i;

impl<'m> Envelope<'m> {
    /// `body` needs only the [members](Measurement::members) that the sources read.
    pub(crate) fn new(
        record: &'m Record,
        payload: Payload<'m>,
        body: &'m Value,
        arrived_at: Timestamp,
    ) -> Self {
        Self {
            record,
            payload,
            body: senml::resolve(body),
            arrived_at,
        }
    }

    pub(crate) fn of(record: &'m Record, fields: &'m Fields<'m>, arrived_at: Timestamp) -> Self {
        Self::new(record, fields.payload, fields.body(), arrived_at)
    }
}

impl Measurement {
    /// Returns the readings in the fields of a record, oldest first.
    ///
    /// A value belongs to the first source that selects it, whose `when` is true, and that can name its sensor.
    pub fn extract(
        &self,
        record: &Record,
        fields: &Fields<'_>,
        arrived_at: Timestamp,
    ) -> Vec<SensorReading> {
        self.read(&Envelope::of(record, fields, arrived_at))
    }

    /// Returns whether a source matches the topic of a message, and so needs its body.
    pub(crate) fn may_read(&self, payload: &Payload<'_>) -> bool {
        self.sources
            .iter()
            .any(|source| source.match_topic(payload).is_some())
    }

    pub(crate) fn read(&self, message: &Envelope<'_>) -> Vec<SensorReading> {
        self.inspect(message, &mut |_, _| {})
    }

    pub(super) fn inspect(
        &self,
        message: &Envelope<'_>,
        inspect: &mut Inspect<'_>,
    ) -> Vec<SensorReading> {
        let mut readings = Vec::new();
        // The addresses of the values that are taken, and of those whose sensor a source cannot name.
        let (mut taken, mut unnamed) = (BTreeSet::new(), BTreeMap::new());
        let mut folds = Vec::new();
        for (index, source) in self.sources.iter().enumerate() {
            let Some(captures) = source.match_topic(&message.payload) else {
                continue;
            };
            let fill = |path| with_device(path, message.payload.device);
            let (path, sensor, time) =
                (fill(&source.path), fill(&source.sensor), fill(&source.time));
            let is_last = index + 1 == self.sources.len();
            select(&Place::of_body(&message.body), &path, &mut |place| {
                let (address, operands) =
                    (std::ptr::from_ref(place.value), Operands(message, place));
                let when = source.when.get();
                if taken.contains(&address)
                    || when.is_some_and(|it| it.evaluate(&operands) != Some(true.into()))
                {
                    return;
                }
                let Some(sensor) = source.sensor_name(&message.payload, &captures, place, &sensor)
                else {
                    if !place.is_nested() {
                        unnamed.entry(address).or_insert(index);
                    }
                    return;
                };
                unnamed.remove(&address);
                taken.extend((!is_last).then_some(address));
                if source.except.contains(&sensor) {
                    return inspect(place, None);
                }
                let own = match place.look_up(&time) {
                    Some(value) => OwnTime::read(value, source.time_zone.get(), message.arrived_at),
                    None if time.is_empty() => OwnTime::new(Clock::Arrival, message.arrived_at),
                    None => OwnTime::new(Clock::Missing, message.arrived_at),
                };
                folds.extend(own.fold.map(|instants| (readings.len(), instants)));
                readings.push(SensorReading::new(
                    sensor,
                    own,
                    self.value(source, &operands),
                    index,
                ));
                inspect(place, readings.last());
            });
        }
        let arrival = OwnTime::new(Clock::Arrival, message.arrived_at);
        for source in unnamed.into_values() {
            readings.push(SensorReading::new(
                String::new(),
                arrival,
                Err(InvalidReading::NoSensor),
                source,
            ));
        }
        separate_folds(&mut readings, &folds);
        mark_conflicts(&mut readings);
        subtract_leads(&mut readings, message.arrived_at);
        if !readings.is_sorted_by_key(|reading| reading.time) {
            readings.sort_by_key(|reading| reading.time);
        }
        readings
    }

    fn value(&self, source: &Source, operands: &Operands<'_>) -> Result<f64, InvalidReading> {
        if operands.1.is_nested() {
            return Err(InvalidReading::Nested);
        }
        let computed = source
            .value
            .get()
            .map(|it| it.evaluate(operands).ok_or(InvalidReading::Undefined));
        let computed = computed.transpose()?;
        let value = computed.as_ref().unwrap_or(operands.1.value);
        let mut number = number_or_switch(value).ok_or_else(|| match value {
            Value::Null => InvalidReading::Null,
            _ => InvalidReading::NotANumber(format!("{:.64}", value.to_string())),
        })?;
        if computed.is_some() || source.scale.is_some() || source.offset.is_some() {
            number = round(number * source.scale.unwrap_or(1.0) + source.offset.unwrap_or(0.0));
        }
        self.is_in_range(number)
            .then_some(number)
            .ok_or(InvalidReading::OutOfRange(number))
    }

    /// Says why a reading is invalid, in words that follow the measurement's name.
    pub fn describe(&self, cause: &InvalidReading) -> String {
        match cause {
            InvalidReading::Null => "is null".to_owned(),
            InvalidReading::NotANumber(json) => format!("is {json}, which is not a number"),
            InvalidReading::Nested => "is an array or an object".to_owned(),
            InvalidReading::OutOfRange(value) => format!(
                "is {:.64}, but {}",
                value.to_string(),
                self.describe_range()
            ),
            InvalidReading::NoSensor => format!(
                "has a sensor whose name is missing, or longer than {} bytes",
                Self::MAX_SENSOR_BYTES
            ),
            InvalidReading::Undefined => {
                "has a value whose expression is undefined or infinite".to_owned()
            }
            InvalidReading::Conflict(value) => format!(
                "is also {:.64} by a later source, for the same sensor and time: give that source a name",
                value.to_string()
            ),
        }
    }
}

impl SensorReading {
    fn new(
        sensor: String,
        own: OwnTime,
        value: Result<f64, InvalidReading>,
        source: usize,
    ) -> Self {
        Self {
            sensor,
            time: own.time,
            own_time: own.time,
            clock: own.clock,
            value,
            source,
        }
    }

    /// Returns what is wrong with the reading's time, in words that follow "the time".
    pub(crate) fn time_fault(&self) -> Option<&'static str> {
        match self.clock {
            Clock::Unusable => Some("is unusable"),
            Clock::WithoutZone => Some("has no zone: give its source a timeZone"),
            _ => (self.time != self.own_time).then_some("is in the future"),
        }
    }
}

impl Source {
    /// Returns the parts of the topic that `{sensor}` has matched. A gateway's notice matches no source.
    fn match_topic<'t>(&self, payload: &Payload<'t>) -> Option<Vec<&'t str>> {
        match payload.topic {
            _ if payload.is_notice() => None,
            _ if self.topic.is_empty() => Some(Vec::new()),
            topic => match_topic(&self.topic, topic?, payload.device),
        }
    }

    /// Joins module, component, captures, the value at `path` and `name`. Returns `None` if that value is missing, or the
    /// result too long.
    ///
    /// Without `path`, the name also has the [`wildcard_levels`], so that one topic does not clear the alarm of another.
    fn sensor_name(
        &self,
        payload: &Payload<'_>,
        captures: &[&str],
        place: &Place<'_, '_>,
        path: &str,
    ) -> Option<String> {
        let named = place.look_up(path).and_then(text_of);
        if named.is_none() && !path.is_empty() {
            return None;
        }
        let topic = payload.topic.filter(|_| path.is_empty());
        let levels = topic
            .into_iter()
            .flat_map(|topic| wildcard_levels(&self.topic, topic));
        let outer = [payload.module, payload.component]
            .into_iter()
            .flatten()
            .chain(levels);
        let inner = Vec::from_iter(place.outwards().filter_map(|it| match it.step {
            Step::Capture(part) => Some(Cow::Borrowed(part)),
            Step::Position(index) => Some(Cow::Owned(index.to_string())),
            _ => None,
        }));
        let mut name = String::new();
        let mut push = |part: &str| {
            if !part.is_empty() && part != payload.device {
                // A longer part would be copied for each value.
                let part = &part[..part.ceil_char_boundary(Measurement::MAX_SENSOR_BYTES + 1)];
                name.extend([if name.is_empty() { "" } else { "/" }, part]);
            }
        };
        outer.chain(captures.iter().copied()).for_each(&mut push);
        inner.iter().rev().chain(&named).for_each(|part| push(part));
        push(&self.name);
        (name.len() <= Measurement::MAX_SENSOR_BYTES).then_some(name)
    }
}

impl Operands<'_> {
    fn property<'a>(&'a self, select: impl Fn(Property<'a>) -> Option<&'a str>) -> Option<&'a str> {
        let mut found = None;
        self.0
            .record
            .visit_properties(|it| found = found.or_else(|| select(it)))
            .ok()?;
        found
    }
}

impl Subject for Operands<'_> {
    fn application_property(&self, name: &str) -> Option<&str> {
        self.property(|property| match property {
            Property::Application(key, value) if key.eq_ignore_ascii_case(name) => {
                Some(value.unwrap_or_default())
            }
            _ => None,
        })
    }

    fn system_property(&self, name: &str) -> Option<Cow<'_, str>> {
        let found = match name.to_ascii_lowercase().as_str() {
            "connectiondeviceid" => Some(self.0.payload.device),
            "connectionmoduleid" => self.0.payload.module,
            "enqueuedtime" => return Some(self.0.arrived_at.to_iso().into()),
            _ => self.property(|property| match property {
                Property::System(key, value) if routing_name(key).eq_ignore_ascii_case(name) => {
                    Some(value)
                }
                _ => None,
            }),
        };
        found.map(Cow::Borrowed)
    }

    fn json_body(&self) -> Option<&Value> {
        Some(&self.0.body)
    }

    fn measurement(&self) -> Option<&Value> {
        Some(self.1.value)
    }

    fn item(&self) -> Option<&Value> {
        self.1
            .outwards()
            .map(|it| it.value)
            .find(|it| it.is_object())
    }

    fn reads_decimal_text(&self) -> bool {
        true
    }
}

/// Gives a sensor's two readings with one local time both of its instants. `folds` has the position of each such reading.
fn separate_folds(readings: &mut [SensorReading], folds: &[(usize, [Timestamp; 2])]) {
    let is_newest_first = readings.first().map(|it| it.time) > readings.last().map(|it| it.time);
    let mut seen = BTreeMap::new();
    for &(index, [earlier, _]) in folds {
        let key = (
            readings[index].source,
            readings[index].sensor.clone(),
            earlier,
        );
        if let Some(first) = seen.insert(key, index) {
            let older = &mut readings[if is_newest_first { index } else { first }];
            (older.time, older.own_time) = (earlier, earlier);
        }
    }
}

/// Removes each reading that an earlier source also has, or makes it invalid if its value differs.
fn mark_conflicts(readings: &mut Vec<SensorReading>) {
    if readings.is_sorted_by(|left, right| left.source == right.source) {
        return;
    }
    remove_nested(readings);
    let mut first = BTreeMap::new();
    readings.retain_mut(|it| {
        let Ok(value) = it.value else { return true };
        let (source, earlier) = *first
            .entry((it.sensor.clone(), it.own_time))
            .or_insert((it.source, value));
        if source != it.source {
            it.value = Err(InvalidReading::Conflict(value));
        }
        source == it.source || earlier != value
    });
}

/// Removes the arrays and objects from the readings of several sources, because another source may read what is in them.
fn remove_nested(readings: &mut Vec<SensorReading>) {
    let is_nested = |it: &SensorReading| it.value == Err(InvalidReading::Nested);
    if !readings.iter().all(is_nested) {
        readings.retain(|it| !is_nested(it));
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
    for reading in readings
        .iter()
        .filter(|it| it.time > arrived_at && it.time.since(arrived_at) > MAX_SKEW)
    {
        let lead = leads.entry(clock(reading)).or_default();
        *lead = reading.time.since(arrived_at).max(*lead);
    }
    if leads.is_empty() {
        return;
    }
    for reading in readings.iter_mut().filter(|it| it.clock.is_own()) {
        let lead = leads.get(&clock(reading)).copied().unwrap_or_default();
        reading.time = reading.time.saturating_sub(lead);
    }
}

/// Returns a string, a number or a boolean as text.
pub(super) fn text_of(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::String(text) => Some(Cow::Borrowed(text)),
        Value::Number(_) | Value::Bool(_) => Some(Cow::Owned(value.to_string())),
        _ => None,
    }
}

/// Like [`number_in`], but a [switch] is 1 or 0.
pub(super) fn number_or_switch(value: &Value) -> Option<f64> {
    number_in(value).or_else(|| switch(value).map(f64::from))
}

/// Reads a boolean, or the text `true`, `on`, `false` or `off` in any case.
pub(super) fn switch(value: &Value) -> Option<bool> {
    let Value::String(text) = value else {
        return value.as_bool();
    };
    let is_any = |words: [&str; 2]| {
        words
            .iter()
            .any(|it| it.eq_ignore_ascii_case(text.trim_ascii()))
    };
    let is_on = is_any(["true", "on"]);
    (is_on || is_any(["false", "off"])).then_some(is_on)
}
