//! The documents of `/fleet`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// A page of devices with their latest values and open alarms.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FleetPage {
    pub devices: Vec<FleetDevice>,
    /// The number of selected devices.
    pub total: u64,
    /// False while older messages remain to be read. Repeat the request until it is true.
    pub complete: bool,
    /// The hub's time, from which the age of a value follows.
    pub time: String,
    /// Continues the list; `null` at its end.
    pub cursor: Option<String>,
}

/// One row of the table.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FleetDevice {
    pub device_id: String,
    /// `null` if the device has never sent telemetry.
    pub last_message_time: Option<String>,
    pub open_alarms: u32,
    pub critical_alarms: u32,
    pub unacknowledged_alarms: u32,
    /// By the names in the request. A field without a recent value is absent.
    pub values: BTreeMap<String, FleetValue>,
}

/// The latest value of a field.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FleetValue {
    pub value: Value,
    /// When the hub stored its message.
    pub time: String,
    /// Present if a module sent it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub module_id: Option<String>,
}

/// A field in the recent messages of a sample of the devices.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FleetField {
    pub name: String,
    /// The number of sampled devices that have sent it.
    pub devices: u32,
    pub numeric: bool,
}
