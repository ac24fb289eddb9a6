//! Routes and enrichments.

use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::lenient::null_as_default;
use crate::condition::{Condition, InvalidCondition};
use crate::event::{EventKind, MessageSource};

/// The name of the built-in endpoint, which is the event stream itself. It receives every event, regardless of routes.
pub const BUILT_IN_ENDPOINT: &str = "events";
pub const FALLBACK_NAME: &str = "$fallback";

/// Encodes the source of an alarm route, in front of its condition. No valid condition begins with it.
const ALARM_PREFIX: &str = "\0alarms:";

/// Sends the messages of a source that meet a condition to one endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(try_from = "RouteJson", into = "RouteJson")]
pub struct Route {
    pub name: String,
    /// The stored source. It cannot represent alarm events, so use [`Route::input`] to get the actual source.
    pub source: RouteSource,
    /// The stored form of the condition; [`Route::compile`] reads it. `None` matches every message.
    pub condition: Option<String>,
    /// Must contain exactly one name.
    pub endpoint_names: Vec<String>,
    pub is_enabled: bool,
}

/// The decoded `source` and `condition` of a [`Route`], whose layout cannot represent every source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Filter<'a> {
    pub(super) source: RouteInput,
    /// The condition as its author wrote it.
    pub(super) condition: Option<&'a str>,
}

#[derive(Serialize, Deserialize)]
#[serde(
    rename = "Route",
    expecting = "struct Route",
    rename_all = "camelCase",
    deny_unknown_fields
)]
struct RouteJson {
    #[serde(default, deserialize_with = "null_as_default")]
    name: String,
    #[serde(default)]
    source: RouteInput,
    #[serde(default)]
    condition: Option<String>,
    #[serde(default)]
    endpoint_names: Vec<String>,
    #[serde(default = "enabled")]
    is_enabled: bool,
}

/// The source of a route. Extends [`RouteSource`], which is exhaustive and so cannot gain variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum RouteInput {
    Base(RouteSource),
    DeviceAlarmEvents,
}

/// The kind of events that a route receives. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(try_from = "String")]
pub enum RouteSource {
    #[default]
    DeviceMessages,
    TwinChangeEvents,
    DeviceLifecycleEvents,
    DeviceConnectionStateEvents,
    DeviceJobLifecycleEvents,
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
    /// Returns whether the condition reads `$body`.
    pub fn reads_body(&self) -> bool {
        self.compile().is_ok_and(|condition| condition.reads_body())
    }

    /// # Errors
    /// Returns the first syntax or type error.
    pub fn compile(&self) -> Result<Condition, InvalidCondition> {
        Condition::parse(self.filter().condition.unwrap_or_default())
    }

    /// Returns the route's source.
    pub fn input(&self) -> RouteInput {
        self.filter().source
    }

    pub(super) fn filter(&self) -> Filter<'_> {
        Filter::decode(self.source, self.condition.as_deref())
    }

    pub(super) fn leads_to(&self, endpoint: &str) -> bool {
        self.is_enabled && contains_name(&self.endpoint_names, endpoint)
    }
}

impl<'a> Filter<'a> {
    fn decode(source: RouteSource, stored: Option<&'a str>) -> Self {
        let (source, condition) = match stored.and_then(|text| text.strip_prefix(ALARM_PREFIX)) {
            Some("") => (RouteInput::DeviceAlarmEvents, None),
            Some(text) => (RouteInput::DeviceAlarmEvents, Some(text)),
            None => (RouteInput::Base(source), stored),
        };
        Self { source, condition }
    }

    fn encode(self) -> Result<(RouteSource, Option<String>), &'static str> {
        let text = self.condition.unwrap_or_default();
        if text.starts_with(ALARM_PREFIX) {
            return Err("a condition must not begin with a control character");
        }
        Ok(match self.source {
            RouteInput::Base(source) => (source, self.condition.map(str::to_owned)),
            RouteInput::DeviceAlarmEvents => (
                RouteSource::DeviceConnectionStateEvents,
                Some([ALARM_PREFIX, text].concat()),
            ),
        })
    }
}

impl Enrichment {
    /// Parses the value as a twin path. Returns `None` unless it begins with `$twin.`.
    pub(super) fn twin_path(&self) -> Option<Result<Condition, InvalidCondition>> {
        let prefix = self.value.get(.."$twin.".len())?;
        prefix
            .eq_ignore_ascii_case("$twin.")
            .then(|| Condition::parse(&self.value))
    }
}

pub(super) fn contains_name(list: &[String], endpoint: &str) -> bool {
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
        let index = names
            .iter()
            .position(|name| name.eq_ignore_ascii_case(text));
        index.map(|index| Self::ALL[index]).ok_or_else(|| {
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

impl TryFrom<RouteJson> for Route {
    type Error = &'static str;

    fn try_from(json: RouteJson) -> Result<Self, Self::Error> {
        let filter = Filter {
            source: json.source,
            condition: json.condition.as_deref(),
        };
        let (source, condition) = filter.encode()?;
        Ok(Self {
            name: json.name,
            source,
            condition,
            endpoint_names: json.endpoint_names,
            is_enabled: json.is_enabled,
        })
    }
}

impl From<Route> for RouteJson {
    fn from(route: Route) -> Self {
        Self {
            source: route.input(),
            condition: route.filter().condition.map(str::to_owned),
            name: route.name,
            endpoint_names: route.endpoint_names,
            is_enabled: route.is_enabled,
        }
    }
}

impl RouteInput {
    /// Returns the kind of events that a route with this source receives.
    pub fn events(self) -> EventKind {
        match self {
            Self::Base(source) => source.events().into(),
            Self::DeviceAlarmEvents => EventKind::DeviceAlarm,
        }
    }
}

impl Default for RouteInput {
    fn default() -> Self {
        Self::Base(RouteSource::default())
    }
}

impl fmt::Display for RouteInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Base(source) => write!(f, "{source:?}"),
            Self::DeviceAlarmEvents => f.write_str("DeviceAlarmEvents"),
        }
    }
}

impl Serialize for RouteInput {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl FromStr for RouteInput {
    type Err = String;

    /// Parses a source name, ignoring case.
    fn from_str(text: &str) -> Result<Self, String> {
        let alarms = Self::DeviceAlarmEvents.to_string();
        if text.eq_ignore_ascii_case(&alarms) {
            return Ok(Self::DeviceAlarmEvents);
        }
        RouteSource::from_str(text)
            .map(Self::Base)
            .map_err(|error| format!("{error}, {alarms}"))
    }
}

impl TryFrom<String> for RouteInput {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::codec;

    #[test]
    fn an_alarm_route_round_trips_with_the_bytes_of_release_0_4() {
        for (condition, stored) in [
            (None, "\x08\0alarms:"),
            (
                Some("opType = 'alarmRaised'"),
                "\x1e\0alarms:opType = 'alarmRaised'",
            ),
        ] {
            let written = json!({
                "name": "r", "source": "DeviceAlarmEvents", "condition": condition,
                "endpointNames": ["e"], "isEnabled": true,
            });
            let route: Route = serde_json::from_value(written.clone()).unwrap();
            assert_eq!(route.input().events(), EventKind::DeviceAlarm);
            route.compile().unwrap();
            assert_eq!(json!(route), written);
            let bytes = format!("\x01\x01r\x03\x01{stored}\x01\x01e\x01").into_bytes();
            assert_eq!(codec::encode(1, &route), bytes);
            assert_eq!(codec::decode(1, &bytes), Ok((1, route)));
        }
        assert!(Condition::parse(ALARM_PREFIX).is_err());
        assert!(serde_json::from_value::<Route>(json!({"condition": ALARM_PREFIX})).is_err());
    }
}
