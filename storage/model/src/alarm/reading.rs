//! A message as the conditions of alarm rules see it.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value as Json;

use super::members::MemberParser;
use super::window::{NamedMeasurement, WindowState};
use crate::body::{Decoders, Payload, Unreadable};
use crate::condition::{Input, Subject};
use crate::event::Record;
use crate::id::{PartitionId, with_device};
use crate::routing::Message;
use crate::sequence::SequenceNumber;
use crate::telemetry::{Envelope, Fields, Measurement, SensorReading};
use crate::time::Timestamp;

/// The maximum number of `$body` paths in [`Reading::field_names`].
const MAX_PATHS: usize = 100;
/// Longer paths are left out.
const MAX_PATH_BYTES: usize = 512;

/// A message of this size cannot have too many values for [`Fields`].
const MAX_SMALL_BYTES: usize = 8 << 10;

/// Reads each message once for all rules, or for a report, and no more of it than they need.
#[derive(Debug)]
pub struct MessageReader {
    /// `None` unless the rules read the body, and only through members of an object.
    parser: Option<MemberParser>,
    has_fields: bool,
    has_measurements: bool,
    decoders: Decoders,
}

/// One message. Its properties and its whole body are decoded on first use.
#[derive(Debug)]
pub struct Reading<'a> {
    record: &'a Record,
    payload: Payload<'a>,
    decoders: &'a Decoders,
    pub(super) enqueued_at: Timestamp,
    /// Readings with an earlier time are left out.
    since: Timestamp,
    /// The device's last handover, and whether the message has something from before it.
    handover: Timestamp,
    is_buffered: bool,
    /// Whether it is a gateway's notice.
    pub(super) is_notice: bool,
    /// The members of the body that the rules read, if they were parsed in advance.
    members: Option<&'a Json>,
    /// Whether measurements find the same in `members` as in the whole body: the message is a small object in UTF-8, and has
    /// no topic.
    is_simple: bool,
    message: OnceCell<Option<Message>>,
    fields: OnceCell<Result<Fields<'a>, Unreadable>>,
    measured: Measured,
    /// Sorted by their readings.
    windows: Vec<WindowState>,
}

/// The readings of each measurement that a rule has read, in a list that can grow while its items are borrowed.
#[derive(Debug, Default)]
struct Measured {
    first: OnceCell<(Arc<str>, Vec<SensorReading>)>,
    rest: OnceCell<Box<Measured>>,
}

impl MessageReader {
    pub fn of_measurements(measurements: &[&Measurement], decoders: Decoders) -> Self {
        Self::of_inputs(std::iter::empty(), measurements, decoders)
    }

    pub(super) fn of_inputs<'i>(
        inputs: impl Iterator<Item = &'i Input>,
        measurements: &[&'i Measurement],
        decoders: Decoders,
    ) -> Self {
        let mut fields = inputs
            .filter(|input| input.is_in_body() && input.any_measurement().is_none())
            .peekable();
        let has_fields = fields.peek().is_some();
        let members = fields.map(|input| input.body_member().map(|name| vec![name]));
        let members: Option<Vec<_>> = members
            .chain(measurements.iter().map(|it| it.members()))
            .collect();
        let names =
            members.map(|all| BTreeSet::from_iter(all.into_iter().flatten().map(str::to_owned)));
        let names = names.filter(|names| !names.is_empty());
        Self {
            parser: names.map(|names| MemberParser::new(Vec::from_iter(names))),
            has_fields,
            has_measurements: !measurements.is_empty(),
            decoders,
        }
    }

    pub fn decoders(&self) -> &Decoders {
        &self.decoders
    }

    pub fn read<'a>(&'a mut self, record: &'a Record, enqueued_at: Timestamp) -> Reading<'a> {
        let payload = Payload::of(record);
        let mut body = payload.bytes;
        while let [rest @ .., 0] = body {
            body = rest;
        }
        let is_simple = self.has_measurements
            && payload.topic.is_none()
            && body.len() <= MAX_SMALL_BYTES
            && str::from_utf8(body).is_ok();
        // No decoder applies to such a body.
        let is_wanted = (self.has_fields || is_simple) && body.starts_with(b"{");
        let parser = self.parser.as_mut().filter(|_| is_wanted);
        let members = parser.and_then(|parser| parser.parse(body));
        Reading {
            record,
            payload,
            decoders: &self.decoders,
            is_notice: payload.is_notice(),
            enqueued_at,
            since: Timestamp::NEVER,
            handover: Timestamp::NEVER,
            is_buffered: false,
            is_simple: is_simple && members.is_some(),
            members,
            message: OnceCell::new(),
            fields: OnceCell::new(),
            measured: Measured::default(),
            windows: Vec::new(),
        }
    }
}

impl<'a> Reading<'a> {
    /// Leaves out the readings that the device has buffered since before its handover.
    #[must_use]
    pub fn taken_since(self, since: Timestamp) -> Self {
        Self { since, ..self }
    }

    /// Sets the time of the device's handover, and whether the message has something from before it.
    #[must_use]
    pub fn with_handover(self, handover: Timestamp, is_buffered: bool) -> Self {
        Self {
            handover,
            is_buffered,
            ..self
        }
    }

    /// Returns whether the message, or an item with this time, is dated before the handover.
    pub(super) fn is_buffered(&self, time: Option<Timestamp>) -> bool {
        self.is_buffered || time.is_some_and(|it| it < self.handover)
    }

    /// Returns the message's first fields, as a condition would write them.
    pub(super) fn field_names(&self) -> Vec<String> {
        let Some(fields) = self.fields() else {
            return Vec::new();
        };
        let mut names = Vec::new();
        add_paths("$body".to_owned(), fields.body(), &mut names);
        names.extend(
            fields
                .to_map()
                .keys()
                .map(|name| Input::name_of_field(name)),
        );
        names
    }

    /// Returns why the rules on fields find none, unless the body is merely binary.
    pub(super) fn fault(&self) -> Option<&Unreadable> {
        self.members.is_none().then(|| self.fault_of_whole_body())?
    }

    /// Like [`Reading::fault`], even if some members can be read.
    pub(super) fn fault_of_whole_body(&self) -> Option<&Unreadable> {
        let cause = (!self.is_simple).then(|| self.decoded().as_ref().err())?;
        cause.filter(|cause| **cause != Unreadable::Binary)
    }

    /// Returns whether the body is not text, and no decoder matches it.
    pub fn is_binary(&self) -> bool {
        let is_plain = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
        self.members.is_none()
            && !self.payload.bytes.iter().all(is_plain)
            && matches!(self.decoded(), Err(Unreadable::Binary))
    }

    /// Sets the windows by which rules judge the message's readings.
    pub fn set_windows(&mut self, mut states: Vec<WindowState>) {
        states.sort_by(|left, right| left.reading.cmp(&right.reading));
        self.windows = states;
    }

    /// Returns the windows as of one of the [readings of a measurement](Self::readings_of).
    pub(super) fn windows_at(&self, name: &str, index: usize) -> &[WindowState] {
        let order = |it: &WindowState| (&*it.reading.0, it.reading.1).cmp(&(name, index));
        let rest = &self.windows[self.windows.partition_point(|it| order(it).is_lt())..];
        &rest[..rest.partition_point(|it| order(it).is_eq())]
    }

    /// Like [`Self::measure`], but reads each measurement once, and finds nothing in an unreadable body.
    pub fn readings_of(&self, (name, measurement): &NamedMeasurement) -> &[SensorReading] {
        let mut list = &self.measured;
        loop {
            let (known, readings) = list.first.get_or_init(|| {
                (
                    Arc::clone(name),
                    self.measure(measurement).unwrap_or_default(),
                )
            });
            if known == name {
                return readings;
            }
            list = list.rest.get_or_init(Box::default);
        }
    }

    /// Returns the readings of one of the measurements that the reader was made for.
    ///
    /// # Errors
    /// Fails if a source matches the message's topic, and its body cannot be read.
    pub fn measure(&self, measurement: &Measurement) -> Result<Vec<SensorReading>, &Unreadable> {
        let body = match self.members {
            _ if self.record.predates(self.since, self.enqueued_at) => return Ok(Vec::new()),
            Some(members) if self.is_simple => members,
            _ if measurement.may_read(&self.payload) => self.decoded().as_ref()?.body(),
            _ => return Ok(Vec::new()),
        };
        let message = Envelope::new(self.record, self.payload, body, self.enqueued_at);
        let mut readings = measurement.read(&message);
        readings.retain(|it| it.time >= self.since);
        Ok(readings)
    }

    /// Returns the name that a field has for the sender.
    pub(super) fn own_name<'n>(&self, name: &'n str) -> Cow<'n, str> {
        with_device(name, self.payload.device)
    }

    /// Describes the topic, or the module and the component, that the message is from.
    pub(super) fn series(&self) -> String {
        if let Some(topic) = self.message().and_then(Message::topic) {
            return format!("the topic {topic:.128}");
        }
        let [module, component] =
            ["connectionModuleId", "dt-subject"].map(|name| self.system_property(name));
        let sender = module.map_or("the device itself".to_owned(), |it| {
            format!("the module {it}")
        });
        match component {
            Some(component) => format!("the component {component:.128} of {sender}"),
            None => sender,
        }
    }

    /// Returns a digest of the topic, module and component that the message is from. Alarms store it.
    pub(super) fn source(&self) -> u32 {
        let topic = self.message().and_then(Message::topic).map(Cow::Borrowed);
        let [module, component] =
            ["connectionModuleId", "dt-subject"].map(|name| self.system_property(name));
        let parts = [topic, module, component].map(Option::unwrap_or_default);
        crc32c::crc32c(parts.join("\0").as_bytes())
    }

    pub(super) fn message(&self) -> Option<&Message> {
        // Conditions cannot read a message's position.
        let (partition, sequence) = (PartitionId(0), SequenceNumber::FIRST);
        let decode = || Message::decode(partition, sequence, self.enqueued_at, self.record).ok();
        self.message.get_or_init(decode).as_ref()
    }

    pub(super) fn fields(&self) -> Option<&Fields<'a>> {
        self.decoded().as_ref().ok()
    }

    fn decoded(&self) -> &Result<Fields<'a>, Unreadable> {
        self.fields
            .get_or_init(|| Fields::of(self.record, self.decoders))
    }
}

impl Subject for Reading<'_> {
    fn application_property(&self, name: &str) -> Option<&str> {
        self.message()?.application_property(name)
    }

    fn system_property(&self, name: &str) -> Option<Cow<'_, str>> {
        self.message()?.system_property(name)
    }

    /// Returns the body as a device's history reads it. If it has too many values for that, returns it as a route reads it.
    fn json_body(&self) -> Option<&Json> {
        self.members.or_else(|| match self.decoded() {
            Ok(fields) => Some(fields.body()),
            Err(Unreadable::TooManyValues) => self.message()?.json_body(),
            Err(_) => None,
        })
    }

    fn field(&self, name: &str) -> Option<&Json> {
        self.fields()?.last(&self.own_name(name))
    }

    fn reads_decimal_text(&self) -> bool {
        true
    }
}

/// Adds the paths of the scalars in `value` that are not in an array.
fn add_paths(path: String, value: &Json, paths: &mut Vec<String>) {
    match value {
        _ if paths.len() >= MAX_PATHS || path.len() > MAX_PATH_BYTES => {}
        Json::Array(_) => {}
        Json::Object(members) => {
            for (key, member) in members {
                add_paths(Input::name_of_member(&path, key), member, paths);
            }
        }
        _ => paths.push(path),
    }
}
