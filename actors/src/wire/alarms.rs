//! Requests about alarms.

use bincode::{Decode, Encode};
use roost_model::alarm::HistoryPosition;
use roost_model::document::AlarmRule;
use roost_model::{DeviceId, Timestamp};

/// Reads a partition's alarm counts, keyed by the creation time of each alarm rule.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CountAlarms;

/// Reads when each device last sent telemetry.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadLastMessages(pub(crate) Vec<DeviceId>);

/// Reads a partition's newest past alarms that precede `before`.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadPastAlarms {
    pub(crate) rule: Option<String>,
    pub(crate) device: Option<DeviceId>,
    pub(crate) before: Option<HistoryPosition>,
    pub(crate) limit: u32,
}

/// Evaluates a rule on the events since `from`, or on the newest `max_events` of them.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct DryRunAlarmRule {
    pub(crate) name: String,
    pub(crate) rule: Box<AlarmRule>,
    pub(crate) from: Timestamp,
    pub(crate) max_events: u64,
}
