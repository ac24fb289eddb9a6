//! The result of a configuration in one twin.

use bincode::{Decode, Encode};

/// A configuration that matched a twin when that was last reconciled.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AppliedConfiguration {
    pub id: String,
    pub instance: u64,
    pub status: ConfigurationStatus,
    /// The dot-separated paths that it set.
    pub paths: Vec<String>,
    /// Whether it sets the twins of the device's modules, and none of its own paths.
    pub is_deployment: bool,
}

/// The order of variants is the encoding: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, serde::Serialize)]
pub enum ConfigurationStatus {
    /// All of its paths are overridden by other configurations, or an import has overwritten them.
    Targeted,
    Applied,
    /// Applying it would exceed the twin's limits.
    Refused,
}

impl AppliedConfiguration {
    /// Marks it to be applied again. Its paths stay recorded, so that they are removed if it no longer matches.
    pub fn invalidate(&mut self) {
        if self.status == ConfigurationStatus::Applied {
            self.status = ConfigurationStatus::Targeted;
        }
    }

    /// Returns whether it was neither refused nor invalidated.
    pub(super) fn is_settled(&self) -> bool {
        match self.status {
            ConfigurationStatus::Targeted => self.paths.is_empty(),
            ConfigurationStatus::Applied => true,
            ConfigurationStatus::Refused => false,
        }
    }
}
