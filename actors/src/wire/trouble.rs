//! The request for a device's recent errors.

use bincode::{Decode, Encode};
use roost_model::{Identity, Timestamp};

/// The number of takeovers that indicates a shared identity. A few are normal: a device may
/// reconnect before the hub notices that its previous connection was lost.
pub(crate) const SHARED_IDENTITY_THRESHOLD: u32 = 5;

/// Reads the errors that one node has recorded for an identity.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadTroubles {
    pub identity: Identity,
}

/// The kind of a device's error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum TroubleKind {
    /// A connection, or a credential sent on one, was refused.
    ConnectionRefused,
    /// A message from the device was refused.
    MessageRefused,
    /// A request from the device, such as a twin operation, was refused.
    RequestRefused,
    /// Its session ended because another client connected with its identity.
    TakenOver,
}

/// The aggregated occurrences of one error for an identity.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Trouble {
    pub kind: TroubleKind,
    /// The service error code, such as 401003.
    pub code: u32,
    /// A human-readable description of the latest occurrence.
    pub reason: String,
    /// Occurrences since `first_at`.
    pub count: u32,
    /// Occurrences in the last minute.
    pub last_minute: u32,
    /// The first occurrence. Resets after an hour without one.
    pub first_at: Timestamp,
    /// The latest occurrence.
    pub last_at: Timestamp,
    /// The id of the last occurrence in the log, if it has one.
    pub tracking_id: Option<String>,
}

impl Trouble {
    /// Returns whether takeovers are frequent enough to suggest that two clients share the identity.
    pub fn is_shared_identity(&self) -> bool {
        self.kind == TroubleKind::TakenOver && self.count >= SHARED_IDENTITY_THRESHOLD
    }

    /// Merges in another node's record of the same error.
    pub(crate) fn merge(&mut self, other: Trouble) {
        let count = self.count.saturating_add(other.count);
        let last_minute = self.last_minute.saturating_add(other.last_minute);
        let first_at = self.first_at.min(other.first_at);
        if other.last_at > self.last_at {
            *self = other;
        }
        self.count = count;
        self.last_minute = last_minute;
        self.first_at = first_at;
    }
}
