//! Automatic configurations: desired properties for every device or module that meets a condition.
//!
//! Source: IoT Hub developer guide, "Automatic IoT device and module management".

mod applied;
mod deployment;
mod layers;
mod paths;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use serde_json::value::RawValue;

pub use self::applied::{AppliedConfiguration, ConfigurationStatus};
pub use self::deployment::{Deployment, ModulesContent};
pub use self::layers::{Layer, Layering, PathOwner};
use super::{Document, DocumentKind, InvalidDocument};
use crate::limits::{Limits, MAX_CONFIGURATION_METRICS, MAX_DOCUMENT_BYTES};
use crate::query::{Lookup, Program, Query, QueryText, RootField, Source};
use crate::time::Timestamp;
use crate::twin::{Object, Patch, TwinRef, TwinUpdate, Value, count_objects};

const DESIRED: &str = "properties.desired";
const MAX_ID_CHARS: usize = 128;
/// Maximum length of [`ConfigurationRemovals`].
const MAX_REMOVALS: usize = 1000;

/// An automatic configuration, identified by its document id.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeviceConfiguration {
    /// A random number that distinguishes this configuration from an earlier one with the same id.
    pub instance: u64,
    pub schema_version: Option<String>,
    pub labels: BTreeMap<String, String>,
    pub kind: ContentKind,
    /// A JSON object as it was given, with keys such as `properties.desired.interval`; in a deployment, such an object
    /// for each module. It never changes.
    pub content: String,
    /// The condition that selects twins. An empty condition selects none.
    pub target_condition: String,
    /// On a conflicting path the higher priority wins; ties go to the newer configuration.
    pub priority: i32,
    /// Each metric's query, by name. A metric's value is the number of rows that its query returns.
    pub metrics: BTreeMap<String, String>,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
}

/// Which field of a configuration's `content` is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum ContentKind {
    /// `deviceContent`.
    Device,
    /// `moduleContent`.
    Module,
    /// `modulesContent`: a deployment for Edge devices.
    Modules,
}

/// The instance numbers of deleted configurations whose values must also be removed from twins, newest last.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct ConfigurationRemovals(pub Vec<u64>);

/// The numbers of twins that a configuration targets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct ConfigurationCounts {
    pub targeted: u64,
    /// The number of twins in which the configuration has set at least one path.
    pub applied: u64,
    /// The number of twins that would exceed their limits if the configuration were applied.
    pub refused: u64,
}

impl Document for DeviceConfiguration {
    const KIND: DocumentKind = DocumentKind::DeviceConfiguration;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.condition()?;
        match self.kind {
            ContentKind::Modules => drop(ModulesContent::parse(&self.content)?),
            _ => drop(self.paths()?),
        }
        if self.metrics.len() > MAX_CONFIGURATION_METRICS {
            return Err(invalid(format!(
                "a configuration must have at most {MAX_CONFIGURATION_METRICS} metrics"
            )));
        }
        self.metrics.iter().try_for_each(|(name, query)| {
            let parsed = Query::parse_stored(query).map(drop);
            parsed.map_err(|error| {
                invalid(format!("invalid query of the metric {name:.64}: {error}"))
            })
        })
    }
}

impl Document for ConfigurationRemovals {
    const KIND: DocumentKind = DocumentKind::ConfigurationRemovals;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        Ok(())
    }
}

impl ContentKind {
    /// Checks the size of `content` without parsing it into values, which can take a hundred times as much memory.
    ///
    /// # Errors
    /// Fails if it exceeds the document size limit, or has more objects than a twin can hold.
    pub fn check_size(self, content: &str, limits: &Limits) -> Result<(), InvalidDocument> {
        if content.len() > MAX_DOCUMENT_BYTES {
            return Err(invalid(format!(
                "the content has {} bytes; at most {MAX_DOCUMENT_BYTES} are allowed",
                content.len()
            )));
        }
        self.check_objects(content, limits)
    }

    /// Like [`ContentKind::check_size`], for content that is not stored as a document.
    ///
    /// # Errors
    /// Fails if it has more objects than a twin can hold.
    pub fn check_objects(self, content: &str, limits: &Limits) -> Result<(), InvalidDocument> {
        let objects = if self == Self::Modules {
            let modules: BTreeMap<String, &RawValue> =
                serde_json::from_str(content).unwrap_or_default();
            modules
                .values()
                .map(|module| count_objects(module.get()))
                .max()
                .unwrap_or(0)
        } else {
            count_objects(content)
        };
        // Each object has a name of at least one byte, except for the content itself and the section.
        if objects.saturating_sub(2) > limits.max_desired_bytes {
            return Err(invalid(format!(
                "no twin can hold the content: it has {objects} objects, and limits.max_desired_bytes is {}",
                limits.max_desired_bytes
            )));
        }
        Ok(())
    }
}

impl ConfigurationRemovals {
    /// Appends `instance`, evicting the oldest entry when full.
    #[must_use]
    pub fn with(mut self, instance: u64) -> Self {
        self.0.push(instance);
        self.0.drain(..self.0.len().saturating_sub(MAX_REMOVALS));
        self
    }
}

impl DeviceConfiguration {
    /// # Errors
    /// Fails if `id` breaks IoT Hub's rules for configuration ids.
    pub fn check_id(id: &str) -> Result<(), InvalidDocument> {
        let is_allowed = |byte: u8| {
            byte.is_ascii_lowercase()
                || byte.is_ascii_digit()
                || b"-:.+%_#*?!(),=@;$'".contains(&byte)
        };
        if (1..=MAX_ID_CHARS).contains(&id.len()) && id.bytes().all(is_allowed) {
            Ok(())
        } else {
            Err(invalid(format!(
                "invalid configuration id {id:.130?}: must be 1 to {MAX_ID_CHARS} characters of a-z, 0-9 and -:.+%_#*?!(),=@;$'"
            )))
        }
    }

    /// Compiles a target condition for twins of this source; `None` if it is empty.
    ///
    /// # Errors
    /// Fails if the condition is invalid, or reads a field that the configuration itself or every connection changes.
    pub fn compile_condition(
        text: &str,
        source: Source,
    ) -> Result<Option<Program>, InvalidDocument> {
        if text.trim().is_empty() {
            return Ok(None);
        }
        let program = Program::of_condition(text, source);
        let program =
            program.map_err(|error| invalid(format!("invalid targetCondition: {error}")))?;
        let unstable = program.lookups().iter().find_map(|lookup| match lookup {
            Lookup::Desired(_) => Some(DESIRED),
            Lookup::Configurations(_) => Some("configurations"),
            _ if lookup.is_last_message_time() => Some(Lookup::LAST_MESSAGE_TIME),
            Lookup::Field(
                field @ (RootField::ETag
                | RootField::Version
                | RootField::ConnectionState
                | RootField::ConnectionStateUpdatedTime
                | RootField::LastActivityTime
                | RootField::CloudToDeviceMessageCount),
            ) => field.paths().first().copied(),
            _ => None,
        });
        match unstable {
            Some(path) => Err(invalid(format!(
                "invalid targetCondition: it must not depend on {path}; use tags, reported properties or the id"
            ))),
            None => Ok(Some(program)),
        }
    }

    /// Compiles the target condition.
    ///
    /// # Errors
    /// Fails like [`DeviceConfiguration::compile_condition`], or if the condition selects devices and the content is
    /// for modules, or vice versa.
    pub fn condition(&self) -> Result<Option<Program>, InvalidDocument> {
        let source = self.source();
        match Self::compile_condition(&self.target_condition, source)? {
            Some(program) if program.source != source => Err(invalid(
                "invalid targetCondition: deviceContent and modulesContent need a condition on devices, and moduleContent one FROM devices.modules",
            )),
            condition => Ok(condition),
        }
    }

    /// Converts the condition and the metrics from a client's input to the text that is stored.
    pub fn respell(&mut self) {
        self.target_condition =
            QueryText::Condition(&self.target_condition, self.source()).to_stored();
        for query in self.metrics.values_mut() {
            *query = QueryText::Query(query).to_stored();
        }
    }

    /// Returns whether `content` is an empty object. Such a configuration only counts its targets and metrics.
    pub fn is_empty_content(content: &str) -> bool {
        content
            .chars()
            .filter(|char| !char.is_whitespace())
            .eq(['{', '}'])
    }

    /// Returns warnings about what is valid, but probably a mistake.
    pub fn warnings(&self) -> Vec<String> {
        let condition = QueryText::Condition(&self.target_condition, self.source());
        let metrics = self.metrics.values().map(|query| QueryText::Query(query));
        let texts = std::iter::once(condition).chain(metrics);
        let mut warnings = Vec::from_iter(texts.flat_map(QueryText::stored_warnings));
        if Self::is_empty_content(&self.content) {
            let warning = "the configuration changes no twin: its content is empty, and cannot be changed later";
            warnings.push(warning.to_owned());
        }
        warnings
    }

    fn source(&self) -> Source {
        if self.kind == ContentKind::Module {
            Source::Modules
        } else {
            Source::Devices
        }
    }

    /// Returns the content as a desired-properties patch, which is empty for a deployment.
    ///
    /// # Errors
    /// Returns an error for the first rule or limit of twins that the content breaks.
    pub fn patch(&self, limits: &Limits) -> Result<Patch, InvalidDocument> {
        let invalid_content = |error: &dyn std::fmt::Display| {
            invalid(format!("no twin can hold the content: {error}"))
        };
        let mut desired = Object::default();
        if self.kind == ContentKind::Modules {
            ModulesContent::parse(&self.content)?.check(limits)?;
        } else {
            for (path, value) in self.paths()? {
                paths::set(&mut desired, &path, Some(value));
            }
        }
        let patch = Patch::new(desired, limits).map_err(|error| invalid_content(&error))?;
        let fits = TwinUpdate::check_merge(&TwinRef::NEW, None, Some(&patch), limits.into());
        fits.map(|()| patch)
            .map_err(|error| invalid_content(&error))
    }

    /// Returns the paths and values that the content sets, outermost first. A key for the whole section is expanded
    /// into its properties, so that other properties are preserved.
    fn paths(&self) -> Result<Paths, InvalidDocument> {
        let (_, paths) = read_paths(&self.content)?;
        if paths.is_empty() && !Self::is_empty_content(&self.content) {
            Err(invalid("invalid content: it must set at least one path"))
        } else {
            Ok(paths)
        }
    }
}

/// Paths below the desired properties with their values, outer ones first.
type Paths = Vec<(Vec<String>, Value)>;

/// Parses `content`, returning whether it has a key for the whole section, and the paths that it sets.
fn read_paths(content: &str) -> Result<(bool, Paths), InvalidDocument> {
    let malformed = |error| invalid(format!("invalid content: {error}"));
    let entries: BTreeMap<String, &RawValue> = serde_json::from_str(content).map_err(malformed)?;
    let sets_whole_section = entries.contains_key(DESIRED);
    let mut paths = Paths::new();
    for (key, value) in entries {
        let subpath = key
            .strip_prefix(DESIRED)
            .map(|rest| rest.strip_prefix('.').ok_or(rest));
        match (
            subpath,
            serde_json::from_str(value.get()).map_err(malformed)?,
        ) {
            (Some(Err("")), Value::Object(Object(all))) => {
                let properties = all.into_iter().filter(|(name, _)| !name.starts_with('$'));
                paths.extend(properties.map(|(name, value)| (vec![name], value)));
            }
            (Some(Ok(path)), value)
                if !path.split('.').any(str::is_empty) && !path.starts_with('$') =>
            {
                paths.push((path.split('.').map(str::to_owned).collect(), value));
            }
            _ => {
                return Err(invalid(format!(
                    "invalid content key {key:.100?}: expected {DESIRED} with an object, or a path such as {DESIRED}.interval"
                )));
            }
        }
    }
    // Each path segment becomes a nested object, built recursively, so bound the depth.
    if paths.iter().any(|(path, _)| path.len() > 64) {
        return Err(invalid(
            "invalid content: a path must have at most 64 names",
        ));
    }
    paths.sort_by(|(a, _), (b, _)| a.cmp(b));
    Ok((sets_whole_section, paths))
}

impl std::iter::Sum for ConfigurationCounts {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, counts| Self {
            targeted: sum.targeted + counts.targeted,
            applied: sum.applied + counts.applied,
            refused: sum.refused + counts.refused,
        })
    }
}

fn invalid(reason: impl Into<String>) -> InvalidDocument {
    InvalidDocument::Content(reason.into())
}
