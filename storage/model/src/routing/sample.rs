//! A made-up message on which a condition is tried.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::condition::Subject;
use super::message::declared_encoding;

/// The message of a request to `$testnew` or `$testall`.
#[derive(Debug, Clone)]
pub struct Sample {
    application: BTreeMap<String, String>,
    system: BTreeMap<String, String>,
    body: Option<Json>,
}

impl Sample {
    /// System properties have their names in conditions. The body counts as written in the declared encoding.
    pub fn new(
        body: &str,
        application: BTreeMap<String, String>,
        system: BTreeMap<String, String>,
    ) -> Self {
        let (content_type, encoding) = (
            find(&system, "contentType"),
            find(&system, "contentEncoding"),
        );
        let declared = declared_encoding(content_type, encoding);
        Self {
            body: declared.and_then(|_| serde_json::from_str(body).ok()),
            application,
            system,
        }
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
        self.body.as_ref()
    }
}

fn find<'p>(properties: &'p BTreeMap<String, String>, name: &str) -> Option<&'p str> {
    let mut all = properties.iter();
    all.find_map(|(key, value)| key.eq_ignore_ascii_case(name).then_some(value.as_str()))
}
