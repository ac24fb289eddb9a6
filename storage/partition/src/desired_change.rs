//! The notification that a device gets when its desired properties change.

use roost_model::Patch;

/// A change of desired properties.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct DesiredChange {
    /// `$version` after the change.
    pub version: u64,
    /// The merged patch, all desired properties after a replacement, or nulls for removed ones.
    pub patch: Patch,
}
