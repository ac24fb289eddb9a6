//! The events of all partitions as one stream, filtered by device, source and text.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::{try_join, try_join_all};
use roost_actors::{HubClient, ReadFrom, StoredEvent};
use roost_admin::monitor::StreamPosition;
use roost_model::customer::{OwnDevices, Ownership};
use roost_model::document::FormerPartitions;
use roost_model::event::EventKind;
use roost_model::telemetry::EventQuery;
use roost_model::{ByteSize, DeviceId, MessageSource, PartitionId, RecordError, SequenceNumber};
use roost_partition::Gaps;
use roost_service::prelude::*;

use crate::error::MonitorError;
use crate::gaps::find_before_end;
use crate::merge::{
    Batch, CHUNK_ENTRIES, Chunk, Cursor, Entry, MAX_RATE_LIMITED_LAG, Merge, Search, Source,
    SourceStart, Start, Tails,
};
use crate::viewers::ReaderPermit;

/// The memory limit per hub for the partitions' tails: the buffers of recent events that all readers share.
const TAILS_BYTES: usize = 16 << 20;
/// The number of events per partition that [`Start::Last`] scans without an index.
const LOOK_BACK_EVENTS: u64 = 5000;
/// Maximum size of the stored batches that one search reads, so that it ends well within its timeout.
const SEARCH_BYTES: ByteSize = ByteSize::mebibytes(16);
/// The estimated memory use of an event, excluding its record.
const EVENT_OVERHEAD_BYTES: usize = 256;

/// Selects events. An empty set matches everything.
#[derive(Debug, Clone, Default)]
pub struct TelemetryFilter {
    /// The devices to match, including their modules.
    pub devices: BTreeSet<DeviceId>,
    /// For a customer: the same devices, whose events from before their present ownership do not match.
    pub own: OwnDevices,
    pub sources: BTreeSet<MessageSource>,
    pub partitions: BTreeSet<PartitionId>,
    /// A case-insensitive substring to find in the body, or in an application property written as `name=value`.
    pub text: Option<String>,
}

/// One reader of the merged stream.
#[derive(Debug)]
pub struct TelemetryReader {
    merge: Merge<Partition>,
    permit: ReaderPermit,
}

/// An event that all readers at this node share.
#[derive(Debug, Clone)]
pub struct SharedEvent(Arc<Entry<Event>>);

/// One partition as a source.
#[derive(Debug, Clone)]
pub(crate) struct Partition {
    hub: HubClient,
    id: PartitionId,
    /// The reader's devices in this partition. Empty if the index is not used.
    devices: Vec<DeviceId>,
    /// The skipped sequence numbers. Empty if the reader resumed while the partition had no leader.
    gaps: Arc<Gaps>,
}

/// A stored event, with lazily computed forms that all readers share.
#[derive(Debug)]
pub(crate) struct Event {
    partition: PartitionId,
    stored: StoredEvent,
    searchable: OnceLock<String>,
    rendered: OnceLock<Result<String, RecordError>>,
}

// === impl TelemetryReader ===

impl TelemetryReader {
    pub(crate) async fn open(
        hub: &HubClient,
        (tails, permit): (Arc<Tails<Partition>>, ReaderPermit),
        mut filter: TelemetryFilter,
        mut kinds: BTreeSet<EventKind>,
        start: &Start,
        rate: Option<NonZeroU32>,
    ) -> Result<Self, MonitorError> {
        kinds.extend(filter.sources.iter().copied().map(EventKind::from));
        let count = hub.partition_count();
        let former = hub.former_partitions();
        let partitions = filter.partitions_to_read(count, &former)?;
        let source_starts = partitions.into_iter().map(|id| {
            let hub = hub.clone();
            let devices = filter
                .devices
                .iter()
                .filter(|device| {
                    former
                        .ranges_of(device, count)
                        .iter()
                        .any(|(partition, _)| *partition == id)
                })
                .cloned()
                .collect();
            Partition {
                hub,
                id,
                devices,
                gaps: Arc::default(),
            }
            .source_start(start)
        });
        let source_starts = try_join_all(source_starts).await?;
        filter.text = filter.text.map(|text| text.to_lowercase());
        let client = hub.clone();
        let filter =
            Box::new(move |entry: &Entry<Event>| filter.matches(&client, &kinds, &entry.item));
        let mut merge = Merge::new(tails, TAILS_BYTES / usize::from(count.max(1)), filter, rate);
        merge.open(source_starts, start).await;
        Ok(TelemetryReader { merge, permit })
    }

    /// Returns the position before the first batch.
    pub fn position(&mut self) -> StreamPosition {
        self.merge.take_position()
    }

    /// Reads up to `max` events, and waits up to `wait` for the first. Not cancel-safe.
    ///
    /// # Errors
    /// 500001 when a partition cannot be read at any replica, 401001 when the hub is deleted.
    pub async fn next(
        &mut self,
        max: usize,
        wait: Duration,
    ) -> Result<Batch<SharedEvent>, MonitorError> {
        if let Some(failure) = self.merge.failure() {
            return Err(failure.clone());
        }
        let batch = self.merge.next(max, wait).await;
        self.permit.count_skipped(batch.position.skipped);
        Ok(batch.map(SharedEvent))
    }
}

// === impl SharedEvent ===

impl SharedEvent {
    /// Returns the event as formatted by `render`. The result is cached, so all callers must pass the same function.
    ///
    /// # Errors
    /// The stored record is damaged.
    pub fn rendered(
        &self,
        render: fn(PartitionId, &StoredEvent) -> Result<String, RecordError>,
    ) -> Result<&str, RecordError> {
        let event = &self.0.item;
        let rendered = event
            .rendered
            .get_or_init(|| render(event.partition, &event.stored));
        rendered.as_deref().map_err(|error| *error)
    }
}

// === impl TelemetryFilter ===

impl TelemetryFilter {
    /// Returns the partitions that can match the filter. A device's events are in its current and former partitions.
    fn partitions_to_read(
        &self,
        count: u16,
        former: &FormerPartitions,
    ) -> Result<Vec<PartitionId>, MonitorError> {
        if count == 0 {
            return Err(MonitorError::unavailable("the cluster is not formed yet"));
        }
        if let Some(unknown) = self.partitions.iter().find(|id| id.get() >= count) {
            let reason = format!("there is no partition {unknown}, the hub has {count}");
            return Err(MonitorError::invalid(reason));
        }
        let device_partitions: BTreeSet<_> = self
            .devices
            .iter()
            .flat_map(|device| former.ranges_of(device, count))
            .map(|(partition, _)| partition)
            .collect();
        let requested = (0..count)
            .map(PartitionId)
            .filter(|id| is_selected(&self.partitions, id));
        let (read, without_device): (Vec<_>, Vec<_>) =
            requested.partition(|id| is_selected(&device_partitions, id));
        // Even a filter that can match nothing needs sources for its cursor.
        Ok(if read.is_empty() {
            without_device
        } else {
            read
        })
    }

    fn matches(&self, hub: &HubClient, kinds: &BTreeSet<EventKind>, event: &Event) -> bool {
        let (record, at) = (&event.stored.record, event.stored.enqueued_at);
        // The key is the device's id. For a module, it is followed by a zero byte and the module's id.
        let device = record.identity_key().split(|byte| *byte == 0).next();
        let is_device = |id: &DeviceId| Some(id.as_str().as_bytes()) == device;
        let is_earlier = |(id, own): (&DeviceId, &Ownership)| {
            is_device(id)
                && (at < own.start()
                    || record.generation() < own.generation
                    || hub
                        .context
                        .definitions()
                        .has_reading_before(own.since, record, at))
        };
        is_selected(kinds, &record.kind())
            && !self.own.iter().any(is_earlier)
            && (self.devices.is_empty() || self.devices.iter().any(is_device))
            && self
                .text
                .as_deref()
                .is_none_or(|text| event.searchable().contains(text))
    }
}

fn is_selected<T: Ord>(set: &BTreeSet<T>, value: &T) -> bool {
    set.is_empty() || set.contains(value)
}

impl Event {
    /// Returns the body and a line for each application property, in lower case.
    fn searchable(&self) -> &str {
        self.searchable.get_or_init(|| {
            let Ok(event) = self.stored.record.event() else {
                return String::new();
            };
            let mut text = String::from_utf8_lossy(&event.body).into_owned();
            for (name, value) in &event.properties {
                text.extend([
                    "\n",
                    name.as_str(),
                    "=",
                    value.as_deref().unwrap_or_default(),
                ]);
            }
            text.to_lowercase()
        })
    }
}

// === impl Partition ===

impl Partition {
    /// Resolves the start position. The end offset is read from the leader, so that the reader gets every event
    /// acknowledged so far.
    async fn source_start(mut self, start: &Start) -> Result<SourceStart<Partition>, MonitorError> {
        let lookups = try_join(
            self.hub.partition_info(self.id),
            self.hub.recorded_gaps(self.id),
        );
        let (info, mut gaps) = match (Box::pin(lookups).await, start) {
            (Ok(found), _) => found,
            // Resuming needs no leader, so one leaderless partition does not block the others.
            (Err(error), Start::Cursor(cursor)) if error.is_transient() => {
                let position = self.position_in(cursor, u64::MAX)?;
                return Ok(SourceStart {
                    source: self,
                    position,
                    floor: position,
                    end: Err(error.into()),
                });
            }
            (Err(error), _) => return Err(error.into()),
        };
        let begin = info.begin_sequence.get();
        let end = info.next_sequence.get();
        let position = match start {
            Start::Latest | Start::Last(_) => end,
            Start::Earliest => begin,
            Start::After(time) => {
                let from = ReadFrom::EnqueuedAfter(*time);
                let page = self
                    .hub
                    .read_events(self.id, from, 1, Duration::ZERO)
                    .await?;
                page.start().get()
            }
            Start::Cursor(cursor) => self.position_in(cursor, end)?,
        };
        // Releases before 0.6 did not record their gaps. They matter where few events follow them.
        let (oldest, count) = match start {
            Start::Last(_) => (begin, LOOK_BACK_EVENTS),
            _ => (position.max(begin), MAX_RATE_LIMITED_LAG),
        };
        Box::pin(find_before_end(
            &self.hub,
            self.id,
            oldest..end,
            count,
            &mut gaps,
        ))
        .await;
        self.gaps = Arc::new(gaps);
        Ok(SourceStart {
            floor: begin.max(self.rewind(end, LOOK_BACK_EVENTS)),
            source: self,
            position,
            end: Ok(end),
        })
    }

    fn position_in(&self, cursor: &Cursor, end: u64) -> Result<u64, MonitorError> {
        let id = self.id;
        match cursor.position(&self.key()) {
            Some(position) if position <= end => Ok(position),
            Some(position) => Err(MonitorError::invalid(format!(
                "the cursor is at event {position} of partition {id}, which ends at {end}: must be a cursor of this hub"
            ))),
            None => Err(MonitorError::invalid(format!(
                "the cursor has no position in partition {id}: must be a cursor of a stream with the same devices and \
                 partitions"
            ))),
        }
    }
}

fn entry(partition: PartitionId, stored: StoredEvent) -> Arc<Entry<Event>> {
    Arc::new(Entry {
        position: stored.sequence.get(),
        time: stored.enqueued_at,
        bytes: stored.record.raw().len() + EVENT_OVERHEAD_BYTES,
        item: Event {
            partition,
            stored,
            searchable: OnceLock::new(),
            rendered: OnceLock::new(),
        },
    })
}

impl Source for Partition {
    type Item = Event;

    fn key(&self) -> String {
        self.id.get().to_string()
    }

    fn label(&self) -> String {
        format!("partition {}", self.id)
    }

    fn distance(&self, from: u64, to: u64) -> u64 {
        self.gaps
            .count_events(SequenceNumber(from)..SequenceNumber(to))
    }

    fn rewind(&self, end: u64, count: u64) -> u64 {
        self.gaps.rewind(SequenceNumber(end), count).get()
    }

    fn search(&self, range: Range<u64>, newest_first: bool, limit: usize) -> Option<Search<Event>> {
        if self.devices.is_empty() {
            return None;
        }
        let hub = self.hub.clone();
        let mut query =
            EventQuery::of_devices(self.id, self.devices.clone(), SequenceNumber(range.end));
        query.sequences.start = SequenceNumber(range.start);
        query.newest_first = newest_first;
        Some(Box::pin(async move {
            let (events, scan) = hub.history_page(&query, limit, Some(SEARCH_BYTES)).await?;
            let next = match (newest_first, scan.remaining.is_empty()) {
                (true, true) => range.start,
                (true, false) => scan.remaining.end.get(),
                (false, true) => range.end,
                (false, false) => scan.remaining.start.get(),
            };
            Ok(Chunk {
                entries: events
                    .into_iter()
                    .map(|stored| entry(query.partition, stored))
                    .collect(),
                next,
                end: range.end,
                missed: scan.begin.get().min(range.end).saturating_sub(range.start),
            })
        }))
    }

    async fn read(&self, from: u64, wait: Duration) -> Result<Chunk<Event>, MonitorError> {
        let position = ReadFrom::Sequence(SequenceNumber(from));
        let mut follower = self.hub.follower(self.id, position, CHUNK_ENTRIES);
        let page = follower.next_page(wait).await?;
        let first = page.start();
        let entries = page.events.into_iter().map(|stored| entry(self.id, stored));
        Ok(Chunk {
            entries: entries.collect(),
            next: page.next.get(),
            end: page.info.next_sequence.get(),
            // Count only trimmed events, not the whole gap: a restore skips sequence numbers that were never used.
            missed: page
                .info
                .begin_sequence
                .min(first)
                .get()
                .saturating_sub(from),
        })
    }
}
