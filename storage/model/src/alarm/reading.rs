//! A message as the conditions of alarm rules see it.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::BTreeSet;

use serde_json::Value as Json;

use super::members::MemberParser;
use crate::event::{Event, Record, raw};
use crate::id::PartitionId;
use crate::routing::{Input, Message, Subject};
use crate::sequence::SequenceNumber;
use crate::telemetry::Fields;
use crate::time::Timestamp;

/// Reads each message once for all rules, and no more of it than they need.
#[derive(Debug)]
pub struct MessageReader {
    /// `None` unless the rules read the body, and only through members of an object.
    parser: Option<MemberParser>,
}

/// One message. Its properties and its whole body are decoded on first use.
#[derive(Debug)]
pub struct Reading<'a> {
    record: &'a Record,
    pub(super) enqueued_at: Timestamp,
    /// The members of the body that the rules read, if they were parsed in advance.
    members: Option<&'a Json>,
    message: OnceCell<Option<Message>>,
    fields: OnceCell<Option<Fields<'static>>>,
}

impl MessageReader {
    pub(super) fn of_inputs<'i>(inputs: impl Iterator<Item = &'i Input>) -> Self {
        let names: Option<BTreeSet<String>> = inputs
            .filter(|input| input.is_in_body())
            .map(|input| input.body_member().map(str::to_owned))
            .collect();
        let names = names.filter(|names| !names.is_empty());
        Self {
            parser: names.map(|names| MemberParser::new(Vec::from_iter(names))),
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
        Reading {
            record,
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
        let (Some(message), Some(fields)) = (self.message(), self.fields()) else {
            return Vec::new();
        };
        let body_only = Event {
            body: message.event.body.clone(),
            ..Event::default()
        };
        let paths = Fields::of(&body_only).map(|fields| fields.to_map());
        let mut paths = paths.unwrap_or_default();
        paths.retain(|path, _| !path.contains('['));
        let mut names = Vec::from_iter(paths.keys().map(|path| format!("$body.{path}")));
        let others = fields.to_map().into_keys();
        let others = others.filter(|name| !paths.contains_key(name));
        names.extend(others.map(|name| format!("field('{name}')")));
        names
    }

    fn message(&self) -> Option<&Message> {
        // Conditions cannot read a message's position.
        let (partition, sequence) = (PartitionId(0), SequenceNumber::FIRST);
        let decode = || Message::decode(partition, sequence, self.enqueued_at, self.record).ok();
        self.message.get_or_init(decode).as_ref()
    }

    fn fields(&self) -> Option<&Fields<'static>> {
        let parse = || Fields::of(&self.message()?.event).map(Fields::into_owned);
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
        self.fields()?.last(name)
    }

    fn reads_decimal_text(&self) -> bool {
        true
    }
}
