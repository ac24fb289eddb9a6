//! Requests about alarms.

use bincode::{Decode, Encode};
use roost_model::alarm::{AlarmFilter, HistoryPosition};
use roost_model::codec::Extension;
use roost_model::customer::Customers;
use roost_model::document::AlarmRule;
use roost_model::page::PageRange;
use roost_model::telemetry::Measurement;
use roost_model::{DeviceId, ETag, Timestamp};

/// Reads a partition's alarm counts, keyed by the creation time of each alarm rule.
#[derive(Debug, Clone, Encode, Decode)]
pub struct CountAlarms;

/// Reads when each device last sent telemetry.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadLastMessages(pub Vec<DeviceId>);

/// Reads a partition's newest past alarms that precede `before`.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadPastAlarms {
    /// As in an [`AlarmFilter`].
    pub customers: Extension<Customers>,
    pub rule: Option<String>,
    pub device: Option<DeviceId>,
    pub before: Option<HistoryPosition>,
    pub limit: u32,
}

/// A rule to evaluate on the events since `from`, or on the newest `max_events` of them.
#[derive(Debug, Clone, Encode, Decode)]
pub struct DryRunAlarmRule {
    pub name: String,
    pub rule: Box<AlarmRule>,
    pub from: Timestamp,
    pub max_events: u64,
}

/// Returns the alarms that a rule would have raised, and the findings about single devices.
#[derive(Debug, Clone, Encode, Decode)]
pub struct InspectAlarmRule(pub DryRunAlarmRule);

/// Like [`InspectAlarmRule`], with the definition of the measurement that the rule reads, if any.
#[derive(Debug, Clone, Encode, Decode)]
pub struct InspectMeasurementRule(pub DryRunAlarmRule, pub Option<Box<Measurement>>);

/// Counts the devices that each rule on values can judge, keyed by the rule's entity tag, and optionally raises alarms.
#[derive(Debug, Clone, Encode, Decode)]
pub struct SurveyAlarmRules {
    /// Also begins to raise the alarms of the devices that already meet this rule.
    pub raise: Option<ETag>,
}

/// Lists the devices that a rule cannot judge.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ListUnjudged {
    pub rule: ETag,
    pub range: PageRange,
}

/// Lists open alarms, the most urgent first.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ListUrgentAlarms {
    pub filter: AlarmFilter,
    pub range: PageRange,
    pub with_latest_values: bool,
}

/// Like [`ListUrgentAlarms`], for the devices whose ids begin with a text.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ListUrgentAlarmsByPrefix(pub ListUrgentAlarms, pub String);

/// Like [`ReadPastAlarms`], for the devices whose ids begin with a text.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadPastAlarmsByPrefix(pub ReadPastAlarms, pub String);
