//! Reads events from any replica.
//!
//! ```text
//!                         ┌─ this node's replica, if it can serve a read ──┐
//!  reader ─► offset, wait ┤                                                ├─► page
//!                         └─ else another node's: followers, then leader ──┘
//! ```
//!
//! Applied events are committed and never change, so every replica returns the same events. A reader that
//! moves between replicas loses and repeats nothing: its position is a sequence number, and a
//! replica that has not reached it does not answer. A reader that must see all acknowledged events
//! passes the leader's end of the stream as a watermark, and only a replica that has applied
//! everything before it answers.

use std::sync::Arc;
use std::time::Duration;

use roost_model::{NodeId, PartitionId, StoredBatch};
use tokio::time::Instant;

use crate::ask;
use crate::node::Context;
use crate::node::events::{ReplicaError, ReplicaPage, read_replica};
use crate::node::metrics::ReaderLocation;
use crate::wire::error::{HubError, Refused};
use crate::wire::events::{EncodedPage, EventRange, ReadEvents, SelectEvents, Selected};

/// The timeout of a remote read is the reader's wait time plus this margin.
const READ_TIMEOUT_MARGIN: Duration = Duration::from_secs(3);
/// Backoff after a round in which no replica responded.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// Reads from the first replica that can serve the range, retrying until `deadline`.
///
/// # Errors
/// 503001 on timeout, or 500001 if a replica also failed to read its tables.
pub(crate) async fn read_any_replica(
    context: &Arc<Context>,
    partition: PartitionId,
    request: EventRange,
    selected: Option<&Selected>,
    deadline: Instant,
) -> Result<ReplicaPage, HubError> {
    try_replicas(context, partition, deadline, |node, lenient| async move {
        let request = EventRange { lenient, ..request };
        let selected = selected.cloned();
        if node == context.cluster.me() {
            read_replica(context, partition, request, selected, ReaderLocation::Here).await
        } else {
            read_remote(context, node, partition, request, selected).await
        }
    })
    .await
}

/// Calls `read` for this node and then for each other replica, until one succeeds. Its second argument is whether a
/// replica without contact to a leader may respond.
///
/// # Errors
/// 503001 on timeout, or 500001 if a replica also failed to read its tables.
pub async fn try_replicas<T, F: Future<Output = Result<T, ReplicaError>>>(
    context: &Context,
    partition: PartitionId,
    deadline: Instant,
    read: impl Fn(NodeId, bool) -> F,
) -> Result<T, HubError> {
    loop {
        context.check_not_deleted()?;
        let mut damaged = None;
        for lenient in [false, true] {
            let mut nodes = vec![context.cluster.me()];
            nodes.extend(context.hub.other_replicas(partition));
            for node in nodes {
                match read(node, lenient).await {
                    Ok(response) => return Ok(response),
                    Err(ReplicaError::Damaged(error)) => damaged = Some(error),
                    Err(ReplicaError::Unavailable) => {}
                }
            }
        }
        if Instant::now() >= deadline {
            let unavailable = || HubError::unavailable("no replica of the partition is available");
            return Err(damaged.unwrap_or_else(unavailable));
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

async fn read_remote(
    context: &Arc<Context>,
    node: NodeId,
    partition: PartitionId,
    request: EventRange,
    selected: Option<Selected>,
) -> Result<ReplicaPage, ReplicaError> {
    let timeout = Duration::from_millis(u64::from(request.wait_ms)) + READ_TIMEOUT_MARGIN;
    let read = ReadEvents {
        partition,
        range: request,
    };
    let response = match selected {
        Some(selected) => ask::node(context, node, SelectEvents { read, selected }, timeout).await,
        None => ask::node(context, node, read, timeout).await,
    };
    match response {
        Ok(EncodedPage {
            batches,
            next,
            info,
        }) => {
            let batches = batches.into_iter().map(|bytes| {
                StoredBatch::decode(bytes.into()).map_err(|error| ReplicaError::damaged(&error))
            });
            Ok(ReplicaPage {
                batches: batches.collect::<Result<_, _>>()?,
                next,
                info,
            })
        }
        Err(Refused::Rejected { reason, .. }) => Err(ReplicaError::damaged(&reason)),
        Err(Refused::NotLeader(_) | Refused::Unknown) => Err(ReplicaError::Unavailable),
    }
}
