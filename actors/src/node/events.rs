//! Reads events from this node's replica.

use std::sync::Arc;
use std::time::Duration;

use roost_cluster::{Fitness, PartitionHandle, Role, blocking};
use roost_model::{ErrorCode, PartitionId, SequenceNumber, StoredBatch};
use roost_partition::{PartitionError, Reader};
use tokio::sync::watch;
use tokio::time::Instant;

use super::metrics::ReaderLocation;
use super::{Context, ServeAtNode};
use crate::node::metrics;
use crate::wire::error::{HubError, Refused};
use crate::wire::events::{
    EncodedPage, EventRange, PartitionInfo, ReadEvents, ReadFrom, SelectEvents, Selected,
};
use crate::wire::reply::ReplyPort;

/// A page of events carries at most this many bytes.
pub(super) const PAGE_BYTES: usize = 1 << 20;
/// How long to wait for a replica to reach the reader's position before trying another.
pub(super) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a waiting read checks that the replica may still serve reads.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The events that a replica has read.
#[derive(Debug)]
pub(crate) struct ReplicaPage {
    /// The first batch is trimmed to the reader's start position.
    pub(crate) batches: Vec<StoredBatch>,
    pub(crate) next: SequenceNumber,
    /// The partition's bounds at this replica just after the read.
    pub(crate) info: PartitionInfo,
}

/// Why a replica cannot serve a read.
#[derive(Debug)]
pub enum ReplicaError {
    /// This node has no eligible replica, or the replica is behind.
    Unavailable,
    /// The replica's stored events cannot be read.
    Damaged(HubError),
}

/// Reads a page of events from this node's replica.
pub(crate) async fn read_replica(
    context: &Arc<Context>,
    partition: PartitionId,
    request: EventRange,
    selected: Option<Selected>,
    location: ReaderLocation,
) -> Result<ReplicaPage, ReplicaError> {
    let fitness = if request.lenient {
        Fitness::Whole
    } else {
        Fitness::InTouch
    };
    let eligible_replica = || context.hub.reading_replica(partition, fitness);
    let replica = eligible_replica().ok_or(ReplicaError::Unavailable)?;
    let mut appended = replica.appended();
    wait_until_caught_up(&replica, &mut appended, request).await?;
    let reader = replica.reader();
    let start = start(reader, request.from).await?;
    let end = Instant::now() + Duration::from_millis(u64::from(request.wait_ms));
    // Stop waiting if the replica becomes ineligible, so that the reader moves to another.
    while *appended.borrow_and_update() <= start
        && Instant::now() < end
        && eligible_replica().is_some()
    {
        let recheck_at = end.min(Instant::now() + RECHECK_INTERVAL);
        // After a timeout, the loop checks the replica again.
        let _ = tokio::time::timeout_at(recheck_at, appended.wait_for(|next| *next > start)).await;
    }
    let max_events = request.max_events as usize;
    let stored = *appended.borrow();
    let (batches, next) = if stored <= start || max_events == 0 {
        (Vec::new(), start)
    } else if let Some(Selected { selection, end }) = selected.filter(|it| start < it.end) {
        let read = move |reader: &Reader| {
            reader.select_events(&selection, start..end, max_events, PAGE_BYTES)
        };
        read_blocking(reader.clone(), read).await?
    } else {
        let read = move |reader: &Reader| reader.events(start, max_events, PAGE_BYTES);
        let batches = read_blocking(reader.clone(), read).await?;
        // If no event was found, a restore skipped the remaining sequence numbers, so continue after them.
        let last = batches.last();
        let next = last.map_or(stored, |batch| batch.header.next_sequence());
        (batches, next)
    };
    metrics::page_read(&context.hub, is_leader(&replica), location);
    Ok(ReplicaPage {
        batches,
        next,
        info: PartitionInfo::from(reader.bounds()),
    })
}

/// Waits until the replica has applied all events before `request.applied` and reached the reader's position.
async fn wait_until_caught_up(
    replica: &PartitionHandle,
    appended: &mut watch::Receiver<SequenceNumber>,
    request: EventRange,
) -> Result<(), ReplicaError> {
    let position = match request.from {
        ReadFrom::Sequence(sequence) => sequence,
        ReadFrom::After(sequence) => sequence.next(),
        ReadFrom::Earliest | ReadFrom::Latest | ReadFrom::EnqueuedAfter(_) => SequenceNumber(0),
    };
    let required = position.max(request.applied);
    let waiting = appended.wait_for(|next| *next >= required);
    if let Ok(Ok(_)) = tokio::time::timeout(CATCH_UP_TIMEOUT, waiting).await {
        return Ok(());
    }
    let next = *appended.borrow();
    // A client may name a position past the end. Only the leader knows that it is past the end; and
    // when no replica has contact with a leader, waiting here does no harm.
    let may_wait = is_leader(replica) || request.lenient;
    if next >= request.applied && may_wait {
        Ok(())
    } else {
        Err(ReplicaError::Unavailable)
    }
}

fn is_leader(replica: &PartitionHandle) -> bool {
    matches!(*replica.role().borrow(), Role::Leader { .. })
}

/// Resolves `from` to a sequence number.
async fn start(reader: &Reader, from: ReadFrom) -> Result<SequenceNumber, ReplicaError> {
    let bounds = PartitionInfo::from(reader.bounds());
    match from.resolve(&bounds) {
        Ok(position) => Ok(position),
        Err(time) => {
            let lookup = move |reader: &Reader| reader.sequence_at_or_after(time);
            read_blocking(reader.clone(), lookup).await
        }
    }
}

/// Reads on a blocking thread: the tables are on disk, and the caller's thread may serve sockets.
pub(super) async fn read_blocking<T: Send + 'static>(
    reader: Reader,
    work: impl FnOnce(&Reader) -> Result<T, PartitionError> + Send + 'static,
) -> Result<T, ReplicaError> {
    let result = blocking::run(move || work(&reader)).await;
    let result = result.map_err(|error| ReplicaError::damaged(&error))?;
    result.map_err(|error| ReplicaError::damaged(&error))
}

// === impl ReplicaError ===

impl ReplicaError {
    pub(crate) fn damaged(error: &dyn std::fmt::Display) -> ReplicaError {
        tracing::error!(%error, "a replica cannot be read");
        let reason = "the partition cannot be read";
        ReplicaError::Damaged(HubError::new(ErrorCode::ServerError, reason))
    }
}

impl ServeAtNode for ReadEvents {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let responding = respond(Arc::clone(context), self, None, reply);
        context.runtime.spawn(responding);
    }
}

impl ServeAtNode for SelectEvents {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let responding = respond(Arc::clone(context), self.read, Some(self.selected), reply);
        context.runtime.spawn(responding);
    }
}

async fn respond(
    context: Arc<Context>,
    read: ReadEvents,
    selected: Option<Selected>,
    reply: ReplyPort<EncodedPage>,
) {
    let ReadEvents { partition, range } = read;
    let location = ReaderLocation::Elsewhere;
    match read_replica(&context, partition, range, selected, location).await {
        Ok(page) => {
            let batches = page.batches.iter().map(|batch| batch.encode().to_vec());
            reply.send(EncodedPage {
                batches: batches.collect(),
                next: page.next,
                info: page.info,
            });
        }
        Err(ReplicaError::Unavailable) => reply.refuse(Refused::NotLeader(None)),
        Err(ReplicaError::Damaged(error)) => reply.refuse(error.into()),
    }
}
