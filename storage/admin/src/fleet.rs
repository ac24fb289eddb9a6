//! The documents of `/fleet`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;

/// A page of devices with their latest values and open alarms.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FleetPage {
    pub devices: Vec<FleetDevice>,
    /// The number of rows: of selected devices, or with measurements of their sensors.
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
    /// The twin's `tags.label`, if that is a string.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub label: Option<String>,
    /// With measurements, each sensor has a row. Absent for a device's only sensor.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sensor: Option<String>,
    /// `null` if the device has never sent telemetry.
    pub last_message_time: Option<String>,
    pub open_alarms: u32,
    pub critical_alarms: u32,
    pub unacknowledged_alarms: u32,
    /// By the names in the request. A field without a recent value is absent.
    pub values: BTreeMap<String, FleetValue>,
    /// Like `values`, for the requested measurements.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub readings: Option<BTreeMap<String, FleetValue>>,
}

/// The latest value of a field or a measurement.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FleetValue {
    pub value: Value,
    /// When the hub stored its message, or a reading's own time.
    pub time: String,
    /// Present if a module sent it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub module_id: Option<String>,
    /// Present if a newer reading of a measurement is invalid: its time.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub invalid_time: Option<String>,
    /// Why that reading is invalid, in words that follow the measurement's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub invalid_cause: Option<String>,
}

impl FleetDevice {
    /// Returns the headings of a CSV file with these fields and measurements.
    pub fn columns(fields: &[String], measurements: &[String]) -> Vec<String> {
        let fixed = [
            "deviceId",
            "lastMessageTime",
            "openAlarms",
            "criticalAlarms",
            "unacknowledgedAlarms",
        ];
        let mut columns = Vec::from(fixed.map(str::to_owned));
        columns.extend((!measurements.is_empty()).then(|| "sensor".to_owned()));
        let readings = measurements.iter().map(|name| {
            if fields.contains(name) {
                format!("measurement('{name}')")
            } else {
                name.clone()
            }
        });
        let readings = Vec::from_iter(readings);
        for name in fields.iter().chain(&readings) {
            columns.extend([name.clone(), format!("{name} (time)")]);
        }
        // Programs read the earlier columns by position.
        columns.extend(readings.iter().map(|name| format!("{name} (unit)")));
        columns.extend((!measurements.is_empty()).then(|| "tags.label".to_owned()));
        columns
    }

    /// Returns the row's value in each of the [columns](FleetDevice::columns). `units` has one for each measurement.
    pub fn cells(
        &self,
        fields: &[String],
        measurements: &[String],
        units: &[String],
    ) -> Vec<Value> {
        let text = |text: &Option<String>| json!(text.as_deref().unwrap_or_default());
        let mut cells = vec![json!(self.device_id), text(&self.last_message_time)];
        cells.extend(
            [
                self.open_alarms,
                self.critical_alarms,
                self.unacknowledged_alarms,
            ]
            .map(Value::from),
        );
        cells.extend((!measurements.is_empty()).then(|| text(&self.sensor)));
        for latest in self.latest(fields, measurements) {
            cells.extend(latest.map_or([json!(""), json!("")], |it| {
                [it.value.clone(), json!(it.time)]
            }));
        }
        cells.extend(units.iter().map(|unit| json!(unit)));
        cells.extend((!measurements.is_empty()).then(|| text(&self.label)));
        cells
    }

    /// Returns the value of each field, and then that of each measurement.
    pub fn latest<'a>(
        &'a self,
        fields: &'a [String],
        measurements: &'a [String],
    ) -> impl Iterator<Item = Option<&'a FleetValue>> {
        let readings = measurements
            .iter()
            .map(|name| self.readings.as_ref()?.get(name));
        fields
            .iter()
            .map(|name| self.values.get(name))
            .chain(readings)
    }
}

/// A field in the recent messages of a sample of the devices.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FleetField {
    pub name: String,
    /// The number of sampled devices that have sent it.
    pub devices: u32,
    pub numeric: bool,
    /// Whether it looks like a reading, rather than a constant or a counter.
    #[serde(default)]
    pub varies: bool,
}
