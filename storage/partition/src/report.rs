//! Computes a partition's part of a report from its events and summaries, in bounded steps. It stores nothing.

mod kept;

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use roost_model::alarm::MessageReader;
use roost_model::body::Decoders;
use roost_model::document::HistorySettings;
use roost_model::event::EventKind;
use roost_model::query::Program;
use roost_model::telemetry::{
    DeviceReadings, EventOrigin, EventQuery, Fit, PendingReading, ReadingQuery, Report,
};
use roost_model::twin::TwinSection;
use roost_model::{
    ByteSize, DeviceId, Identity, PartitionId, Record, SequenceNumber, StoredBatch, Timestamp,
    partition_of,
};

use self::kept::Kept;
use crate::error::PartitionError;
use crate::query::TwinRow;
use crate::reader::Reader;
use crate::table::entry::DeletedDevice;
use crate::table::gaps::Gaps;
use crate::table::identity::{self, Creation};

/// The maximum number of readings that are held in memory.
const MAX_READINGS: usize = 5_000_000;
/// The number of sensors that one step summarizes, or of silent devices that it looks up.
const STEP_SENSORS: usize = 16;
/// The number of devices that one step checks for silence.
const STEP_DEVICES: usize = 4096;
/// The maximum number of a silent device's last messages in which a counter is looked for.
const SILENT_MESSAGES: u64 = 32;
/// The events of up to this many devices are found through the index.
const MAX_INDEXED_DEVICES: usize = 32;
/// The number of the index's windows without a match after which a step ends.
const STEP_MISSES: u64 = 1024;

/// A report in progress.
#[derive(Debug)]
pub struct ReportRun {
    reader: Reader,
    /// The number of the hub's partitions.
    partitions: u16,
    gaps: Gaps,
    handovers_since: Timestamp,
    query: ReadingQuery,
    condition: Option<Program>,
    messages: MessageReader,
    needed: Range<Timestamp>,
    remaining: Range<SequenceNumber>,
    /// By the id of each device whose message was seen.
    senders: BTreeMap<Box<[u8]>, Sender>,
    /// Devices that may have counters, although the scan has found no message of theirs.
    silent: Vec<DeviceId>,
    /// Where the registry may have more of those.
    registry_cursor: Option<Vec<u8>>,
    /// The key of the last deleted device that was examined.
    deleted_cursor: Option<Vec<u8>>,
    kept: Option<Box<Kept>>,
    readings: usize,
    report: Report,
}

#[derive(Debug)]
enum Sender {
    /// Has the time from which the caller sees the device's history.
    Selected(Creation, Timestamp, DeviceReadings),
    Unselected,
    Deleted,
}

/// Why a report has no result.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// The query is invalid, or its result exceeds a limit.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Storage(#[from] PartitionError),
}

impl ReportRun {
    /// Prepares to read the events that the partition has now. The query's devices must be sorted. Its devices' former
    /// partitions have deleted the events before `former_expiry`.
    ///
    /// # Errors
    /// Fails on an invalid query, a database error or a corrupt row.
    pub fn new(
        reader: &Reader,
        (partitions, gaps, former_expiry): (u16, Gaps, Timestamp),
        mut query: ReadingQuery,
        (decoders, now): (Decoders, Timestamp),
    ) -> Result<Self, ReportError> {
        let condition = query.compile().map_err(ReportError::Refused)?;
        let mut arrivals = query.arrivals();
        let is_limited = !query.customers.is_empty();
        let mut has_handover = false;
        if let Some(customers) = query.customers.get() {
            let own = reader.own_devices(customers, &query.devices)?;
            has_handover = own
                .values()
                .any(|it| !it.since.is_never() && it.since >= arrivals.start);
            query.devices = own.into_keys().collect();
            if query.devices.is_empty() {
                arrivals.start = arrivals.end;
            }
        }
        let mut remaining = reader.sequence_at_or_after(arrivals.start)?
            ..reader.sequence_at_or_after(arrivals.end)?;
        let begin = reader.bounds().begin;
        let has_all_events = (remaining.start > begin || !gaps.has_events_before(begin))
            && former_expiry <= arrivals.start;
        let keep = query
            .measurement
            .keep
            .get()
            .copied()
            .filter(|it| match query.fit(it, now) {
                Fit::Exact if !has_handover => true,
                Fit::Exact | Fit::Partial => !has_all_events,
                Fit::None => false,
            });
        if let Some(keep) = keep
            && let Some(progress) = reader.stored_progress(keep.id)?
        {
            remaining.start = remaining.start.max(progress.next);
        }
        let has_all_devices = query.devices.is_empty() && !is_limited;
        Ok(Self {
            reader: reader.clone(),
            partitions,
            gaps,
            handovers_since: reader.handovers_since()?,
            condition,
            messages: MessageReader::of_measurements(&[&query.measurement], decoders),
            needed: query.needed_times(),
            remaining,
            senders: BTreeMap::new(),
            silent: query.devices.clone(),
            registry_cursor: has_all_devices.then(Vec::new),
            kept: keep.map(|it| Box::new(Kept::new(it, has_all_devices))),
            deleted_cursor: (!is_limited).then(Vec::new),
            readings: 0,
            report: Report::default(),
            query,
        })
    }

    /// Records that events which arrived before a time are gone.
    pub fn note_expiry(&mut self, until: Timestamp) {
        self.report.expired_until = self.report.expired_until.max(until);
    }

    /// Does a bounded amount of work, and returns the report once it is complete. Blocks on the disk.
    ///
    /// # Errors
    /// Fails past a limit, on a database error or on a corrupt row.
    pub fn step(&mut self) -> Result<Option<Report>, ReportError> {
        let start = self.remaining.start;
        if !self.remaining.is_empty() {
            for (sequence, at, record) in self.read_events()? {
                self.add((self.reader.partition(), sequence), at, &record)?;
            }
        }
        let bounds = self.reader.bounds();
        // Retention may also overtake the scan.
        if self.kept.is_none() && start <= bounds.begin && self.gaps.has_events_before(bounds.begin)
        {
            let oldest = self.reader.oldest_enqueued_at()?;
            self.note_expiry(oldest.unwrap_or(bounds.last_enqueued_at));
        }
        if !self.remaining.is_empty() {
            return Ok(None);
        }
        self.remaining = SequenceNumber(u64::MAX)..SequenceNumber(u64::MAX);
        if self.query.has_increase
            && (self.kept.is_none() && self.find_silent_counters()?
                || self.find_deleted_counters()?)
        {
            return Ok(None);
        }
        if let Some(mut kept) = self.kept.take() {
            let has_more = self.add_kept(&mut kept)?;
            self.kept = Some(kept);
            return Ok((!has_more).then(|| std::mem::take(&mut self.report)));
        }
        for _ in 0..STEP_SENSORS {
            let Some(mut entry) = self.senders.first_entry() else {
                return Ok(Some(std::mem::take(&mut self.report)));
            };
            let has_more = match entry.get_mut() {
                Sender::Selected(.., readings) => {
                    readings.summarize_next(&self.query, &mut self.report)
                }
                Sender::Unselected | Sender::Deleted => Ok(false),
            };
            if !has_more.map_err(ReportError::Refused)? {
                entry.remove();
            }
        }
        Ok(None)
    }

    /// Adds those events of a former partition's batch that precede `end`. Call it before the first step.
    ///
    /// # Errors
    /// As [`ReportRun::step`].
    pub fn add_former(
        &mut self,
        batch: &StoredBatch,
        (partition, end): (PartitionId, SequenceNumber),
    ) -> Result<(), ReportError> {
        for item in batch {
            let (sequence, record) = item.map_err(|error| PartitionError::row("event", error))?;
            if sequence < end {
                self.add((partition, sequence), batch.header.enqueued_at, &record)?;
            }
        }
        Ok(())
    }

    fn add(
        &mut self,
        position: (PartitionId, SequenceNumber),
        at: Timestamp,
        record: &Record,
    ) -> Result<(), ReportError> {
        if record.kind() != EventKind::Telemetry {
            return Ok(());
        }
        let key = identity::device_part(record.identity_key());
        let sender = match self.senders.get_mut(key) {
            Some(sender) => sender,
            None => {
                let sender = self.look_up(identity::parse_key(key)?.device)?;
                self.senders.entry(key.into()).or_insert(sender)
            }
        };
        let is_own = matches!(sender, Sender::Selected(created, since, _)
            if created.precedes(record.generation(), at) && at >= *since);
        // A deleted device has no tags, so it is no customer's.
        if matches!(sender, Sender::Unselected) || !is_own && !self.query.customers.is_empty() {
            return Ok(());
        }
        let since = match sender {
            Sender::Selected(_, since, _) => *since,
            Sender::Unselected | Sender::Deleted => Timestamp::NEVER,
        };
        let message = self.messages.read(record, at).taken_since(since);
        let found = message.measure(&self.query.measurement);
        match sender {
            _ if is_own && let Some(kept) = &mut self.kept => {
                let origin = EventOrigin::new(position, at, record);
                let pending = kept
                    .pending
                    .entry(identity::parse_key(key)?.device)
                    .or_default();
                self.readings -= pending.len();
                pending.extend(PendingReading::all_of(origin, found));
                self.readings += pending.len();
            }
            Sender::Selected(.., readings) if is_own => {
                self.readings += readings.add((&self.query, &self.needed), found, &mut self.report);
            }
            other => {
                let device = || String::from_utf8_lossy(key).into_owned();
                let deleted_by = match other {
                    Sender::Selected(created, ..) => created.at,
                    Sender::Unselected | Sender::Deleted => Timestamp::MAX,
                };
                self.report.note_deleted(
                    &self.query,
                    (device, deleted_by),
                    &found.unwrap_or_default(),
                );
            }
        }
        if self.readings > MAX_READINGS {
            return Err(ReportError::Refused(format!(
                "a report reads at most {MAX_READINGS} readings in each partition: use a shorter range or fewer devices"
            )));
        }
        Ok(())
    }

    /// Reads the last messages of some devices that the scan has not seen, so that a counter which has stopped sending
    /// is not left out in silence. Returns `false` if there are no more.
    fn find_silent_counters(&mut self) -> Result<bool, PartitionError> {
        if self.silent.is_empty() {
            let Some(after) = &self.registry_cursor else {
                return Ok(false);
            };
            let oldest = self.reader.oldest_enqueued_at()?.unwrap_or(Timestamp::MAX);
            (self.silent, self.registry_cursor) =
                self.reader.scan_twins(after, STEP_DEVICES, |row| {
                    let device = &row.identity().device;
                    let is_silent = !row.identity().is_module()
                        && !self.senders.contains_key(identity::device_key(device))
                        && row.last_message_at() >= oldest
                        && !self.query.clip(row.in_service()).is_empty();
                    is_silent.then(|| device.clone())
                })?;
            return Ok(true);
        }
        let rest = self.silent.len().saturating_sub(STEP_SENSORS);
        for device in self.silent.split_off(rest) {
            if !self.senders.contains_key(identity::device_key(&device)) {
                self.add_last_messages(&device)?;
            }
        }
        Ok(true)
    }

    fn add_last_messages(&mut self, device: &DeviceId) -> Result<(), PartitionError> {
        let Sender::Selected(created, since, mut readings) = self.look_up(device.clone())? else {
            return Ok(());
        };
        let count = self.reader.recent_depth().min(SILENT_MESSAGES) as usize;
        for (at, record) in self.reader.recent_messages(device, count)? {
            if created.precedes(record.generation(), at) && at >= since {
                let found = self
                    .messages
                    .read(&record, at)
                    .taken_since(since)
                    .measure(&self.query.measurement)
                    .unwrap_or_default();
                readings.add((&self.query, &self.needed), Ok(found), &mut self.report);
            }
        }
        self.senders.insert(
            identity::device_key(device).into(),
            Sender::Selected(created, since, readings),
        );
        Ok(())
    }

    /// Does the same for some deleted devices whose last message precedes the scan. Returns `false` if there are no more.
    fn find_deleted_counters(&mut self) -> Result<bool, PartitionError> {
        let Some(after) = self.deleted_cursor.take() else {
            return Ok(false);
        };
        let count = self.reader.recent_depth().min(SILENT_MESSAGES) as usize;
        for (key, DeletedDevice { id, silence }) in
            self.reader.deleted_devices(&after, STEP_SENSORS)?
        {
            self.deleted_cursor = Some(key);
            let is_missed =
                silence.start < self.needed.start && self.query.times.start < silence.end;
            if !is_missed || !self.is_named(&id) {
                continue;
            }
            for (at, record) in self.reader.messages_before(&id, self.needed.start, count)? {
                let found = self
                    .messages
                    .read(&record, at)
                    .measure(&self.query.measurement)
                    .unwrap_or_default();
                let device = (|| id.to_string(), silence.end);
                self.report.note_deleted(&self.query, device, &found);
            }
        }
        Ok(true)
    }

    /// Returns whether the query names this device, or none.
    fn is_named(&self, device: &DeviceId) -> bool {
        self.query.devices.is_empty() || self.query.devices.binary_search(device).is_ok()
    }

    fn look_up(&self, device: DeviceId) -> Result<Sender, PartitionError> {
        let has_moved = partition_of(&device, self.partitions) != self.reader.partition();
        if has_moved || !self.is_named(&device) {
            return Ok(Sender::Unselected);
        }
        let mut found = self
            .reader
            .map_twins(&[Identity::device(device)], |_, row| {
                Some(self.select(row?))
            })?;
        Ok(found.pop().flatten().unwrap_or(Sender::Deleted))
    }

    fn select(&self, row: &TwinRow<'_>) -> Sender {
        let is_selected = self.condition.as_ref().is_none_or(|it| row.matches(it));
        let Some(since) = row
            .visible_since(self.query.customers.get(), self.handovers_since)
            .filter(|_| is_selected)
        else {
            return Sender::Unselected;
        };
        let mut in_service = row.in_service();
        in_service.start = in_service.start.max(since);
        let (device, tags) = (
            row.identity().device.clone(),
            row.twin().section(TwinSection::Tags),
        );
        Sender::Selected(
            row.creation(),
            since,
            DeviceReadings::new(&self.query, device, in_service, tags),
        )
    }

    /// Takes the next events off the remaining range.
    fn read_events(&mut self) -> Result<Vec<(SequenceNumber, Timestamp, Record)>, PartitionError> {
        let (mut events, range) = (Vec::new(), self.remaining.clone());
        if (1..=MAX_INDEXED_DEVICES).contains(&self.query.devices.len()) {
            let mut query = EventQuery::of_devices(
                self.reader.partition(),
                self.query.devices.clone(),
                range.end,
            );
            (query.sequences, query.newest_first) = (range, false);
            let max_bytes_per_query = ByteSize::new(Reader::STEP_BYTES as u64);
            let budget = HistorySettings {
                max_bytes_per_query,
                ..HistorySettings::default()
            };
            let scan = self.reader.scan_events_within(
                &query,
                &budget,
                STEP_MISSES,
                |sequence, at, record| {
                    events.push((sequence, at, record));
                    ControlFlow::Continue(())
                },
            );
            self.remaining = scan?.remaining;
            return Ok(events);
        }
        self.reader.take_events(&mut self.remaining)
    }
}
