//! The request for the troubles of a device.

use bincode::{Decode, Encode};
use roost_model::{Identity, Timestamp};

/// The number of takeovers that indicates a shared identity. A few are normal: a device may
/// reconnect before the hub notices its loss.
pub(crate) const SHARED: u32 = 5;

/// Reads the troubles of an identity that one node has seen. Only for nodes of level 2 and above.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadTroubles {
    pub(crate) identity: Identity,
}

/// The kind of a device's trouble.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum TroubleKind {
    /// A connection, or a credential on one.
    ConnectionRefused,
    /// Something that it sent.
    MessageRefused,
    /// Something that it asked for, such as its twin.
    RequestRefused,
    /// Its session ended because another client connected with its identity.
    TakenOver,
}

/// A trouble of an identity: how often, when, and why the last time.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Trouble {
    /// The kind of trouble.
    pub kind: TroubleKind,
    /// The service's number for the reason, such as 401003.
    pub code: u32,
    /// A sentence for people.
    pub reason: String,
    /// How often since `first_at`.
    pub count: u32,
    /// How often in the last minute.
    pub last_minute: u32,
    /// When it began; after an hour without it, it begins anew.
    pub first_at: Timestamp,
    /// The last time.
    pub last_at: Timestamp,
    /// The id of the last incident in the log, if it has one.
    pub tracking_id: Option<String>,
}

impl Trouble {
    /// Whether two clients use the identity: one that reconnects by itself takes over less often.
    pub fn is_shared_identity(&self) -> bool {
        self.kind == TroubleKind::TakenOver && self.count >= SHARED
    }

    /// Adds the same trouble from another node.
    pub(crate) fn merge(&mut self, other: Trouble) {
        let (count, last_minute) = (
            self.count.saturating_add(other.count),
            self.last_minute.saturating_add(other.last_minute),
        );
        let first_at = self.first_at.min(other.first_at);
        if other.last_at > self.last_at {
            *self = other;
        }
        (self.count, self.last_minute, self.first_at) = (count, last_minute, first_at);
    }
}
