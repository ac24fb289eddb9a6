//! Answers queries for the latest values and the open alarms of a partition's devices. It stores nothing, and does no work
//! between queries.

mod row;
mod selection;
mod values;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use roost_model::alarm::Severity;
use roost_model::body::number_in;
use roost_model::page::SortedPage;
use roost_model::telemetry::{
    Definitions, Fields, FleetField, FleetOrder, FleetPage, FleetQuery, FleetRow, Measurement,
    OpenAlarms, SensorRow,
};
use roost_model::twin::{TwinSection, ValueRef};
use roost_model::{DeviceId, Identity, Record, Timestamp};
use serde_json::Value as Json;

use self::row::{Cell, Column, Row};
use self::selection::{Member, Selection};
use self::values::LatestCache;
use crate::error::PartitionError;
use crate::reader::Reader;

const MAX_SELECTIONS: usize = 4;
/// The numbers of devices, and of each one's messages, in which fields are looked for.
const SAMPLED_DEVICES: usize = 64;
const SAMPLED_MESSAGES: usize = 16;
/// The same for the preview of a measurement.
const PREVIEW_DEVICES: usize = 1000;
const PREVIEW_MESSAGES: usize = 32;
/// With fewer devices, a preview reads up to this many messages of each, so that it sees all sensors of a gateway twice.
const MAX_PREVIEW_MESSAGES: usize = 4 * Measurement::MAX_SENSORS;

/// The open alarms of each device, by sensor.
type AlarmCounts = HashMap<DeviceId, BTreeMap<String, OpenAlarms>>;

/// What the queries of one partition's fleet have read so far.
#[derive(Debug, Default)]
pub struct FleetTable {
    /// For the queries with only fields, and for those with measurements. Only the latter must parse every message.
    caches: [LatestCache; 2],
    /// Those of recent conditions, the newest first.
    selections: Vec<Selection>,
    /// The owner keeps them current.
    pub definitions: Arc<Definitions>,
}

impl FleetTable {
    /// Returns the partition's page. Reads messages only while `may_continue` allows. Blocks on the disk.
    ///
    /// # Errors
    /// Fails on a database error, a corrupt row or an invalid query. The table must then be discarded.
    pub fn query(
        &mut self,
        reader: &Reader,
        (query, measurements): (&FleetQuery, &[Measurement]),
        now: Timestamp,
        may_continue: &dyn Fn() -> bool,
    ) -> Result<FleetPage<SensorRow>, PartitionError> {
        let mut page = FleetPage::new(&query.range);
        let mut selection = self.take_selection(reader, query, now)?;
        let fields = query.fields.iter().cloned().map(Column::Field);
        let wanted =
            Vec::from_iter(fields.chain(measurements.iter().cloned().map(Column::Measurement)));
        let mut columns = Vec::new();
        let values = &mut self.caches[usize::from(!measurements.is_empty())];
        if !wanted.is_empty() {
            columns = values.prepare(reader, &wanted, &self.definitions.decoders);
            page.is_complete =
                Self::read_values(values, reader, &mut selection, &columns, may_continue)?;
        }
        if query.lists_fields {
            for member in selection.sample(SAMPLED_DEVICES) {
                for (name, numbers) in recent_numbers(reader, member, &self.definitions)? {
                    page.add_field(
                        name,
                        FleetField {
                            devices: 1,
                            is_numeric: !numbers.is_empty(),
                        },
                    );
                }
            }
        }
        let fields = &columns[..query.fields.len()];
        let own = values.own_rows(reader, &selection, fields, &self.definitions)?;
        page.rows = Self::rows(
            values,
            query,
            &columns,
            (&selection, &own),
            &count_alarms(reader, query)?,
        );
        add_labels(reader, &mut page.rows)?;
        self.keep_selection(query, selection);
        Ok(page)
    }

    /// Visits the last messages of a sample of the devices that meet a condition, while `visit` returns `true`. Blocks on
    /// the disk.
    ///
    /// # Errors
    /// As [`FleetTable::query`].
    pub fn sample(
        &mut self,
        reader: &Reader,
        condition: &str,
        now: Timestamp,
        mut visit: impl FnMut(&DeviceId, &[(Timestamp, Record)]) -> bool,
    ) -> Result<(), PartitionError> {
        let devices = FleetQuery {
            condition: condition.to_owned(),
            ..FleetQuery::default()
        };
        let selection = self.take_selection(reader, &devices, now)?;
        let mut sample = Vec::from_iter(selection.sample(PREVIEW_DEVICES).enumerate());
        // In this order, a sample that is cut short is still spread over all ids.
        sample.sort_by_key(|(index, _)| index.reverse_bits());
        let count =
            (PREVIEW_DEVICES * PREVIEW_MESSAGES / sample.len().max(1)).min(MAX_PREVIEW_MESSAGES);
        for (_, member) in sample {
            let mut messages = reader.recent_messages(&member.id, count)?;
            messages.retain(|(at, record)| member.shows(record.generation(), *at));
            if !visit(&member.id, &messages) {
                break;
            }
        }
        self.keep_selection(&devices, selection);
        Ok(())
    }

    /// Returns the fields of a sample of the devices whose numbers have both risen and fallen. With too few messages to
    /// tell, a fraction counts.
    ///
    /// # Errors
    /// As [`FleetTable::query`].
    pub fn varying_fields(
        &mut self,
        reader: &Reader,
        query: &FleetQuery,
        now: Timestamp,
    ) -> Result<BTreeSet<String>, PartitionError> {
        let selection = self.take_selection(reader, query, now)?;
        let mut varying = BTreeSet::new();
        for member in selection.sample(SAMPLED_DEVICES) {
            for (name, numbers) in recent_numbers(reader, member, &self.definitions)? {
                let is_monotonic = numbers.is_sorted() || numbers.iter().rev().is_sorted();
                let has_fraction = numbers.len() < 3 && numbers.iter().any(|it| it.fract() != 0.0);
                varying.extend((!is_monotonic || has_fraction).then_some(name));
            }
        }
        self.keep_selection(query, selection);
        Ok(varying)
    }

    fn take_selection(
        &mut self,
        reader: &Reader,
        query: &FleetQuery,
        now: Timestamp,
    ) -> Result<Selection, PartitionError> {
        self.selections.retain(|it| !it.has_expired(reader, now));
        let is_same =
            |it: &Selection| Selection::is_shared(query) && it.condition == query.condition;
        match self.selections.iter().position(is_same) {
            Some(index) => self.selections.remove(index).refresh(reader),
            None => Selection::new(reader, query, now),
        }
    }

    fn keep_selection(&mut self, query: &FleetQuery, selection: Selection) {
        if Selection::is_shared(query) {
            self.selections.insert(0, selection);
            self.selections.truncate(MAX_SELECTIONS);
        }
    }

    /// Returns whether all values were read in time.
    fn read_values(
        values: &mut LatestCache,
        reader: &Reader,
        selection: &mut Selection,
        columns: &[usize],
        may_continue: &dyn Fn() -> bool,
    ) -> Result<bool, PartitionError> {
        let begin = reader.bounds().begin;
        let wanted = Some((values.version, values.has_measurements(), columns.to_vec()));
        let quiet = loop {
            while values.read_events(reader)? {
                if !may_continue() {
                    return Ok(false);
                }
            }
            if selection.complete_for == wanted {
                return Ok(true);
            }
            let quiet = Vec::from_iter(
                selection
                    .senders()
                    .filter(|it| values.needs_lookup(&it.id, columns, begin)),
            );
            if !values.extend(quiet.len() as u64, begin) {
                break quiet;
            }
        };
        for member in quiet {
            values.look_up(reader, &member.id)?;
            if !may_continue() {
                return Ok(false);
            }
        }
        selection.complete_for = wanted;
        Ok(true)
    }

    /// Returns a row for each sensor that has a reading, and one for each device without any.
    fn rows(
        values: &LatestCache,
        query: &FleetQuery,
        columns: &[usize],
        (selection, own): (&Selection, &BTreeMap<DeviceId, Row>),
        alarms: &AlarmCounts,
    ) -> SortedPage<SensorRow> {
        let measurements = &columns[query.fields.len()..];
        let is_current = |member: &Member, cell: &Cell| {
            member.shows(cell.generation, cell.arrived_at) && cell.time >= member.visible_since
        };
        let row_of = |member: &Member| own.get(&member.id).or_else(|| values.row(&member.id));
        let cell = |member: &Member, sensor: &str, index: usize| {
            let sensor = if index < query.fields.len() {
                ""
            } else {
                sensor
            };
            let found = row_of(member)?.cell(sensor, *columns.get(index)?);
            found.filter(|cell| is_current(member, cell))
        };
        let last_message_at = |member: &Member| {
            let newer = values.row(&member.id).map(|row| row.last_message_at);
            member.last_message_at.max(
                newer
                    .filter(|at| *at >= member.created.at)
                    .unwrap_or_default(),
            )
        };
        let mut page = SortedPage::new(&query.range);
        let mut sensors = Vec::new();
        for member in selection.members.values() {
            sensors.clear();
            if !measurements.is_empty() {
                let cells = row_of(member).map_or(&[][..], Row::cells).iter();
                let readings =
                    cells.filter(|it| measurements.contains(&it.column) && is_current(member, it));
                sensors.extend(readings.map(|cell| &*cell.sensor));
                sensors.dedup();
            }
            if sensors.is_empty() {
                sensors.push("");
            }
            for sensor in &sensors {
                let alarms = alarms_of_row(alarms.get(&member.id), sensor, &sensors);
                let value = match query.order {
                    _ if query.only_with_alarms && alarms.all == 0 => continue,
                    FleetOrder::Device => Json::Null,
                    FleetOrder::Alarms => {
                        Json::from((u64::from(alarms.critical) << 24) + u64::from(alarms.all))
                    }
                    FleetOrder::LastMessage => Json::from(last_message_at(member).0),
                    FleetOrder::Field(index) => cell(member, sensor, index)
                        .map(|cell| cell.value.clone())
                        .unwrap_or_default(),
                };
                page.push(
                    query.sort_key(&value, &member.id, sensor),
                    (member, *sensor, alarms),
                );
            }
        }
        page.map(|(member, sensor, alarms)| {
            let cached = row_of(member);
            let values = (0..columns.len())
                .map(|index| Some(cached?.to_value(cell(member, sensor, index)?)));
            let row = FleetRow {
                device: member.id.clone(),
                last_message_at: last_message_at(member),
                alarms,
                values: values.collect(),
            };
            SensorRow {
                sensor: sensor.to_owned(),
                ..row.into()
            }
        })
    }
}

fn count_alarms(reader: &Reader, query: &FleetQuery) -> Result<AlarmCounts, PartitionError> {
    let mut all = AlarmCounts::new();
    reader.for_each_open_alarm(query.customers.get(), &query.devices, &mut |alarm| {
        let counts = all
            .entry(alarm.device)
            .or_default()
            .entry(alarm.details.sensor)
            .or_default();
        counts.all += 1;
        counts.critical += u32::from(alarm.severity == Severity::Critical);
        counts.unacknowledged += u32::from(alarm.acknowledgement.is_none());
    })?;
    Ok(all)
}

/// Counts a device's alarms, except those of its other rows. `rows` has the sorted sensors of all its rows.
fn alarms_of_row(
    alarms: Option<&BTreeMap<String, OpenAlarms>>,
    sensor: &str,
    rows: &[&str],
) -> OpenAlarms {
    let mut sum = OpenAlarms::default();
    for (name, counts) in alarms.into_iter().flatten() {
        if name == sensor || rows.binary_search(&name.as_str()).is_err() {
            sum.all += counts.all;
            sum.critical += counts.critical;
            sum.unacknowledged += counts.unacknowledged;
        }
    }
    sum
}

fn add_labels(reader: &Reader, page: &mut SortedPage<SensorRow>) -> Result<(), PartitionError> {
    let devices = Vec::from_iter(
        page.items
            .iter()
            .map(|(_, it)| Identity::device(it.row.device.clone())),
    );
    let labels = reader.map_twins(&devices, |_, row| {
        match row?.twin().section(TwinSection::Tags).get("label")? {
            ValueRef::Text(label) => Some(label.to_owned()),
            _ => None,
        }
    })?;
    for ((_, row), label) in page.items.iter_mut().zip(labels) {
        row.label = label;
    }
    Ok(())
}

/// Returns the fields in a device's last messages, each with its numbers.
fn recent_numbers(
    reader: &Reader,
    member: &Member,
    definitions: &Definitions,
) -> Result<BTreeMap<String, Vec<f64>>, PartitionError> {
    let mut all = BTreeMap::<String, Vec<f64>>::new();
    for (at, record) in reader.recent_messages(&member.id, SAMPLED_MESSAGES)? {
        if member.shows(record.generation(), at)
            && !definitions.has_reading_before(member.visible_since, &record, at)
            && let Ok(fields) = Fields::of(&record, &definitions.decoders)
        {
            for (name, value) in fields.with_placeholder().to_columns() {
                all.entry(name).or_default().extend(number_in(&value));
            }
        }
    }
    Ok(all)
}
