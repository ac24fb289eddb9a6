//! The part of a twin that routes read.

use bincode::{Decode, Encode};

use crate::twin::TwinRef;

/// How much of a twin routes read. Variants are encoded by position, and each includes those before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum TwinUse {
    #[default]
    Nothing,
    Tags,
    Everything,
}

impl TwinUse {
    /// Returns whether routes may see a difference between two versions of a twin.
    pub fn sees_change(self, before: &TwinRef<'_>, after: &TwinRef<'_>) -> bool {
        match self {
            Self::Nothing => false,
            Self::Tags => before.tags != after.tags,
            Self::Everything => true,
        }
    }
}
