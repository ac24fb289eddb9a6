//! Decides which fields of a rollout's conditions are checked only when a soak ends.
//!
//! A device disconnects whenever it reboots or its node fails, so its connection fields say little at any one moment.

use std::time::Duration;

use super::rollout::Rollout;
use crate::query::{Lookup, Program, RootField, Source};

const MIN_RECONNECT_GRACE: Duration = Duration::from_secs(15);
const MAX_RECONNECT_GRACE: Duration = Duration::from_secs(300);

/// How a field that a condition reads changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FieldKind {
    /// It changes by a write to the twin or the identity. It is checked at each change.
    Written,
    /// It changes without such a write, as `lastMessageTime` does.
    Activity,
    /// It describes the current connection.
    Connection,
}

/// The progress of the check at the end of the current wave's soak.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SoakEndCheck {
    /// The job's conditions read only [written](FieldKind::Written) fields.
    NotNeeded,
    Pending,
    /// Every partition has checked all of the wave's targets, and has counted their failures.
    Complete,
}

impl FieldKind {
    /// Classifies a path in a condition on the twins of `source`.
    pub fn of(lookup: &Lookup, source: Source) -> Self {
        match lookup {
            Lookup::Field(RootField::ConnectionState | RootField::ConnectionStateUpdatedTime) => {
                Self::Connection
            }
            Lookup::Field(
                RootField::LastActivityTime
                | RootField::CloudToDeviceMessageCount
                | RootField::ModelId,
            ) => Self::Activity,
            // A module inherits its device's status.
            Lookup::Field(RootField::Status) if source == Source::Modules => Self::Activity,
            _ if lookup.is_last_message_time() => Self::Activity,
            _ => Self::Written,
        }
    }

    /// Returns the greatest kind among the fields that `condition` reads.
    pub fn of_condition(condition: &Program) -> Self {
        let kinds = condition
            .lookups()
            .iter()
            .map(|lookup| Self::of(lookup, condition.source));
        kinds.max().unwrap_or(Self::Written)
    }
}

impl Rollout {
    /// Returns whether a condition reads a field that is checked only when a soak ends.
    pub fn needs_soak_end_check(&self, source: Source) -> bool {
        let conditions = self.conditions(source).unwrap_or_default();
        let mut kinds = conditions.iter().flatten().map(FieldKind::of_condition);
        kinds.any(|kind| kind != FieldKind::Written)
    }

    /// Returns the length of a soak.
    pub fn soak(&self) -> Duration {
        Duration::from_secs(self.soak_seconds.into())
    }

    /// Returns how long a device that is rebooting when its soak ends has to come back.
    pub fn reconnect_grace(&self) -> Duration {
        (self.soak() / 2).clamp(MIN_RECONNECT_GRACE, MAX_RECONNECT_GRACE)
    }

    /// Returns whether `wave`, numbered from 1, is the last one.
    pub fn is_last_wave(&self, wave: u32) -> bool {
        wave as usize >= self.waves.len()
    }
}
