//! A partition as the layer above sees it on a node that hosts a replica.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use roost_model::{HubId, NodeId, PartitionId, SequenceNumber};
use roost_partition::operation::{Operation, OperationResult};
use roost_partition::{AppendEvents, Reader, RowCursor};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::replica::group::{Group, NotLeading, Role};
use crate::replica::health::ReplicaHealth;
use crate::replica::proposer::{Exceptions, ProposeError, Proposer};

/// A hosted replica of a partition. Cheap to clone.
#[derive(Debug, Clone)]
pub struct PartitionHandle {
    pub(crate) inner: Arc<PartitionReplica>,
}

#[derive(Debug)]
pub(crate) struct PartitionReplica {
    pub(crate) hub: HubId,
    pub(crate) id: PartitionId,
    pub(crate) group: Group,
    pub(crate) reader: Reader,
    pub(crate) proposer: Proposer,
    pub(crate) appended: watch::Receiver<SequenceNumber>,
    /// Whether a reader has subscribed to `appended` since the leader was last notified.
    pub(crate) was_read: AtomicBool,
    pub(crate) health: ReplicaHealth,
    pub(crate) scrub: Mutex<ScrubState>,
    pub(crate) opened: Instant,
}

/// Progress of the background comparison of a partition's replicas.
#[derive(Debug, Default)]
pub(crate) struct ScrubState {
    /// The start of the next slice of rows to compare. Followers track it too, so that a new leader resumes there.
    pub(crate) cursor: RowCursor,
    /// Where the next pass continues in the events.
    pub(crate) events_cursor: RowCursor,
    /// The number of slices of events in this pass.
    pub(crate) event_slices: u64,
    /// The nodes grouped by their checksum of that slice; empty if all agree.
    pub(crate) difference: Vec<Vec<NodeId>>,
    /// When the last pass ended.
    pub(crate) finished: Option<Instant>,
}

// === impl ScrubState ===

impl ScrubState {
    /// Moves to the slice at `next`. Leaves the events after `max_event_slices`, and continues there in the next pass.
    pub(crate) fn advance(&mut self, mut next: RowCursor, max_event_slices: u64) {
        if next.is_in_events() {
            next = next.max(self.events_cursor.clone());
            self.events_cursor = next.clone();
            self.event_slices += 1;
            if self.event_slices > max_event_slices {
                self.event_slices = 0;
                next = next.next_table();
            }
        } else if self.cursor.is_in_events() {
            (self.events_cursor, self.event_slices) = Default::default();
        }
        self.cursor = next;
    }
}

// === impl PartitionHandle ===

impl PartitionHandle {
    /// The partition's number in its hub.
    pub fn id(&self) -> PartitionId {
        self.inner.id
    }

    /// Returns the id of the partition's hub.
    pub fn hub_id(&self) -> HubId {
        self.inner.hub
    }

    /// Subscribes to the replica's role.
    pub fn role(&self) -> watch::Receiver<Role> {
        self.inner.group.role.clone()
    }

    /// Reads the state that this replica has applied.
    pub fn reader(&self) -> &Reader {
        &self.inner.reader
    }

    /// Subscribes to the next sequence number, which changes with every stored batch of events.
    pub fn appended(&self) -> watch::Receiver<SequenceNumber> {
        self.inner.was_read.store(true, Ordering::Relaxed);
        self.inner.appended.clone()
    }

    /// Waits until every acknowledged write is visible through [`PartitionHandle::reader`].
    ///
    /// # Errors
    /// [`NotLeading`] when this replica cannot confirm its leadership.
    pub async fn read_barrier(&self) -> Result<(), NotLeading> {
        self.inner.group.read_barrier().await
    }

    /// Whether this replica was elected. It leads, or will in a moment.
    pub fn is_elected(&self) -> bool {
        self.inner.group.raft.is_leader()
    }

    /// Returns whether this node has begun to transfer its leadership of `term`. That term accepts no more writes.
    pub fn has_handed_over(&self, term: u64) -> bool {
        self.inner.group.has_handed_over(term)
    }

    /// Proposes an operation in `term`, and returns its outcome once it is durable on a majority.
    ///
    /// # Errors
    /// [`ProposeError`], which indicates whether the operation may have been written.
    pub async fn propose_operation(
        &self,
        term: u64,
        operation: Operation,
    ) -> Result<OperationResult, ProposeError> {
        self.inner.proposer.propose(term, operation).await
    }

    /// Queues an operation in `term`, in the order of calls, waiting for capacity. The receiver gets its
    /// outcome once it is durable on a majority.
    ///
    /// # Errors
    /// [`ProposeError::Stopped`] when the replica has stopped.
    pub async fn submit_operation(
        &self,
        term: u64,
        operation: Operation,
    ) -> Result<oneshot::Receiver<Result<OperationResult, ProposeError>>, ProposeError> {
        self.inner.proposer.submit(term, operation).await
    }

    /// Proposes one or more operations in a single entry in `term`. Returns their outcomes, in order, once they are
    /// durable on a majority.
    ///
    /// # Errors
    /// [`ProposeError`], which indicates whether the operations may have been written.
    pub async fn propose_operations(
        &self,
        term: u64,
        operations: Vec<Operation>,
    ) -> Result<Vec<OperationResult>, ProposeError> {
        self.inner.proposer.propose_many(term, operations).await
    }

    /// Queues events in `term`, in the order of calls, waiting for capacity. The receiver gets the
    /// rejected events once the others are durable on a majority.
    ///
    /// # Errors
    /// [`ProposeError::Stopped`] when the replica has stopped.
    pub async fn append(
        &self,
        term: u64,
        append: AppendEvents,
    ) -> Result<oneshot::Receiver<Result<Exceptions, ProposeError>>, ProposeError> {
        self.inner.proposer.append(term, append).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_reaches_the_tables_after_endless_events() {
        let mut tables =
            std::iter::successors(Some(RowCursor::default()), |at| Some(at.next_table()));
        let events = tables.find(RowCursor::is_in_events).unwrap();
        let mut state = ScrubState::default();
        for expected in [&events, &events, &events.next_table()] {
            state.advance(events.clone(), 2);
            assert_eq!(state.cursor, *expected);
        }
        state.advance(RowCursor::default(), 2);
        assert_eq!(state.events_cursor, events);

        state.advance(events.clone(), 2);
        state.advance(events.next_table(), 2);
        assert_eq!(state.events_cursor, RowCursor::default());
    }
}
