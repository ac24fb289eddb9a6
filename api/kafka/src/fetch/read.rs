//! Reads one partition for a Fetch.
//!
//! OffsetOutOfRange makes a client jump, by default to the end, so only the leader's bounds may cause it.

use std::time::Duration;

use bytes::Bytes;
use roost_actors::client::{EventPage, HubClient, PartitionInfo, ReadFrom};
use roost_edge::TimeSlice;
use roost_model::headers::RecordReader;
use roost_model::kafka::batch::BatchWriter;
use roost_model::{HubName, PartitionId, SequenceNumber};
use tokio::time::{Instant, sleep_until};

use crate::error::PartitionError;
use crate::topic::{check_not_superseded, offset_of};

/// The length of a long poll. It is short, because one at another node cannot be cancelled.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// The least duration of a long poll that finds nothing. A replica that is stopping responds early.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The size of a small record with its headers, assumed for a partition's first read.
const SMALL_RECORD_BYTES: usize = 160;
/// The number of events that are encoded between two readings of the clock.
const EVENTS_PER_STEP: usize = 64;

/// A partition of a hub.
pub(super) struct Source {
    pub(super) hub: HubClient,
    pub(super) name: HubName,
    pub(super) partition: PartitionId,
}

/// A partition's oldest and next offset, and when they were learned.
#[derive(Clone, Copy)]
pub(super) struct Bounds {
    pub(super) begin: i64,
    pub(super) end: i64,
    pub(super) at: Instant,
}

/// The record batches of one read.
pub(super) struct Chunk {
    pub(super) batches: Bytes,
    pub(super) events: usize,
    /// The requested offset, or the end of the gap in which it lies.
    pub(super) start: i64,
    /// The offset at which to continue.
    pub(super) next: i64,
    pub(super) bounds: Bounds,
}

impl From<PartitionInfo> for Bounds {
    fn from(info: PartitionInfo) -> Self {
        Self {
            begin: offset_of(info.begin_sequence),
            end: offset_of(info.next_sequence),
            at: Instant::now(),
        }
    }
}

impl Source {
    /// Returns a replica's bounds, after waiting up to `wait` for the stream to grow past `end`.
    pub(super) async fn bounds(&self, end: i64, wait: Duration) -> Result<Bounds, PartitionError> {
        Ok(self.page(end, 0, wait).await?.info.into())
    }

    /// Like [`Source::bounds`], as a long poll that may be repeated at once.
    pub(super) async fn poll(&self, end: i64) -> Result<Bounds, PartitionError> {
        let started = Instant::now();
        let bounds = self.bounds(end, POLL_TIMEOUT).await?;
        if bounds.end <= end {
            sleep_until(started + MIN_POLL_INTERVAL).await;
        }
        Ok(bounds)
    }

    /// Returns the leader's bounds. Fails if `offset` is past the end, or if events after it have been deleted.
    pub(super) async fn check_offset(&self, offset: i64) -> Result<Bounds, PartitionError> {
        let info = self.hub.partition_info(self.partition).await?;
        let is_valid = match u64::try_from(offset).map(SequenceNumber) {
            Ok(sequence) if sequence < info.begin_sequence => {
                self.hub
                    .is_gap(self.partition, sequence..info.begin_sequence)
                    .await?
            }
            Ok(sequence) => sequence <= info.next_sequence,
            Err(_) => false,
        };
        let bounds = Bounds::from(info);
        if is_valid {
            return Ok(bounds);
        }
        check_not_superseded(&self.hub, offset, bounds.end)?;
        Err(PartitionError::OutOfRange {
            partition: self.partition.get(),
            offset,
            begin: bounds.begin,
            end: bounds.end,
        })
    }

    /// Reads up to `limit` bytes of record batches, or one larger event. `record_bytes` estimates the size of a record.
    pub(super) async fn read(
        &self,
        offset: i64,
        limit: usize,
        record_bytes: Option<usize>,
    ) -> Result<Chunk, PartitionError> {
        let record_bytes = record_bytes.unwrap_or(SMALL_RECORD_BYTES);
        let page = self
            .page(offset, limit / record_bytes + 1, Duration::ZERO)
            .await?;
        let start = offset_of(page.start());
        let mut writer =
            BatchWriter::new(limit, page.events.len() * (record_bytes + record_bytes / 8));
        if start > offset {
            // A replica skips deleted events as silently as a gap, and its bounds may not show the deletion yet.
            self.check_offset(offset).await?;
        }
        let events = self.write_events(&page, &mut writer).await?;
        let last = page.events[..events].last();
        Ok(Chunk {
            batches: writer.finish(),
            events,
            start,
            next: last.map_or(start, |event| offset_of(event.sequence.next())),
            bounds: page.info.into(),
        })
    }

    /// Writes the events that fit, and returns their number. Stops before a corrupt one, and fails if that is the first.
    async fn write_events(
        &self,
        page: &EventPage,
        writer: &mut BatchWriter,
    ) -> Result<usize, PartitionError> {
        let partition = self.partition;
        let mut reader = RecordReader::new(&self.name, partition);
        let mut slice = TimeSlice::default();
        let mut written = 0;
        for events in page.events.chunks(EVENTS_PER_STEP) {
            let started = Instant::now();
            for event in events {
                let (sequence, time) = (event.sequence, event.enqueued_at);
                let record = match reader.read(sequence, time, &event.record) {
                    Ok(record) => record,
                    Err(_) if written > 0 => return Ok(written),
                    Err(error) => {
                        tracing::error!(%partition, %sequence, %error, "an event cannot be read");
                        let cause = format!("event {partition}-{sequence} is corrupt: {error}");
                        return Err(PartitionError::Unavailable(cause));
                    }
                };
                if !writer.push(offset_of(sequence), time.as_millis() as i64, &record) {
                    return Ok(written);
                }
                written += 1;
            }
            slice.spend(started.elapsed()).await;
        }
        Ok(written)
    }

    /// `offset` must not be negative.
    async fn page(
        &self,
        offset: i64,
        max_events: usize,
        wait: Duration,
    ) -> Result<EventPage, PartitionError> {
        let from = ReadFrom::Sequence(SequenceNumber(offset.unsigned_abs()));
        Ok(self
            .hub
            .follow_events(self.partition, from, max_events, wait)
            .await?)
    }
}
