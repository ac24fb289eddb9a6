//! Routes and enrichments.

use std::str::FromStr;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::condition::{Condition, InvalidCondition};
use super::lenient::null_as_default;
use crate::event::MessageSource;

/// The event stream itself. It has every event, whatever routes say.
pub const BUILT_IN_ENDPOINT: &str = "events";
pub const FALLBACK_NAME: &str = "$fallback";

/// Sends the messages of a source that meet a condition to one endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Route {
    #[serde(default, deserialize_with = "null_as_default")]
    pub name: String,
    #[serde(default)]
    pub source: RouteSource,
    /// `None` matches every message.
    #[serde(default)]
    pub condition: Option<String>,
    /// Exactly one.
    #[serde(default)]
    pub endpoint_names: Vec<String>,
    #[serde(default = "enabled")]
    pub is_enabled: bool,
}

/// The order of variants is the encoding: append only.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(try_from = "String")]
pub enum RouteSource {
    #[default]
    DeviceMessages,
    TwinChangeEvents,
    DeviceLifecycleEvents,
    DeviceConnectionStateEvents,
    /// Since [`Level::DOCUMENTS`](crate::Level::DOCUMENTS).
    DeviceJobLifecycleEvents,
    /// Since [`Level::DOCUMENTS`](crate::Level::DOCUMENTS).
    DigitalTwinChangeEvents,
}

/// Adds an application property to the messages for some endpoints.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Enrichment {
    pub key: String,
    /// `$iothubname`, a path that begins with `$twin`, or a literal string.
    pub value: String,
    pub endpoint_names: Vec<String>,
}

fn enabled() -> bool {
    true
}

impl Route {
    /// # Errors
    /// Returns the first syntax or type error.
    pub fn compile(&self) -> Result<Condition, InvalidCondition> {
        Condition::parse(self.condition.as_deref().unwrap_or_default())
    }

    pub(super) fn leads_to(&self, endpoint: &str) -> bool {
        self.is_enabled && names(&self.endpoint_names, endpoint)
    }
}

impl Enrichment {
    /// Parses the value as a twin path. Returns `None` unless it begins with `$twin.`.
    pub(super) fn twin_path(&self) -> Option<Result<Condition, InvalidCondition>> {
        let begin = self.value.get(.."$twin.".len())?;
        begin
            .eq_ignore_ascii_case("$twin.")
            .then(|| Condition::parse(&self.value))
    }
}

pub(super) fn names(list: &[String], endpoint: &str) -> bool {
    list.iter().any(|name| name.eq_ignore_ascii_case(endpoint))
}

impl RouteSource {
    const ALL: [Self; 6] = [
        Self::DeviceMessages,
        Self::TwinChangeEvents,
        Self::DeviceLifecycleEvents,
        Self::DeviceConnectionStateEvents,
        Self::DeviceJobLifecycleEvents,
        Self::DigitalTwinChangeEvents,
    ];

    pub fn events(self) -> MessageSource {
        match self {
            Self::DeviceMessages => MessageSource::Telemetry,
            Self::TwinChangeEvents => MessageSource::TwinChange,
            Self::DeviceLifecycleEvents => MessageSource::DeviceLifecycle,
            Self::DeviceConnectionStateEvents => MessageSource::DeviceConnectionState,
            Self::DeviceJobLifecycleEvents => MessageSource::DeviceJobLifecycle,
            Self::DigitalTwinChangeEvents => MessageSource::DigitalTwinChange,
        }
    }
}

impl FromStr for RouteSource {
    type Err = String;

    /// Parses a source name, ignoring case.
    fn from_str(text: &str) -> Result<Self, String> {
        let names = Self::ALL.map(|source| format!("{source:?}"));
        let place = names
            .iter()
            .position(|name| name.eq_ignore_ascii_case(text));
        place.map(|place| Self::ALL[place]).ok_or_else(|| {
            format!(
                "this hub has no source {text:.64}, only {}",
                names.join(", ")
            )
        })
    }
}

impl TryFrom<String> for RouteSource {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}
