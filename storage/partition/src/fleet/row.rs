//! The latest values of one device.

use std::collections::BTreeMap;

use roost_model::body::Decoders;
use roost_model::codec::Extension;
use roost_model::event::SystemProperty;
use roost_model::id::with_device;
use roost_model::telemetry::{Fields, FleetValue, InvalidReading, Measurement};
use roost_model::{Generation, ModuleId, Record, SequenceNumber, Timestamp};
use serde_json::Value as Json;

/// Longer strings are shortened, and end in an ellipsis.
const MAX_TEXT_BYTES: usize = 128;
/// Is added to a measurement's column for the cells that say why its newest invalid readings are invalid.
const INVALID: usize = 1 << 16;

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Column {
    Field(String),
    /// It has a cell for each sensor.
    Measurement(Measurement),
}

#[derive(Debug, Default)]
pub(super) struct Row {
    /// Sorted by sensor and column.
    cells: Vec<Cell>,
    /// The number of the device's messages that were read since the start of the covered events was set.
    pub(super) messages: u64,
    /// The number of distinct names among the sensors of `cells`.
    named_sensors: usize,
    pub(super) last_message_at: Timestamp,
}

#[derive(Debug)]
pub(super) struct Cell {
    pub(super) sensor: Box<str>,
    pub(super) column: usize,
    pub(super) sequence: SequenceNumber,
    pub(super) arrived_at: Timestamp,
    /// The message's [creation time](Record::creation_time), or else its arrival.
    pub(super) created_at: Timestamp,
    pub(super) generation: Generation,
    /// That of the reading. The newest one wins, and then the last to arrive.
    pub(super) time: Timestamp,
    pub(super) value: Json,
    module: Option<Box<ModuleId>>,
}

impl Row {
    /// Returns the value of one of the row's cells.
    pub(super) fn to_value(&self, cell: &Cell) -> FleetValue {
        let invalid = self.cell(&cell.sensor, cell.column + INVALID);
        let newer = invalid.filter(|it| (it.time, it.sequence) > (cell.time, cell.sequence));
        FleetValue {
            invalid: Extension(Vec::from_iter(
                newer.and_then(|it| Some((it.time, it.value.as_str()?.to_owned()))),
            )),
            json: cell.value.to_string(),
            at: cell.time,
            module: cell.module.as_deref().cloned(),
        }
    }

    pub(super) fn cells(&self) -> &[Cell] {
        &self.cells
    }

    pub(super) fn cell(&self, sensor: &str, column: usize) -> Option<&Cell> {
        Some(&self.cells[self.search(sensor, column).ok()?])
    }

    fn search(&self, sensor: &str, column: usize) -> Result<usize, usize> {
        self.cells
            .binary_search_by(|cell| (&*cell.sensor, cell.column).cmp(&(sensor, column)))
    }

    /// Returns whether enough messages were read: `depth`, and a few more for each sensor.
    pub(super) fn is_searched(&self, depth: u64) -> bool {
        self.messages >= depth + Measurement::MESSAGES_PER_SENSOR * self.named_sensors as u64
    }

    /// Returns whether no message before `sequence` can change the `wanted` columns. Any can add a measurement's sensor.
    pub(super) fn is_filled_from(
        &self,
        sequence: SequenceNumber,
        columns: &[Column],
        mut wanted: impl Iterator<Item = usize>,
    ) -> bool {
        wanted.all(|column| {
            matches!(columns[column], Column::Field(_))
                && self
                    .cell("", column)
                    .is_some_and(|cell| cell.sequence >= sequence)
        })
    }

    /// Adds a message. Messages may come in any order, and more than once.
    pub(super) fn add(
        &mut self,
        (columns, decoders): (&[Column], &Decoders),
        sequence: SequenceNumber,
        at: Timestamp,
        record: &Record,
    ) {
        self.messages = self.messages.saturating_add(1);
        if self.is_filled_from(sequence, columns, 0..columns.len()) {
            return;
        }
        let (Ok(sender), Ok(event)) = (record.identity(), record.event()) else {
            return;
        };
        let Ok(fields) = Fields::of(record, decoders) else {
            return;
        };
        // A plain MQTT client is a temporary module, whose messages are in its device's history.
        let is_plain = event
            .system_property(SystemProperty::MqttDelivery)
            .is_some();
        let created_at = record.creation_time(at).unwrap_or(at);
        for (column, source) in columns.iter().enumerate() {
            let cell = |sensor: String, time, value| Cell {
                sensor: sensor.into(),
                column,
                sequence,
                arrived_at: at,
                created_at,
                generation: record.generation(),
                time,
                value,
                module: sender.module.clone().filter(|_| !is_plain).map(Box::new),
            };
            match source {
                Column::Field(_)
                    if self.is_filled_from(sequence, columns, [column].into_iter()) => {}
                Column::Field(name) => {
                    if let Some(value) = fields.last(&with_device(name, sender.device.as_str())) {
                        self.insert(cell(String::new(), at, shortened(value)));
                    }
                }
                Column::Measurement(measurement) => {
                    // Adding a sensor takes time in proportion to the row, so a message adds no more than fit.
                    let mut latest = BTreeMap::new();
                    for it in measurement.extract(record, &fields, at) {
                        if !matches!(
                            it.value,
                            Err(InvalidReading::Conflict(_) | InvalidReading::NoSensor)
                        ) {
                            latest.insert((it.value.is_err(), it.sensor), (it.time, it.value));
                        }
                    }
                    for ((_, sensor), (time, value)) in
                        latest.into_iter().take(Measurement::MAX_SENSORS)
                    {
                        self.insert(match value {
                            Ok(value) => cell(sensor, time, value.into()),
                            Err(cause) => Cell {
                                column: column + INVALID,
                                ..cell(sensor, time, measurement.describe(&cause).into())
                            },
                        });
                    }
                }
            }
        }
        self.cells.shrink_to_fit();
    }

    /// Removes the values of fields that a message has set.
    pub(super) fn remove_fields(&mut self, columns: &[Column], sequence: SequenceNumber) {
        let is_field = |cell: &Cell| matches!(columns.get(cell.column), Some(Column::Field(_)));
        self.cells
            .retain(|it| it.sequence != sequence || !is_field(it));
    }

    /// At the limit of sensors, a column drops the one that it has not heard from for longest.
    fn insert(&mut self, cell: Cell) {
        self.last_message_at = self.last_message_at.max(cell.arrived_at);
        let column = cell.column;
        match self.search(&cell.sensor, column) {
            // The clock was set back between the two.
            Ok(index)
                if self.cells[index].sequence < cell.sequence
                    && self.cells[index].arrived_at.is_ahead_of(cell.arrived_at) =>
            {
                self.last_message_at = cell.arrived_at;
                self.cells[index] = cell;
            }
            Ok(index)
                if (self.cells[index].time, self.cells[index].sequence)
                    > (cell.time, cell.sequence) => {}
            Ok(index) => self.cells[index] = cell,
            Err(index) => {
                self.cells.insert(index, cell);
                let own = self
                    .cells
                    .iter()
                    .enumerate()
                    .filter(|(_, it)| it.column == column);
                if own.clone().count() > Measurement::MAX_SENSORS
                    && let Some((oldest, _)) = own.rev().min_by_key(|(_, it)| it.sequence)
                {
                    self.cells.remove(oldest);
                }
                let sensors = self
                    .cells
                    .chunk_by(|left, right| left.sensor == right.sensor);
                self.named_sensors = sensors.filter(|cells| !cells[0].sensor.is_empty()).count();
            }
        }
    }
}

fn shortened(value: &Json) -> Json {
    match value {
        Json::String(text) if text.len() > MAX_TEXT_BYTES => {
            format!("{}…", &text[..text.floor_char_boundary(MAX_TEXT_BYTES)]).into()
        }
        _ => value.clone(),
    }
}
