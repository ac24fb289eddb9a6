//! Queue limits.

use std::time::Duration;

use roost_model::Limits;

/// Queue size and lifetime limits. Carried in the operation, so that all replicas apply the same ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct QueueLimits {
    /// The maximum number of messages per identity, including locked ones.
    pub messages: u32,
    /// The maximum size of a message, in bytes.
    pub message_bytes: u32,
    /// The default time to live.
    pub ttl: Duration,
    /// The maximum time to live that a sender may set.
    pub max_ttl: Duration,
    /// How often a message may be abandoned.
    pub deliveries: u8,
    /// The maximum number of dead letters per identity; the oldest is evicted first.
    pub dead_letters: u32,
    /// The time to live of a feedback record.
    pub feedback_ttl: Duration,
    /// How often a feedback batch may be abandoned.
    pub feedback_deliveries: u8,
    /// The maximum number of pending feedback records per partition; the oldest is evicted first.
    pub feedback_records: u32,
}

impl From<&Limits> for QueueLimits {
    fn from(limits: &Limits) -> Self {
        let seconds = |seconds: u32| Duration::from_secs(seconds.into());
        Self {
            messages: limits.max_devicebound_messages,
            message_bytes: u32::try_from(limits.max_devicebound_bytes).unwrap_or(u32::MAX),
            ttl: seconds(limits.devicebound_ttl_seconds),
            max_ttl: seconds(limits.max_devicebound_ttl_seconds),
            deliveries: limits.max_delivery_count,
            dead_letters: limits.max_dead_letters,
            feedback_ttl: seconds(limits.feedback_ttl_seconds),
            feedback_deliveries: limits.max_feedback_delivery_count,
            feedback_records: limits.max_feedback_records,
        }
    }
}

impl Default for QueueLimits {
    fn default() -> Self {
        Self::from(&Limits::default())
    }
}
