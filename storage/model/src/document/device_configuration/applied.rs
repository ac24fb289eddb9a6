//! The result of a configuration in one twin.

use bincode::{Decode, Encode};

/// A configuration that matched a twin when that was last reconciled.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AppliedConfiguration {
    pub id: String,
    pub instance: u64,
    pub status: ConfigurationStatus,
    /// The paths that it has set, with dots.
    pub paths: Vec<String>,
    /// Whether it sets the twins of the device's modules, and none of its own paths.
    pub is_deployment: bool,
}

/// The order of variants is the encoding: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, serde::Serialize)]
pub enum ConfigurationStatus {
    /// Others win all its paths.
    Targeted,
    Applied,
    /// The twin has no room for it.
    Refused,
}
