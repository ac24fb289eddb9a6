//! The documents for working through alarms, and for the devices that a rule cannot judge.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How many of its devices a rule can judge. In a dry run, only devices that sent a message count.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlarmCoverage {
    pub judged_devices: u64,
    pub unjudged_devices: u64,
    /// The unjudged devices that do send the rule's fields, or did.
    pub faulty_devices: u64,
    /// The devices without an alarm whose last message meets the condition, but came before the rule applied to it.
    pub meeting_devices: u64,
    /// False until the hub has examined all devices, after a change of rules or leaders.
    pub complete: bool,
}

/// A device that a rule cannot judge.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct UnjudgedDevice {
    pub device_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sensor: Option<String>,
    /// A code, such as `noField` or `wrongType`.
    pub cause: String,
    /// The cause as a sentence.
    pub detail: String,
    /// The time of the message with the fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub time: Option<String>,
}

/// A page of the devices that a rule cannot judge, those with a fault first.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct UnjudgedPage {
    pub devices: Vec<UnjudgedDevice>,
    pub total: u64,
    /// Continues the list; `null` at its end.
    pub cursor: Option<String>,
}

/// The result of raising alarms from earlier messages.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RaisedAlarms {
    /// The number of devices that met the condition.
    pub devices: u64,
}

/// Names an open alarm.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlarmReference {
    pub device_id: String,
    pub rule: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sensor: Option<String>,
    /// Only if the alarm was raised at this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub since: Option<String>,
}

/// The alarms to acknowledge, clear or add a note to.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlarmActionRequest {
    /// 1 to 1,000.
    pub alarms: Vec<AlarmReference>,
    /// At most 500 bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub note: Option<String>,
}

/// The result of an action on alarms.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlarmActionResult {
    /// The number of alarms that were not skipped.
    pub done: u64,
    pub skipped: Vec<SkippedAlarm>,
}

/// An alarm that an action has left unchanged.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SkippedAlarm {
    pub device_id: String,
    pub rule: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sensor: Option<String>,
    pub reason: String,
}

/// A person's remark on an alarm.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlarmNote {
    pub text: String,
    pub by: String,
    pub time: String,
}

/// A new mute. It needs devices or a rule, and one of `until`, `duration` and `window`. Without the last, it ends
/// within 30 days.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlarmMuteRequest {
    /// Absent for all devices.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub device_ids: Option<Vec<String>>,
    /// Absent for all rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub rule: Option<String>,
    /// Absent for all sensors.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sensor: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub until: Option<String>,
    /// For example `1h`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub duration: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub window: Option<MuteWindow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub note: Option<String>,
}

/// The weekly hours of a recurring mute. They extend past midnight if `to` is not after `from`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MuteWindow {
    /// The days on which they begin, such as `mon`. Empty for every day.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub days: Vec<String>,
    /// For example `08:00`.
    pub from: String,
    pub to: String,
    /// An IANA name or an offset; UTC if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub time_zone: Option<String>,
}

/// A time during which alarms are raised without their events.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlarmMute {
    pub id: u64,
    /// Empty for all devices.
    pub device_ids: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub rule: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sensor: Option<String>,
    /// For a recurring mute, the end of the present occurrence. Absent between its occurrences.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub until: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub window: Option<MuteWindow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub note: Option<String>,
    pub created_by: String,
    pub created_time: String,
    /// Reasons why the mute may match no alarm. Only the response to a `POST` has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}
