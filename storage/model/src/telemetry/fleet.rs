//! A table of the latest values and the open alarms of many devices.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use serde_json::Value;

use super::fields::MAX_NAME_BYTES;
use crate::body::number_in;
use crate::codec::Extension;
use crate::customer::Customers;
use crate::id::{DeviceId, ModuleId};
use crate::page::{PageRange, SortedPage};
use crate::query::{Program, Source};
use crate::time::Timestamp;

/// Selects a page of the table.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct FleetQuery {
    /// The columns, named as in a device's history, or with the [placeholder](crate::id::DEVICE_PLACEHOLDER).
    pub fields: Vec<String>,
    /// Restricts the table to the devices of these customers, and to their part of the history. Since level 11.
    pub customers: Extension<Customers>,
    /// The condition of a twin query. Empty for all devices.
    pub condition: String,
    /// Restricts the table to these devices, unless it is empty.
    pub devices: Vec<DeviceId>,
    pub only_with_alarms: bool,
    pub order: FleetOrder,
    pub is_descending: bool,
    pub range: PageRange,
    /// Whether to fill in [`FleetPage::fields`].
    pub lists_fields: bool,
}

/// The column by which the table is sorted. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub enum FleetOrder {
    #[default]
    Device,
    /// By the number of critical alarms, and then by that of all.
    Alarms,
    LastMessage,
    /// By an index into [`FleetQuery::fields`], which the measurements continue. In both directions, numbers come first and missing values last.
    Field(usize),
}

/// The result of a [`FleetQuery`].
#[derive(Debug, Clone, Encode, Decode)]
pub struct FleetPage<R> {
    pub rows: SortedPage<R>,
    /// False while older messages remain to be read. Repeating the query continues with them.
    pub is_complete: bool,
    /// The fields in the recent messages of a sample of the selected devices.
    pub fields: BTreeMap<String, FleetField>,
}

/// A field that could be a column.
#[derive(Debug, Clone, Copy, Default, Encode, Decode)]
pub struct FleetField {
    /// The number of sampled devices that have sent it.
    pub devices: u32,
    pub is_numeric: bool,
}

/// One device in the table.
#[derive(Debug, Clone, Encode, Decode)]
pub struct FleetRow {
    pub device: DeviceId,
    pub last_message_at: Timestamp,
    pub alarms: OpenAlarms,
    /// One for each of [`FleetQuery::fields`].
    pub values: Vec<Option<FleetValue>>,
}

/// One sensor of a device in the table.
#[derive(Debug, Clone, Encode, Decode)]
pub struct SensorRow {
    /// Its values continue with one for each measurement, at the time of its reading.
    pub row: FleetRow,
    /// Empty for a device's only sensor, and without measurements.
    pub sensor: String,
    /// The twin's `tags.label`, if that is a string.
    pub label: Option<String>,
}

impl From<FleetRow> for SensorRow {
    fn from(row: FleetRow) -> Self {
        Self {
            row,
            sensor: String::new(),
            label: None,
        }
    }
}

/// The numbers of a device's open alarms.
#[derive(Debug, Clone, Copy, Default, Encode, Decode)]
pub struct OpenAlarms {
    pub all: u32,
    pub critical: u32,
    pub unacknowledged: u32,
}

/// The latest value of a field.
#[derive(Debug, Clone, Encode, Decode)]
pub struct FleetValue {
    /// The time and the cause of a newer reading that is invalid, if there is one. Since level 11.
    pub invalid: Extension<(Timestamp, String)>,
    pub json: String,
    /// When its message was enqueued.
    pub at: Timestamp,
    /// The module in whose history it is.
    pub module: Option<ModuleId>,
}

impl FleetQuery {
    pub const MAX_FIELDS: usize = 16;
    pub const MAX_ROWS: usize = 1000;

    /// Checks the query, and compiles its condition if it has one.
    ///
    /// # Errors
    /// Returns what is wrong with the query.
    pub fn compile(&self) -> Result<Option<Program>, String> {
        if self.fields.len() > Self::MAX_FIELDS {
            return Err(format!("a table has at most {} fields", Self::MAX_FIELDS));
        }
        if self
            .fields
            .iter()
            .any(|name| name.is_empty() || name.len() > MAX_NAME_BYTES)
        {
            return Err(format!(
                "the name of a field has 1 to {MAX_NAME_BYTES} bytes"
            ));
        }
        if self.devices.len().max(self.range.limit) > Self::MAX_ROWS {
            return Err(format!("a page has at most {} devices", Self::MAX_ROWS));
        }
        if self.condition.trim().is_empty() {
            return Ok(None);
        }
        match Program::of_condition(&self.condition, Source::Devices) {
            Ok(program) if program.source == Source::Devices => Ok(Some(program)),
            Ok(_) => Err("invalid condition: it must select devices, not modules".to_owned()),
            Err(error) => Err(format!("invalid condition: {error}")),
        }
    }

    /// Returns the sort key of a row that has `value` in the sorted column. Equal values are ordered by device and sensor.
    pub fn sort_key(&self, value: &Value, device: &DeviceId, sensor: &str) -> Vec<u8> {
        let mut key = Vec::with_capacity(16 + device.as_str().len());
        let number = number_in(value).or(value.as_bool().map(f64::from));
        let text = match self.order {
            FleetOrder::Device => Some(device.as_str()),
            _ => value.as_str(),
        };
        if let Some(number) = number {
            // With these bits flipped, floats compare as unsigned integers.
            let flipped = if number.is_sign_negative() {
                u64::MAX
            } else {
                1 << 63
            };
            key.push(0);
            key.extend((number.to_bits() ^ flipped).to_be_bytes());
        } else if let Some(text) = text {
            key.push(1);
            key.extend(text.bytes().chain([0]));
        } else {
            key.push(2);
        }
        if self.is_descending {
            key[1..].iter_mut().for_each(|byte| *byte = !*byte);
        }
        key.extend(device.as_str().bytes());
        if !sensor.is_empty() {
            key.extend([0].into_iter().chain(sensor.bytes()));
        }
        key
    }
}

impl<R> FleetPage<R> {
    const MAX_LISTED_FIELDS: usize = 1000;

    pub fn new(range: &PageRange) -> Self {
        Self {
            rows: SortedPage::new(range),
            is_complete: true,
            fields: BTreeMap::new(),
        }
    }

    pub fn map<T>(self, convert: impl FnMut(R) -> T) -> FleetPage<T> {
        FleetPage {
            rows: self.rows.map(convert),
            is_complete: self.is_complete,
            fields: self.fields,
        }
    }

    /// Adds the page of another partition.
    pub fn merge(&mut self, other: Self) {
        self.rows.merge(other.rows);
        self.is_complete &= other.is_complete;
        for (name, field) in other.fields {
            self.add_field(name, field);
        }
    }

    /// Counts a field, unless it is new and the list is full.
    pub fn add_field(&mut self, name: String, field: FleetField) {
        if self.fields.len() < Self::MAX_LISTED_FIELDS || self.fields.contains_key(&name) {
            let sum = self.fields.entry(name).or_default();
            sum.devices += field.devices;
            sum.is_numeric |= field.is_numeric;
        }
    }
}
