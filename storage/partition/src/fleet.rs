//! Answers queries for the latest values and the open alarms of a partition's devices. It stores nothing, and does no work
//! between queries.

mod values;

use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use roost_model::alarm::Severity;
use roost_model::kv::{Key, Keyspace};
use roost_model::page::SortedPage;
use roost_model::query::Program;
use roost_model::telemetry::{
    Fields, FleetField, FleetOrder, FleetPage, FleetQuery, FleetRow, FleetValue, OpenAlarms,
    number_in,
};
use roost_model::{DeviceId, Identity, Timestamp};
use serde_json::Value as Json;

use self::values::LatestCache;
use crate::error::PartitionError;
use crate::query::TwinRow;
use crate::reader::Reader;

/// A scan of the registry is reused for this long for each 1,000 devices, so its share of a core does not grow with them.
const SELECTION_LIFETIME: Duration = Duration::from_millis(400);
const MAX_SELECTION_LIFETIME: Duration = Duration::from_secs(60);
const MAX_SELECTIONS: usize = 4;
const SCAN_ROWS: usize = 32_768;
/// The numbers of devices, and of each one's messages, in which fields are looked for.
const SAMPLED_DEVICES: usize = 64;
const SAMPLED_MESSAGES: u64 = 16;

/// What the queries of one partition's fleet have read so far.
#[derive(Debug, Default)]
pub struct FleetTable {
    values: LatestCache,
    /// Recent conditions, each with the time of its scan and its devices.
    selections: Vec<(String, Timestamp, Arc<[Member]>)>,
}

/// A device that a query selects.
#[derive(Debug)]
struct Member {
    id: DeviceId,
    created_at: Timestamp,
    last_message_at: Timestamp,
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
        let mut columns = Vec::new();
        if !query.fields.is_empty() {
            columns = self.values.prepare(reader, &query.fields);
            while page.is_complete && self.values.read_events(reader)? {
                page.is_complete = may_continue();
            }
        }
        let members = self.select(reader, query, now)?;
        let senders = Vec::from_iter(members.iter().filter(|it| !it.last_message_at.is_never()));
        let begin = reader.bounds().begin;
        for member in senders.iter().filter(|_| !columns.is_empty()) {
            if page.is_complete && self.values.needs_lookup(&member.id, &columns, begin) {
                self.values.look_up(reader, &member.id)?;
                page.is_complete = may_continue();
            }
        }
        if query.lists_fields {
            for member in senders
                .iter()
                .step_by(senders.len().div_ceil(SAMPLED_DEVICES).max(1))
            {
                add_fields(reader, member, &mut page)?;
            }
        }
        page.rows = self.rows(query, &columns, &members, &count_alarms(reader)?);
        Ok(page)
    }

    fn select(
        &mut self,
        reader: &Reader,
        query: &FleetQuery,
        now: Timestamp,
    ) -> Result<Arc<[Member]>, PartitionError> {
        let condition = query
            .compile()
            .map_err(|error| PartitionError::row("query", error))?;
        let member = |row: &TwinRow<'_>| Member::of(row, condition.as_ref());
        if !query.devices.is_empty() {
            let identities = Vec::from_iter(query.devices.iter().cloned().map(Identity::device));
            let found = reader.map_twins(&identities, |_, row| member(row?))?;
            return Ok(found.into_iter().flatten().collect());
        }
        let thousands = (reader.statistics().total / 1000) as u32;
        let lifetime = MAX_SELECTION_LIFETIME.min(SELECTION_LIFETIME * thousands);
        self.selections
            .retain(|(_, at, _)| *at <= now && now.since(*at) < lifetime);
        if let Some((.., members)) = self.selections.iter().find(|it| it.0 == query.condition) {
            return Ok(Arc::clone(members));
        }
        let mut members = Vec::new();
        let mut cursor = Some(Vec::new());
        while let Some(after) = cursor {
            let found;
            (found, cursor) = reader.scan_twins(&after, SCAN_ROWS, member)?;
            members.extend(found);
        }
        let members = Arc::<[Member]>::from(members);
        self.selections
            .insert(0, (query.condition.clone(), now, Arc::clone(&members)));
        self.selections.truncate(MAX_SELECTIONS);
        Ok(members)
    }

    fn rows(
        &self,
        query: &FleetQuery,
        columns: &[usize],
        members: &[Member],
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
        for member in members {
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

impl Member {
    fn of(row: &TwinRow<'_>, condition: Option<&Program>) -> Option<Self> {
        let is_selected = !row.identity().is_module() && condition.is_none_or(|it| row.matches(it));
        is_selected.then(|| Self {
            id: row.identity().device.clone(),
            created_at: row.created_at(),
            last_message_at: row.last_message_at(),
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
