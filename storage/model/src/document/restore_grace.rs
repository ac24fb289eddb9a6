//! The grace period of a restored hub.

use std::time::Duration;

use bincode::{Decode, Encode};

use super::{Document, DocumentKind, InvalidDocument};
use crate::time::Timestamp;

const GRACE_PERIOD: Duration = Duration::from_secs(24 * 3600);

/// Suspends age-based deletion after a restore, so that the operator can read old data or raise its retention. Backups
/// omit this document.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct RestoreGrace {
    /// When deletion resumes.
    pub until: Timestamp,
}

impl RestoreGrace {
    /// Returns the grace period of a hub that is restored at `now`.
    pub fn starting_at(now: Timestamp) -> Self {
        Self {
            until: now.saturating_add(GRACE_PERIOD),
        }
    }

    /// Returns when the hub was restored, or the Unix epoch if it never was.
    pub fn began_at(self) -> Timestamp {
        self.until.saturating_sub(GRACE_PERIOD)
    }
}

impl Document for RestoreGrace {
    const KIND: DocumentKind = DocumentKind::RestoreGrace;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        Ok(())
    }
}
