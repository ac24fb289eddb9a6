//! Answers queries for the latest values and the open alarms of a partition's devices. It stores nothing, and does no work
//! between queries.

mod selection;
mod values;

use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;

use roost_model::alarm::Severity;
use roost_model::kv::{Key, Keyspace};
use roost_model::page::SortedPage;
use roost_model::telemetry::{
    Fields, FleetField, FleetOrder, FleetPage, FleetQuery, FleetRow, FleetValue, OpenAlarms,
    number_in,
};
use roost_model::{DeviceId, Timestamp};
use serde_json::Value as Json;

use self::selection::{Member, Selection};
use self::values::LatestCache;
use crate::error::PartitionError;
use crate::reader::Reader;

const MAX_SELECTIONS: usize = 4;
/// The numbers of devices, and of each one's messages, in which fields are looked for.
const SAMPLED_DEVICES: usize = 64;
const SAMPLED_MESSAGES: u64 = 16;

/// What the queries of one partition's fleet have read so far.
#[derive(Debug, Default)]
pub struct FleetTable {
    values: LatestCache,
    /// Those of recent conditions, the newest first.
    selections: Vec<Selection>,
}

impl FleetTable {
    /// Returns the partition's page. Reads messages only while `may_continue` allows. Blocks on the disk.
    ///
    /// # Errors
    /// Fails on a database error, a corrupt row or an invalid query. The table must then be discarded.
    pub fn query(
        &mut self,
        reader: &Reader,
        query: &FleetQuery,
        now: Timestamp,
        may_continue: &dyn Fn() -> bool,
    ) -> Result<FleetPage, PartitionError> {
        let mut page = FleetPage::new(&query.range);
        self.selections.retain(|it| !it.has_expired(reader, now));
        let is_reusable = query.devices.is_empty();
        let mut selection = match self
            .selections
            .iter()
            .position(|it| is_reusable && it.condition == query.condition)
        {
            Some(index) => self.selections.remove(index).refresh(reader)?,
            None => Selection::new(reader, query, now)?,
        };
        let mut columns = Vec::new();
        if !query.fields.is_empty() {
            columns = self.values.prepare(reader, &query.fields);
            page.is_complete = self.read_values(reader, &mut selection, &columns, may_continue)?;
        }
        if query.lists_fields {
            let step = selection.senders().count().div_ceil(SAMPLED_DEVICES).max(1);
            for member in selection.senders().step_by(step) {
                add_fields(reader, member, &mut page)?;
            }
        }
        page.rows = self.rows(query, &columns, &selection, &count_alarms(reader)?);
        if is_reusable {
            self.selections.insert(0, selection);
            self.selections.truncate(MAX_SELECTIONS);
        }
        Ok(page)
    }

    /// Returns whether all values were read in time.
    fn read_values(
        &mut self,
        reader: &Reader,
        selection: &mut Selection,
        columns: &[usize],
        may_continue: &dyn Fn() -> bool,
    ) -> Result<bool, PartitionError> {
        let (values, begin) = (&mut self.values, reader.bounds().begin);
        let wanted = Some((values.version, columns.to_vec()));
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

    fn rows(
        &self,
        query: &FleetQuery,
        columns: &[usize],
        selection: &Selection,
        alarms: &HashMap<DeviceId, OpenAlarms>,
    ) -> SortedPage<FleetRow> {
        // An older value is that of a deleted device with the same id.
        let cell = |member: &Member, column: &usize| {
            self.values
                .row(&member.id)?
                .cell(*column)
                .filter(|cell| cell.at >= member.created_at)
        };
        let last_message_at = |member: &Member| {
            let newer = self.values.row(&member.id).map(|row| row.last_message_at);
            member.last_message_at.max(
                newer
                    .filter(|at| *at >= member.created_at)
                    .unwrap_or_default(),
            )
        };
        let mut page = SortedPage::new(&query.range);
        for member in selection.members.values() {
            let alarms = alarms.get(&member.id).copied().unwrap_or_default();
            let value = match query.order {
                _ if query.only_with_alarms && alarms.all == 0 => continue,
                FleetOrder::Device => Json::Null,
                FleetOrder::Alarms => {
                    Json::from((u64::from(alarms.critical) << 24) + u64::from(alarms.all))
                }
                FleetOrder::LastMessage => Json::from(last_message_at(member).0),
                FleetOrder::Field(index) => {
                    let cell = columns.get(index).and_then(|column| cell(member, column));
                    cell.map(|cell| cell.value.clone()).unwrap_or_default()
                }
            };
            page.push(query.sort_key(&value, &member.id), (member, alarms));
        }
        page.map(|(member, alarms)| {
            let values = columns.iter().map(|column| {
                let cell = cell(member, column)?;
                Some(FleetValue {
                    json: cell.value.to_string(),
                    at: cell.at,
                    module: cell.module.as_deref().cloned(),
                })
            });
            FleetRow {
                device: member.id.clone(),
                last_message_at: last_message_at(member),
                alarms,
                values: values.collect(),
            }
        })
    }
}

fn count_alarms(reader: &Reader) -> Result<HashMap<DeviceId, OpenAlarms>, PartitionError> {
    let mut all = HashMap::<DeviceId, OpenAlarms>::new();
    reader.for_each_alarm(&Key::new(Keyspace::Alarm, ""), &mut |alarm| {
        let counts = all.entry(alarm.device).or_default();
        counts.all += 1;
        counts.critical += u32::from(alarm.severity == Severity::Critical);
        counts.unacknowledged += u32::from(alarm.acknowledgement.is_none());
    })?;
    Ok(all)
}

fn add_fields(
    reader: &Reader,
    member: &Member,
    page: &mut FleetPage,
) -> Result<(), PartitionError> {
    let mut names = BTreeMap::<String, bool>::new();
    reader.recent_messages(
        &member.id,
        Timestamp::MAX,
        SAMPLED_MESSAGES,
        &mut |_, _, record| {
            if let Ok(event) = record.event()
                && let Some(fields) = Fields::with_non_finite(&event)
            {
                for (name, value) in fields.with_placeholder(member.id.as_str()).to_map() {
                    *names.entry(name).or_default() |= number_in(&value).is_some();
                }
            }
            ControlFlow::Continue(())
        },
    )?;
    for (name, is_numeric) in names {
        page.add_field(
            name,
            FleetField {
                devices: 1,
                is_numeric,
            },
        );
    }
    Ok(())
}
