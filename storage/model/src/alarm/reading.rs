//! A message as the conditions of alarm rules see it.

use std::borrow::Cow;
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use serde_json::Value as Json;

use super::members::MemberParser;
use crate::event::{Record, SystemProperty, raw};
use crate::id::PartitionId;
use crate::plain::is_notice_delivery;
use crate::routing::{Input, Message, Subject};
use crate::sequence::SequenceNumber;
use crate::telemetry::{Fields, Measurement, SensorReading};
use crate::time::Timestamp;

/// The maximum number of `$body` paths in [`Reading::field_names`].
const MAX_PATHS: usize = 100;
/// Longer paths are left out.
const MAX_PATH_BYTES: usize = 512;

/// A message of this size cannot have too many values for [`Fields`].
const MAX_SMALL_BYTES: usize = 8 << 10;

/// Reads each message once for all rules, and no more of it than they need.
#[derive(Debug)]
pub struct MessageReader {
    /// `None` unless the rules read the body, and only through members of an object.
    parser: Option<MemberParser>,
    has_fields: bool,
    has_measurements: bool,
}

/// One message. Its properties and its whole body are decoded on first use.
#[derive(Debug)]
pub struct Reading<'a> {
    record: &'a Record,
    pub(super) enqueued_at: Timestamp,
    /// Whether it is a gateway's notice.
    pub(super) is_notice: bool,
    /// The members of the body that the rules read, if they were parsed in advance.
    members: Option<&'a Json>,
    /// Whether measurements find the same in `members` as in the whole body: the message is a small object in UTF-8, and has
    /// no topic.
    is_simple: bool,
    message: OnceCell<Option<Message>>,
    fields: OnceCell<Option<Fields<'static>>>,
    /// By the name of each measurement that a rule has read.
    measured: RefCell<Vec<(Arc<str>, SharedReadings)>>,
}

type SharedReadings = Rc<Vec<SensorReading>>;

impl MessageReader {
    pub(super) fn of_inputs<'i>(
        inputs: impl Iterator<Item = &'i Input>,
        measurements: &[&'i Measurement],
    ) -> Self {
        let mut fields = inputs
            .filter(|input| input.is_in_body() && input.measurement().is_none())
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
        }
    }

    pub fn read<'a>(&'a mut self, record: &'a Record, enqueued_at: Timestamp) -> Reading<'a> {
        let delivery = record.first_system_property(SystemProperty::MqttDelivery);
        let is_simple = self.has_measurements
            && delivery.is_none()
            && raw::body(record.raw())
                .is_some_and(|body| body.len() <= MAX_SMALL_BYTES && str::from_utf8(body).is_ok());
        let members = self
            .parser
            .as_mut()
            .filter(|_| self.has_fields || is_simple)
            .and_then(|parser| {
                let mut body = raw::body(record.raw())?;
                while let [rest @ .., 0] = body {
                    body = rest;
                }
                // No encoding of an object begins otherwise: the others are a byte order mark, or part of a wide space.
                match body.trim_ascii_start().first() {
                    Some(b'{' | 0xef | 0xff | 0) => parser.parse(body),
                    _ => Some(&Json::Null),
                }
            });
        let delivery = delivery.and_then(|bytes| std::str::from_utf8(bytes).ok());
        Reading {
            record,
            is_notice: delivery.is_some_and(is_notice_delivery),
            enqueued_at,
            is_simple: is_simple && members.is_some_and(Json::is_object),
            members,
            message: OnceCell::new(),
            fields: OnceCell::new(),
            measured: RefCell::default(),
        }
    }
}

impl Reading<'_> {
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

    /// Returns whether the body begins like a JSON object or a list of them, but yields no fields.
    pub(super) fn is_unreadable(&self) -> bool {
        self.members.is_none() && self.lacks_fields()
    }

    /// Like [`Reading::is_unreadable`], even if some members can be read.
    pub(super) fn lacks_fields(&self) -> bool {
        let body = raw::body(self.record.raw()).unwrap_or_default();
        let mut start = body
            .iter()
            .filter(|byte| !byte.is_ascii_whitespace() && **byte != b'[');
        !self.is_simple
            && start.next() == Some(&b'{')
            && start.next() != Some(&0)
            && self.fields().is_none_or(|fields| fields.body().is_string())
    }

    /// Returns whether the body is not text, as with CBOR or Protocol Buffers.
    pub fn is_binary(&self) -> bool {
        let body = raw::body(self.record.raw()).unwrap_or_default();
        let is_plain = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
        !matches!(body.first(), Some(b'{' | b'['))
            && !body.iter().all(is_plain)
            && self.fields().is_none()
            && self.message().is_some_and(|it| it.json_body().is_none())
    }

    pub(super) fn readings_of(&self, name: &Arc<str>, measurement: &Measurement) -> SharedReadings {
        let mut measured = self.measured.borrow_mut();
        let index = measured
            .iter()
            .position(|(known, _)| known == name)
            .unwrap_or_else(|| {
                measured.push((Arc::clone(name), Rc::new(self.extract(measurement))));
                measured.len() - 1
            });
        Rc::clone(&measured[index].1)
    }

    fn extract(&self, measurement: &Measurement) -> Vec<SensorReading> {
        let body = self
            .members
            .filter(|_| self.is_simple)
            .or_else(|| self.fields().map(Fields::body));
        body.map_or_else(Vec::new, |body| {
            measurement.extract(self.record, body, self.enqueued_at)
        })
    }

    /// Returns the name that a field has for the sender.
    pub(super) fn own_name<'n>(&self, name: &'n str) -> Cow<'n, str> {
        match self.message() {
            Some(message) => Fields::name_for(name, message.sender.device.as_str()),
            None => Cow::Borrowed(name),
        }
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

    pub(super) fn fields(&self) -> Option<&Fields<'static>> {
        let parse = || {
            let event = &self.message()?.event;
            Fields::with_non_finite(event).map(Fields::into_owned)
        };
        self.fields.get_or_init(parse).as_ref()
    }
}

impl Subject for Reading<'_> {
    fn application_property(&self, name: &str) -> Option<&str> {
        self.message()?.application_property(name)
    }

    fn system_property(&self, name: &str) -> Option<Cow<'_, str>> {
        self.message()?.system_property(name)
    }

    /// Returns the body as a device's history reads it, or else as a route does, which also decodes UTF-16.
    fn json_body(&self) -> Option<&Json> {
        if self.members.is_some() {
            return self.members;
        }
        match self.fields().map(Fields::body) {
            Some(body) if !body.is_string() => Some(body),
            text => self.message()?.json_body().or(text),
        }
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
