//! The metadata of a twin property.

use crate::time::Timestamp;

/// When a property was last changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    /// `$lastUpdated`.
    pub at: Timestamp,
    /// `$lastUpdatedVersion`: the section's `$version` after that change. Only desired properties have it.
    pub version: Option<u64>,
}
