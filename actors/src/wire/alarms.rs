//! Requests about alarms.

use bincode::{Decode, Encode};
use roost_model::alarm::{AlarmFilter, HistoryPosition};
use roost_model::document::AlarmRule;
use roost_model::page::PageRange;
use roost_model::telemetry::Measurement;
use roost_model::{DeviceId, ETag, Timestamp};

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

/// Like [`DryRunAlarmRule`], and also returns the findings about single devices.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct InspectAlarmRule(pub(crate) DryRunAlarmRule);

/// Like [`InspectAlarmRule`], with the definition of the measurement that the rule reads, if any.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct InspectMeasurementRule(
    pub(crate) DryRunAlarmRule,
    pub(crate) Option<Box<Measurement>>,
);

/// Counts the devices that each rule on values can judge, keyed by the rule's entity tag, and optionally raises alarms.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct SurveyAlarmRules {
    /// Also begins to raise the alarms of the devices that already meet this rule.
    pub(crate) raise: Option<ETag>,
}

/// Lists the devices that a rule cannot judge.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ListUnjudged {
    pub(crate) rule: ETag,
    pub(crate) range: PageRange,
}

/// Lists open alarms, the most urgent first.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ListUrgentAlarms {
    pub(crate) filter: AlarmFilter,
    pub(crate) range: PageRange,
    pub(crate) with_latest_values: bool,
}

/// Like [`ListUrgentAlarms`], for the devices whose ids begin with a text.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ListUrgentAlarmsByPrefix(pub(crate) ListUrgentAlarms, pub(crate) String);

/// Like [`ReadPastAlarms`], for the devices whose ids begin with a text.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadPastAlarmsByPrefix(pub(crate) ReadPastAlarms, pub(crate) String);
