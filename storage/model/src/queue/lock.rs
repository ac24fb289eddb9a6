//! A receiver's lock on a message.

use super::LockToken;
use crate::id::ConnectionEpoch;
use crate::time::Timestamp;

/// A receiver's exclusive, time-limited right to settle a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Lock {
    /// The token with which the receiver settles the message.
    pub token: LockToken,
    /// The first moment at which the lock is no longer valid.
    pub until: Timestamp,
    /// The session that received the message; 0 for a request without a session (HTTPS).
    pub receiver: ConnectionEpoch,
}

impl Lock {
    /// Returns whether a receiver may still use this lock to settle the message.
    pub fn is_valid(&self, at: Timestamp) -> bool {
        at < self.until
    }

    /// Returns whether the lock hides the message from other receivers. Locks end with their session, so unsettled
    /// messages go to the next session at once. `current` is the device's session.
    pub fn holds(&self, at: Timestamp, current: Option<ConnectionEpoch>) -> bool {
        let is_present = self.receiver == ConnectionEpoch(0) || current == Some(self.receiver);
        self.is_valid(at) && is_present
    }
}
