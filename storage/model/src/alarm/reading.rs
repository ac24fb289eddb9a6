//! A message as the conditions of alarm rules see it.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::BTreeSet;

use serde_json::Value as Json;

use super::members::MemberParser;
use super::semantics::RuleSemantics;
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

/// Reads each message once for all rules, and no more of it than they need.
#[derive(Debug)]
pub struct MessageReader {
    /// `None` unless the rules read the body, and only through members of an object.
    parser: Option<MemberParser>,
    semantics: RuleSemantics,
}

/// One message. Its properties and its whole body are decoded on first use.
#[derive(Debug)]
pub struct Reading<'a> {
    record: &'a Record,
    pub(super) enqueued_at: Timestamp,
    /// Whether it is a gateway's notice.
    pub(super) is_notice: bool,
    semantics: RuleSemantics,
    /// The members of the body that the rules read, if they were parsed in advance.
    members: Option<&'a Json>,
    message: OnceCell<Option<Message>>,
    fields: OnceCell<Option<Fields<'static>>>,
}

impl MessageReader {
    pub(super) fn of_inputs<'i>(
        inputs: impl Iterator<Item = &'i Input>,
        semantics: RuleSemantics,
    ) -> Self {
        let names: Option<BTreeSet<String>> = inputs
            .filter(|input| input.is_in_body())
            .map(|input| input.body_member().map(str::to_owned))
            .collect();
        let names = names.filter(|names| !names.is_empty());
        Self {
            parser: names.map(|names| MemberParser::new(Vec::from_iter(names))),
            semantics,
        }
    }

    pub fn read<'a>(&'a mut self, record: &'a Record, enqueued_at: Timestamp) -> Reading<'a> {
        let members = self.parser.as_mut().and_then(|parser| {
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
        let delivery = record.first_system_property(SystemProperty::MqttDelivery);
        let delivery = delivery.and_then(|bytes| std::str::from_utf8(bytes).ok());
        Reading {
            record,
            is_notice: delivery.is_some_and(is_notice_delivery),
            semantics: self.semantics,
            enqueued_at,
            members,
            message: OnceCell::new(),
            fields: OnceCell::new(),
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
        let body = raw::body(self.record.raw()).unwrap_or_default();
        let mut start = body
            .iter()
            .filter(|byte| !byte.is_ascii_whitespace() && **byte != b'[');
        self.members.is_none()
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

    pub(super) fn extract(&self, measurement: &Measurement) -> Vec<SensorReading> {
        let parts = self.message().zip(self.fields());
        parts.map_or_else(Vec::new, |(message, fields)| {
            measurement.extract(
                &message.sender,
                &message.event,
                fields.body(),
                self.enqueued_at,
            )
        })
    }

    /// Returns the name that a field has for the sender.
    pub(super) fn own_name<'n>(&self, name: &'n str) -> Cow<'n, str> {
        match self.message().filter(|_| self.semantics.selects_own_series) {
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

    pub(super) fn message(&self) -> Option<&Message> {
        // Conditions cannot read a message's position.
        let (partition, sequence) = (PartitionId(0), SequenceNumber::FIRST);
        let decode = || Message::decode(partition, sequence, self.enqueued_at, self.record).ok();
        self.message.get_or_init(decode).as_ref()
    }

    pub(super) fn fields(&self) -> Option<&Fields<'static>> {
        let parse = || {
            let event = &self.message()?.event;
            let fields = if self.semantics.reads_non_finite {
                Fields::with_non_finite(event)
            } else {
                Fields::of(event)
            };
            fields.map(Fields::into_owned)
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
