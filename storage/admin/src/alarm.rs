//! The documents of `/alarms`.

mod handling;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

pub use self::handling::{
    AlarmActionRequest, AlarmActionResult, AlarmCoverage, AlarmMute, AlarmMuteRequest, AlarmNote,
    AlarmReference, MuteWindow, RaisedAlarms, SkippedAlarm, UnjudgedDevice, UnjudgedPage,
};

/// A new or replaced alarm rule. It needs either `silentFor` or `raiseWhen`. An empty string counts as absent.
///
/// A replaced rule keeps `field`, `per`, `timeFrom`, `everyItem`, `clearAfter` and `keepFor` unless the request has them.
/// An empty string removes one.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlarmRuleRequest {
    /// How long a device may send no telemetry. For example `15m`; at least `10s`.
    pub silent_for: Option<String>,
    /// A condition on messages, as in a route. For example `$body.temperature > 8`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub raise_when: Option<String>,
    /// How long `raiseWhen` must hold before the alarm is raised. For example `5m`.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub hold_for: Option<String>,
    /// The condition that clears the alarm. Without it, a message for which `raiseWhen` is false does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clear_when: Option<String>,
    /// A condition on devices, as in a configuration. Absent or empty for all devices.
    pub target_condition: Option<String>,
    /// `warning` or `critical`. If it is absent, a replaced rule keeps its severity, and a new one gets `warning`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub severity: Option<String>,
    /// With `silentFor`: the field that must not stop. For example `$body.temperature`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// Gives each value of this expression its own alarm. For example `$body.id` or `mqtt-topic`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub per: Option<String>,
    /// The sensor's own time, by which `for` is measured. For example `$body.time`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_from: Option<String>,
    /// Tests each item that `field()` selects, instead of the last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every_item: Option<bool>,
    /// Clears an alarm once no message has met `raiseWhen` for this long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clear_after: Option<String>,
    /// Keeps an alarm open for at least this long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_for: Option<String>,
}

/// How urgent an alarm is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum AlarmSeverity {
    #[default]
    Warning,
    Critical,
}

/// A rule that raises an alarm for each device whose messages meet a condition, or that sends none for some time.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlarmRule {
    pub name: String,
    /// Empty for a rule on values.
    pub silent_for: String,
    /// Present only in a rule on values.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub raise_when: Option<String>,
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub hold_for: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub clear_when: Option<String>,
    /// Empty for all devices.
    pub target_condition: String,
    #[serde(default)]
    #[schema(required = true)]
    pub severity: AlarmSeverity,
    pub created_time: String,
    /// The enabled devices that meet the condition. Counts lag after a change of rules or leaders.
    pub matched_devices: u64,
    pub open_alarms: u64,
    /// Reasons why the rule may not do what was intended. Only the response to a `PUT` has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Present only in the response to the dry run of a rule on values.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub dry_run: Option<AlarmDryRun>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub field: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub per: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub time_from: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub every_item: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub clear_after: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub keep_for: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub coverage: Option<AlarmCoverage>,
}

/// The alarms that a rule would have raised for the stored events of the last day.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlarmDryRun {
    /// All events from this time on were examined.
    pub from: String,
    /// The number of examined events.
    pub events: u64,
    /// False if the time limit left the oldest events of the last day unexamined.
    pub complete: bool,
    /// The number of alarms, including those that `alarms` has no room for.
    pub raised: u64,
    pub alarms: Vec<Alarm>,
}

/// An open or a cleared alarm.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Alarm {
    pub device_id: String,
    pub rule: String,
    /// When the alarm was raised.
    pub since: String,
    /// `null` if the device has never sent telemetry. For an alarm on values, the time of the message that raised it.
    pub last_message_time: Option<String>,
    #[serde(default)]
    #[schema(required = true)]
    pub severity: AlarmSeverity,
    /// The condition that raised the alarm. Absent for an alarm on silence.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub raise_when: Option<String>,
    /// The values that raised the alarm, by their names in the condition.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub values: BTreeMap<String, Value>,
    /// The policy or user that acknowledged the alarm.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub acknowledged_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub acknowledged_time: Option<String>,
    /// Absent while the alarm is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cleared_time: Option<String>,
    /// Why the alarm was cleared, as in the event `alarmCleared`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub reason: Option<String>,
    /// The value of the rule's `per`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sensor: Option<String>,
    /// The value of the rule's `timeFrom` in the reading that made the condition true.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sensor_time: Option<String>,
    /// The unit that the measurement had when the alarm was raised.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub unit: Option<String>,
    /// The field that has stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub field: Option<String>,
    /// The policy or user that cleared the alarm.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cleared_by: Option<String>,
    /// Present while a mute covers an open alarm.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub muted_until: Option<String>,
    /// The time of the message with `latestValues`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub latest_time: Option<String>,
    /// Like `values`, from the sensor's newest message. Present only on request.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub latest_values: BTreeMap<String, Value>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<AlarmNote>,
}

/// A page of alarms. It may be short or empty before the end.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlarmPage {
    pub alarms: Vec<Alarm>,
    /// Continues the list; `null` at its end.
    pub cursor: Option<String>,
    /// The length of the whole list. Present only in the order of urgency.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub total: Option<u64>,
}

impl AlarmSeverity {
    /// Returns the name used in the API and on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}
