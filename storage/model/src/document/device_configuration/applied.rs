//! The result of a configuration in one twin.

use bincode::{Decode, Encode};
use serde_json::{Value, json};

use crate::edge_scope::EDGE_AGENT;

/// A sentinel appended to the paths of an overwritten configuration, because the record's layout is fixed. It is never
/// a valid path.
const OVERWRITTEN: &str = "$overwritten";

/// A configuration that matched a twin at its last reconciliation.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AppliedConfiguration {
    pub id: String,
    pub instance: u64,
    pub status: ConfigurationStatus,
    /// The dot-separated paths that the configuration set; for a deployment, each as `module/path`. A last entry
    /// `$overwritten` is not a path: see [`AppliedConfiguration::is_overwritten`].
    pub paths: Vec<String>,
    /// Whether the configuration writes to the device's module twins instead of the device twin.
    pub is_deployment: bool,
}

/// The state of a configuration in one twin. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, serde::Serialize)]
pub enum ConfigurationStatus {
    /// All of its paths are overridden by other configurations, or the twin no longer has one of its values.
    Targeted,
    Applied,
    /// Applying it would exceed the twin's limits.
    Refused,
}

impl AppliedConfiguration {
    /// Marks the configuration to be applied again. Its paths stay recorded, so that they are removed if it no longer
    /// matches.
    pub fn invalidate(&mut self) {
        self.paths.retain(|path| path != OVERWRITTEN);
        if self.status == ConfigurationStatus::Applied {
            self.status = ConfigurationStatus::Targeted;
        }
    }

    /// Returns whether the configuration was applied, and a later write or the deletion of a module has changed one of
    /// its values.
    pub fn is_overwritten(&self) -> bool {
        self.paths.last().is_some_and(|path| path == OVERWRITTEN)
    }

    /// Returns whether the configuration was applied, even if it has been overwritten since.
    pub fn was_applied(&self) -> bool {
        self.status == ConfigurationStatus::Applied || self.is_overwritten()
    }

    /// Returns whether this is a deployment that the twin of `module` lists. The agent's twin lists all of them.
    pub fn is_deployed_to(&self, module: &str) -> bool {
        self.is_deployment
            && (module == EDGE_AGENT || self.module_paths().any(|(id, _)| id == module))
    }

    /// Returns the `configurations` field of a twin.
    pub fn twin_field(all: impl IntoIterator<Item = Self>) -> Value {
        Value::from_iter(
            all.into_iter()
                .map(|applied| (applied.id, json!({"status": applied.status}))),
        )
    }

    /// Records whether the twin still has the values of a configuration that was applied.
    pub(super) fn set_current(&mut self, is_current: bool) {
        self.invalidate();
        if is_current {
            self.status = ConfigurationStatus::Applied;
        } else {
            self.paths.push(OVERWRITTEN.to_owned());
        }
    }

    /// Returns the paths that the configuration set.
    pub(super) fn written_paths(&self) -> &[String] {
        &self.paths[..self.paths.len() - usize::from(self.is_overwritten())]
    }

    /// Returns the module and path of each value that a deployment set.
    pub(super) fn module_paths(&self) -> impl Iterator<Item = (&str, &str)> {
        self.paths.iter().filter_map(|path| path.split_once('/'))
    }

    /// Returns whether the configuration was neither refused nor invalidated.
    pub(super) fn is_settled(&self) -> bool {
        match self.status {
            ConfigurationStatus::Targeted => self.paths.is_empty() || self.is_overwritten(),
            ConfigurationStatus::Applied => true,
            ConfigurationStatus::Refused => false,
        }
    }
}
