//! Caches the latest values of some fields and measurements for all devices of a partition.
//!
//! Only a query advances the cache. It reads the events since the last query, newest first, and parses a message only if
//! it could replace a value. Of a long range it reads only the end, and looks up quiet devices in the index.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::{ControlFlow, Range};

use roost_model::body::{Decoders, decoded_size};
use roost_model::event::EventKind;
use roost_model::telemetry::{Definitions, FleetQuery, Measurement};
use roost_model::{DeviceId, SequenceNumber, Timestamp};

use super::row::{Column, Row};
use super::selection::Selection;
use crate::error::PartitionError;
use crate::reader::Reader;
use crate::table::identity;

/// The number of columns that all queries together keep in the cache.
const MAX_COLUMNS: usize = 4 * FleetQuery::MAX_FIELDS;
/// The search for a customer's own values passes at most this many of a device's buffered messages.
const MAX_HIDDEN_MESSAGES: u64 = 1000;
const STEP_EVENTS: u64 = 4096;
/// A lookup in the index costs about as much as reading this many consecutive events.
const EVENTS_PER_LOOKUP: u64 = 200;
const STEP_BYTES: usize = 4 << 20;

#[derive(Debug, Default)]
pub(super) struct LatestCache {
    columns: Vec<Column>,
    decoders: Decoders,
    rows: HashMap<Box<[u8]>, Row>,
    /// The events that have been read, or are in `unread`.
    covered: Range<SequenceNumber>,
    /// Oldest first.
    unread: Vec<Range<SequenceNumber>>,
    /// The [depth](Reader::recent_depth) at the last query.
    depth: u64,
    /// Where the covered events began before they were extended.
    first_start: SequenceNumber,
    /// Changes when rows that were complete may need a lookup.
    pub(super) version: u64,
}

impl LatestCache {
    /// Adds the columns and the new events to the work. Returns the position of each column.
    pub(super) fn prepare(
        &mut self,
        reader: &Reader,
        wanted: &[Column],
        decoders: &Decoders,
    ) -> Vec<usize> {
        let (bounds, devices) = (reader.bounds(), reader.statistics().total);
        let added = wanted
            .iter()
            .filter(|column| !self.columns.contains(column))
            .count();
        let has_deleted_devices = self.rows.len() as u64 > 2 * devices + STEP_EVENTS;
        if self.columns.len() + added > MAX_COLUMNS
            || self.decoders.version() != decoders.version()
            || has_deleted_devices && self.unread.is_empty()
        {
            *self = Self {
                version: self.version,
                decoders: decoders.clone(),
                ..Self::default()
            };
        }
        let known = self.columns.len();
        let columns = Vec::from_iter(wanted.iter().map(|column| {
            self.columns
                .iter()
                .position(|it| it == column)
                .unwrap_or_else(|| {
                    self.columns.push(column.clone());
                    self.columns.len() - 1
                })
        }));
        self.depth = reader.recent_depth();
        let recent = reader.recent_window();
        let window = recent.end.get() - recent.start.get();
        let start = recent.start.clamp(bounds.begin, bounds.next);
        let mut first = self.covered.end.max(bounds.begin);
        let unread: u64 = self
            .unread
            .iter()
            .filter(|range| range.start >= self.first_start)
            .map(|range| range.end.get() - range.start.get())
            .sum();
        if self.columns.len() > known
            || unread + start.get().saturating_sub(first.get()) > 4 * window
        {
            (self.first_start, self.version) = (start, self.version + 1);
            (self.covered.start, first) = (start, start);
            self.unread.clear();
            self.rows.values_mut().for_each(|row| row.messages = 0);
        }
        self.unread
            .extend(Some(first..bounds.next).filter(|range| !range.is_empty()));
        self.covered.end = bounds.next;
        columns
    }

    /// Covers older events, unless that would cost more than the `lookups` that it may save. Returns whether it did.
    pub(super) fn extend(&mut self, lookups: u64, begin: SequenceNumber) -> bool {
        let end = self.covered.start;
        let added = (self.first_start.get() - end.get()).max(STEP_EVENTS);
        let is_cheaper = 2 * added <= lookups * EVENTS_PER_LOOKUP;
        if is_cheaper {
            self.covered.start = SequenceNumber(end.get().saturating_sub(added)).max(begin);
            self.unread.push(self.covered.start..end);
        }
        is_cheaper
    }

    /// Reads the newest of the unread events. Returns `false` if there were none.
    pub(super) fn read_events(&mut self, reader: &Reader) -> Result<bool, PartitionError> {
        let Some(range) = self.unread.pop() else {
            return Ok(false);
        };
        let start = range
            .start
            .max(SequenceNumber(range.end.get().saturating_sub(STEP_EVENTS)));
        let mut events = Vec::new();
        for batch in reader.events(start, (range.end.get() - start.get()) as usize, STEP_BYTES)? {
            for item in &batch {
                let (sequence, record) =
                    item.map_err(|error| PartitionError::row("event", error))?;
                events.push((sequence, batch.header.enqueued_at, record));
            }
        }
        let mut bytes = 0;
        let fitting = events.iter().take_while(|(.., record)| {
            let before = bytes;
            bytes += decoded_size(record);
            before < 2 * STEP_BYTES
        });
        events.truncate(fitting.count());
        let end = events.last().map_or(range.end, |(last, ..)| last.next());
        self.unread.extend(
            [range.start..start, end..range.end]
                .into_iter()
                .filter(|rest| !rest.is_empty()),
        );
        for (sequence, at, record) in events
            .iter()
            .rev()
            .filter(|event| event.2.kind() == EventKind::Telemetry)
        {
            let key = identity::device_part(record.identity_key());
            let row = match self.rows.get_mut(key) {
                Some(row) => row,
                None => self.rows.entry(key.into()).or_default(),
            };
            if *sequence >= self.first_start || !row.is_searched(self.depth) {
                row.add((&self.columns, &self.decoders), *sequence, *at, record);
            }
        }
        Ok(true)
    }

    /// Returns whether the covered events begin after `begin`, and leave one of the device's `columns` in doubt.
    pub(super) fn needs_lookup(
        &self,
        device: &DeviceId,
        columns: &[usize],
        begin: SequenceNumber,
    ) -> bool {
        let is_known = |row: &Row| {
            row.is_searched(self.depth)
                || row.is_filled_from(self.covered.start, &self.columns, columns.iter().copied())
        };
        begin < self.covered.start && !self.row(device).is_some_and(is_known)
    }

    /// Reads a device's last messages through the index.
    pub(super) fn look_up(
        &mut self,
        reader: &Reader,
        device: &DeviceId,
    ) -> Result<(), PartitionError> {
        let row = self
            .rows
            .entry(identity::device_key(device).into())
            .or_default();
        row.messages = 0;
        reader.search_messages(
            device,
            Timestamp::MAX,
            self.depth,
            &mut |sequence, at, record| {
                row.add((&self.columns, &self.decoders), sequence, at, record);
                if row.is_searched(self.depth)
                    || row.is_filled_from(sequence, &self.columns, 0..self.columns.len())
                {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            },
        )?;
        row.messages = u64::MAX;
        Ok(())
    }

    /// Returns the rows that a customer gets instead of the cached ones: those of the devices whose values have been replaced
    /// by a message that was buffered before their handover.
    pub(super) fn own_rows(
        &self,
        reader: &Reader,
        selection: &Selection,
        fields: &[usize],
        definitions: &Definitions,
    ) -> Result<BTreeMap<DeviceId, Row>, PartitionError> {
        let mut rows = BTreeMap::new();
        for member in selection
            .senders()
            .filter(|it| !it.visible_since.is_never())
        {
            let since = member.visible_since;
            match self.row(&member.id) {
                Some(row) if has_former_values(reader, (row, fields), since, definitions)? => {}
                _ => continue,
            }
            let (mut row, mut hidden) = (Row::default(), 0);
            reader.search_messages(
                &member.id,
                Timestamp::MAX,
                self.depth,
                &mut |sequence, at, record| {
                    if record.predates(since, at) {
                        hidden += 1;
                    } else {
                        row.add((&self.columns, &self.decoders), sequence, at, record);
                        if definitions.has_reading_before(since, record, at) {
                            row.remove_fields(&self.columns, sequence);
                        }
                    }
                    if at < since || hidden >= MAX_HIDDEN_MESSAGES || row.is_searched(self.depth) {
                        ControlFlow::Break(())
                    } else {
                        ControlFlow::Continue(())
                    }
                },
            )?;
            rows.insert(member.id.clone(), row);
        }
        Ok(rows)
    }

    pub(super) fn has_measurements(&self) -> bool {
        self.columns
            .iter()
            .any(|column| matches!(column, Column::Measurement(_)))
    }

    pub(super) fn row(&self, device: &DeviceId) -> Option<&Row> {
        self.rows.get(identity::device_key(device))
    }
}

/// Returns whether a message that has arrived since a handover has given the row a value from before it.
fn has_former_values(
    reader: &Reader,
    (row, fields): (&Row, &[usize]),
    since: Timestamp,
    definitions: &Definitions,
) -> Result<bool, PartitionError> {
    let cells = row.cells().iter().filter(|it| it.arrived_at >= since);
    if cells.clone().any(|it| it.created_at < since) {
        return Ok(true);
    }
    if !definitions
        .measurements
        .values()
        .any(Measurement::has_times)
    {
        return Ok(false);
    }
    let cells = cells.filter(|it| fields.contains(&it.column));
    for sequence in BTreeSet::from_iter(cells.map(|it| it.sequence)) {
        let is_own = reader.events(sequence, 1, STEP_BYTES)?.iter().any(|batch| {
            let (at, mut events) = (batch.header.enqueued_at, batch.into_iter().flatten());
            events
                .find(|it| it.0 == sequence)
                .is_some_and(|(_, record)| !definitions.has_reading_before(since, &record, at))
        });
        if !is_own {
            return Ok(true);
        }
    }
    Ok(false)
}
