//! Replicated state of plain MQTT devices: logins, publishes and retained messages.

mod digest;
mod password;
mod publish;
mod receipt;
mod rules;
mod selection;
mod topic_range;
mod user_part;
mod will;

use bincode::{Decode, Encode};

pub use self::digest::PublishDigest;
pub use self::password::{InvalidPasswordHash, PasswordHash};
pub use self::publish::{Publish, TOPIC_PROPERTY};
pub(crate) use self::publish::{RETAINED, is_notice_delivery};
pub use self::receipt::ReceiptRequest;
pub(crate) use self::rules::check_filter;
pub use self::rules::{PublishRules, TopicNames, is_reserved_level, topic_matches};
pub use self::selection::{EventSelection, visit_index_keys};
pub use self::topic_range::{RetainedCursor, RetainedPage, TopicRange};
pub use self::user_part::UserPart;
pub use self::will::{will_delay, will_is_delayed, will_to_publish, will_to_publish_at};
use crate::event::Record;
use crate::id::DeviceId;
use crate::key::KeyFingerprint;
use crate::sequence::SequenceNumber;
use crate::time::Timestamp;

/// The session protocol code of plain MQTT over TCP or TLS.
pub const PROTOCOL: u8 = 6;
/// The session protocol code of plain MQTT over WebSocket.
pub const WEBSOCKET_PROTOCOL: u8 = 7;
/// `managedBy` of a module that stands for one connection, and is deleted with it.
pub const CLIENT_MODULE_OWNER: &str = "roost-mqtt";
/// The layout version with which these types are stored in key-value entries.
pub const VERSION: u8 = 1;

/// Returns whether a session's protocol is the plain dialect.
pub const fn is_plain(protocol: u8) -> bool {
    matches!(protocol, PROTOCOL | WEBSOCKET_PROTOCOL)
}

/// A device's plain MQTT profile and passwords.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Login {
    /// Without a profile the device is refused, whatever its password.
    pub profile: Option<String>,
    pub primary: Option<PasswordHash>,
    pub secondary: Option<PasswordHash>,
}

/// A partition's last retained message of a topic. An empty payload is a tombstone.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Retained {
    pub topic: String,
    /// The device whose quota the message counts against.
    pub device: DeviceId,
    /// The event's position in the partition's stream.
    pub sequence: SequenceNumber,
    pub enqueued_at: Timestamp,
    pub record: Record,
}

/// Per-device limits on retained messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct RetainedLimits {
    pub topics: u64,
    pub bytes: u64,
}

impl RetainedLimits {
    /// Returns whether a device that has `used` may retain `size` bytes. `replaced` is the size of its own message on
    /// the same topic.
    pub fn admits(self, used: Self, replaced: Option<u64>, size: u64) -> bool {
        let growth = size.saturating_sub(replaced.unwrap_or(0));
        (replaced.is_some() || used.topics < self.topics)
            && (growth == 0 || used.bytes.saturating_add(growth) <= self.bytes)
    }
}

impl Login {
    pub fn passwords(&self) -> impl Iterator<Item = &PasswordHash> {
        self.primary.iter().chain(&self.secondary)
    }

    /// Returns whether the login is valid for a connection that uses `profile` and, if given, `password`.
    pub fn admits(&self, profile: Option<&str>, password: Option<KeyFingerprint>) -> bool {
        let has = |used| self.passwords().any(|hash| hash.fingerprint() == used);
        profile.is_some() && self.profile.as_deref() == profile && password.is_none_or(has)
    }
}
