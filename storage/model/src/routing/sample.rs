//! Sample messages for testing conditions.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::unreadable::{UnreadableBody, parse_object};
use crate::body::{TextEncoding, declared_encoding, trim};
use crate::condition::Subject;
use crate::plain::TOPIC_PROPERTY;

/// The message of a request to `$testnew` or `$testall`.
#[derive(Debug, Clone)]
pub struct Sample {
    application: BTreeMap<String, String>,
    system: BTreeMap<String, String>,
    body: Result<Json, UnreadableBody>,
}

impl Sample {
    /// Creates a sample. `system` uses the property names of conditions, and `body` is already decoded. With the
    /// application property `mqtt-topic` it stands for a plain MQTT publish.
    pub fn new(
        body: &str,
        application: BTreeMap<String, String>,
        system: BTreeMap<String, String>,
    ) -> Self {
        let content_type = find(&system, "contentType");
        let encoding = find(&system, "contentEncoding");
        let plain_encoding = find(&application, TOPIC_PROPERTY).map(|_| TextEncoding::Utf8);
        let declared = declared_encoding(content_type, encoding).or(plain_encoding);
        Self {
            body: declared
                .ok_or(UnreadableBody::Undeclared)
                .and_then(|_| parse_object(trim(body))),
            application,
            system,
        }
    }

    /// Returns why `$body` is undefined for this message, if it is.
    pub fn body_fault(&self) -> Option<UnreadableBody> {
        self.body.as_ref().err().cloned()
    }
}

impl Subject for Sample {
    fn application_property(&self, name: &str) -> Option<&str> {
        find(&self.application, name)
    }

    fn system_property(&self, name: &str) -> Option<Cow<'_, str>> {
        find(&self.system, name).map(Cow::Borrowed)
    }

    fn json_body(&self) -> Option<&Json> {
        self.body.as_ref().ok()
    }
}

fn find<'p>(properties: &'p BTreeMap<String, String>, name: &str) -> Option<&'p str> {
    let mut all = properties.iter();
    all.find_map(|(key, value)| key.eq_ignore_ascii_case(name).then_some(value.as_str()))
}
