//! The settings of a hub that an operator can change.
//!
//! The first hub is created from the first node's configuration file. After that its configuration is replicated to all
//! nodes and can change at run time.

mod retention;

use std::fmt::Display;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use thiserror::Error;

pub use self::retention::Retention;
use crate::event::{EventSources, MessageSource};
use crate::excerpt::shorten;
use crate::id::HubName;
use crate::level::Level;
use crate::limits::{
    InvalidLimits, Limits, MAX_ALIASES, MIN_RETENTION_BYTES, MIN_RETENTION_SECONDS,
};

/// The kinds of events that a hub can emit about its devices.
const EMITTED_SOURCES: [MessageSource; 6] = [
    MessageSource::DigitalTwinChange,
    MessageSource::TwinChange,
    MessageSource::DeviceLifecycle,
    MessageSource::DeviceConnectionState,
    MessageSource::DeviceJobLifecycle,
    MessageSource::DeviceStream,
];

/// The configuration of a hub. Its JSON form has the same keys and value formats as a node's configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, bincode::Encode, bincode::Decode)]
pub struct HubConfiguration {
    /// The host name that connection strings carry.
    pub name: HubName,
    /// Alternative host names and addresses.
    pub aliases: Vec<HubName>,
    /// The kinds of events that the hub itself emits; telemetry is always stored.
    pub events: EventSources,
    /// How long events stay readable.
    pub retention: Retention,
    pub limits: Limits,
}

/// An invalid hub setting.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidConfiguration {
    #[error("limits.{0}")]
    Limit(#[from] InvalidLimits),
    #[error("{key} {problem}")]
    Setting { key: String, problem: String },
}

// === impl HubConfiguration ===

impl HubConfiguration {
    /// Creates the default configuration for `name`.
    pub fn new(name: HubName) -> Self {
        Self {
            name,
            aliases: Vec::new(),
            events: EventSources::default(),
            retention: Retention::default(),
            limits: Limits::default(),
        }
    }

    /// Returns every name that a token or a client may use for this hub.
    pub fn hosts(&self) -> impl Iterator<Item = &HubName> {
        std::iter::once(&self.name).chain(&self.aliases)
    }

    /// Returns a copy with `changes` applied. Omitted settings are unchanged, including those nested in `retention` and
    /// `limits`; `null` restores a default.
    ///
    /// A renamed hub keeps its old name as an alias, so existing connection strings work until the alias is removed.
    ///
    /// # Errors
    /// Returns an error for the first setting that is unknown or invalid.
    pub fn changed(&self, changes: &Map<String, Value>) -> Result<Self, InvalidConfiguration> {
        let mut changed = self.clone();
        for (key, value) in changes {
            match key.as_str() {
                "name" => changed.name = read(key, value)?,
                "aliases" => changed.aliases = read::<Option<_>>(key, value)?.unwrap_or_default(),
                "events" => changed.events = read::<Option<_>>(key, value)?.unwrap_or_default(),
                "retention" => changed.retention = merged(key, &self.retention, value)?,
                "limits" => changed.limits = merged(key, &self.limits, value)?,
                _ => return Err(unknown_setting(key)),
            }
        }
        if !changed.hosts().any(|host| *host == self.name) {
            changed.aliases.push(self.name.clone());
        }
        changed.validate()?;
        Ok(changed)
    }

    /// Validates the settings and reports the first invalid one.
    pub fn validate(&self) -> Result<(), InvalidConfiguration> {
        if self.aliases.len() > MAX_ALIASES {
            return Err(invalid(
                "aliases",
                format!("must have at most {MAX_ALIASES} entries"),
            ));
        }
        if let Some(other) = self
            .events
            .iter()
            .find(|source| !EMITTED_SOURCES.contains(source))
        {
            let problem = format!(
                "cannot have {}: the hub does not emit such events",
                other.name()
            );
            return Err(invalid("events", problem));
        }
        if self.retention.age.as_secs() < MIN_RETENTION_SECONDS {
            return Err(invalid("retention.age", "must be at least 1 minute"));
        }
        if !self.retention.max_age.is_zero() && self.retention.max_age < self.retention.age {
            let problem = "must be at least retention.age, or 0s for no limit";
            return Err(invalid("retention.max_age", problem));
        }
        if self.retention.size_limit(Level::NEWEST) < MIN_RETENTION_BYTES {
            return Err(invalid(
                "retention.partition_size",
                "must be at least 16 MiB, or 0 for no limit",
            ));
        }
        Ok(self.limits.validate()?)
    }
}

/// Returns the section `before` with `changes` applied.
pub(crate) fn merged<T: Serialize + DeserializeOwned>(
    section: &str,
    before: &T,
    changes: &Value,
) -> Result<T, InvalidConfiguration> {
    let not_a_section = || invalid(section, "must be an object of settings");
    let changes = changes.as_object().ok_or_else(not_a_section)?;
    let mut fields: Map<String, Value> = read(section, &to_json(section, before)?)?;
    for (field, value) in changes {
        let key = format!("{section}.{field}");
        fields.remove(field).ok_or_else(|| unknown_setting(&key))?;
        if !value.is_null() {
            fields.insert(field.clone(), value.clone());
        }
        // Deserialize after each field, so that an error names the invalid one.
        read::<T>(&key, &Value::Object(fields.clone()))?;
    }
    read(section, &Value::Object(fields))
}

fn to_json(key: &str, value: &impl Serialize) -> Result<Value, InvalidConfiguration> {
    serde_json::to_value(value).map_err(|error| invalid(key, error))
}

fn read<T: DeserializeOwned>(key: &str, value: &Value) -> Result<T, InvalidConfiguration> {
    T::deserialize(value).map_err(|error| {
        let problem = reword_serde_error(key, &error.to_string());
        invalid(key, format_args!("is invalid: {problem}"))
    })
}

/// Rewords serde's error about a value, without Rust's names of number types.
fn reword_serde_error(key: &str, error: &str) -> String {
    let is_number = |kind: &str| ["u8", "u16", "u32", "u64", "usize"].contains(&kind);
    let kinds = ["invalid type: ", "invalid value: "];
    let found = kinds.iter().find_map(|kind| error.strip_prefix(kind));
    match found.and_then(|found| found.rsplit_once(", expected ")) {
        Some((found, kind)) if is_number(kind) => {
            let unit = if key.ends_with("_seconds") {
                " of seconds, such as 3600"
            } else if key.ends_with("_bytes") {
                " of bytes, such as 65536"
            } else {
                ""
            };
            format!("it must be a whole number{unit}, not {found}")
        }
        Some((found, "a sequence")) => format!("it must be a list, not {found}"),
        Some((found, expected)) => format!("it must be {expected}, not {found}"),
        None => error.to_owned(),
    }
}

fn unknown_setting(key: &str) -> InvalidConfiguration {
    invalid(shorten(key, 64), "is not a setting of a hub")
}

fn invalid(key: &str, problem: impl Display) -> InvalidConfiguration {
    InvalidConfiguration::Setting {
        key: key.to_owned(),
        problem: problem.to_string(),
    }
}

#[cfg(test)]
mod tests;
