//! The documents of `/alarms`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A new or replaced alarm rule.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct AlarmRuleRequest {
    /// Required. For example `15m`; at least `10s`.
    pub silent_for: Option<String>,
    /// A condition on devices, as in a configuration. Absent or empty for all devices.
    pub target_condition: Option<String>,
}

/// A rule that raises an alarm for each device that sends no telemetry for some time.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct AlarmRule {
    pub name: String,
    pub silent_for: String,
    /// Empty for all devices.
    pub target_condition: String,
    pub created_time: String,
    /// The enabled devices that meet the condition. Counts lag after a change of rules or leaders.
    pub matched_devices: u64,
    pub open_alarms: u64,
}

/// An open alarm.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Alarm {
    pub device_id: String,
    pub rule: String,
    /// When the alarm was raised.
    pub since: String,
    /// `null` if the device has never sent telemetry.
    pub last_message_time: Option<String>,
}

/// A page of open alarms. It may be short or empty before the end.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct AlarmPage {
    pub alarms: Vec<Alarm>,
    /// Continues the list; `null` at its end.
    pub cursor: Option<String>,
}
