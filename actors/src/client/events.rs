//! The event stream.

mod follower;
mod replicas;

use std::time::Duration;

use roost_model::document::FormerPartitions;
use roost_model::{ErrorCode, PartitionId, Record, SequenceNumber, Timestamp};
use tokio::time::Instant;

use super::{HubClient, REQUEST_TIMEOUT};
use crate::node::events::ReplicaPage;
use crate::wire::error::HubError;
use crate::wire::events::{
    Checkpoint, EventRange, PartitionInfo, ReadCheckpoint, ReadFrom, ReadPartitionInfo, Selected,
    WriteCheckpoint,
};
pub use follower::EventFollower;
use replicas::read_any_replica;
pub use replicas::try_replicas;

/// Events read from one partition, in order.
#[derive(Debug, Clone, Default)]
pub struct EventPage {
    pub events: Vec<StoredEvent>,
    /// The sequence number at which to continue.
    pub next: SequenceNumber,
    /// The partition's bounds according to the replica that served the page.
    pub info: PartitionInfo,
}

/// One stored event.
#[derive(Debug, Clone)]
pub struct StoredEvent {
    /// The event's offset in the partition.
    pub sequence: SequenceNumber,
    /// When it was stored.
    pub enqueued_at: Timestamp,
    /// The event and its sender.
    pub record: Record,
}

impl EventPage {
    /// Returns the offset of the first event, or that of the next page if this one is empty.
    pub fn start(&self) -> SequenceNumber {
        self.events
            .first()
            .map_or(self.next, |event| event.sequence)
    }
}

impl HubClient {
    /// Returns how the hub was partitioned before it was restored from a backup with a higher partition count.
    pub fn former_partitions(&self) -> FormerPartitions {
        self.context.stored()
    }

    /// Returns the range of events that a partition stores.
    ///
    /// # Errors
    /// 503003 when there is no such partition.
    pub async fn partition_info(&self, partition: PartitionId) -> Result<PartitionInfo, HubError> {
        self.check_partition(partition)?;
        self.ask(partition, ReadPartitionInfo).await
    }

    /// Reads events in order, including all that any node acknowledged before the call. If there are none, waits up to
    /// `wait` for new ones.
    ///
    /// The leader supplies the end of the stream; any replica that has applied up to it serves the events.
    ///
    /// # Errors
    /// 503003 if there is no such partition, 400004 for a position past the end of the stream.
    pub async fn read_events(
        &self,
        partition: PartitionId,
        from: ReadFrom,
        max_events: usize,
        wait: Duration,
    ) -> Result<EventPage, HubError> {
        let info = self.partition_info(partition).await?;
        from.check(partition, &info)?;
        let end = info.next_sequence;
        let from = match from.resolve(&info) {
            Ok(next) if next >= end && wait.is_zero() => {
                return Ok(EventPage {
                    events: Vec::new(),
                    next,
                    info,
                });
            }
            Ok(position) => ReadFrom::Sequence(position),
            Err(_) => from,
        };
        self.read_page(partition, from, end, None, max_events, wait)
            .await
    }

    /// Resolves the start position for [`HubClient::follow_events`], with a linearizable read at the leader.
    /// [`ReadFrom::Latest`] becomes the current end of the stream.
    ///
    /// # Errors
    /// 503003 if there is no such partition. 400004, naming the last offset, for a position past the end of the stream.
    pub async fn resolve_start(
        &self,
        partition: PartitionId,
        from: ReadFrom,
    ) -> Result<ReadFrom, HubError> {
        let info = self.partition_info(partition).await?;
        from.check(partition, &info)?;
        Ok(match from {
            ReadFrom::Latest => ReadFrom::Sequence(info.next_sequence),
            from => from,
        })
    }

    /// Continues reading a stream: as [`HubClient::read_events`], but without asking the leader for the end of the
    /// stream, so the page has only the events that a replica has applied. The leader is asked only for `Latest` and
    /// `EnqueuedAfter`. If the position is past the end, the call waits for it; [`HubClient::resolve_start`] checks
    /// that it exists.
    ///
    /// # Errors
    /// 503003 when there is no such partition.
    pub async fn follow_events(
        &self,
        partition: PartitionId,
        from: ReadFrom,
        max_events: usize,
        wait: Duration,
    ) -> Result<EventPage, HubError> {
        if matches!(from, ReadFrom::Latest | ReadFrom::EnqueuedAfter(_)) {
            return self.read_events(partition, from, max_events, wait).await;
        }
        self.check_partition(partition)?;
        let applied = SequenceNumber(0);
        self.read_page(partition, from, applied, None, max_events, wait)
            .await
    }

    async fn read_page(
        &self,
        partition: PartitionId,
        from: ReadFrom,
        applied: SequenceNumber,
        selected: Option<&Selected>,
        max_events: usize,
        wait: Duration,
    ) -> Result<EventPage, HubError> {
        let request = EventRange {
            from,
            max_events: max_events as u32,
            wait_ms: wait.as_millis() as u32,
            applied,
            lenient: false,
        };
        let deadline = Instant::now() + REQUEST_TIMEOUT + wait;
        let read = read_any_replica(&self.context, partition, request, selected, deadline).await?;
        decode_page(read, max_events)
    }

    /// Returns a consumer group's checkpoint in a partition, or `None` if it has none.
    ///
    /// # Errors
    /// 503003 if there is no such partition.
    pub async fn checkpoint(
        &self,
        group: &str,
        partition: PartitionId,
    ) -> Result<Option<Checkpoint>, HubError> {
        self.check_partition(partition)?;
        let group = group.to_owned();
        self.ask(partition, ReadCheckpoint { group }).await
    }

    /// Durably stores a consumer group's checkpoint in a partition.
    ///
    /// # Errors
    /// 400004 for an offset past the end of the stream.
    pub async fn set_checkpoint(
        &self,
        group: &str,
        partition: PartitionId,
        sequence: SequenceNumber,
    ) -> Result<Checkpoint, HubError> {
        self.check_partition(partition)?;
        let group = group.to_owned();
        self.ask(partition, WriteCheckpoint { group, sequence })
            .await
    }

    pub(crate) fn check_partition(&self, partition: PartitionId) -> Result<(), HubError> {
        if partition.get() < self.partition_count() {
            return Ok(());
        }
        self.context.check_not_deleted()?;
        let code = ErrorCode::PartitionNotFound;
        Err(HubError::new(
            code,
            format!("there is no partition {partition}"),
        ))
    }
}

/// Decodes at most `max_events` events of the batches.
fn decode_page(read: ReplicaPage, max_events: usize) -> Result<EventPage, HubError> {
    let mut page = EventPage {
        events: Vec::new(),
        next: read.next,
        info: read.info,
    };
    for batch in read.batches {
        let enqueued_at = batch.header.enqueued_at;
        for item in batch.iter() {
            let (sequence, record) = item.map_err(|error| {
                let reason = format!("cannot decode a stored batch: {error}");
                HubError::new(ErrorCode::ServerError, reason)
            })?;
            if page.events.len() == max_events {
                page.next = sequence;
                return Ok(page);
            }
            page.events.push(StoredEvent {
                sequence,
                enqueued_at,
                record,
            });
        }
    }
    Ok(page)
}
